//! Per-record processing errors, which a query reports without failing.

use std::sync::Arc;

use bytes::Bytes;
use ottla_streams_core::ErrorKind;
use ottla_streams_core::handlers::{ErrorHandler, Failure, HandlerResponse};
use ottla_streams_core::record::RecordMetadata;

use crate::catalog::ROW_COLUMNS;
use crate::datum::Datum;
use crate::dropped_rows::{DropReason, DroppedRows};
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

/// A problem that does not fail its query, such as a dropped row or a failed expression.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProcessingError {
    /// Query ID.
    pub query: String,
    /// Error message.
    pub message: String,
    /// The location of the record, if it was read directly from a topic.
    pub location: Option<RecordLocation>,
    /// The rows that the query has dropped, if any.
    pub dropped: Option<DroppedRows>,
    /// The value that could not be deserialized, or `None` for any other error.
    pub raw_value: Option<Bytes>,
}

impl ProcessingError {
    /// Creates an error. `dropped` is `None` if the query keeps the row.
    pub fn new(
        query: &str,
        message: String,
        location: Option<RecordLocation>,
        dropped: Option<DroppedRows>,
    ) -> Self {
        Self { query: query.to_owned(), message, location, dropped, raw_value: None }
    }

    /// Returns true if the error makes a view differ from a one-time query on the same records.
    pub fn makes_view_incomplete(&self) -> bool {
        self.dropped.is_some_and(|dropped| dropped.reason == DropReason::Unwritable)
            || crate::formats::json_text::reports_unfit_value(&self.message)
    }

    /// Creates the error for a record that is dropped because it cannot be deserialized.
    pub(crate) fn unreadable(
        query: &str,
        message: &str,
        record: RecordLocation,
        value: Option<Bytes>,
    ) -> Self {
        let dropped = DroppedRows::one(DropReason::Unreadable);
        let error = Self::new(query, message.to_owned(), Some(record), Some(dropped));
        Self { raw_value: Some(value.unwrap_or_default()), ..error }
    }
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
        (self.reporter)(ProcessingError::unreadable(
            &self.query,
            failure.error.message(),
            location_of(&failure.source),
            failure.raw_value.clone(),
        ));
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
            reporter(ProcessingError::new(&query, message.to_owned(), index, None));
        };
        eval(Scope { on_error: Some(&report), ..scope }).inspect_err(|message| report(message))
    })
}
