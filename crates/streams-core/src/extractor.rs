//! Timestamp extractors, which determine a record's event time.

use std::sync::Arc;

use crate::error::{Error, Result};
use crate::value::Value;

/// A record read from a topic but not yet processed.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct ConsumedRecord {
    /// The topic that the record was read from.
    pub topic: Arc<str>,
    /// Offset in its partition.
    pub offset: i64,
    /// Key, or null.
    pub key: Option<Value>,
    /// Value, or null.
    pub value: Option<Value>,
    /// The record's embedded timestamp, in milliseconds since the Unix epoch.
    pub timestamp: i64,
    /// The wall-clock time when the record was read, in milliseconds since the Unix epoch.
    pub wall_clock: i64,
}

/// Determines a record's timestamp. A negative result drops the record.
pub trait TimestampExtractor: Send + Sync {
    /// Returns the timestamp in milliseconds since the Unix epoch. `partition_time` is the highest
    /// timestamp seen in the partition, or -1.
    fn extract(&self, record: &ConsumedRecord, partition_time: i64) -> Result<i64>;
}

/// A shared reference to a timestamp extractor.
pub type TimestampExtractorRef = Arc<dyn TimestampExtractor>;

/// Uses the embedded timestamp, and fails if it is negative.
pub struct FailOnInvalidTimestamp;

/// Uses the embedded timestamp, and drops the record if it is negative.
pub struct LogAndSkipOnInvalidTimestamp;

/// Uses the embedded timestamp, or the partition time if the timestamp is negative.
pub struct UsePartitionTimeOnInvalidTimestamp;

/// Uses the wall-clock time at which the record is read.
pub struct WallclockTimestampExtractor;

impl TimestampExtractor for FailOnInvalidTimestamp {
    fn extract(&self, record: &ConsumedRecord, _partition_time: i64) -> Result<i64> {
        if record.timestamp < 0 {
            return Err(Error::streams(format!(
                "Input record at offset {} of {} has invalid (negative) timestamp {}.",
                record.offset, record.topic, record.timestamp
            )));
        }
        Ok(record.timestamp)
    }
}

impl TimestampExtractor for LogAndSkipOnInvalidTimestamp {
    fn extract(&self, record: &ConsumedRecord, _partition_time: i64) -> Result<i64> {
        Ok(record.timestamp)
    }
}

impl TimestampExtractor for UsePartitionTimeOnInvalidTimestamp {
    fn extract(&self, record: &ConsumedRecord, partition_time: i64) -> Result<i64> {
        match record.timestamp {
            timestamp if timestamp >= 0 => Ok(timestamp),
            _ if partition_time >= 0 => Ok(partition_time),
            _ => Err(Error::streams(format!(
                "Could not infer new timestamp for the record at offset {} of {} because partition time is unknown.",
                record.offset, record.topic
            ))),
        }
    }
}

impl TimestampExtractor for WallclockTimestampExtractor {
    fn extract(&self, record: &ConsumedRecord, _partition_time: i64) -> Result<i64> {
        Ok(record.wall_clock)
    }
}

/// Returns the built-in extractor for a Kafka class name.
pub(crate) fn builtin(class: &str) -> Option<TimestampExtractorRef> {
    let extractor: TimestampExtractorRef =
        match class.strip_prefix("org.apache.kafka.streams.processor.")? {
            "FailOnInvalidTimestamp" => Arc::new(FailOnInvalidTimestamp),
            "LogAndSkipOnInvalidTimestamp" => Arc::new(LogAndSkipOnInvalidTimestamp),
            "UsePartitionTimeOnInvalidTimestamp" => Arc::new(UsePartitionTimeOnInvalidTimestamp),
            "WallclockTimestampExtractor" => Arc::new(WallclockTimestampExtractor),
            _ => return None,
        };
    Some(extractor)
}
