//! Translates a query plan into a Kafka Streams topology.
//!
//! Inside the topology, a record's value is a row, and its key is an optionally windowed row of the
//! key columns.

mod aggregate;
mod client;
mod flow;
mod joins;
mod materialized;
mod shared_topic;
mod sink;
mod source;
mod state;
mod table_store;
mod used_columns;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_streams_core::dsl::{Stream, StreamsBuilder, Table};
use ottla_streams_core::error::Result;
use ottla_streams_core::functions::{Mapper, Nullable, Predicate};
use ottla_streams_core::value::Value;

use crate::catalog::Source;
use crate::datum::{Datum, Row};
use crate::environment::QueryEnvironment;
use crate::environment::serdes::split_key;
use crate::expression::TypedExpr;
use crate::parser::syntax::SourceKind;
use crate::plan::{Relation, Step, evaluate_or_null};
use crate::planner::TableFunctionCall;
use crate::processing_errors::{LocationColumns, with_error_reporting};
use crate::row::RowValue;
use crate::stored::RowSerde;
use crate::types::Columns;

pub use client::RowReceiver;
use flow::Flow;
pub use materialized::Materialization;
pub(crate) use materialized::aggregate_below;
pub(crate) use sink::Sink;
use table_store::TableUse;
use used_columns::UsedColumns;

/// A stream or a table of rows.
enum StreamOrTable {
    Stream(Flow),
    Table(Table),
}

/// Builds the nodes of a topology.
pub(crate) struct TopologyBuilder<'b> {
    pub streams: &'b StreamsBuilder,
    /// Application ID, which is the prefix of the internal topic names.
    pub application_id: String,
    /// All of the query's sources.
    pub sources: Vec<Arc<Source>>,
    pub environment: QueryEnvironment,
    /// Numbers in the names of stores and internal topics.
    pub numbers: RefCell<NodeNumbers>,
}

/// Numbers in the names of state stores and internal topics, by plan step.
///
/// Kafka Streams numbers all nodes of a topology consecutively. Adding a node would therefore
/// rename all later stores and lose their contents, so a previously planned query keeps its
/// numbers.
#[derive(Debug, Default)]
pub(crate) struct NodeNumbers {
    /// Maps each step, such as `join-0`, to the first sequence number in its generated store and
    /// topic names.
    pub planned: BTreeMap<String, u32>,
    steps: BTreeMap<&'static str, usize>,
}

impl NodeNumbers {
    pub fn new(planned: BTreeMap<String, u32>) -> Self {
        Self { planned, steps: BTreeMap::new() }
    }
}

/// Builds a record key from columns. No columns, or a single null, give a null key.
fn key_value(columns: RowValue) -> Option<Value> {
    let is_null = columns.is_empty() || columns.len() == 1 && columns[0].is_null();
    (!is_null).then(|| Value::new(columns))
}

/// Converts a condition to a predicate. A row is dropped if evaluating the condition fails.
fn predicate(condition: &TypedExpr) -> Predicate {
    let condition = condition.clone();
    Arc::new(move |_, value| {
        Ok(RowValue::columns(value)
            .is_some_and(|row| evaluate_or_null(&condition, row) == Datum::Boolean(true)))
    })
}

/// Creates a mapper that transforms rows and passes null values through.
fn row_mapper(map: impl Fn(Nullable<'_>, &[Datum]) -> RowValue + Send + Sync + 'static) -> Mapper {
    Arc::new(move |key, value| Ok(RowValue::columns(value).map(|row| Value::new(map(key, row)))))
}

impl TopologyBuilder<'_> {
    /// Reuses the sequence numbers saved in the plan for the next step's names, or saves the
    /// current ones if the plan has none.
    fn number_step(&self, step: &'static str) {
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
    fn with_error_reporting(&self, typed: &TypedExpr, columns: &Columns) -> TypedExpr {
        match &self.environment.reporting {
            Some((query, reporter)) => with_error_reporting(typed, columns, query, reporter),
            None => typed.clone(),
        }
    }

    /// Wraps several expressions over `columns` so that their errors are reported.
    fn all_with_error_reporting(
        &self,
        expressions: &[TypedExpr],
        columns: &Columns,
    ) -> Vec<TypedExpr> {
        expressions
            .iter()
            .map(|expression| self.with_error_reporting(expression, columns))
            .collect()
    }

    /// Returns the columns that the expressions read. If an expression can fail and the source
    /// record's metadata is gone by this step, also includes the partition and offset columns for
    /// error reporting.
    fn used_by<'t>(
        &self,
        input: &Relation,
        expressions: impl IntoIterator<Item = &'t TypedExpr> + Clone,
    ) -> UsedColumns {
        let used = UsedColumns::from_expressions(expressions.clone());
        let can_fail = expressions.into_iter().any(|expression| expression.as_column().is_none());
        if can_fail && self.environment.reporting.is_some() && !is_stream_source(input) {
            used.union(LocationColumns::new(&input.columns).indexes())
        } else {
            used
        }
    }

    /// Builds the nodes for a relation and its inputs. Only the columns in `used` must be
    /// populated.
    fn build_relation(&self, relation: &Relation, used: &UsedColumns) -> Result<StreamOrTable> {
        match &*relation.step {
            Step::Source(source) if relation.kind == SourceKind::Stream => {
                self.records(source, used).map(StreamOrTable::Stream)
            }
            Step::Source(source) => {
                self.source(source, used, TableUse::Rows).map(StreamOrTable::Table)
            }
            Step::Filter(input, condition) => {
                let used = used.union(self.used_by(input, [condition]).indexes());
                let condition = self.with_error_reporting(condition, &input.columns);
                Ok(match self.build_relation(input, &used)? {
                    StreamOrTable::Stream(mut flow) => {
                        flow.steps.conditions.push(condition);
                        StreamOrTable::Stream(flow)
                    }
                    StreamOrTable::Table(table) => {
                        StreamOrTable::Table(table.filter(predicate(&condition), None, None)?)
                    }
                })
            }
            Step::Rekey(input, keys) => {
                let stream =
                    self.stream(input, &used.union(UsedColumns::from_expressions(keys).indexes()))?;
                self.number_step("key");
                let keys = self.all_with_error_reporting(keys, &input.columns);
                Ok(StreamOrTable::Stream(Flow::new(rekeyed(&stream, keys)?)))
            }
            Step::Repartition { input, name, has_priority }
                if relation.kind == SourceKind::Stream =>
            {
                let stream =
                    self.repartition(input, used, name, &relation.partitioning, *has_priority)?;
                Ok(StreamOrTable::Stream(Flow::new(stream)))
            }
            Step::Repartition { .. } => {
                self.table(relation, used, TableUse::Rows).map(StreamOrTable::Table)
            }
            Step::TableFunctions(input, calls) => {
                let arguments = calls.iter().flat_map(|call| &call.arguments);
                let stream = self.stream(
                    input,
                    &used.union(UsedColumns::from_expressions(arguments).indexes()),
                )?;
                let reported = |call: &TableFunctionCall| TableFunctionCall {
                    arguments: self.all_with_error_reporting(&call.arguments, &input.columns),
                    body: call.body.clone(),
                };
                let calls: Vec<_> = calls.iter().map(reported).collect();
                let mapper = Arc::new(move |_: Nullable<'_>, value: Nullable<'_>| {
                    let rows = RowValue::columns(value)
                        .map(|row| apply_table_functions(row, &calls))
                        .unwrap_or_default()
                        .into_iter();
                    Ok(rows.map(|row| Some(Value::new(RowValue::from(row)))).collect())
                });
                Ok(StreamOrTable::Stream(Flow::new(stream.flat_map_values(mapper, None)?)))
            }
            Step::Join { left, right, kind, within, is_synthetic, by } => {
                self.join(left, right, used, *kind, *within, *is_synthetic, by)
            }
            Step::ForeignKeyJoin { left, right, key, is_left, subscriptions, name } => self
                .foreign_key_join(left, right, used, key, *is_left, subscriptions, *name)
                .map(StreamOrTable::Table),
            Step::Aggregate(step) => self.aggregate(step).map(StreamOrTable::Table),
        }
    }

    /// Builds a table with a state store that suits the step that reads it.
    fn table(
        &self,
        relation: &Relation,
        used: &UsedColumns,
        table_use: TableUse<'_>,
    ) -> Result<Table> {
        match &*relation.step {
            Step::Source(source) => self.source(source, used, table_use),
            Step::Repartition { input, name, has_priority } => {
                let stream =
                    self.repartition(input, used, name, &relation.partitioning, *has_priority)?;
                let name = format!("{name}-Materialize");
                let store = self.table_store(name, input.window, RowSerde::shared(), table_use)?;
                stream.to_table(Some(store), None)
            }
            _ => match self.build_relation(relation, used)? {
                StreamOrTable::Table(table) => Ok(table),
                StreamOrTable::Stream(_) => Err(joins::mismatch()),
            },
        }
    }

    /// Builds a relation as a stream whose stateless steps are still pending.
    fn flow(&self, relation: &Relation, used: &UsedColumns) -> Result<Flow> {
        match self.build_relation(relation, used)? {
            StreamOrTable::Stream(flow) => Ok(flow),
            StreamOrTable::Table(table) => table.to_stream(None).map(Flow::new),
        }
    }

    /// Builds a relation as a stream.
    fn stream(&self, relation: &Relation, used: &UsedColumns) -> Result<Stream> {
        self.flow(relation, used)?.stream()
    }
}

/// Returns true if the rows come directly from a stream's topic.
fn is_stream_source(relation: &Relation) -> bool {
    match &*relation.step {
        Step::Source(source) => source.kind == SourceKind::Stream,
        Step::Filter(input, _) | Step::Rekey(input, _) => is_stream_source(input),
        _ => false,
    }
}

/// Rekeys a stream for a join. A record with a null value is never joined, so it needs no key.
fn rekeyed(stream: &Stream, keys: Vec<TypedExpr>) -> Result<Stream> {
    let mapper = Arc::new(move |_: Nullable<'_>, value: Nullable<'_>| {
        let new_key =
            |row: &[Datum]| key_value(keys.iter().map(|key| evaluate_or_null(key, row)).collect());
        Ok((RowValue::columns(value).and_then(new_key), value.cloned()))
    });
    stream.map(mapper, None)
}

/// Repeats a row for each output row of the table functions. Shorter outputs are padded with nulls.
fn apply_table_functions(row: &[Datum], calls: &[TableFunctionCall]) -> Vec<Row> {
    let evaluate = |call: &TableFunctionCall| {
        let arguments: Row =
            call.arguments.iter().map(|argument| evaluate_or_null(argument, row)).collect();
        call.apply(&arguments).unwrap_or_default()
    };
    let columns: Vec<_> = calls.iter().map(evaluate).collect();
    let count = columns.iter().map(|column| column.len()).max().unwrap_or(0);
    let output_row = |number: usize| {
        let added = columns.iter().map(|column| column.get(number).cloned().unwrap_or_default());
        row.iter().cloned().chain(added).collect()
    };
    (0..count).map(output_row).collect()
}
