//! A consumed record.

use std::sync::Arc;

use bytes::Bytes;
use ottla_client_core::TopicPartition;
use ottla_wire::records::{RecordHeader, TimestampType};

/// A consumed record. Its key, value and headers share memory with the fetch response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ConsumerRecord {
    /// The topic name.
    pub topic: Arc<str>,
    /// The partition index.
    pub partition: i32,
    /// Offset in the partition.
    pub offset: i64,
    /// Milliseconds since the Unix epoch.
    pub timestamp: i64,
    /// Whether the producer (`CreateTime`) or the broker (`LogAppendTime`) set the timestamp.
    pub timestamp_type: TimestampType,
    /// The epoch of the leader that appended the record, if known.
    pub leader_epoch: Option<i32>,
    /// The key, or `None` for a null key.
    pub key: Option<Bytes>,
    /// The value, or `None` for a tombstone.
    pub value: Option<Bytes>,
    /// Headers in order; keys may repeat.
    pub headers: Vec<RecordHeader>,
}

impl ConsumerRecord {
    /// Returns the record's topic and partition.
    pub fn topic_partition(&self) -> TopicPartition {
        TopicPartition::new(Arc::clone(&self.topic), self.partition)
    }

    /// Returns the key as a string, or `None` if it is null or not valid UTF-8.
    pub fn key_str(&self) -> Option<&str> {
        self.key.as_deref().and_then(|key| std::str::from_utf8(key).ok())
    }

    /// Returns the value as a string, or `None` if it is a tombstone or not valid UTF-8.
    pub fn value_str(&self) -> Option<&str> {
        self.value.as_deref().and_then(|value| std::str::from_utf8(value).ok())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_is_none_without_valid_utf_8() {
        let record = ConsumerRecord {
            topic: "t".into(),
            partition: 3,
            offset: 0,
            timestamp: 0,
            timestamp_type: TimestampType::CreateTime,
            leader_epoch: None,
            key: Some(Bytes::from_static(b"\xff")),
            value: Some(Bytes::from_static(b"v")),
            headers: Vec::new(),
        };
        assert_eq!((record.key_str(), record.value_str()), (None, Some("v")));
        assert_eq!(record.topic_partition().to_string(), "t-3");
    }
}
