//! Counts the records that a client's query skips and the values that it cannot compute.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use ottla_sql::dropped_rows::DropReason;
use ottla_sql::formats::json_text::reported_unknown_field;
use ottla_sql::json::Json;
use ottla_sql::processing_errors::{ErrorReporter, ProcessingError, RecordLocation, UNKNOWN};
use parking_lot::Mutex;

use crate::json::{number, object, text};

/// The problems that a query has encountered so far.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Warning {
    unreadable_records: i64,
    failed_values: i64,
    /// Rows that were left out because they failed under PostgreSQL's rules.
    failed_rows: i64,
    /// The cause of the first of those rows.
    failure: Option<String>,
    /// A line for each view that the query reads, and that has skipped rows.
    views: Vec<String>,
    late_rows: i64,
    /// Rows that were dropped although they were readable and on time.
    other_dropped_rows: i64,
    /// Number of servers that a pull query could not search for keys written with a different
    /// partitioner.
    skipped_servers: i64,
    /// Fields of undeclared topics that have no inferred column.
    unknown_fields: BTreeSet<String>,
    /// The position and cause of the first problem.
    first: String,
}

/// Collects a query's problems. Clones share their state.
#[derive(Clone, Default)]
pub(super) struct WarningCollector(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    total: Warning,
    has_changed: bool,
}

impl WarningCollector {
    /// Returns a reporter that counts each problem and passes it to the processing `log` under the
    /// query's ID.
    pub fn reporter(&self, query_id: &str, log: Option<ErrorReporter>) -> ErrorReporter {
        let warnings = self.clone();
        let query_id = query_id.to_owned();
        Arc::new(move |error| {
            warnings.add(Warning::from(&error));
            if let Some(log) = &log {
                log(ProcessingError { query: query_id.clone(), ..error });
            }
        })
    }

    /// Adds problems that have already been logged.
    pub fn add(&self, more: Warning) {
        if more == Warning::default() {
            return;
        }
        let mut state = self.0.lock();
        state.has_changed = true;
        let total = &mut state.total;
        total.unreadable_records = total.unreadable_records.saturating_add(more.unreadable_records);
        total.failed_values = total.failed_values.saturating_add(more.failed_values);
        total.failed_rows = total.failed_rows.saturating_add(more.failed_rows);
        total.failure = total.failure.take().or(more.failure);
        total.views.extend(more.views);
        total.late_rows = total.late_rows.saturating_add(more.late_rows);
        total.other_dropped_rows = total.other_dropped_rows.saturating_add(more.other_dropped_rows);
        total.skipped_servers = total.skipped_servers.saturating_add(more.skipped_servers);
        total.unknown_fields.extend(more.unknown_fields);
        if total.first.is_empty() {
            total.first = more.first;
        }
    }

    /// Returns the cause of the first failed row, if there is one.
    pub fn failure(&self) -> Option<String> {
        self.0.lock().total.failure.clone()
    }

    pub fn total(&self) -> Warning {
        self.0.lock().total.clone()
    }

    /// Forgets the problems that followed an earlier [`total`](Self::total).
    pub fn reset_to(&self, total: Warning) {
        *self.0.lock() = State { has_changed: total != Warning::default(), total };
    }

    /// Returns all problems so far, if there are new ones since the last call.
    pub fn take_update(&self) -> Option<Warning> {
        let mut state = self.0.lock();
        std::mem::take(&mut state.has_changed).then(|| state.total.clone())
    }
}

impl Warning {
    pub fn for_skipped_server(cause: String) -> Self {
        Self { skipped_servers: 1, first: cause, ..Self::default() }
    }

    pub fn for_views(views: Vec<String>) -> Self {
        Self { views, ..Self::default() }
    }

    pub fn to_json(&self) -> Json {
        object([
            ("message", text(self.to_string())),
            ("unreadableRecords", number(self.unreadable_records)),
            ("failedValues", number(self.failed_values)),
            ("failedRows", number(self.failed_rows)),
            ("firstFailure", Json::text_or_null(self.failure.as_ref())),
            ("lateRows", number(self.late_rows)),
            ("otherDroppedRows", number(self.other_dropped_rows)),
            ("first", text(&self.first)),
        ])
    }

    pub fn from_json(json: &Json) -> Option<Self> {
        Some(Self {
            unreadable_records: json.get("unreadableRecords")?.as_i64()?,
            failed_values: json.get("failedValues")?.as_i64()?,
            // An earlier release has no failed rows.
            failed_rows: json.get("failedRows").and_then(Json::as_i64).unwrap_or(0),
            failure: json.get("firstFailure").and_then(Json::as_str).map(str::to_owned),
            // Only pull queries are forwarded.
            views: Vec::new(),
            late_rows: 0,
            other_dropped_rows: 0,
            skipped_servers: 0,
            unknown_fields: BTreeSet::new(),
            first: json.get("first")?.as_str()?.to_owned(),
        })
    }
}

impl From<&ProcessingError> for Warning {
    fn from(error: &ProcessingError) -> Self {
        if let Some(field) = reported_unknown_field(&error.message) {
            return Self { unknown_fields: [field.to_owned()].into(), ..Self::default() };
        }
        let first = match &error.location {
            Some(location) => format!("{}: {}", position(location), error.message),
            None => error.message.clone(),
        };
        let mut warning = Self { first, ..Self::default() };
        match error.dropped {
            _ if error.raw_value.is_some() => warning.unreadable_records = 1,
            Some(dropped) if dropped.reason == DropReason::Late => {
                warning.late_rows = dropped.count
            }
            Some(dropped) if dropped.reason == DropReason::Failed => {
                warning.failed_rows = dropped.count;
                warning.failure = Some(error.message.clone());
            }
            Some(dropped) => warning.other_dropped_rows = dropped.count,
            None => warning.failed_values = 1,
        }
        warning
    }
}

impl fmt::Display for Warning {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kinds = [
            (self.unreadable_records, "record", "could not be read"),
            (self.failed_values, "value", "could not be computed"),
            (self.failed_rows, "row", "had to be skipped"),
            (self.late_rows, "row", "arrived late"),
            (self.other_dropped_rows, "row", "had to be dropped"),
            (
                self.skipped_servers,
                "server",
                "could not be searched for keys from another partitioner",
            ),
        ];
        let counts: Vec<_> = kinds
            .into_iter()
            .filter(|(count, ..)| *count > 0)
            .map(|(count, noun, failure)| {
                format!("{count} {noun}{} {failure}", if count == 1 { "" } else { "s" })
            })
            .collect();
        let mut lines = self.views.clone();
        if !self.unknown_fields.is_empty() {
            let fields: Vec<_> = self.unknown_fields.iter().map(String::as_str).collect();
            lines.push(format!(
                "The inferred columns lack the field{} {}. To read all fields, declare the topic's \
                 columns.",
                if fields.len() == 1 { "" } else { "s" },
                fields.join(", ")
            ));
        }
        if !counts.is_empty() {
            lines.push(format!("{}; first: {}", counts.join(" and "), self.first));
        }
        f.write_str(&lines.join("\n"))
    }
}

fn position(location: &RecordLocation) -> String {
    let RecordLocation { topic, partition, offset } = location;
    match (topic, *partition) {
        (Some(topic), UNKNOWN) => format!("{topic} offset {offset}"),
        (Some(topic), partition) => format!("{topic}-{partition} offset {offset}"),
        (None, UNKNOWN) => format!("offset {offset}"),
        (None, partition) => format!("partition {partition} offset {offset}"),
    }
}
