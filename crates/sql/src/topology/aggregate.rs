//! Builds the nodes for aggregations.
//!
//! A group's key is the row of its grouping values. Its stored value is a row with the state of
//! each aggregate.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use ottla_streams_core::dsl::{Grouped, Materialized, Table};
use ottla_streams_core::error::{Error, ErrorKind, Result};
use ottla_streams_core::functions::{Combiner, Initializer, Nullable, PairMapper};
use ottla_streams_core::serde::SerdeRef;
use ottla_streams_core::value::Value;
use ottla_streams_core::windows::{EmitStrategy, Window};

use super::state::StateSerde;
use super::used_columns::UsedColumns;
use super::{StreamOrTable, TopologyBuilder, row_mapper, split_key};
use crate::catalog::WINDOW_COLUMNS;
use crate::datum::{Datum, Row};
use crate::expression::TypedExpr;
use crate::limits::RecordLimits;
use crate::plan::{AggregateCall, AggregateStep, Relation, Step, evaluate_or_null};
use crate::processing_errors::{ErrorReporter, LocationColumns, ProcessingError};
use crate::row::RowValue;
use crate::stored::{RowSerde, SourceRowSerde, value_len};
use crate::windows::windows;

/// Name of the store that holds the aggregate states.
pub(super) const STORE: &str = "Aggregate-Materialize";

/// The grouping expressions and aggregate calls, shared by the nodes of an aggregation.
#[derive(Clone)]
pub(super) struct Aggregation {
    groups: Arc<[TypedExpr]>,
    calls: Arc<[AggregateCall]>,
    last_row: Arc<AtomicI64>,
    /// If `None`, a processing error fails the query.
    error_context: Option<ErrorContext>,
}

/// Context for reporting rows that cannot be fully aggregated.
#[derive(Clone)]
struct ErrorContext {
    reporting: (String, ErrorReporter),
    location_columns: LocationColumns,
    /// The changelog topic's limits.
    limits: RecordLimits,
}

/// Encoded size of a numeric state, which never grows.
const NUMBER_BYTES: usize = 9;
/// Overhead of a changelog record in addition to its key columns and states, in bytes.
const CHANGELOG_OVERHEAD_BYTES: usize = 32;

impl Aggregation {
    pub fn new(step: &AggregateStep) -> Self {
        Self {
            groups: step.groups.clone().into(),
            calls: step.calls.clone().into(),
            last_row: Arc::clone(&step.last_row),
            error_context: None,
        }
    }

    /// Returns the output row: the grouping values, the aggregate results and the window bounds.
    pub fn output_row(
        &self,
        group: &[Datum],
        window: Option<Window>,
        states: &[Datum],
    ) -> RowValue {
        let bounds = if window.is_some() { WINDOW_COLUMNS.len() } else { 0 };
        let indexes = 0..group.len() + self.calls.len() + bounds;
        indexes.map(|index| self.output_column(group, window, states, index)).collect()
    }

    /// Returns one column of the output row.
    fn output_column(
        &self,
        group: &[Datum],
        window: Option<Window>,
        states: &[Datum],
        index: usize,
    ) -> Datum {
        if let Some(column) = group.get(index) {
            return column.clone();
        }
        let index = index - group.len();
        if let Some(call) = self.calls.get(index) {
            return states.get(index).map(|state| call.fold.result(state)).unwrap_or_default();
        }
        let bounds = window.map(|window| [window.start, window.end]);
        let end = bounds.and_then(|bounds| bounds.get(index - self.calls.len()).copied());
        end.map_or(Datum::Null, Datum::Bigint)
    }

    /// Evaluates expressions on the output row. Plain column references do not require building the
    /// whole row.
    pub fn project(
        &self,
        values: &[TypedExpr],
        group: &[Datum],
        window: Option<Window>,
        states: &[Datum],
    ) -> RowValue {
        let mut results = None;
        let value = |value: &TypedExpr| match value.as_column() {
            Some(index) => self.output_column(group, window, states, index),
            None => {
                let results = results.get_or_insert_with(|| self.output_row(group, window, states));
                evaluate_or_null(value, results)
            }
        };
        values.iter().map(value).collect()
    }

    /// Returns a row's grouping key, or `None` if any part of the key is null.
    fn key(&self, row: &[Datum]) -> Option<Value> {
        let columns: RowValue =
            self.groups.iter().map(|group| evaluate_or_null(group, row)).collect();
        (!columns.iter().any(Datum::is_null)).then(|| Value::new(columns))
    }

    fn initial(&self) -> RowValue {
        self.calls.iter().map(|call| call.fold.initial()).collect()
    }

    /// Adds a row to the states or removes it. An aggregate that fails keeps its previous state.
    fn update(
        &self,
        group: Nullable<'_>,
        row: &[Datum],
        last: Nullable<'_>,
        is_added: bool,
    ) -> Result<RowValue> {
        let own = last.and_then(Value::get::<RowValue>);
        let mut states = own.cloned().unwrap_or_else(|| self.initial());
        let last = |number: usize| match own {
            Some(states) => states.get(number).cloned().unwrap_or_default(),
            None => self.calls[number].fold.initial(),
        };
        let order = self.last_row.fetch_add(1, Ordering::Relaxed);
        for (number, (state, call)) in states.iter_mut().zip(self.calls.iter()).enumerate() {
            let changed = call.with_arguments(row, |arguments| {
                if is_added {
                    call.fold.add(std::mem::take(state), arguments, order)
                } else {
                    call.fold.undo(std::mem::take(state), arguments)
                }
            });
            let error = match changed {
                Ok(changed) => {
                    *state = changed;
                    call.fold.error(state)
                }
                Err(error) => {
                    *state = last(number);
                    Some(error)
                }
            };
            error.map_or(Ok(()), |error| self.report(Some(row), error))?;
        }
        self.enforce_size_limit(group, Some(row), &mut states, last)?;
        Ok(states)
    }

    fn report(&self, row: Option<&[Datum]>, message: String) -> Result<()> {
        let Some(ErrorContext { reporting: (query, reporter), location_columns, .. }) =
            &self.error_context
        else {
            return Err(Error::new(ErrorKind::Streams, message));
        };
        let index = row.and_then(|row| location_columns.read(row));
        reporter(ProcessingError::new(query, message, index, None));
        Ok(())
    }

    /// If the group's record is too large for the changelog, replaces the states that grew with the
    /// fallback from `fallback`.
    fn enforce_size_limit(
        &self,
        group: Nullable<'_>,
        row: Option<&[Datum]>,
        states: &mut [Datum],
        fallback: impl Fn(usize) -> Datum,
    ) -> Result<()> {
        let Some(error_context) = &self.error_context else { return Ok(()) };
        // The store's gate handles a key that is too large by itself.
        if states.iter().all(|state| value_len(state) <= NUMBER_BYTES) {
            return Ok(());
        }
        let len =
            |row: &[Datum]| row.iter().map(value_len).sum::<usize>() + CHANGELOG_OVERHEAD_BYTES;
        let error =
            error_context.limits.size_error(Some(len(split_key(group).0)), Some(len(states)), &[]);
        let Some(error) = error else { return Ok(()) };
        for (number, state) in states.iter_mut().enumerate() {
            let fallback = fallback(number);
            // Numbers grow by a byte at most.
            if value_len(&fallback) + 1 < value_len(state) {
                *state = fallback;
            }
        }
        self.report(row, format!("A group has reached its size limit: {error}"))
    }

    /// Merges the states of two sessions.
    fn merge(
        &self,
        group: Nullable<'_>,
        left_items: &[Datum],
        right_items: &[Datum],
    ) -> Result<RowValue> {
        let mut merged: RowValue = self
            .calls
            .iter()
            .zip(left_items.iter().zip(right_items))
            .map(|(call, (left, right))| {
                call.fold.merge(left.clone(), right.clone()).unwrap_or_else(|_| left.clone())
            })
            .collect();
        let longer = |number: usize| {
            let both =
                [left_items, right_items].into_iter().filter_map(|states| states.get(number));
            both.max_by_key(|state| value_len(state)).cloned().unwrap_or_default()
        };
        self.enforce_size_limit(group, None, &mut merged, longer)?;
        Ok(merged)
    }

    fn combiner(&self, is_added: bool) -> Combiner {
        let groups = self.clone();
        Arc::new(move |group, value, state| {
            Ok(match RowValue::columns(value) {
                Some(row) => Some(Value::new(groups.update(group, row, state, is_added)?)),
                None => state.cloned(),
            })
        })
    }
}

impl AggregateCall {
    /// Evaluates the call's arguments for a row and passes them to `operation`.
    fn with_arguments<T>(&self, row: &[Datum], operation: impl FnOnce(&[Datum]) -> T) -> T {
        match &self.arguments[..] {
            [] => operation(&[]),
            [one] => operation(&[evaluate_or_null(one, row)]),
            many => operation(&many.iter().map(|one| evaluate_or_null(one, row)).collect::<Row>()),
        }
    }
}

fn store(step: &AggregateStep) -> Materialized {
    let window = step.window.as_ref();
    Materialized {
        key_serde: Some(RowSerde::shared()),
        value_serde: Some(StateSerde::shared(step.groups.len())),
        retention: window.and_then(|window| window.retention),
        ..Materialized::named(STORE)
    }
}

fn grouped(step: &AggregateStep) -> Grouped {
    Grouped {
        name: Some("Aggregate-GroupBy".to_owned()),
        key_serde: Some(RowSerde::shared()),
        value_serde: Some(rows_serde(&step.input)),
    }
}

/// Returns the serde for the aggregation's repartition topic. A replacement query may read rows
/// that its predecessor wrote before the source gained columns.
fn rows_serde(rows: &Relation) -> SerdeRef {
    match &*rows.step {
        Step::Source(source) => {
            SourceRowSerde::shared(source.value().count(), source.row_columns().len())
        }
        Step::Filter(input, _) => rows_serde(input),
        _ => RowSerde::shared(),
    }
}

impl TopologyBuilder<'_> {
    fn error_context(&self, step: &AggregateStep) -> Option<ErrorContext> {
        let (query, reporter) = self.environment.reporting.clone()?;
        let changelog = format!("{}-{STORE}-changelog", self.application_id);
        let limits = self
            .environment
            .limits
            .as_ref()
            .map(|limits| limits.for_topic(&changelog))
            .unwrap_or_default();
        let indexes = LocationColumns::new(&step.input.columns);
        Some(ErrorContext { reporting: (query, reporter), location_columns: indexes, limits })
    }

    /// Returns the grouping expressions and aggregate calls, with error reporting.
    pub(super) fn aggregation(&self, step: &AggregateStep) -> Aggregation {
        let columns = &step.input.columns;
        let reported = |call: &AggregateCall| AggregateCall {
            fold: Arc::clone(&call.fold),
            arguments: self.all_with_error_reporting(&call.arguments, columns),
        };
        Aggregation {
            groups: self.all_with_error_reporting(&step.groups, columns).into(),
            calls: step.calls.iter().map(reported).collect(),
            last_row: Arc::clone(&step.last_row),
            error_context: self.error_context(step),
        }
    }

    /// Builds the table of aggregate results.
    pub(super) fn aggregate(&self, step: &AggregateStep) -> Result<Table> {
        let groups = Aggregation::new(step);
        let results = row_mapper(move |key, states| {
            let (group, window) = split_key(key);
            groups.output_row(group, window, states)
        });
        self.states(step)?.map_values(results, None, None)
    }

    /// Builds the table of aggregate states.
    pub(super) fn states(&self, step: &AggregateStep) -> Result<Table> {
        let groups = self.aggregation(step);
        let first = groups.clone();
        let initializer: Initializer = Arc::new(move || Ok(Some(Value::new(first.initial()))));
        let arguments = step.calls.iter().flat_map(|call| &call.arguments);
        let mut used = UsedColumns::from_expressions(arguments);
        if !used.is_empty() {
            used = used.union(LocationColumns::new(&step.input.columns).indexes());
        }
        if !step.keeps_key {
            used = used.union(UsedColumns::from_expressions(&step.groups).indexes());
        }
        Ok(match self.build_relation(&step.input, &used)? {
            StreamOrTable::Stream(mut flow) => {
                // Evaluate the grouping expressions only once, because they may be
                // nondeterministic.
                let keys = (!step.keeps_key).then(|| groups.groups.to_vec());
                flow.steps.group_by(keys, self.environment.clone());
                let stream = flow.stream()?;
                let stream = stream.group_by_key(Some(grouped(step)));
                let adder = groups.combiner(true);
                let store = store(step);
                match &step.window {
                    None => stream.aggregate(initializer, adder, Some(store), None)?,
                    Some(clause) => {
                        let emit = if step.is_final {
                            EmitStrategy::OnWindowClose
                        } else {
                            EmitStrategy::OnWindowUpdate
                        };
                        let merging = groups.clone();
                        let merger: Combiner = Arc::new(move |group, left, right| {
                            Ok(match (RowValue::columns(left), RowValue::columns(right)) {
                                (Some(left), Some(right)) => {
                                    Some(Value::new(merging.merge(group, left, right)?))
                                }
                                _ => left.or(right).cloned(),
                            })
                        });
                        let windowed = stream.windowed_by(windows(clause, step.is_final)?);
                        let windowed = windowed.emit_strategy(emit)?;
                        windowed.aggregate(initializer, adder, Some(merger), Some(store), None)?
                    }
                }
            }
            StreamOrTable::Table(table) => {
                let by = groups.clone();
                let environment = self.environment.clone();
                // The selector cannot tell a row from its retraction, so it reports both.
                let selector: PairMapper = Arc::new(move |_, value| {
                    let Some(row) = RowValue::columns(value) else { return Ok((None, None)) };
                    let key = by.key(row);
                    if key.is_none() {
                        environment.report_null_group(None);
                    }
                    Ok((key, value.cloned()))
                });
                let table = table.group_by(selector, Some(grouped(step)))?;
                let functions = (groups.combiner(true), groups.combiner(false));
                table.aggregate(initializer, functions, Some(store(step)), None)?
            }
        })
    }
}
