//! Log settings: directories, retention, flushing and compaction.

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, UpdateMode, key};
use crate::config::{BrokerSetting, List};

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    *AUTO_CREATE_TOPICS_ENABLE.entry(),
    key(
        "compression.gzip.level",
        Kind::Int,
        Some("-1"),
        Rule::BetweenOr(1, 9, -1),
        UpdateMode::ClusterWide,
        Effect::Full,
        "The gzip level used when compression.type is gzip.",
    ),
    key(
        "compression.lz4.level",
        Kind::Int,
        Some("9"),
        Rule::Between(1, 17),
        UpdateMode::ClusterWide,
        Effect::Full,
        "The lz4 level used when compression.type is lz4.",
    ),
    key(
        "compression.type",
        Kind::String,
        Some("producer"),
        Rule::OneOf(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]),
        UpdateMode::ClusterWide,
        Effect::Full,
        "The compression codec for stored batches; producer retains the codec that the \
         producer used.",
    ),
    key(
        "compression.zstd.level",
        Kind::Int,
        Some("3"),
        Rule::Between(-131072, 22),
        UpdateMode::ClusterWide,
        Effect::Full,
        "The zstd level used when compression.type is zstd.",
    ),
    *CORDONED_LOG_DIRS.entry(),
    *LOG_CLEANER_BACKOFF_MS.entry(),
    *LOG_CLEANER_DEDUPE_BUFFER_SIZE.entry(),
    key(
        "log.cleaner.delete.retention.ms",
        Kind::Long,
        Some("86400000"),
        Rule::AtLeast(0),
        UpdateMode::ClusterWide,
        Effect::Full,
        "How long a tombstone remains readable in a compacted topic after it is first cleaned.",
    ),
    *LOG_CLEANER_ENABLE.entry(),
    *LOG_CLEANER_IO_BUFFER_LOAD_FACTOR.entry(),
    *LOG_CLEANER_IO_BUFFER_SIZE.entry(),
    *LOG_CLEANER_IO_MAX_BYTES_PER_SECOND.entry(),
    key(
        "log.cleaner.max.compaction.lag.ms",
        Kind::Long,
        Some("9223372036854775807"),
        Rule::AtLeast(1),
        UpdateMode::ClusterWide,
        Effect::Full,
        "The maximum time that a record can remain uncompacted.",
    ),
    key(
        "log.cleaner.min.cleanable.ratio",
        Kind::Double,
        Some("0.5"),
        Rule::Between(0, 1),
        UpdateMode::ClusterWide,
        Effect::Full,
        "The fraction of a log that must be dirty before the log is compacted.",
    ),
    key(
        "log.cleaner.min.compaction.lag.ms",
        Kind::Long,
        Some("0"),
        Rule::AtLeast(0),
        UpdateMode::ClusterWide,
        Effect::Full,
        "The minimum time that a record remains uncompacted.",
    ),
    *LOG_CLEANER_THREADS.entry(),
    key(
        "log.cleanup.policy",
        Kind::List,
        Some("delete"),
        Rule::ListOf { items: &["compact", "delete"], empty: true },
        UpdateMode::ClusterWide,
        Effect::Full,
        "What happens to old segments: delete, compact, or both.",
    ),
    *LOG_DIR.entry(),
    *LOG_DIR_FAILURE_TIMEOUT_MS.entry(),
    *LOG_DIRS.entry(),
    key(
        "log.flush.interval.messages",
        Kind::Long,
        Some("9223372036854775807"),
        Rule::AtLeast(1),
        UpdateMode::ClusterWide,
        Effect::Full,
        "The number of records after which a log is flushed to disk.",
    ),
    key(
        "log.flush.interval.ms",
        Kind::Long,
        None,
        Rule::Any,
        UpdateMode::ClusterWide,
        Effect::Full,
        "The maximum time before a record is flushed to disk.",
    ),
    *LOG_FLUSH_OFFSET_CHECKPOINT_INTERVAL_MS.entry(),
    *LOG_FLUSH_SCHEDULER_INTERVAL_MS.entry(),
    *LOG_FLUSH_START_OFFSET_CHECKPOINT_INTERVAL_MS.entry(),
    key(
        "log.index.interval.bytes",
        Kind::Int,
        Some("4096"),
        Rule::AtLeast(0),
        UpdateMode::ClusterWide,
        Effect::Full,
        "The number of log bytes between entries in the offset index.",
    ),
    key(
        "log.index.size.max.bytes",
        Kind::Int,
        Some("10485760"),
        Rule::AtLeast(4),
        UpdateMode::ClusterWide,
        Effect::Full,
        "The maximum size of a segment's offset index.",
    ),
    *LOG_INITIAL_TASK_DELAY_MS.entry(),
    key(
        "log.local.retention.bytes",
        Kind::Long,
        Some("-2"),
        Rule::AtLeast(-2),
        UpdateMode::ClusterWide,
        Effect::Full,
        "How many bytes of a tiered partition stay on local disk.",
    ),
    key(
        "log.local.retention.ms",
        Kind::Long,
        Some("-2"),
        Rule::AtLeast(-2),
        UpdateMode::ClusterWide,
        Effect::Full,
        "How long segments of a tiered partition stay on local disk.",
    ),
    key(
        "log.message.timestamp.after.max.ms",
        Kind::Long,
        Some("3600000"),
        Rule::AtLeast(0),
        UpdateMode::ClusterWide,
        Effect::Full,
        "How far a record's timestamp can be ahead of the broker's clock.",
    ),
    key(
        "log.message.timestamp.before.max.ms",
        Kind::Long,
        Some("9223372036854775807"),
        Rule::AtLeast(0),
        UpdateMode::ClusterWide,
        Effect::Full,
        "How far a record's timestamp can be behind the broker's clock.",
    ),
    key(
        "log.message.timestamp.type",
        Kind::String,
        Some("CreateTime"),
        Rule::OneOf(&["CreateTime", "LogAppendTime"]),
        UpdateMode::ClusterWide,
        Effect::Full,
        "Whether record timestamps are the producer's create time or the broker's log append \
         time.",
    ),
    key(
        "log.preallocate",
        Kind::Boolean,
        Some("false"),
        Rule::Any,
        UpdateMode::ClusterWide,
        Effect::Full,
        "Whether a new segment's file is allocated in full when it is created.",
    ),
    key(
        "log.remote.copy.lag.bytes",
        Kind::Long,
        Some("-1"),
        Rule::AtLeast(-1),
        UpdateMode::ClusterWide,
        Effect::Full,
        "How many bytes of newer records must accumulate before a segment is copied to remote \
         storage.",
    ),
    key(
        "log.remote.copy.lag.ms",
        Kind::Long,
        Some("0"),
        Rule::AtLeast(-1),
        UpdateMode::ClusterWide,
        Effect::Full,
        "How long to wait before a segment is copied to remote storage.",
    ),
    key(
        "log.retention.bytes",
        Kind::Long,
        Some("-1"),
        Rule::Any,
        UpdateMode::ClusterWide,
        Effect::Full,
        "How large a partition may grow before its oldest segments are deleted.",
    ),
    *LOG_RETENTION_CHECK_INTERVAL_MS.entry(),
    key(
        "log.retention.hours",
        Kind::Int,
        Some("168"),
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "How many hours a segment is kept.",
    ),
    key(
        "log.retention.minutes",
        Kind::Int,
        None,
        Rule::Any,
        UpdateMode::ReadOnly,
        Effect::Full,
        "How many minutes a segment is kept; overrides log.retention.hours.",
    ),
    *LOG_RETENTION_MS.entry(),
    key(
        "log.roll.hours",
        Kind::Int,
        Some("168"),
        Rule::AtLeast(1),
        UpdateMode::ReadOnly,
        Effect::Full,
        "The maximum time before a new segment is rolled, in hours.",
    ),
    key(
        "log.roll.jitter.hours",
        Kind::Int,
        Some("0"),
        Rule::AtLeast(0),
        UpdateMode::ReadOnly,
        Effect::Full,
        "The maximum random jitter subtracted from the segment roll time, in hours.",
    ),
    *LOG_ROLL_JITTER_MS.entry(),
    *LOG_ROLL_MS.entry(),
    key(
        "log.segment.bytes",
        Kind::Int,
        Some("1073741824"),
        Rule::AtLeast(1048576),
        UpdateMode::ClusterWide,
        Effect::Full,
        "The size at which a new segment is rolled.",
    ),
    key(
        "log.segment.delete.delay.ms",
        Kind::Long,
        Some("60000"),
        Rule::AtLeast(0),
        UpdateMode::ClusterWide,
        Effect::Full,
        "How long a removed segment's files stay on disk before they are deleted.",
    ),
    key(
        "max.decompressed.message.bytes",
        Kind::Int,
        Some("2147483639"),
        Rule::Between(1, 2_147_483_639),
        UpdateMode::ClusterWide,
        Effect::Full,
        "The largest record, after decompression, that a compressed batch may hold.",
    ),
    *MESSAGE_MAX_BYTES.entry(),
    *MIN_INSYNC_REPLICAS.entry(),
    *NUM_PARTITIONS.entry(),
    *NUM_RECOVERY_THREADS_PER_DATA_DIR.entry(),
    *NUM_REPLICA_ALTER_LOG_DIRS_THREADS.entry(),
    *PRODUCER_ID_EXPIRATION_CHECK_INTERVAL_MS.entry(),
    *PRODUCER_ID_EXPIRATION_MS.entry(),
];

pub const AUTO_CREATE_TOPICS_ENABLE: BrokerSetting<bool> = key(
    "auto.create.topics.enable",
    Kind::Boolean,
    Some("true"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "Whether a metadata request for an unknown topic creates it.",
)
.typed();

pub const CORDONED_LOG_DIRS: BrokerSetting<List> = key(
    "cordoned.log.dirs",
    Kind::List,
    Some(""),
    Rule::Any,
    UpdateMode::PerBroker,
    Effect::Full,
    "The directories in log.dirs that do not accept new logs, or * for all of them.",
)
.typed();

pub const LOG_CLEANER_BACKOFF_MS: BrokerSetting<i64> = key(
    "log.cleaner.backoff.ms",
    Kind::Long,
    Some("15000"),
    Rule::AtLeast(0),
    UpdateMode::ClusterWide,
    Effect::Full,
    "How long the log cleaner sleeps when there is nothing to clean.",
)
.typed();

pub const LOG_CLEANER_DEDUPE_BUFFER_SIZE: BrokerSetting<i64> = key(
    "log.cleaner.dedupe.buffer.size",
    Kind::Long,
    Some("134217728"),
    Rule::Any,
    UpdateMode::ClusterWide,
    Effect::Full,
    "The total memory for the log cleaner's deduplication buffers, across all threads.",
)
.typed();

pub const LOG_CLEANER_ENABLE: BrokerSetting<bool> = key(
    "log.cleaner.enable",
    Kind::Boolean,
    Some("true"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "Whether the log cleaner runs.",
)
.typed();

pub const LOG_CLEANER_IO_BUFFER_LOAD_FACTOR: BrokerSetting<f64> = key(
    "log.cleaner.io.buffer.load.factor",
    Kind::Double,
    Some("0.9"),
    Rule::Any,
    UpdateMode::ClusterWide,
    Effect::Full,
    "The maximum load factor of the log cleaner's deduplication buffer.",
)
.typed();

pub const LOG_CLEANER_IO_BUFFER_SIZE: BrokerSetting<i64> = key(
    "log.cleaner.io.buffer.size",
    Kind::Int,
    Some("524288"),
    Rule::AtLeast(0),
    UpdateMode::ClusterWide,
    Effect::Full,
    "The total memory for the log cleaner's I/O buffers, across all threads.",
)
.typed();

pub const LOG_CLEANER_IO_MAX_BYTES_PER_SECOND: BrokerSetting<f64> = key(
    "log.cleaner.io.max.bytes.per.second",
    Kind::Double,
    Some("1.7976931348623157E308"),
    Rule::Any,
    UpdateMode::ClusterWide,
    Effect::Full,
    "The maximum I/O rate of the log cleaner, in bytes per second.",
)
.typed();

pub const LOG_CLEANER_THREADS: BrokerSetting<i64> = key(
    "log.cleaner.threads",
    Kind::Int,
    Some("1"),
    Rule::AtLeast(0),
    UpdateMode::ClusterWide,
    Effect::Full,
    "The number of log cleaner threads.",
)
.typed();

pub const LOG_DIR: BrokerSetting<List> = key(
    "log.dir",
    Kind::List,
    Some("/tmp/kafka-logs"),
    Rule::NonEmpty,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The log directory to use if log.dirs is not set.",
)
.typed();

pub const LOG_DIR_FAILURE_TIMEOUT_MS: BrokerSetting<i64> = key(
    "log.dir.failure.timeout.ms",
    Kind::Long,
    Some("30000"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How long a broker tries to report a failed log directory to the controller before it \
     shuts down.",
)
.typed();

pub const LOG_DIRS: BrokerSetting<List> = key(
    "log.dirs",
    Kind::List,
    None,
    Rule::NonEmpty,
    UpdateMode::ReadOnly,
    Effect::Full,
    "A comma-separated list of log directories.",
)
.typed();

pub const LOG_FLUSH_OFFSET_CHECKPOINT_INTERVAL_MS: BrokerSetting<i64> = key(
    "log.flush.offset.checkpoint.interval.ms",
    Kind::Int,
    Some("60000"),
    Rule::AtLeast(0),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How often log recovery points are checkpointed.",
)
.typed();

pub const LOG_FLUSH_SCHEDULER_INTERVAL_MS: BrokerSetting<i64> = key(
    "log.flush.scheduler.interval.ms",
    Kind::Long,
    Some("9223372036854775807"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "How often the broker checks for logs that need to be flushed to disk.",
)
.typed();

pub const LOG_FLUSH_START_OFFSET_CHECKPOINT_INTERVAL_MS: BrokerSetting<i64> = key(
    "log.flush.start.offset.checkpoint.interval.ms",
    Kind::Int,
    Some("60000"),
    Rule::AtLeast(0),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How often log start offsets are checkpointed.",
)
.typed();

pub const LOG_INITIAL_TASK_DELAY_MS: BrokerSetting<i64> = key(
    "log.initial.task.delay.ms",
    Kind::Long,
    Some("30000"),
    Rule::AtLeast(0),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The delay after startup before the retention, flush and checkpoint tasks first run.",
)
.typed();

pub const LOG_RETENTION_CHECK_INTERVAL_MS: BrokerSetting<i64> = key(
    "log.retention.check.interval.ms",
    Kind::Long,
    Some("300000"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How often the broker looks for segments to delete.",
)
.typed();

pub const LOG_RETENTION_MS: BrokerSetting<Option<i64>> = key(
    "log.retention.ms",
    Kind::Long,
    None,
    Rule::Any,
    UpdateMode::ClusterWide,
    Effect::Full,
    "How many milliseconds a segment is kept; overrides log.retention.minutes and \
     log.retention.hours.",
)
.typed();

pub const LOG_ROLL_JITTER_MS: BrokerSetting<Option<i64>> = key(
    "log.roll.jitter.ms",
    Kind::Long,
    None,
    Rule::Any,
    UpdateMode::ClusterWide,
    Effect::Full,
    "The maximum random jitter subtracted from the segment roll time, in milliseconds.",
)
.typed();

pub const LOG_ROLL_MS: BrokerSetting<Option<i64>> = key(
    "log.roll.ms",
    Kind::Long,
    None,
    Rule::Any,
    UpdateMode::ClusterWide,
    Effect::Full,
    "The maximum time before a new segment is rolled, in milliseconds; overrides \
     log.roll.hours.",
)
.typed();

pub const MESSAGE_MAX_BYTES: BrokerSetting<i64> = key(
    "message.max.bytes",
    Kind::Int,
    Some("1048588"),
    Rule::AtLeast(0),
    UpdateMode::ClusterWide,
    Effect::Full,
    "The largest record batch a producer may send, after compression.",
)
.typed();

pub const MIN_INSYNC_REPLICAS: BrokerSetting<i64> = key(
    "min.insync.replicas",
    Kind::Int,
    Some("1"),
    Rule::AtLeast(1),
    UpdateMode::ClusterWide,
    Effect::Full,
    "How many in-sync replicas an acks=all write needs. If it is not set and \
     ottla.replication.automatic is on, topics with three or more replicas need two.",
)
.typed();

pub const NUM_PARTITIONS: BrokerSetting<i64> = key(
    "num.partitions",
    Kind::Int,
    Some("1"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The default number of partitions for new topics.",
)
.typed();

pub const NUM_RECOVERY_THREADS_PER_DATA_DIR: BrokerSetting<i64> = key(
    "num.recovery.threads.per.data.dir",
    Kind::Int,
    Some("2"),
    Rule::AtLeast(1),
    UpdateMode::ClusterWide,
    Effect::Full,
    "The number of threads per log directory that recover logs at startup and close them \
     at shutdown. If it is not set, shutdown uses 16 threads.",
)
.typed();

pub const NUM_REPLICA_ALTER_LOG_DIRS_THREADS: BrokerSetting<Option<i64>> = key(
    "num.replica.alter.log.dirs.threads",
    Kind::Int,
    None,
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The number of threads that move replicas between log directories; defaults to one per \
     directory.",
)
.typed();

pub const PRODUCER_ID_EXPIRATION_CHECK_INTERVAL_MS: BrokerSetting<i64> = key(
    "producer.id.expiration.check.interval.ms",
    Kind::Int,
    Some("600000"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How often the broker checks for expired producer IDs.",
)
.typed();

pub const PRODUCER_ID_EXPIRATION_MS: BrokerSetting<i64> = key(
    "producer.id.expiration.ms",
    Kind::Int,
    Some("86400000"),
    Rule::AtLeast(1),
    UpdateMode::ClusterWide,
    Effect::Full,
    "How long a producer's sequence numbers are retained after its last write.",
)
.typed();
