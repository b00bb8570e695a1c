//! Records to send, and the metadata returned once they are written.

use bytes::Bytes;
use ottla_client_core::TopicPartition;
use ottla_wire::records::{HeaderView, RecordHeader};

/// A record to be sent.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ProducerRecord {
    /// The destination topic.
    pub topic: String,
    /// The destination partition, or `None` to let the partitioner choose.
    pub partition: Option<i32>,
    /// The timestamp in milliseconds since the Unix epoch, or `None` for the current time.
    pub timestamp: Option<i64>,
    /// The key, or `None` for a null key.
    pub key: Option<Bytes>,
    /// Value; `None` is a tombstone.
    pub value: Option<Bytes>,
    /// Headers in order; keys may repeat.
    pub headers: Vec<RecordHeader>,
}

impl ProducerRecord {
    /// Creates a record without a key.
    ///
    /// ```
    /// use ottla_producer::ProducerRecord;
    /// let record = ProducerRecord::new("orders", "3 apples").with_key("customer-7").with_header("source", "web");
    /// assert_eq!(record.key.as_deref(), Some(&b"customer-7"[..]));
    /// ```
    pub fn new(topic: impl Into<String>, value: impl Into<Bytes>) -> Self {
        Self { topic: topic.into(), value: Some(value.into()), ..Self::default() }
    }

    /// Sets the key.
    #[must_use]
    pub fn with_key(self, key: impl Into<Bytes>) -> Self {
        Self { key: Some(key.into()), ..self }
    }

    /// Adds a header.
    #[must_use]
    pub fn with_header(mut self, name: impl Into<String>, value: impl Into<Bytes>) -> Self {
        let key = name.into().into();
        let value = Some(value.into());
        self.headers.push(RecordHeader { key, value });
        self
    }

    /// Sets the partition, bypassing the partitioner.
    #[must_use]
    pub fn with_partition(self, partition: i32) -> Self {
        Self { partition: Some(partition), ..self }
    }

    /// Sets the timestamp, in milliseconds since the epoch.
    #[must_use]
    pub fn with_timestamp(self, timestamp: i64) -> Self {
        Self { timestamp: Some(timestamp), ..self }
    }
}

/// A borrowed record to send. The producer copies its data into a batch.
#[derive(Clone, Copy, Debug)]
pub struct RecordRef<'r> {
    /// The destination topic.
    pub topic: &'r str,
    /// The destination partition, or `None` to let the partitioner choose.
    pub partition: Option<i32>,
    /// The timestamp in milliseconds since the Unix epoch, or `None` for the current time.
    pub timestamp: Option<i64>,
    /// The key, or `None` for a null key.
    pub key: Option<&'r [u8]>,
    /// Value; `None` is a tombstone.
    pub value: Option<&'r [u8]>,
    /// Headers in order; keys may repeat.
    pub headers: &'r [HeaderView<'r>],
}

/// Partition, offset and timestamp of a written record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordMetadata {
    /// The partition that the record was written to.
    pub partition: TopicPartition,
    /// The record's offset, or -1 if the broker did not report it (with `acks=0`, or for a
    /// duplicate).
    pub offset: i64,
    /// The timestamp in milliseconds since the Unix epoch. The broker assigns it if the topic uses
    /// `LogAppendTime`.
    pub timestamp: i64,
    /// The key size in bytes, or -1 for a null key.
    pub key_size: i32,
    /// The value size in bytes, or -1 for a null value.
    pub value_size: i32,
}
