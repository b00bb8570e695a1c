//! Per-log settings, with Kafka's names and defaults.
use ottla_wire::records::{Compression, CompressionType, TimestampType};

/// Log settings; [`crate::Log::update_config`] changes them.
#[derive(Clone, Debug, PartialEq)]
pub struct LogConfig {
    /// `segment.bytes`: the maximum size of a segment.
    pub segment_bytes: i32,
    /// `segment.ms`: the age at which the next append rolls the segment.
    pub segment_ms: i64,
    /// `segment.jitter.ms`: the maximum random jitter subtracted from `segment.ms`.
    pub segment_jitter_ms: i64,
    /// `segment.index.bytes`: the maximum size of each index.
    pub segment_index_bytes: i32,
    /// `retention.ms`: -1 means no time limit.
    pub retention_ms: i64,
    /// How long a segment is kept after its last record was produced, whatever its timestamps. A
    /// shorter time limit ignores this, so raising a limit never deletes a record earlier.
    pub append_hold_ms: Option<i64>,
    /// `retention.bytes`: -1 means no size limit.
    pub retention_bytes: i64,
    /// `flush.messages`: the number of records between flushes.
    pub flush_messages: i64,
    /// `flush.ms`: the maximum time between flushes.
    pub flush_ms: i64,
    /// `index.interval.bytes`: the number of log bytes between index entries.
    pub index_interval_bytes: i32,
    /// `file.delete.delay.ms`: the delay before a deleted segment's files are removed.
    pub file_delete_delay_ms: i64,
    /// `delete.retention.ms`: how long compaction keeps tombstones.
    pub delete_retention_ms: i64,
    /// `min.compaction.lag.ms`: the minimum age of a record before it can be compacted.
    pub min_compaction_lag_ms: i64,
    /// `max.compaction.lag.ms`: the maximum time that a record remains ineligible for compaction.
    pub max_compaction_lag_ms: i64,
    /// `min.cleanable.dirty.ratio`: the dirty ratio above which the log is compacted.
    pub min_cleanable_dirty_ratio: f64,
    /// `cleanup.policy`.
    pub cleanup_policy: CleanupPolicy,
    /// `max.message.bytes`: the maximum size of a batch.
    pub max_message_bytes: i32,
    /// `max.decompressed.message.bytes`: the maximum size of a record in a compressed batch.
    pub max_decompressed_message_bytes: i32,
    /// `compression.type` and the codec's compression level.
    pub compression: BrokerCompression,
    /// `preallocate`: reserve `segment.bytes` for a new segment.
    pub preallocate: bool,
    /// `message.timestamp.type`.
    pub timestamp_type: TimestampType,
    /// `message.timestamp.before.max.ms`: how far in the past a record's timestamp may be.
    pub timestamp_before_max_ms: i64,
    /// `message.timestamp.after.max.ms`: how far in the future a record's timestamp may be.
    pub timestamp_after_max_ms: i64,
    /// `ottla.durability`: the guarantee that an acknowledgment gives.
    pub durability: Durability,
    /// `producer.id.expiration.ms` (a broker setting): the idle time after which a producer's state
    /// expires.
    pub producer_id_expiration_ms: i64,
    /// `ottla.iceberg.hold.max.ms`: how long retention and compaction wait for the topic's Iceberg
    /// table. -1 means no limit. The value is 0 for a topic without a table.
    pub table_hold_ms: i64,
}

impl LogConfig {
    /// Returns the age beyond which a copied segment must be a backfill, because its source would
    /// otherwise have deleted it. The extra day allows for a source whose retention is late.
    pub(crate) fn backfill_age_ms(&self) -> i64 {
        const DAY_MS: i64 = 24 * 60 * 60 * 1000;
        if self.retention_ms < 0 { i64::MAX } else { self.retention_ms.saturating_add(DAY_MS) }
    }

    /// Returns the age at which a segment is rolled: `segment.ms`, capped by
    /// `max.compaction.lag.ms` in a compacted log.
    pub(crate) fn roll_ms(&self) -> i64 {
        if self.cleanup_policy.compact {
            self.segment_ms.min(self.max_compaction_lag_ms)
        } else {
            self.segment_ms
        }
    }

    /// `max.decompressed.message.bytes`.
    pub(crate) fn record_bytes_max(&self) -> usize {
        usize::try_from(self.max_decompressed_message_bytes).unwrap_or(usize::MAX)
    }
}

impl Default for LogConfig {
    fn default() -> LogConfig {
        const HOUR_MS: i64 = 60 * 60 * 1000;
        LogConfig {
            segment_bytes: 1 << 30,
            segment_ms: 7 * 24 * HOUR_MS,
            segment_jitter_ms: 0,
            segment_index_bytes: 10 << 20,
            retention_ms: 7 * 24 * HOUR_MS,
            append_hold_ms: None,
            retention_bytes: -1,
            flush_messages: i64::MAX,
            flush_ms: i64::MAX,
            index_interval_bytes: 4096,
            file_delete_delay_ms: 60_000,
            delete_retention_ms: 24 * HOUR_MS,
            min_compaction_lag_ms: 0,
            max_compaction_lag_ms: i64::MAX,
            min_cleanable_dirty_ratio: 0.5,
            cleanup_policy: CleanupPolicy { delete: true, compact: false },
            max_message_bytes: 1_048_588,
            max_decompressed_message_bytes: i32::MAX - 8,
            compression: BrokerCompression::Producer,
            preallocate: false,
            timestamp_type: TimestampType::CreateTime,
            timestamp_before_max_ms: i64::MAX,
            timestamp_after_max_ms: HOUR_MS,
            durability: Durability::Os,
            producer_id_expiration_ms: 24 * HOUR_MS,
            table_hold_ms: 0,
        }
    }
}

/// `ottla.durability`: the condition for records to be acknowledged and read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Durability {
    /// Kafka's behavior: records are in the page cache and are flushed according to
    /// `flush.messages` and `flush.ms`.
    Os,
    /// Like `Fsync`, unless another machine has a copy; see [`crate::Log::set_has_remote_copy`].
    Auto,
    /// Records are on disk.
    Fsync,
}

/// `cleanup.policy`. Any combination is valid, and an empty policy retains records forever
/// (KIP-1161).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CleanupPolicy {
    /// Old segments are removed by time and size.
    pub delete: bool,
    /// Only the newest record for each key is kept.
    pub compact: bool,
}

/// A topic's `compression.type`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BrokerCompression {
    /// Keep the producer's compression.
    Producer,
    /// `uncompressed`.
    Uncompressed,
    /// `gzip` at `compression.gzip.level`.
    Gzip(i32),
    /// `snappy`.
    Snappy,
    /// `lz4` at `compression.lz4.level`.
    Lz4(i32),
    /// `zstd` at `compression.zstd.level`.
    Zstd(i32),
}

impl BrokerCompression {
    /// Returns the codec for a batch that arrived compressed with `source`. An invalid level falls
    /// back to the codec's default.
    pub(crate) fn target(self, source: CompressionType) -> Compression {
        let (kind, level) = match self {
            BrokerCompression::Producer => (source, None),
            BrokerCompression::Uncompressed => (CompressionType::None, None),
            BrokerCompression::Gzip(level) => (CompressionType::Gzip, Some(level)),
            BrokerCompression::Snappy => (CompressionType::Snappy, None),
            BrokerCompression::Lz4(level) => (CompressionType::Lz4, Some(level)),
            BrokerCompression::Zstd(level) => (CompressionType::Zstd, Some(level)),
        };
        let with_level = level.and_then(|level| Compression::with_level(kind, level));
        with_level.unwrap_or(Compression::new(kind))
    }
}
