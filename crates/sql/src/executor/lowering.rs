//! Runs a stateless ksqlDB statement on the batch executor.
//!
//! Unlike a standard query, such a statement passes on records with a null value, unless it has a
//! filter or a table function. A new key for such a record can use only the old key's columns.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use ottla_streams_core::Topology;

use super::PhysicalPlan;
use super::result::stream_sink;
use super::sink::{InheritedNulls, SinkEncoder};
use crate::catalog::Source;
use crate::datum::Datum;
use crate::environment::QueryEnvironment;
use crate::error::{Error, Result};
use crate::expression::{Settings, TypedExpr};
use crate::parser::syntax::SourceKind;
use crate::plan::{PlannedQuery, Relation, Step};
use crate::standard::plan::{
    Node, Operation, Plan, QueryForm, QueryMode, Scalar, Scan, SkippedTimes,
};
use crate::types::Columns;
use crate::types::SqlType;

/// A ksqlDB statement as a plan whose result has the value columns, followed by the key columns.
pub(crate) struct LoweredQuery<'a> {
    plan: Plan,
    sink: &'a Source,
    inherited_nulls: InheritedNulls,
}

impl<'a> LoweredQuery<'a> {
    /// Lowers a query. Returns `None` unless it only transforms the rows of one stream.
    pub fn new(planned: &PlannedQuery, sink: &'a Source) -> Option<Self> {
        // `INSERT INTO` does not compare the windows of its source and its sink.
        if planned.rows.window.is_some() != sink.format.window.is_some() {
            return None;
        }
        let source = &planned.first;
        let row_columns = source.row_columns();
        let old_key = source.first_key_index()..row_columns.len();
        let (input, mut keys, inherited_nulls) = match &*planned.rows.step {
            Step::Rekey(input, keys) => (input, keys.clone(), InheritedNulls::Value),
            _ => {
                let column = |index: usize| TypedExpr::column(row_columns[index].1.clone(), index);
                (&planned.rows, old_key.clone().map(column).collect(), InheritedNulls::KeyAndValue)
            }
        };
        let mut values = planned.values.clone();
        let mut used = BTreeSet::new();
        let mut columns = row_columns;
        if matches!(*input.step, Step::Source(_)) {
            used.insert(columns.len());
            let has_value = TypedExpr::column(SqlType::Boolean, columns.len());
            columns.push(("HAS_VALUE".to_owned(), SqlType::Boolean));
            skip_null_values(&mut values, &mut keys, &old_key, &has_value);
        }
        let result = [values, keys].concat();
        used.extend(used_columns(&result));
        let mut plan = Plan {
            mode: QueryMode::Persistent,
            form: QueryForm::Ksqldb,
            skipped_times: SkippedTimes::InvalidAndFuture,
            fails_rows: false,
            nodes: Vec::new(),
            selected: result.len(),
            order: Vec::new(),
            offset: 0,
            limit: None,
            window: None,
            join_grace_ms: None,
            unmet_grace: None,
        };
        add_relation(&mut plan, input, columns, used)?;
        let column =
            |typed: &TypedExpr| (String::new(), typed.kind.clone().unwrap_or(SqlType::String));
        let columns = result.iter().map(column).collect();
        add_node(&mut plan, Operation::Project(result.into_iter().map(scalar).collect()), columns);
        Some(Self { plan, sink, inherited_nulls })
    }

    /// Builds the query's topology.
    pub fn topology(
        &self,
        environment: &QueryEnvironment,
        settings: &Settings,
    ) -> Result<Topology> {
        let to_error = |error: ottla_streams_core::Error| Error::new(error.message().to_owned());
        let values = self.sink.value().count();
        let key = (values..self.plan.selected).collect();
        let encoder = SinkEncoder::new(self.sink, key, (0..values).collect(), environment)
            .map_err(to_error)?;
        let sink = stream_sink(self.sink, encoder.with_inherited_nulls(self.inherited_nulls));
        let physical = PhysicalPlan::new(&self.plan, 1, settings)?;
        PhysicalPlan { limits_rows: false, ..physical }
            .topology(environment, sink, None, None)
            .map(|(topology, _)| topology)
            .map_err(to_error)
    }
}

/// Makes expressions null, without an error, for the records that have no value.
fn skip_null_values(
    values: &mut [TypedExpr],
    keys: &mut [TypedExpr],
    old_key: &Range<usize>,
    has_value: &TypedExpr,
) {
    let values = values.iter_mut().filter(|value| value.as_column().is_none());
    let keys =
        keys.iter_mut().filter(|key| !key.used_columns.iter().all(|index| old_key.contains(index)));
    for expression in values.chain(keys) {
        *expression = expression.clone().only_if(has_value.clone());
    }
}

/// Adds the nodes for a relation whose columns in `used` are read later. Returns `None` if the
/// relation has state.
fn add_relation(
    plan: &mut Plan,
    relation: &Relation,
    source_columns: Columns,
    mut used: BTreeSet<usize>,
) -> Option<()> {
    let (input, operation) = match &*relation.step {
        Step::Source(source) if source.kind == SourceKind::Stream => {
            add_scan(plan, source, source_columns, &used);
            return Some(());
        }
        Step::Filter(input, condition) => {
            used.extend(condition.used_columns.iter());
            (input, Operation::Filter(scalar(condition.clone())))
        }
        Step::TableFunctions(input, calls) => {
            used.extend(calls.iter().flat_map(|call| used_columns(&call.arguments)));
            (input, Operation::TableFunctions(calls.clone()))
        }
        _ => return None,
    };
    add_relation(plan, input, source_columns, used)?;
    add_node(plan, operation, relation.columns.clone());
    Some(())
}

/// Reads the used columns, and moves them to the indexes at which the expressions expect them.
fn add_scan(plan: &mut Plan, source: &Arc<Source>, columns: Columns, used: &BTreeSet<usize>) {
    let scanned: Vec<_> = used.range(..columns.len()).copied().collect();
    let spread = columns.iter().enumerate().map(|(index, (_, kind))| {
        scalar(match scanned.binary_search(&index) {
            Ok(position) => TypedExpr::column(kind.clone(), position),
            Err(_) => TypedExpr::literal(None, Datum::Null),
        })
    });
    let spread = Operation::Project(spread.collect());
    let scanned_columns = scanned.iter().map(|index| columns[*index].clone()).collect();
    add_node(
        plan,
        Operation::Scan(Scan { source: Arc::clone(source), columns: scanned }),
        scanned_columns,
    );
    add_node(plan, spread, columns);
}

/// Adds a node that reads the previous node, if any.
fn add_node(plan: &mut Plan, operation: Operation, columns: Columns) {
    let inputs = plan.nodes.len().checked_sub(1).into_iter().collect();
    plan.nodes.push(Node { operation, inputs, columns, kind: SourceKind::Stream, key: None });
}

fn used_columns(expressions: &[TypedExpr]) -> impl Iterator<Item = usize> {
    expressions.iter().flat_map(|expression| expression.used_columns.iter().copied())
}

/// Wraps an expression without a text, because `EXPLAIN` shows the statement's own plan.
fn scalar(typed: TypedExpr) -> Scalar {
    Scalar { typed, text: String::new() }
}
