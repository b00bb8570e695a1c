//! The keys of a topic, each with the broker keys that give its default.

use ottla_settings::{Key, Kind, Rule};

use super::resolve::Values;

/// A broker key that stands in for a topic key when the topic does not set it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Synonym {
    pub name: &'static str,
    pub unit: Unit,
}

/// The unit of a broker key, next to that of the topic key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Unit {
    Same,
    HoursToMs,
    MinutesToMs,
}

/// The keys that Kafka has too, in its order, as its tools list them.
pub fn kafka_names() -> impl Iterator<Item = &'static str> {
    told_of(None).map(|entry| entry.key.name).filter(|name| !name.starts_with("ottla."))
}

/// The keys that a topic with these values of its own is described with. A key without a default appears once
/// it is set, and so does one of tables or of diskless topics.
pub fn told_of(own: Option<&Values>) -> impl Iterator<Item = &'static TopicKey> {
    TOPIC_KEYS.iter().filter(move |entry| {
        let is_of = |feature| entry.key.name.starts_with(feature);
        let is_always =
            entry.key.default.is_some() && !is_of("ottla.iceberg.") && !is_of("ottla.diskless.");
        is_always || own.is_some_and(|own| own.contains_key(entry.key.name))
    })
}

/// True if a topic with these values of its own is written to an Iceberg table.
#[must_use]
pub fn has_table(own: &Values) -> bool {
    own.get("ottla.iceberg.mode").is_some_and(|mode| mode.trim() != "off")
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
    /// The value in the topic key's unit. Negative values mean "no limit" and stay as they are.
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

/// A topic key and where its default comes from, nearest first.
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

/// Every topic key, by name.
pub static TOPIC_KEYS: &[TopicKey] = &[
    topic(
        "cleanup.policy",
        Kind::List,
        "delete",
        Rule::ListOf { items: &["compact", "delete"], empty: true },
        &[same("log.cleanup.policy")],
        "What happens to old segments: deleted, compacted to the newest record of each key, both, or (empty) kept for ever.",
    ),
    topic(
        "compression.gzip.level",
        Kind::Int,
        "-1",
        Rule::BetweenOr(1, 9, -1),
        &[same("compression.gzip.level")],
        "The gzip level used when compression.type is gzip.",
    ),
    topic(
        "compression.lz4.level",
        Kind::Int,
        "9",
        Rule::Between(1, 17),
        &[same("compression.lz4.level")],
        "The lz4 level used when compression.type is lz4.",
    ),
    topic(
        "compression.type",
        Kind::String,
        "producer",
        CODECS,
        &[same("compression.type")],
        "The codec that batches are stored with; producer keeps what the producer chose.",
    ),
    topic(
        "compression.zstd.level",
        Kind::Int,
        "3",
        Rule::Between(-131_072, 22),
        &[same("compression.zstd.level")],
        "The zstd level used when compression.type is zstd.",
    ),
    topic(
        "delete.retention.ms",
        Kind::Long,
        "86400000",
        Rule::AtLeast(0),
        &[same("log.cleaner.delete.retention.ms")],
        "How long a tombstone stays readable in a compacted topic after cleaning reached it.",
    ),
    topic(
        "errors.deadletterqueue.group.enable",
        Kind::Boolean,
        "false",
        Rule::Any,
        &[],
        "Whether share groups may write records that can't be delivered to the topic.",
    ),
    topic(
        "file.delete.delay.ms",
        Kind::Long,
        "60000",
        Rule::AtLeast(0),
        &[same("log.segment.delete.delay.ms")],
        "How long a removed segment's files stay on disk before they are deleted.",
    ),
    topic(
        "flush.messages",
        Kind::Long,
        MAX,
        Rule::AtLeast(1),
        &[same("log.flush.interval.messages")],
        "After how many records the log is forced to disk.",
    ),
    topic(
        "flush.ms",
        Kind::Long,
        MAX,
        Rule::AtLeast(0),
        &[same("log.flush.interval.ms"), same("log.flush.scheduler.interval.ms")],
        "After how long an unflushed record is forced to disk.",
    ),
    topic(
        "follower.replication.throttled.replicas",
        Kind::List,
        "",
        Rule::ThrottledReplicas,
        &[],
        "The replicas whose fetching as followers is throttled, as partition:broker pairs, or * for all.",
    ),
    topic(
        "index.interval.bytes",
        Kind::Int,
        "4096",
        Rule::AtLeast(0),
        &[same("log.index.interval.bytes")],
        "How many bytes of records lie between two entries of the offset index.",
    ),
    TopicKey {
        key: Key::new(
            "internal.segment.bytes",
            Kind::Int,
            "The size at which a new segment is begun, instead of segment.bytes and without its lower bound: for tests.",
        ),
        synonyms: &[],
    },
    topic(
        "leader.replication.throttled.replicas",
        Kind::List,
        "",
        Rule::ThrottledReplicas,
        &[],
        "The replicas whose serving as leaders is throttled, as partition:broker pairs, or * for all.",
    ),
    topic(
        "local.retention.bytes",
        Kind::Long,
        "-2",
        Rule::AtLeast(-2),
        &[same("log.local.retention.bytes")],
        "How many bytes of a tiered partition stay on local disk; -2 follows retention.bytes.",
    ),
    topic(
        "local.retention.ms",
        Kind::Long,
        "-2",
        Rule::AtLeast(-2),
        &[same("log.local.retention.ms")],
        "How long segments of a tiered partition stay on local disk; -2 follows retention.ms.",
    ),
    topic(
        "max.compaction.lag.ms",
        Kind::Long,
        MAX,
        Rule::AtLeast(1),
        &[same("log.cleaner.max.compaction.lag.ms")],
        "The longest time a record may stay uncompacted.",
    ),
    topic(
        "max.decompressed.message.bytes",
        Kind::Int,
        "2147483639",
        Rule::Between(1, 2_147_483_639),
        &[same("max.decompressed.message.bytes")],
        "The largest record, after decompression, that a compressed batch may hold.",
    ),
    topic(
        "max.message.bytes",
        Kind::Int,
        "1048588",
        Rule::AtLeast(0),
        &[same("message.max.bytes")],
        "The largest record batch a producer may send, after compression.",
    ),
    topic(
        "message.timestamp.after.max.ms",
        Kind::Long,
        "3600000",
        Rule::AtLeast(0),
        &[same("log.message.timestamp.after.max.ms")],
        "How far a record's timestamp may lie after the broker's clock.",
    ),
    topic(
        "message.timestamp.before.max.ms",
        Kind::Long,
        MAX,
        Rule::AtLeast(0),
        &[same("log.message.timestamp.before.max.ms")],
        "How far a record's timestamp may lie before the broker's clock.",
    ),
    topic(
        "message.timestamp.type",
        Kind::String,
        "CreateTime",
        Rule::OneOf(&["CreateTime", "LogAppendTime"]),
        &[same("log.message.timestamp.type")],
        "Whether records carry the producer's time or the broker's time of append.",
    ),
    topic(
        "min.cleanable.dirty.ratio",
        Kind::Double,
        "0.5",
        Rule::Between(0, 1),
        &[same("log.cleaner.min.cleanable.ratio")],
        "The share of uncleaned bytes at which a compacted log is cleaned.",
    ),
    topic(
        "min.compaction.lag.ms",
        Kind::Long,
        "0",
        Rule::AtLeast(0),
        &[same("log.cleaner.min.compaction.lag.ms")],
        "The shortest time a record stays uncompacted.",
    ),
    topic(
        "min.insync.replicas",
        Kind::Int,
        "1",
        Rule::AtLeast(1),
        &[same("min.insync.replicas")],
        "How many in-sync replicas an acks=all write needs.",
    ),
    topic(
        "ottla.diskless.enable",
        Kind::Boolean,
        "false",
        Rule::Any,
        &[],
        "Whether records are acknowledged only once the object store has them, so that any broker can take a partition over.",
    ),
    topic(
        "ottla.durability",
        Kind::String,
        "os",
        Rule::OneOf(&["os", "fsync"]),
        &[same("ottla.durability")],
        "What an acknowledgement means: os, the page cache has the records, as in Kafka; fsync, the disk has them.",
    ),
    topic(
        "ottla.iceberg.commit.interval.ms",
        Kind::Long,
        "60000",
        Rule::AtLeast(1),
        &[],
        "How old a record may be before the topic's table shows it.",
    ),
    topic(
        "ottla.iceberg.hold.max.ms",
        Kind::Long,
        "259200000",
        Rule::AtLeast(-1),
        &[],
        "How long retention and compaction wait for records that the topic's table does not have yet; -1 waits without a limit, 0 does not wait.",
    ),
    topic(
        "ottla.iceberg.mode",
        Kind::String,
        "off",
        Rule::OneOf(&["off", "raw", "schema"]),
        &[],
        "Whether the topic is an Iceberg table too: raw, with values as bytes; schema, with their fields as columns.",
    ),
    topic(
        "ottla.iceberg.partition.by",
        Kind::String,
        "none",
        Rule::Own(check_partition_by),
        &[],
        "How new files of the topic's table are partitioned: none; hour or day, of the record's timestamp; hour(COLUMN), day(COLUMN) or identity(COLUMN).",
    ),
    TopicKey {
        key: Key::new(
            "ottla.iceberg.snapshot.retention.ms",
            Kind::Long,
            "How long a snapshot of the topic's table can be queried after it was replaced; when not set, for an hour and at most 500 snapshots.",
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
        "The rows of the topic's table: append, one for each record; upsert, the newest of each key; debezium, those of the table whose changes the records are.",
    ),
    TopicKey {
        key: Key::new(
            "ottla.remote.snapshot.enable",
            Kind::Boolean,
            "Whether the object store gets snapshots of the topic, for a restore; when not set, it does of tiered, compacted and diskless topics, and of names that begin with _ or end in -changelog or -repartition.",
        ),
        synonyms: &[],
    },
    topic(
        "preallocate",
        Kind::Boolean,
        "false",
        Rule::Any,
        &[same("log.preallocate")],
        "Whether a new segment's file is allocated in full when it is created.",
    ),
    topic(
        "remote.copy.lag.bytes",
        Kind::Long,
        "-1",
        Rule::AtLeast(-1),
        &[same("log.remote.copy.lag.bytes")],
        "How many bytes of newer records a tiered segment waits for before it is copied; -1 follows local.retention.bytes.",
    ),
    topic(
        "remote.copy.lag.ms",
        Kind::Long,
        "0",
        Rule::AtLeast(-1),
        &[same("log.remote.copy.lag.ms")],
        "How long a tiered segment waits before it is copied; -1 follows local.retention.ms.",
    ),
    topic(
        "remote.log.copy.disable",
        Kind::Boolean,
        "false",
        Rule::Any,
        &[],
        "Whether a tiered topic has stopped copying segments to remote storage.",
    ),
    topic(
        "remote.log.delete.on.disable",
        Kind::Boolean,
        "false",
        Rule::Any,
        &[],
        "Whether turning tiering off deletes what lies in remote storage.",
    ),
    topic(
        "remote.storage.enable",
        Kind::Boolean,
        "false",
        Rule::Any,
        &[],
        "Whether old segments of the topic move to remote storage.",
    ),
    topic(
        "retention.bytes",
        Kind::Long,
        "-1",
        Rule::Any,
        &[same("log.retention.bytes")],
        "How large a partition may grow before its oldest segments are deleted; -1 means without limit.",
    ),
    topic(
        "retention.ms",
        Kind::Long,
        "604800000",
        Rule::AtLeast(-1),
        &[same("log.retention.ms"), minutes("log.retention.minutes"), hours("log.retention.hours")],
        "How long a segment is kept after its newest record; -1 means for ever.",
    ),
    topic(
        "segment.bytes",
        Kind::Int,
        "1073741824",
        Rule::AtLeast(1_048_576),
        &[same("log.segment.bytes")],
        "The size at which a new segment is begun.",
    ),
    topic(
        "segment.index.bytes",
        Kind::Int,
        "10485760",
        Rule::AtLeast(4),
        &[same("log.index.size.max.bytes")],
        "The size to which a segment's offset index may grow.",
    ),
    topic(
        "segment.jitter.ms",
        Kind::Long,
        "0",
        Rule::AtLeast(0),
        &[same("log.roll.jitter.ms"), hours("log.roll.jitter.hours")],
        "The most by which segment.ms is shortened at random, so that partitions do not roll together.",
    ),
    topic(
        "segment.ms",
        Kind::Long,
        "604800000",
        Rule::AtLeast(1),
        &[same("log.roll.ms"), hours("log.roll.hours")],
        "The age at which a new segment is begun even if the old one is not full.",
    ),
    topic(
        "unclean.leader.election.enable",
        Kind::Boolean,
        "false",
        Rule::Any,
        &[same("unclean.leader.election.enable")],
        "Whether a replica that is not in sync may become leader when no other can, losing records.",
    ),
];

/// The topic key of that name.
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
