//! A query's means to convert records to rows and back: codecs, timestamps, the limits of its
//! topics and the processing log. Record-at-a-time topologies and the batch executor share it.

mod codecs;
mod extra_columns;
mod gate;
pub(crate) mod serdes;
mod sink_codecs;
mod timestamps;

use std::sync::Arc;

use jiff::tz::TimeZone;
use ottla_streams_core::StreamsConfig;
use ottla_streams_core::dsl::AutoOffsetReset;

use crate::dropped_rows::{DropReason, DroppedRows};
use crate::error::refuse;
use crate::expression::Settings;
use crate::limits::QueryLimits;
use crate::parser::syntax::SourceKind;
use crate::processing_errors::{ErrorReporter, ProcessingError, RecordLocation, location_of};
use crate::schemas::Schemas;

pub(crate) use codecs::has_nullable_value;
pub(crate) use extra_columns::{ExtraColumn, RecordParts};
pub(crate) use timestamps::{DefaultTime, TimestampReader};

/// The settings and services of one query.
#[derive(Clone)]
pub(crate) struct QueryEnvironment {
    pub schemas: Arc<dyn Schemas>,
    /// Default time zone.
    pub zone: TimeZone,
    /// Offset reset policies for the sources.
    pub resets: ResetPolicies,
    /// The time of a row whose source has no timestamp column.
    pub default_time: DefaultTime,
    /// Whether a record with an invalid timestamp fails the query.
    pub fails_on_invalid_time: bool,
    /// Whether a record that cannot be deserialized fails the query.
    pub fails_on_unreadable: bool,
    /// Whether a record is read although a column that the query does not use is invalid.
    pub skips_unused_columns: bool,
    /// Limits of the topics that the query writes to.
    pub limits: Option<QueryLimits>,
    /// Query ID and the callback for processing errors.
    pub reporting: Option<(String, ErrorReporter)>,
}

impl QueryEnvironment {
    /// Writes to the processing log, if the query has one.
    pub fn report(&self, message: String, location: Option<RecordLocation>) {
        if let Some((query, reporter)) = &self.reporting {
            reporter(ProcessingError::new(query, message, location, None));
        }
    }

    /// Counts a dropped row and writes it to the processing log, if the query has one.
    #[cold]
    pub fn report_dropped(
        &self,
        reason: DropReason,
        message: String,
        location: Option<RecordLocation>,
    ) {
        if let Some((query, reporter)) = &self.reporting {
            let dropped = DroppedRows::one(reason);
            reporter(ProcessingError::new(query, message, location, Some(dropped)));
        }
    }

    /// Makes a topology report the rows that are too late for a `WINDOW` or `WITHIN` clause.
    pub fn report_late_rows(&self, config: &mut StreamsConfig) {
        let environment = self.clone();
        config.on_late_record(Arc::new(move |late| {
            let message = format!(
                "Skipping a late row for a window that has closed: the time is {} and the stream \
                 time is {}",
                late.timestamp, late.stream_time
            );
            // A position in a repartition topic means nothing to the user.
            let source = late.source.as_ref().filter(|source| {
                source.topic.as_ref().is_some_and(|topic| !topic.ends_with("-repartition"))
            });
            environment.report_dropped(DropReason::Late, message, source.map(location_of));
        }));
    }

    /// Reports a record of a source table that is dropped because its key is null.
    pub fn report_null_table_key(&self, location: Option<RecordLocation>) {
        let at = location.as_ref().map_or_else(String::new, RecordLocation::describe);
        let message = format!("Skipped the table row{at}: the key is null");
        self.report_dropped(DropReason::NullKey, message, location);
    }

    /// Reports a row that is dropped because a part of its grouping key is null.
    pub fn report_null_group(&self, location: Option<RecordLocation>) {
        let at = location.as_ref().map_or_else(String::new, RecordLocation::describe);
        let message = format!(
            "Skipped the row{at}: a GROUP BY expression is NULL. To keep such rows, replace NULL \
             with COALESCE."
        );
        self.report_dropped(DropReason::NullKey, message, location);
    }
}

/// Where a query starts reading its sources if it has no committed offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ResetPolicies {
    pub streams: AutoOffsetReset,
    pub tables: AutoOffsetReset,
}

impl ResetPolicies {
    pub const EARLIEST: Self =
        Self { streams: AutoOffsetReset::Earliest, tables: AutoOffsetReset::Earliest };

    /// Reads the policies from a session's settings. By default, streams start at the latest offset
    /// and tables at the earliest.
    pub fn new(settings: &Settings) -> crate::error::Result<Self> {
        const KEYS: [&str; 2] = ["auto.offset.reset", "ksql.streams.auto.offset.reset"];
        let both = |reset| Ok(Self { streams: reset, tables: reset });
        match KEYS.iter().find_map(|key| settings.get(*key)).map(|reset| reset.to_lowercase()) {
            None => {
                Ok(Self { streams: AutoOffsetReset::Latest, tables: AutoOffsetReset::Earliest })
            }
            Some(reset) if reset == "earliest" => both(AutoOffsetReset::Earliest),
            Some(reset) if reset == "latest" => both(AutoOffsetReset::Latest),
            Some(reset) => refuse!(
                "Invalid value {reset} for property auto.offset.reset: expected earliest or latest"
            ),
        }
    }

    /// Returns true if this kind of source starts at the earliest offset.
    pub fn is_earliest(self, kind: SourceKind) -> bool {
        self.for_kind(kind) == AutoOffsetReset::Earliest
    }

    /// Returns the policy for this kind of source.
    pub fn for_kind(self, kind: SourceKind) -> AutoOffsetReset {
        match kind {
            SourceKind::Stream => self.streams,
            SourceKind::Table => self.tables,
        }
    }
}
