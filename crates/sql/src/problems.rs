//! Problems with single records, which a query passes over.

use std::sync::Arc;

use bytes::Bytes;
use ottla_streams_core::ErrorKind;
use ottla_streams_core::handlers::{ErrorHandler, Failure, HandlerResponse};
use ottla_streams_core::record::RecordMetadata;

use crate::catalog::ROW_COLUMNS;
use crate::datum::Datum;
use crate::expression::{Scope, Typed};
use crate::plan::Columns;
use crate::row::RowRef;

/// Partition of a record that came without it.
pub const UNKNOWN: i32 = -1;

/// Record that a problem was met at.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecordPlace {
    /// Topic, where it is known.
    pub topic: Option<String>,
    /// Partition; [`UNKNOWN`] where only the offset is known.
    pub partition: i32,
    /// Offset.
    pub offset: i64,
}

impl RecordPlace {
    pub(crate) fn of(metadata: &RecordMetadata) -> Self {
        let RecordMetadata { topic, partition, offset } = metadata;
        Self { topic: topic.as_deref().map(str::to_owned), partition: *partition, offset: *offset }
    }

    /// Place that tells nothing of the topic, as the columns of a row do.
    pub(crate) fn within_topic(metadata: &RecordMetadata) -> Self {
        Self { topic: None, partition: metadata.partition, offset: metadata.offset }
    }

    /// The place in a sentence, where the topic is known.
    pub(crate) fn shown(&self) -> String {
        let at = |topic: &String| format!(" at offset {} of {topic}", self.offset);
        self.topic.as_ref().map(at).unwrap_or_default()
    }
}

/// A record that cannot be read, or an expression that has no value for one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Problem {
    /// Id of the query.
    pub query: String,
    /// Reason.
    pub message: String,
    /// Record, if it came straight out of a topic.
    pub place: Option<RecordPlace>,
    /// Bytes of a value that cannot be read; none if an expression has failed.
    pub unreadable: Option<Bytes>,
}

/// Takes note of problems.
pub type Reporter = Arc<dyn Fn(Problem) + Send + Sync>;

/// Reports records that cannot be read, and goes on.
pub(crate) struct ReportUnreadable {
    pub query: String,
    pub reporter: Reporter,
}

/// Name of the handler in the settings of Kafka Streams.
pub(crate) const HANDLER: &str = "ottla.ReportUnreadable";

impl ErrorHandler for ReportUnreadable {
    fn handle(&self, failure: &Failure<'_>) -> HandlerResponse {
        // The record may be readable once its schema can be asked for.
        if failure.error.kind() == ErrorKind::Timeout {
            return HandlerResponse::fail();
        }
        (self.reporter)(Problem {
            query: self.query.clone(),
            message: failure.error.message().to_owned(),
            place: Some(RecordPlace::of(&failure.source)),
            unreadable: Some(failure.raw_value.clone().unwrap_or_default()),
        });
        HandlerResponse::resume()
    }
}

/// Columns that say where a row's record lies, if its rows still have them.
#[derive(Clone, Copy, Debug)]
pub(crate) struct PlaceColumns(Option<(usize, usize)>);

impl PlaceColumns {
    pub fn of(columns: &Columns) -> Self {
        let place_of = |name: &str| columns.iter().position(|(column, _)| column == name);
        Self(place_of(ROW_COLUMNS[1].0).zip(place_of(ROW_COLUMNS[2].0)))
    }

    /// Places of the columns.
    pub fn places(self) -> impl Iterator<Item = usize> {
        self.0.into_iter().flat_map(|(partition, offset)| [partition, offset])
    }

    /// Place of a row's record.
    pub fn read<'r>(self, row: impl Into<RowRef<'r>>) -> Option<RecordPlace> {
        let row = row.into();
        let number = |place: usize| row.get(place).and_then(Datum::as_i64);
        let (partition, offset) = self.0?;
        let partition = i32::try_from(number(partition)?).ok()?;
        Some(RecordPlace { topic: None, partition, offset: number(offset)? })
    }
}

/// Expression whose failures are reported, with the place of the row's record if the row still has it.
pub(crate) fn reported(
    typed: &Typed,
    columns: &Columns,
    (query, reporter): (&str, &Reporter),
) -> Typed {
    if typed.as_column().is_some() {
        return typed.clone();
    }
    let (eval, query, reporter) = (typed.eval.clone(), query.to_owned(), reporter.clone());
    let places = PlaceColumns::of(columns);
    typed.with_eval(move |scope: Scope<'_>| {
        let report = |message: &str| {
            let place = scope.place.map_or_else(|| places.read(scope.row), |place| place());
            let (query, message) = (query.clone(), message.to_owned());
            reporter(Problem { query, message, place, unreadable: None });
        };
        eval(Scope { problems: Some(&report), ..scope }).inspect_err(|message| report(message))
    })
}
