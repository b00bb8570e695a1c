//! Gates, which drop records that the broker would reject before they are sent.
//!
//! Without a gate, a rejected record blocks its task permanently, because the task produces it
//! again after every restart.

use std::sync::Arc;

use crate::error::{Error, ErrorKind};
use crate::record::{Header, RecordMetadata};

/// A record about to be written to a topic.
#[derive(Clone, Copy, Debug)]
#[non_exhaustive]
pub struct LeavingRecord<'a> {
    /// Size of the serialized key in bytes, or `None` for null.
    pub key_bytes: Option<usize>,
    /// Size of the serialized value in bytes, or `None` for null.
    pub value_bytes: Option<usize>,
    /// The record's headers.
    pub headers: &'a [Header],
    /// The record's timestamp, in milliseconds since the Unix epoch.
    pub timestamp: i64,
    /// The current wall-clock time, in milliseconds since the Unix epoch.
    pub now: i64,
    /// Metadata of the input record that produced this record, if known.
    pub source: Option<&'a RecordMetadata>,
}

/// Decides which records may be written to a topic.
///
/// A rejected record is dropped, and the gate is responsible for reporting it. If a changelog
/// record is rejected, the store update is skipped too, so that the store and its changelog stay
/// consistent.
pub trait Gate: Send + Sync {
    /// Returns true if the topic would accept the record.
    fn takes(&self, record: &LeavingRecord<'_>) -> bool;

    /// Like [`takes`](Self::takes), for a gate that may have to compress the record to decide.
    /// `content` returns the serialized key and value, concatenated. Tasks call this method.
    fn takes_content(&self, record: &LeavingRecord<'_>, content: &dyn Fn() -> Vec<u8>) -> bool {
        let _ = content;
        self.takes(record)
    }

    /// Returns true to drop a record that failed to serialize, or false to raise the error.
    fn leaves_out(&self, error: &Error, source: Option<&RecordMetadata>) -> bool;
}

/// A shared reference to a gate.
pub type GateRef = Arc<dyn Gate>;

/// Returns the gate for a topic, given its full name in the cluster.
pub type Gates = Arc<dyn Fn(&str) -> GateRef + Send + Sync>;

/// Returns the error that aborts processing of a record after its store update was rejected.
pub(crate) fn dropped_record_error(topic: &str) -> Error {
    Error::new(ErrorKind::InvalidRecord, format!("topic {topic} would reject the record"))
}
