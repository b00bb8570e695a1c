//! Per-record processing errors, which a query reports without failing.

use std::sync::Arc;

use bytes::Bytes;
use ottla_streams_core::ErrorKind;
use ottla_streams_core::handlers::{ErrorHandler, Failure, HandlerResponse};
use ottla_streams_core::record::RecordMetadata;

use crate::catalog::ROW_COLUMNS;
use crate::datum::Datum;
pub use crate::expression::{RecordLocation, UNKNOWN};
use crate::expression::{Scope, TypedExpr};
use crate::row::RowRef;
use crate::types::Columns;

/// Returns the location of a record in a Streams task.
pub(crate) fn location_of(metadata: &RecordMetadata) -> RecordLocation {
    let RecordMetadata { topic, partition, offset } = metadata;
    let topic = topic.as_deref().map(str::to_owned);
    RecordLocation { topic, partition: *partition, offset: *offset }
}

/// Returns a location without a topic, like a location read from a row's pseudocolumns.
pub(crate) fn location_without_topic(metadata: &RecordMetadata) -> RecordLocation {
    RecordLocation { topic: None, partition: metadata.partition, offset: metadata.offset }
}

/// A record that cannot be deserialized, or an expression that failed for a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessingError {
    /// Query ID.
    pub query: String,
    /// Error message.
    pub message: String,
    /// Location of the record, if it was read directly from a topic.
    pub location: Option<RecordLocation>,
    /// The value that could not be deserialized, or `None` if an expression failed.
    pub raw_value: Option<Bytes>,
}

/// Callback for processing errors.
pub type ErrorReporter = Arc<dyn Fn(ProcessingError) + Send + Sync>;

/// An error handler that reports and skips records that cannot be deserialized.
pub(crate) struct ReportingHandler {
    pub query: String,
    pub reporter: ErrorReporter,
}

/// The handler's name in the Kafka Streams settings.
pub(crate) const HANDLER: &str = "ottla.ReportUnreadable";

impl ErrorHandler for ReportingHandler {
    fn handle(&self, failure: &Failure<'_>) -> HandlerResponse {
        // The record may be readable once the schema registry is available again.
        if failure.error.kind() == ErrorKind::Timeout {
            return HandlerResponse::fail();
        }
        (self.reporter)(ProcessingError {
            query: self.query.clone(),
            message: failure.error.message().to_owned(),
            location: Some(location_of(&failure.source)),
            raw_value: Some(failure.raw_value.clone().unwrap_or_default()),
        });
        HandlerResponse::resume()
    }
}

/// Indexes of the `ROWPARTITION` and `ROWOFFSET` columns, if the rows still have them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LocationColumns(Option<(usize, usize)>);

impl LocationColumns {
    pub fn new(columns: &Columns) -> Self {
        let index_of = |name: &str| columns.iter().position(|(column, _)| column == name);
        Self(index_of(ROW_COLUMNS[1].0).zip(index_of(ROW_COLUMNS[2].0)))
    }

    /// Returns the column indexes.
    pub fn indexes(self) -> impl Iterator<Item = usize> {
        self.0.into_iter().flat_map(|(partition, offset)| [partition, offset])
    }

    /// Returns the location of a row's source record.
    pub fn read<'r>(self, row: impl Into<RowRef<'r>>) -> Option<RecordLocation> {
        let row = row.into();
        let number = |index: usize| row.get(index).and_then(Datum::as_i64);
        let (partition, offset) = self.0?;
        let partition = i32::try_from(number(partition)?).ok()?;
        Some(RecordLocation { topic: None, partition, offset: number(offset)? })
    }
}

/// Wraps an expression so that its errors are reported, with the source record's location if
/// available.
pub(crate) fn with_error_reporting(
    typed: &TypedExpr,
    columns: &Columns,
    query: &str,
    reporter: &ErrorReporter,
) -> TypedExpr {
    if typed.as_column().is_some() {
        return typed.clone();
    }
    let eval = typed.eval.clone();
    let query = query.to_owned();
    let reporter = reporter.clone();
    let location_columns = LocationColumns::new(columns);
    typed.with_eval(move |scope: Scope<'_>| {
        let report = |message: &str| {
            let index =
                scope.locator.map_or_else(|| location_columns.read(scope.row), |index| index());
            let query = query.clone();
            let message = message.to_owned();
            reporter(ProcessingError { query, message, location: index, raw_value: None });
        };
        eval(Scope { on_error: Some(&report), ..scope }).inspect_err(|message| report(message))
    })
}
