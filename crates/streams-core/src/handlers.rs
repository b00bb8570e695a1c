//! Exception handlers for records that cannot be deserialized, processed or produced.

use std::sync::Arc;

use bytes::Bytes;

use crate::config::StreamsConfig;
use crate::error::{Error, Result};
use crate::record::{Header, Headers, RecordMetadata};
use crate::task::ProducerRecord;

/// Decides whether processing continues after a record fails.
///
/// This trait is used for `deserialization.exception.handler`, `processing.exception.handler` and
/// `production.exception.handler`.
pub trait ErrorHandler: Send + Sync {
    /// Decides how to handle a failure.
    fn handle(&self, failure: &Failure<'_>) -> HandlerResponse;
}

/// A shared reference to an exception handler.
pub type ErrorHandlerRef = Arc<dyn ErrorHandler>;

/// A callback for the records that arrive after one of their windows has closed.
pub type LateRecordListener = Arc<dyn Fn(&LateRecord) + Send + Sync>;

/// A record that an aggregation has not added to a window, or that may miss matches in a join.
#[non_exhaustive]
pub struct LateRecord {
    /// Origin of the record that was being processed.
    pub source: Option<RecordMetadata>,
    /// The record's timestamp.
    pub timestamp: i64,
    /// The stream time of the operator.
    pub stream_time: i64,
}

/// A record that failed, and why.
#[non_exhaustive]
pub struct Failure<'a> {
    /// The error that occurred.
    pub error: &'a Error,
    /// Origin of the record that was being processed.
    pub source: RecordMetadata,
    /// The record's headers.
    pub headers: Headers,
    /// The record's timestamp.
    pub timestamp: i64,
    /// Name of the node that failed.
    pub node: &'a str,
    /// The raw key from the source topic.
    pub raw_key: Option<Bytes>,
    /// The raw value from the source topic.
    pub raw_value: Option<Bytes>,
    /// The value of `errors.dead.letter.queue.topic.name`, if set.
    pub dead_letter_topic: Option<Arc<str>>,
}

/// A handler's decision, with any dead-letter records to write.
#[derive(Clone, Debug)]
pub struct HandlerResponse {
    /// True to drop the failed record and continue processing.
    pub resumes: bool,
    /// Records to write to the dead-letter queue.
    pub dead_letters: Vec<ProducerRecord>,
}

impl HandlerResponse {
    /// Drops the record and continues.
    pub fn resume() -> Self {
        Self { resumes: true, dead_letters: Vec::new() }
    }

    /// Stops the application.
    pub fn fail() -> Self {
        Self { resumes: false, dead_letters: Vec::new() }
    }
}

/// Calls the production exception handler for a record that the broker rejected.
pub fn refused_record(
    config: &StreamsConfig,
    record: &ProducerRecord,
    error: &Error,
) -> Result<HandlerResponse> {
    let handler = config.handler("production.exception.handler")?;
    let partition = record.partition.unwrap_or(-1);
    let source = RecordMetadata { topic: Some(record.topic.clone()), partition, offset: -1 };
    Ok(handler.handle(&Failure {
        error,
        source,
        headers: Headers::new(record.headers.clone()),
        timestamp: record.timestamp.unwrap_or(-1),
        node: "",
        raw_key: record.key.clone(),
        raw_value: record.value.clone(),
        dead_letter_topic: config.dead_letter_topic(),
    }))
}

/// Handler that continues processing. Writes the record to the dead-letter queue if one is
/// configured.
pub struct LogAndContinue;

/// Handler that stops processing. Writes the record to the dead-letter queue if one is configured.
pub struct LogAndFail;

impl ErrorHandler for LogAndContinue {
    fn handle(&self, failure: &Failure<'_>) -> HandlerResponse {
        HandlerResponse { resumes: true, dead_letters: failure.dead_letter().into_iter().collect() }
    }
}

impl ErrorHandler for LogAndFail {
    fn handle(&self, failure: &Failure<'_>) -> HandlerResponse {
        HandlerResponse {
            resumes: false,
            dead_letters: failure.dead_letter().into_iter().collect(),
        }
    }
}

impl Failure<'_> {
    /// Builds a dead-letter record from the source record, with headers that describe the error.
    /// Returns `None` if no dead-letter queue is configured.
    pub fn dead_letter(&self) -> Option<ProducerRecord> {
        let topic = self.dead_letter_topic.clone()?;
        let text = |text: &str| Some(Bytes::copy_from_slice(text.as_bytes()));
        let mut headers: Vec<Header> = self.headers.to_vec();
        let mut add = |name: &str, value| headers.push((format!("__streams.errors.{name}"), value));
        add("exception", text(self.error.kind().class()));
        add("message", text(self.error.message()));
        add("stacktrace", text(&format!("{:?}", self.error)));
        add("topic", self.source.topic.as_deref().and_then(text));
        add("partition", text(&self.source.partition.to_string()));
        add("offset", text(&self.source.offset.to_string()));
        Some(ProducerRecord {
            topic,
            partition: None,
            partition_by: None,
            key: self.raw_key.clone(),
            value: self.raw_value.clone(),
            timestamp: Some(self.timestamp),
            headers,
        })
    }
}

/// Returns the built-in handler for a Kafka class name.
pub(crate) fn builtin(class: &str) -> Option<ErrorHandlerRef> {
    let handler: ErrorHandlerRef = match class.strip_prefix("org.apache.kafka.streams.errors.")? {
        "LogAndContinueExceptionHandler" | "LogAndContinueProcessingExceptionHandler" => {
            Arc::new(LogAndContinue)
        }
        "LogAndFailExceptionHandler"
        | "LogAndFailProcessingExceptionHandler"
        | "DefaultProductionExceptionHandler" => Arc::new(LogAndFail),
        _ => return None,
    };
    Some(handler)
}
