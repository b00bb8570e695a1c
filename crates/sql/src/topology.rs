//! Translates a query plan into a Kafka Streams topology.
//!
//! Inside the topology, a record's value is a row, and its key is an optionally windowed row of the
//! key columns.

mod aggregate;
mod client;
mod flow;
mod gate;
mod joins;
mod materialized;
mod serdes;
mod shared_topic;
mod sink;
mod source;
mod state;
mod table_store;
mod used;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use jiff::tz::TimeZone;
use ottla_streams_core::dsl::{AutoOffsetReset, Stream, StreamsBuilder, Table};
use ottla_streams_core::error::Result;
use ottla_streams_core::functions::{Mapper, Nullable, Predicate};
use ottla_streams_core::value::Value;
use ottla_streams_core::windows::{Window, WindowedKey};

use crate::catalog::Source;
use crate::datum::{Datum, Row};
use crate::error::refuse;
use crate::expression::{Settings, Typed};
use crate::limits::QueryLimits;
use crate::parser::syntax::SourceKind;
use crate::plan::{Columns, Relation, RowsCall, Step, value_or_null};
use crate::problems::{LocationColumns, Reporter, reported};
use crate::row::RowValue;
use crate::schemas::Schemas;
use crate::stored::RowSerde;

pub use client::{ResultRow, RowReceiver};
use flow::Flow;
pub use materialized::Materialization;
pub(crate) use sink::Sink;
use table_store::TableUse;
use used::Used;

/// A stream or a table of rows.
enum Rows {
    Stream(Flow),
    Table(Table),
}

/// Builds the nodes of a topology.
pub(crate) struct Builder<'b> {
    pub streams: &'b StreamsBuilder,
    /// Application ID, which is the prefix of the internal topic names.
    pub application: String,
    pub schemas: Arc<dyn Schemas>,
    /// All sources of the query.
    pub sources: Vec<Arc<Source>>,
    /// Whether a record with an invalid timestamp fails the query.
    pub fails_on_invalid_time: bool,
    /// Default time zone.
    pub zone: TimeZone,
    /// Offset reset policies for the sources.
    pub resets: Resets,
    /// Whether to skip records whose timestamp is missing or too far in the future.
    pub checks_times: bool,
    /// Limits of the topics that the query writes to.
    pub limits: Option<QueryLimits>,
    /// Query ID and the callback for processing errors.
    pub reports: Option<(String, Reporter)>,
    /// Numbers in the names of stores and internal topics.
    pub numbers: RefCell<Numbers>,
}

/// Numbers in the names of state stores and internal topics, by plan step.
///
/// Kafka Streams numbers all nodes of a topology consecutively. Adding a node would therefore
/// rename all later stores and lose their contents, so a previously planned query keeps its
/// numbers.
#[derive(Debug, Default)]
pub(crate) struct Numbers {
    /// First number of each step that has numbered names, under a key such as `join-0`.
    pub planned: BTreeMap<String, u32>,
    steps: BTreeMap<&'static str, usize>,
}

impl Numbers {
    pub fn new(planned: BTreeMap<String, u32>) -> Self {
        Self { planned, steps: BTreeMap::new() }
    }
}

/// Where a query starts reading its sources if it has no committed offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Resets {
    pub streams: AutoOffsetReset,
    pub tables: AutoOffsetReset,
}

impl Resets {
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
        self.of(kind) == AutoOffsetReset::Earliest
    }

    /// Returns the policy for this kind of source.
    pub fn of(self, kind: SourceKind) -> AutoOffsetReset {
        match kind {
            SourceKind::Stream => self.streams,
            SourceKind::Table => self.tables,
        }
    }
}

/// Returns a key's columns and window.
fn key_of(key: Nullable<'_>) -> (&[Datum], Option<Window>) {
    if let Some(columns) = RowValue::of(key) {
        return (columns, None);
    }
    match key.and_then(Value::get::<WindowedKey>) {
        Some(windowed) => {
            (RowValue::of(Some(&windowed.key)).unwrap_or_default(), Some(windowed.window))
        }
        None => (&[], None),
    }
}

/// Builds a record key from columns. No columns, or a single null, give a null key.
fn key_value(columns: RowValue) -> Option<Value> {
    let is_null = columns.is_empty() || columns.len() == 1 && columns[0].is_null();
    (!is_null).then(|| Value::new(columns))
}

/// Converts a condition to a predicate. A row is dropped if evaluating the condition fails.
fn predicate(test: &Typed) -> Predicate {
    let test = test.clone();
    Arc::new(move |_, value| {
        Ok(RowValue::of(value).is_some_and(|row| value_or_null(&test, row) == Datum::Boolean(true)))
    })
}

/// Creates a mapper that transforms rows and passes null values through.
fn row_mapper(map: impl Fn(Nullable<'_>, &[Datum]) -> RowValue + Send + Sync + 'static) -> Mapper {
    Arc::new(move |key, value| Ok(RowValue::of(value).map(|row| Value::new(map(key, row)))))
}

impl Builder<'_> {
    /// Applies the planned numbers to the next step, or records the numbers if the step has none
    /// yet.
    fn number(&self, step: &'static str) {
        let mut numbers = self.numbers.borrow_mut();
        let count = numbers.steps.entry(step).or_default();
        let name = format!("{step}-{count}");
        *count += 1;
        match numbers.planned.get(&name) {
            Some(number) => self.streams.number_from(*number),
            None => drop(numbers.planned.insert(name, self.streams.next_number())),
        }
    }

    /// Wraps an expression over `columns` so that its errors are reported.
    fn reported(&self, typed: &Typed, columns: &Columns) -> Typed {
        match &self.reports {
            Some((query, reporter)) => reported(typed, columns, query, reporter),
            None => typed.clone(),
        }
    }

    /// Wraps several expressions over `columns` so that their errors are reported.
    fn all_reported(&self, expressions: &[Typed], columns: &Columns) -> Vec<Typed> {
        expressions.iter().map(|expression| self.reported(expression, columns)).collect()
    }

    /// Returns the columns that the expressions read. Includes the partition and offset columns if
    /// an expression can fail when the source record's metadata is no longer available.
    fn used_by<'t>(
        &self,
        input: &Relation,
        expressions: impl IntoIterator<Item = &'t Typed> + Clone,
    ) -> Used {
        let used = Used::by(expressions.clone());
        let can_fail = expressions.into_iter().any(|expression| expression.as_column().is_none());
        if can_fail && self.reports.is_some() && !is_of_records(input) {
            used.and(LocationColumns::of(&input.columns).places())
        } else {
            used
        }
    }

    /// Builds the nodes for a relation and its inputs. Only the columns in `used` must be
    /// populated.
    fn rows(&self, relation: &Relation, used: &Used) -> Result<Rows> {
        match &*relation.step {
            Step::Source(source) if relation.kind == SourceKind::Stream => {
                self.records(source, used).map(Rows::Stream)
            }
            Step::Source(source) => self.source(source, used, TableUse::Rows).map(Rows::Table),
            Step::Filter(input, test) => {
                let used = used.and(self.used_by(input, [test]).places());
                let test = self.reported(test, &input.columns);
                Ok(match self.rows(input, &used)? {
                    Rows::Stream(mut flow) => {
                        flow.steps.tests.push(test);
                        Rows::Stream(flow)
                    }
                    Rows::Table(table) => {
                        Rows::Table(table.filter(predicate(&test), None, None)?)
                    }
                })
            }
            Step::Rekey(input, keys) => {
                let stream = self.stream(input, &used.and(Used::by(keys).places()))?;
                self.number("key");
                let keys = self.all_reported(keys, &input.columns);
                Ok(Rows::Stream(Flow::of(rekeyed(&stream, keys)?)))
            }
            Step::Repartition { input, name, has_priority }
                if relation.kind == SourceKind::Stream =>
            {
                let stream =
                    self.reshuffled(input, used, name, &relation.partitioning, *has_priority)?;
                Ok(Rows::Stream(Flow::of(stream)))
            }
            Step::Repartition { .. } => self.table(relation, used, TableUse::Rows).map(Rows::Table),
            Step::Rows(input, calls) => {
                let arguments = calls.iter().flat_map(|call| &call.arguments);
                let stream = self.stream(input, &used.and(Used::by(arguments).places()))?;
                let reported = |call: &RowsCall| RowsCall {
                    arguments: self.all_reported(&call.arguments, &input.columns),
                    body: call.body.clone(),
                };
                let calls: Vec<_> = calls.iter().map(reported).collect();
                let mapper = Arc::new(move |_: Nullable<'_>, value: Nullable<'_>| {
                    let rows = RowValue::of(value)
                        .map(|row| with_rows(row, &calls))
                        .unwrap_or_default()
                        .into_iter();
                    Ok(rows.map(|row| Some(Value::new(RowValue::from(row)))).collect())
                });
                Ok(Rows::Stream(Flow::of(stream.flat_map_values(mapper, None)?)))
            }
            Step::Join { left, right, kind, within, is_synthetic, by } => {
                self.join(left, right, used, *kind, *within, *is_synthetic, by)
            }
            Step::ForeignJoin { left, right, key, is_left, subscriptions, name } => self
                .foreign_join(left, right, used, key, *is_left, subscriptions, *name)
                .map(Rows::Table),
            Step::Aggregate(step) => self.aggregate(step).map(Rows::Table),
        }
    }

    /// Builds a table with a state store that suits the step that reads it.
    fn table(&self, relation: &Relation, used: &Used, table_use: TableUse<'_>) -> Result<Table> {
        match &*relation.step {
            Step::Source(source) => self.source(source, used, table_use),
            Step::Repartition { input, name, has_priority } => {
                let stream =
                    self.reshuffled(input, used, name, &relation.partitioning, *has_priority)?;
                let name = format!("{name}-Materialize");
                let store = self.table_store(name, input.window, RowSerde::shared(), table_use)?;
                stream.to_table(Some(store), None)
            }
            _ => match self.rows(relation, used)? {
                Rows::Table(table) => Ok(table),
                Rows::Stream(_) => Err(joins::mismatch()),
            },
        }
    }

    /// Builds a relation as a stream whose stateless steps are still pending.
    fn flow(&self, relation: &Relation, used: &Used) -> Result<Flow> {
        match self.rows(relation, used)? {
            Rows::Stream(flow) => Ok(flow),
            Rows::Table(table) => table.to_stream(None).map(Flow::of),
        }
    }

    /// Builds a relation as a stream.
    fn stream(&self, relation: &Relation, used: &Used) -> Result<Stream> {
        self.flow(relation, used)?.stream()
    }
}

/// Returns true if the rows come directly from a stream's topic.
fn is_of_records(relation: &Relation) -> bool {
    match &*relation.step {
        Step::Source(source) => source.kind == SourceKind::Stream,
        Step::Filter(input, _) | Step::Rekey(input, _) => is_of_records(input),
        _ => false,
    }
}

/// Rekeys a stream for a join. A record with a null value is never joined, so it needs no key.
fn rekeyed(stream: &Stream, keys: Vec<Typed>) -> Result<Stream> {
    let mapper = Arc::new(move |_: Nullable<'_>, value: Nullable<'_>| {
        let new_key =
            |row: &[Datum]| key_value(keys.iter().map(|key| value_or_null(key, row)).collect());
        Ok((RowValue::of(value).and_then(new_key), value.cloned()))
    });
    stream.map(mapper, None)
}

/// Repeats a row for each output row of the table functions. Shorter outputs are padded with nulls.
fn with_rows(row: &[Datum], calls: &[RowsCall]) -> Vec<Row> {
    let made = |call: &RowsCall| {
        let arguments: Row =
            call.arguments.iter().map(|argument| value_or_null(argument, row)).collect();
        if arguments.iter().any(Datum::is_null) {
            return Datum::Null;
        }
        (call.body)(&arguments).unwrap_or_default()
    };
    let made: Vec<_> = calls.iter().map(made).collect();
    let elements = |array: &Datum| -> Arc<[Datum]> {
        match array {
            Datum::Array(elements) => elements.clone(),
            _ => Arc::default(),
        }
    };
    let columns: Vec<_> = made.iter().map(elements).collect();
    let count = columns.iter().map(|column| column.len()).max().unwrap_or(0);
    let with = |number: usize| {
        let added = columns.iter().map(|column| column.get(number).cloned().unwrap_or_default());
        row.iter().cloned().chain(added).collect()
    };
    (0..count).map(with).collect()
}
