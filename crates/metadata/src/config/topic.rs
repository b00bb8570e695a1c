//! Topic settings, each with the broker settings that supply its default.

use ottla_settings::{Key, Kind, Rule};

use super::resolve::Values;
use super::schema_validation::{STRATEGIES, TOPIC_NAME_STRATEGY};
use super::{List, TopicSetting};

/// A broker setting that applies when a topic does not override it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Synonym {
    pub name: &'static str,
    pub unit: Unit,
}

/// The conversion from a broker setting's unit to the topic setting's unit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    Same,
    HoursToMs,
    MinutesToMs,
}

/// Returns the topic settings that also exist in Kafka, in the order that its tools list them.
pub fn kafka_names() -> impl Iterator<Item = &'static str> {
    described_keys(None).map(|entry| entry.key.name).filter(|name| !name.starts_with("ottla."))
}

/// The prefixes of the settings for Iceberg tables, diskless topics, schema validation and mirrors.
const OPTIONAL_FEATURES: [&str; 6] =
    ["mirror.", "ottla.iceberg.", "ottla.diskless.", "ottla.schema.", "confluent.", "redpanda."];

/// Returns the settings that DescribeConfigs lists for a topic with these overrides. The settings
/// of optional features and settings with no default are listed only if they are set.
pub fn described_keys(overrides: Option<&Values>) -> impl Iterator<Item = &'static TopicKey> {
    TOPIC_KEYS.iter().filter(move |entry| {
        let belongs_to = |feature| entry.key.name.starts_with(feature);
        let is_always =
            entry.key.default.is_some() && !OPTIONAL_FEATURES.into_iter().any(belongs_to);
        is_always || overrides.is_some_and(|overrides| overrides.contains_key(entry.key.name))
    })
}

/// Returns true for a topic setting that Kafka lacks and that is not also a broker setting.
#[must_use]
pub fn is_only_for_topics(name: &str) -> bool {
    let is_extension =
        ["ottla.", "confluent.", "redpanda.", "mirror."].iter().any(|one| name.starts_with(one));
    is_extension && find(name).is_some() && super::broker::find(name).is_none()
}

/// Returns true if a topic with these overrides is written to an Iceberg table.
#[must_use]
pub fn has_table(overrides: &Values) -> bool {
    overrides.get(OTTLA_ICEBERG_MODE.name()).is_some_and(|mode| mode.trim() != "off")
}

fn check_partition_by(_: &str, value: &ottla_settings::Value) -> Result<(), String> {
    let ottla_settings::Value::Text(text) = value else { return Ok(()) };
    let is_valid = match text.trim().split_once('(') {
        None => ["none", "hour", "day"].contains(&text.trim()),
        Some((transform, rest)) => {
            ["hour", "day", "identity"].contains(&transform)
                && rest.strip_suffix(')').is_some_and(|column| !column.trim().is_empty())
                && !rest.contains('(')
        }
    };
    if is_valid {
        return Ok(());
    }
    Err("String must be one of: none, hour, day, hour(COLUMN), day(COLUMN), identity(COLUMN)"
        .to_owned())
}

impl Unit {
    /// Converts a value to the topic setting's unit. Negative values mean "no limit" and are
    /// unchanged.
    #[must_use]
    pub fn convert(self, value: &str) -> String {
        let factor = match self {
            Self::Same => return value.to_owned(),
            Self::HoursToMs => 60 * 60 * 1000,
            Self::MinutesToMs => 60 * 1000,
        };
        match value.trim().parse::<i64>() {
            Ok(number) if number >= 0 => number.saturating_mul(factor).to_string(),
            _ => value.to_owned(),
        }
    }
}

/// The definition of a topic setting, with its broker synonyms in order of precedence.
#[derive(Clone, Copy, Debug)]
pub struct TopicKey {
    pub key: Key,
    pub synonyms: &'static [Synonym],
}

const fn same(name: &'static str) -> Synonym {
    Synonym { name, unit: Unit::Same }
}

const fn hours(name: &'static str) -> Synonym {
    Synonym { name, unit: Unit::HoursToMs }
}

const fn minutes(name: &'static str) -> Synonym {
    Synonym { name, unit: Unit::MinutesToMs }
}

const fn topic(
    name: &'static str,
    kind: Kind,
    default: &'static str,
    rule: Rule,
    synonyms: &'static [Synonym],
    doc: &'static str,
) -> TopicKey {
    TopicKey { key: Key::new(name, kind, doc).or(default).rule(rule), synonyms }
}

const MAX: &str = "9223372036854775807";
const CODECS: Rule = Rule::OneOf(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]);

/// All topic settings, sorted by name.
pub static TOPIC_KEYS: &[TopicKey] = &[
    *CLEANUP_POLICY.entry(),
    *COMPRESSION_GZIP_LEVEL.entry(),
    *COMPRESSION_LZ4_LEVEL.entry(),
    *COMPRESSION_TYPE.entry(),
    *COMPRESSION_ZSTD_LEVEL.entry(),
    *CONFLUENT_KEY_SCHEMA_VALIDATION.entry(),
    *CONFLUENT_KEY_SUBJECT_NAME_STRATEGY.entry(),
    *CONFLUENT_VALUE_SCHEMA_VALIDATION.entry(),
    *CONFLUENT_VALUE_SUBJECT_NAME_STRATEGY.entry(),
    *DELETE_RETENTION_MS.entry(),
    *ERRORS_DEADLETTERQUEUE_GROUP_ENABLE.entry(),
    *FILE_DELETE_DELAY_MS.entry(),
    *FLUSH_MESSAGES.entry(),
    *FLUSH_MS.entry(),
    *FOLLOWER_REPLICATION_THROTTLED_REPLICAS.entry(),
    *INDEX_INTERVAL_BYTES.entry(),
    *INTERNAL_SEGMENT_BYTES.entry(),
    *LEADER_REPLICATION_THROTTLED_REPLICAS.entry(),
    *LOCAL_RETENTION_BYTES.entry(),
    *LOCAL_RETENTION_MS.entry(),
    *MAX_COMPACTION_LAG_MS.entry(),
    *MAX_DECOMPRESSED_MESSAGE_BYTES.entry(),
    *MAX_MESSAGE_BYTES.entry(),
    *MESSAGE_TIMESTAMP_AFTER_MAX_MS.entry(),
    *MESSAGE_TIMESTAMP_BEFORE_MAX_MS.entry(),
    *MESSAGE_TIMESTAMP_TYPE.entry(),
    *MIN_CLEANABLE_DIRTY_RATIO.entry(),
    *MIN_COMPACTION_LAG_MS.entry(),
    *MIN_INSYNC_REPLICAS.entry(),
    *MIRROR_UNCLEAN_LEADER_ELECTION_ENABLE.entry(),
    *OTTLA_DISKLESS_ENABLE.entry(),
    *OTTLA_DURABILITY.entry(),
    TopicKey {
        key: Key::new(
            "ottla.iceberg.avro.legacy.bytes",
            Kind::Boolean,
            "Whether a value whose whole Avro schema is bytes begins with a length, as Ottla wrote \
             it before version 0.3.0; by default, the topic's table keeps its encoding, which is \
             false for a new table.",
        ),
        synonyms: &[],
    },
    *OTTLA_ICEBERG_COMMIT_INTERVAL_MS.entry(),
    *OTTLA_ICEBERG_HOLD_MAX_MS.entry(),
    *OTTLA_ICEBERG_MODE.entry(),
    topic(
        "ottla.iceberg.partition.by",
        Kind::String,
        "none",
        Rule::Own(check_partition_by),
        &[],
        "How new files in the topic's table are partitioned: none; hour or day, by record \
         timestamp; or hour(COLUMN), day(COLUMN) or identity(COLUMN).",
    ),
    TopicKey {
        key: Key::new(
            "ottla.iceberg.snapshot.retention.ms",
            Kind::Long,
            "How long a snapshot of the topic's table can be queried after it is superseded; \
             defaults to one hour, with at most 500 snapshots.",
        )
        .rule(Rule::AtLeast(0)),
        synonyms: &[],
    },
    topic(
        "ottla.iceberg.unavailable.value.placeholder",
        Kind::String,
        "__debezium_unavailable_value",
        Rule::NonEmpty,
        &[],
        "The connector's unavailable.value.placeholder; in upserts, a column with this value keeps the value of the previous row.",
    ),
    topic(
        "ottla.iceberg.write.mode",
        Kind::String,
        "append",
        Rule::OneOf(&["append", "upsert", "debezium"]),
        &[],
        "How records become table rows: append adds a row per record, upsert keeps the latest \
         row per key, and debezium applies change events to mirror the source table.",
    ),
    *OTTLA_REMOTE_SNAPSHOT_ENABLE.entry(),
    *OTTLA_RETENTION_FROM_APPEND.entry(),
    *OTTLA_SCHEMA_VALIDATION_MODE.entry(),
    *PREALLOCATE.entry(),
    *REDPANDA_KEY_SCHEMA_ID_VALIDATION.entry(),
    *REDPANDA_KEY_SUBJECT_NAME_STRATEGY.entry(),
    *REDPANDA_VALUE_SCHEMA_ID_VALIDATION.entry(),
    *REDPANDA_VALUE_SUBJECT_NAME_STRATEGY.entry(),
    *REMOTE_COPY_LAG_BYTES.entry(),
    *REMOTE_COPY_LAG_MS.entry(),
    *REMOTE_LOG_COPY_DISABLE.entry(),
    *REMOTE_LOG_DELETE_ON_DISABLE.entry(),
    *REMOTE_STORAGE_ENABLE.entry(),
    *RETENTION_BYTES.entry(),
    *RETENTION_MS.entry(),
    *SEGMENT_BYTES.entry(),
    *SEGMENT_INDEX_BYTES.entry(),
    *SEGMENT_JITTER_MS.entry(),
    *SEGMENT_MS.entry(),
    *UNCLEAN_LEADER_ELECTION_ENABLE.entry(),
];

pub const CLEANUP_POLICY: TopicSetting<List> = topic(
    "cleanup.policy",
    Kind::List,
    "delete",
    Rule::ListOf { items: &["compact", "delete"], empty: true },
    &[same("log.cleanup.policy")],
    "Whether old segments are deleted, compacted to the latest record for each key, or \
     both; an empty list retains them forever.",
)
.typed();

pub const COMPRESSION_GZIP_LEVEL: TopicSetting<i64> = topic(
    "compression.gzip.level",
    Kind::Int,
    "-1",
    Rule::BetweenOr(1, 9, -1),
    &[same("compression.gzip.level")],
    "The gzip level used when compression.type is gzip.",
)
.typed();

pub const COMPRESSION_LZ4_LEVEL: TopicSetting<i64> = topic(
    "compression.lz4.level",
    Kind::Int,
    "9",
    Rule::Between(1, 17),
    &[same("compression.lz4.level")],
    "The lz4 level used when compression.type is lz4.",
)
.typed();

pub const COMPRESSION_TYPE: TopicSetting<String> = topic(
    "compression.type",
    Kind::String,
    "producer",
    CODECS,
    &[same("compression.type")],
    "The compression codec for stored batches; producer retains the codec that the \
     producer used.",
)
.typed();

pub const COMPRESSION_ZSTD_LEVEL: TopicSetting<i64> = topic(
    "compression.zstd.level",
    Kind::Int,
    "3",
    Rule::Between(-131_072, 22),
    &[same("compression.zstd.level")],
    "The zstd level used when compression.type is zstd.",
)
.typed();

pub const CONFLUENT_KEY_SCHEMA_VALIDATION: TopicSetting<bool> = topic(
    "confluent.key.schema.validation",
    Kind::Boolean,
    "false",
    Rule::Any,
    &[],
    "Whether the broker rejects records whose key does not have a schema that is registered \
     under the topic's subject.",
)
.typed();

pub const CONFLUENT_KEY_SUBJECT_NAME_STRATEGY: TopicSetting<String> = topic(
    "confluent.key.subject.name.strategy",
    Kind::String,
    TOPIC_NAME_STRATEGY,
    STRATEGIES,
    &[],
    "How schema validation derives the subject for a record's key.",
)
.typed();

pub const CONFLUENT_VALUE_SCHEMA_VALIDATION: TopicSetting<bool> = topic(
    "confluent.value.schema.validation",
    Kind::Boolean,
    "false",
    Rule::Any,
    &[],
    "Whether the broker rejects records whose value does not have a schema that is \
     registered under the topic's subject.",
)
.typed();

pub const CONFLUENT_VALUE_SUBJECT_NAME_STRATEGY: TopicSetting<String> = topic(
    "confluent.value.subject.name.strategy",
    Kind::String,
    TOPIC_NAME_STRATEGY,
    STRATEGIES,
    &[],
    "How schema validation derives the subject for a record's value.",
)
.typed();

pub const DELETE_RETENTION_MS: TopicSetting<i64> = topic(
    "delete.retention.ms",
    Kind::Long,
    "86400000",
    Rule::AtLeast(0),
    &[same("log.cleaner.delete.retention.ms")],
    "How long a tombstone remains readable in a compacted topic after it is first cleaned.",
)
.typed();

pub const ERRORS_DEADLETTERQUEUE_GROUP_ENABLE: TopicSetting<bool> = topic(
    "errors.deadletterqueue.group.enable",
    Kind::Boolean,
    "false",
    Rule::Any,
    &[],
    "Whether share groups can use the topic as a dead-letter queue.",
)
.typed();

pub const FILE_DELETE_DELAY_MS: TopicSetting<i64> = topic(
    "file.delete.delay.ms",
    Kind::Long,
    "60000",
    Rule::AtLeast(0),
    &[same("log.segment.delete.delay.ms")],
    "How long a removed segment's files stay on disk before they are deleted.",
)
.typed();

pub const FLUSH_MESSAGES: TopicSetting<i64> = topic(
    "flush.messages",
    Kind::Long,
    MAX,
    Rule::AtLeast(1),
    &[same("log.flush.interval.messages")],
    "The number of records after which the log is flushed to disk.",
)
.typed();

pub const FLUSH_MS: TopicSetting<i64> = topic(
    "flush.ms",
    Kind::Long,
    MAX,
    Rule::AtLeast(0),
    &[same("log.flush.interval.ms"), same("log.flush.scheduler.interval.ms")],
    "The maximum time before a record is flushed to disk.",
)
.typed();

pub const FOLLOWER_REPLICATION_THROTTLED_REPLICAS: TopicSetting<List> = topic(
    "follower.replication.throttled.replicas",
    Kind::List,
    "",
    Rule::ThrottledReplicas,
    &[],
    "The replicas whose replication is throttled on the follower side, as partition:broker \
     pairs, or * for all.",
)
.typed();

pub const INDEX_INTERVAL_BYTES: TopicSetting<i64> = topic(
    "index.interval.bytes",
    Kind::Int,
    "4096",
    Rule::AtLeast(0),
    &[same("log.index.interval.bytes")],
    "The number of log bytes between entries in the offset index.",
)
.typed();

pub const INTERNAL_SEGMENT_BYTES: TopicSetting<Option<i64>> = TopicKey {
    key: Key::new(
        "internal.segment.bytes",
        Kind::Int,
        "A segment size for testing, which overrides segment.bytes and has no lower bound.",
    ),
    synonyms: &[],
}
.typed();

pub const LEADER_REPLICATION_THROTTLED_REPLICAS: TopicSetting<List> = topic(
    "leader.replication.throttled.replicas",
    Kind::List,
    "",
    Rule::ThrottledReplicas,
    &[],
    "The replicas whose replication is throttled on the leader side, as partition:broker \
     pairs, or * for all.",
)
.typed();

pub const LOCAL_RETENTION_BYTES: TopicSetting<i64> = topic(
    "local.retention.bytes",
    Kind::Long,
    "-2",
    Rule::AtLeast(-2),
    &[same("log.local.retention.bytes")],
    "How many bytes of a tiered partition stay on local disk; -2 uses retention.bytes.",
)
.typed();

pub const LOCAL_RETENTION_MS: TopicSetting<i64> = topic(
    "local.retention.ms",
    Kind::Long,
    "-2",
    Rule::AtLeast(-2),
    &[same("log.local.retention.ms")],
    "How long segments of a tiered partition stay on local disk; -2 uses retention.ms.",
)
.typed();

pub const MAX_COMPACTION_LAG_MS: TopicSetting<i64> = topic(
    "max.compaction.lag.ms",
    Kind::Long,
    MAX,
    Rule::AtLeast(1),
    &[same("log.cleaner.max.compaction.lag.ms")],
    "The maximum time that a record can remain uncompacted.",
)
.typed();

pub const MAX_DECOMPRESSED_MESSAGE_BYTES: TopicSetting<i64> = topic(
    "max.decompressed.message.bytes",
    Kind::Int,
    "2147483639",
    Rule::Between(1, 2_147_483_639),
    &[same("max.decompressed.message.bytes")],
    "The largest record, after decompression, that a compressed batch may hold.",
)
.typed();

pub const MAX_MESSAGE_BYTES: TopicSetting<i64> = topic(
    "max.message.bytes",
    Kind::Int,
    "1048588",
    Rule::AtLeast(0),
    &[same("message.max.bytes")],
    "The largest record batch a producer may send, after compression.",
)
.typed();

pub const MESSAGE_TIMESTAMP_AFTER_MAX_MS: TopicSetting<i64> = topic(
    "message.timestamp.after.max.ms",
    Kind::Long,
    "3600000",
    Rule::AtLeast(0),
    &[same("log.message.timestamp.after.max.ms")],
    "How far a record's timestamp can be ahead of the broker's clock.",
)
.typed();

pub const MESSAGE_TIMESTAMP_BEFORE_MAX_MS: TopicSetting<i64> = topic(
    "message.timestamp.before.max.ms",
    Kind::Long,
    MAX,
    Rule::AtLeast(0),
    &[same("log.message.timestamp.before.max.ms")],
    "How far a record's timestamp can be behind the broker's clock.",
)
.typed();

pub const MESSAGE_TIMESTAMP_TYPE: TopicSetting<String> = topic(
    "message.timestamp.type",
    Kind::String,
    "CreateTime",
    Rule::OneOf(&["CreateTime", "LogAppendTime"]),
    &[same("log.message.timestamp.type")],
    "Whether record timestamps are the producer's create time or the broker's log append \
     time.",
)
.typed();

pub const MIN_CLEANABLE_DIRTY_RATIO: TopicSetting<f64> = topic(
    "min.cleanable.dirty.ratio",
    Kind::Double,
    "0.5",
    Rule::Between(0, 1),
    &[same("log.cleaner.min.cleanable.ratio")],
    "The fraction of the log that must be dirty before the log is compacted.",
)
.typed();

pub const MIN_COMPACTION_LAG_MS: TopicSetting<i64> = topic(
    "min.compaction.lag.ms",
    Kind::Long,
    "0",
    Rule::AtLeast(0),
    &[same("log.cleaner.min.compaction.lag.ms")],
    "The minimum time that a record remains uncompacted.",
)
.typed();

pub const MIN_INSYNC_REPLICAS: TopicSetting<i64> = topic(
    "min.insync.replicas",
    Kind::Int,
    "1",
    Rule::AtLeast(1),
    &[same("min.insync.replicas")],
    "How many in-sync replicas an acks=all write needs.",
)
.typed();

pub const MIRROR_UNCLEAN_LEADER_ELECTION_ENABLE: TopicSetting<bool> = topic(
    "mirror.unclean.leader.election.enable",
    Kind::Boolean,
    "false",
    Rule::Any,
    &[],
    "Whether a mirrored topic removes the records that its source has lost, instead of failing.",
)
.typed();

pub const OTTLA_DISKLESS_ENABLE: TopicSetting<bool> = topic(
    "ottla.diskless.enable",
    Kind::Boolean,
    "false",
    Rule::Any,
    &[],
    "Whether records are acknowledged only once they are in object storage, so that a \
     partition can fail over to any broker.",
)
.typed();

pub const OTTLA_DURABILITY: TopicSetting<String> = topic(
    "ottla.durability",
    Kind::String,
    "auto",
    Rule::OneOf(&["auto", "os", "fsync"]),
    &[same("ottla.durability")],
    "When records are acknowledged: with os, once they are in the page cache, as in Kafka; \
     with fsync, once they are on disk. With auto, acks=all waits for the disk unless the in-sync \
     replicas are on at least two machines.",
)
.typed();

pub const OTTLA_ICEBERG_COMMIT_INTERVAL_MS: TopicSetting<i64> = topic(
    "ottla.iceberg.commit.interval.ms",
    Kind::Long,
    "60000",
    Rule::AtLeast(1),
    &[],
    "How long it can take for a record to appear in the topic's table.",
)
.typed();

pub const OTTLA_ICEBERG_HOLD_MAX_MS: TopicSetting<i64> = topic(
    "ottla.iceberg.hold.max.ms",
    Kind::Long,
    "259200000",
    Rule::AtLeast(-1),
    &[],
    "How long retention and compaction wait for records to be written to the topic's \
     table; -1 waits indefinitely and 0 does not wait.",
)
.typed();

pub const OTTLA_ICEBERG_MODE: TopicSetting<String> = topic(
    "ottla.iceberg.mode",
    Kind::String,
    "off",
    Rule::OneOf(&["off", "raw", "schema"]),
    &[],
    "Whether the topic is also written to an Iceberg table: raw stores values as bytes, \
     and schema stores their fields as columns.",
)
.typed();

pub const OTTLA_RETENTION_FROM_APPEND: TopicSetting<bool> = topic(
    "ottla.retention.from.append",
    Kind::Boolean,
    "false",
    Rule::Any,
    &[],
    "Whether a local segment is kept for retention.ms after its last record was produced, \
     even if its timestamps are older.",
)
.typed();

pub const OTTLA_REMOTE_SNAPSHOT_ENABLE: TopicSetting<bool> = TopicKey {
    key: Key::new(
        "ottla.remote.snapshot.enable",
        Kind::Boolean,
        "Whether snapshots of the topic are written to object storage for restores; \
         enabled by default for tiered, compacted and diskless topics, and for topics \
         whose names start with _ or end in -changelog or -repartition.",
    ),
    synonyms: &[],
}
.typed();

pub const OTTLA_SCHEMA_VALIDATION_MODE: TopicSetting<String> = topic(
    "ottla.schema.validation.mode",
    Kind::String,
    "id",
    Rule::OneOf(&["id", "content", "value-content"]),
    &[],
    "The extent of schema validation: id checks that the schema ID is registered, content \
     also checks the data against the schema, and value-content does so only for values.",
)
.typed();

pub const PREALLOCATE: TopicSetting<bool> = topic(
    "preallocate",
    Kind::Boolean,
    "false",
    Rule::Any,
    &[same("log.preallocate")],
    "Whether a new segment's file is allocated in full when it is created.",
)
.typed();

pub const REDPANDA_KEY_SCHEMA_ID_VALIDATION: TopicSetting<bool> = topic(
    "redpanda.key.schema.id.validation",
    Kind::Boolean,
    "false",
    Rule::Any,
    &[],
    "A synonym of confluent.key.schema.validation; keys are validated if either is true.",
)
.typed();

pub const REDPANDA_KEY_SUBJECT_NAME_STRATEGY: TopicSetting<String> = topic(
    "redpanda.key.subject.name.strategy",
    Kind::String,
    "TopicNameStrategy",
    STRATEGIES,
    &[],
    "A synonym of confluent.key.subject.name.strategy, which takes precedence.",
)
.typed();

pub const REDPANDA_VALUE_SCHEMA_ID_VALIDATION: TopicSetting<bool> = topic(
    "redpanda.value.schema.id.validation",
    Kind::Boolean,
    "false",
    Rule::Any,
    &[],
    "A synonym of confluent.value.schema.validation; values are validated if either is \
     true.",
)
.typed();

pub const REDPANDA_VALUE_SUBJECT_NAME_STRATEGY: TopicSetting<String> = topic(
    "redpanda.value.subject.name.strategy",
    Kind::String,
    "TopicNameStrategy",
    STRATEGIES,
    &[],
    "A synonym of confluent.value.subject.name.strategy, which takes precedence.",
)
.typed();

pub const REMOTE_COPY_LAG_BYTES: TopicSetting<i64> = topic(
    "remote.copy.lag.bytes",
    Kind::Long,
    "-1",
    Rule::AtLeast(-1),
    &[same("log.remote.copy.lag.bytes")],
    "How many bytes of newer records must accumulate before a segment is copied to remote \
     storage; -1 uses local.retention.bytes.",
)
.typed();

pub const REMOTE_COPY_LAG_MS: TopicSetting<i64> = topic(
    "remote.copy.lag.ms",
    Kind::Long,
    "0",
    Rule::AtLeast(-1),
    &[same("log.remote.copy.lag.ms")],
    "How long to wait before a segment is copied to remote storage; -1 uses \
     local.retention.ms.",
)
.typed();

pub const REMOTE_LOG_COPY_DISABLE: TopicSetting<bool> = topic(
    "remote.log.copy.disable",
    Kind::Boolean,
    "false",
    Rule::Any,
    &[],
    "Whether to stop copying a tiered topic's segments to remote storage.",
)
.typed();

pub const REMOTE_LOG_DELETE_ON_DISABLE: TopicSetting<bool> = topic(
    "remote.log.delete.on.disable",
    Kind::Boolean,
    "false",
    Rule::Any,
    &[],
    "Whether disabling tiered storage deletes the topic's remote segments.",
)
.typed();

pub const REMOTE_STORAGE_ENABLE: TopicSetting<bool> = topic(
    "remote.storage.enable",
    Kind::Boolean,
    "false",
    Rule::Any,
    &[],
    "Whether old segments of the topic move to remote storage.",
)
.typed();

pub const RETENTION_BYTES: TopicSetting<i64> = topic(
    "retention.bytes",
    Kind::Long,
    "-1",
    Rule::Any,
    &[same("log.retention.bytes")],
    "How large a partition may grow before its oldest segments are deleted; -1 means no \
     limit.",
)
.typed();

pub const RETENTION_MS: TopicSetting<i64> = topic(
    "retention.ms",
    Kind::Long,
    "604800000",
    Rule::AtLeast(-1),
    &[same("log.retention.ms"), minutes("log.retention.minutes"), hours("log.retention.hours")],
    "How long a segment is kept after its newest timestamp; -1 means forever. With seven days \
     or more, a segment is also kept for seven days after its last record was produced.",
)
.typed();

pub const SEGMENT_BYTES: TopicSetting<i64> = topic(
    "segment.bytes",
    Kind::Int,
    "1073741824",
    Rule::AtLeast(1_048_576),
    &[same("log.segment.bytes")],
    "The size at which a new segment is rolled.",
)
.typed();

pub const SEGMENT_INDEX_BYTES: TopicSetting<i64> = topic(
    "segment.index.bytes",
    Kind::Int,
    "10485760",
    Rule::AtLeast(4),
    &[same("log.index.size.max.bytes")],
    "The maximum size of a segment's offset index.",
)
.typed();

pub const SEGMENT_JITTER_MS: TopicSetting<i64> = topic(
    "segment.jitter.ms",
    Kind::Long,
    "0",
    Rule::AtLeast(0),
    &[same("log.roll.jitter.ms"), hours("log.roll.jitter.hours")],
    "The maximum random jitter subtracted from segment.ms, so that partitions do not all \
     roll at once.",
)
.typed();

pub const SEGMENT_MS: TopicSetting<i64> = topic(
    "segment.ms",
    Kind::Long,
    "604800000",
    Rule::AtLeast(1),
    &[same("log.roll.ms"), hours("log.roll.hours")],
    "The maximum time before a new segment is rolled, even if the active segment is not full.",
)
.typed();

pub const UNCLEAN_LEADER_ELECTION_ENABLE: TopicSetting<bool> = topic(
    "unclean.leader.election.enable",
    Kind::Boolean,
    "false",
    Rule::Any,
    &[same("unclean.leader.election.enable")],
    "Whether an out-of-sync replica can be elected leader as a last resort, which may lose \
     records.",
)
.typed();

/// Looks up a topic setting by name.
#[must_use]
pub fn find(name: &str) -> Option<&'static TopicKey> {
    TOPIC_KEYS.binary_search_by(|entry| entry.key.name.cmp(name)).ok().map(|at| &TOPIC_KEYS[at])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_sorted_and_their_defaults_are_valid() {
        assert!(TOPIC_KEYS.windows(2).all(|pair| pair[0].key.name < pair[1].key.name));
        for entry in TOPIC_KEYS {
            assert!(entry.key.doc.ends_with('.'), "{}", entry.key.name);
            let default = entry.key.default.map(|default| entry.key.validate(default));
            assert_eq!(default.unwrap_or(Ok(())), Ok(()), "{}", entry.key.name);
        }
    }

    #[test]
    fn units_convert() {
        assert_eq!(Unit::HoursToMs.convert("168"), "604800000");
        assert_eq!(Unit::MinutesToMs.convert("-1"), "-1");
        assert_eq!(Unit::Same.convert("7"), "7");
    }
}
