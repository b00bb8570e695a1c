//! The records that flow through a worker.

use crate::data::SchemaAndValue;

/// A record on its way from a source to a topic, or from a topic to a sink.
#[derive(Clone, Debug, PartialEq)]
pub struct ConnectRecord {
    /// The topic that the record is written to or was read from.
    pub topic: String,
    /// The partition index; `None` in a source record leaves the choice to the producer.
    pub partition: Option<i32>,
    /// The offset in the partition; `None` for a source record.
    pub offset: Option<i64>,
    /// Milliseconds since the Unix epoch; `None` if the record has no timestamp.
    pub timestamp: Option<i64>,
    /// The key and its schema.
    pub key: SchemaAndValue,
    /// The value and its schema.
    pub value: SchemaAndValue,
    /// The headers, in order.
    pub headers: Vec<Header>,
}

/// A header; several may have the same key.
#[derive(Clone, Debug, PartialEq)]
pub struct Header {
    /// The header name.
    pub key: String,
    /// The header value and its schema.
    pub value: SchemaAndValue,
}

impl ConnectRecord {
    /// Creates a record with the given value and a null key.
    pub fn new(topic: impl Into<String>, value: SchemaAndValue) -> Self {
        Self {
            topic: topic.into(),
            partition: None,
            offset: None,
            timestamp: None,
            key: SchemaAndValue::NULL,
            value,
            headers: Vec::new(),
        }
    }
}
