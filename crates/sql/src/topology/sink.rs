//! Sink nodes, which convert result rows to records.

use std::sync::Arc;

use ottla_streams_core::dsl::{Materialized, Produced, Table};
use ottla_streams_core::error::Result;
use ottla_streams_core::functions::{Nullable, Predicate};

use super::aggregate::Aggregation;
use super::flow::{Flow, Projection};
use super::materialized::{RESULT_STORE, aggregate_below};
use super::used_columns::UsedColumns;
use super::{StreamOrTable, TableUse, TopologyBuilder, predicate};
use crate::catalog::Source;
use crate::datum::Datum;
use crate::environment::has_nullable_value;
use crate::environment::serdes::{CodecSerde, windowed};
use crate::expression::TypedExpr;
use crate::parser::syntax::SourceKind;
use crate::plan::{PlannedQuery, Relation, Step, evaluate_or_null};
use crate::row::RowValue;
use crate::stored::{RowSerde, SourceRowSerde};

/// A query's output target.
pub(crate) struct Sink<'s> {
    pub source: &'s Source,
    pub planned: &'s PlannedQuery,
    /// The other `HAVING` conditions that the query had before it was replaced. `None` stands for a
    /// predecessor without a condition.
    pub earlier_conditions: &'s [Option<TypedExpr>],
}

impl TopologyBuilder<'_> {
    /// Builds a query's nodes, including its sink.
    pub fn write(&self, sink: &Sink<'_>) -> Result<()> {
        let format = &sink.source.format;
        let key = self.environment.sink_key_codec(sink.source)?;
        let value = self.environment.sink_value_codec(sink.source)?;
        let rows = &sink.planned.rows.columns;
        let values: Vec<_> = sink
            .planned
            .values
            .iter()
            .map(|value| self.with_error_reporting(value, rows))
            .collect();
        let can_be_null = has_nullable_value(sink.source);
        let projection = Projection { values, can_be_null, groups: None };
        let mut flow = self.projected(sink, projection)?;
        flow.steps.clock = self.environment.column_timestamps(sink.source);
        let options = Produced {
            key_serde: Some(windowed(CodecSerde::for_keys(key), format.window)),
            value_serde: Some(CodecSerde::for_values(value)),
            ..Produced::default()
        };
        flow.stream()?.to(&format.topic[..], options)
    }

    /// Builds a relation and applies the final projection.
    fn projected(&self, sink: &Sink<'_>, projection: Projection) -> Result<Flow> {
        let rows = &sink.planned.rows;
        let mut used = self.used_by(rows, &projection.values);
        if is_replaceable(rows) {
            used = used.with_spare_columns(rows.columns.len());
        }
        let mut flow = match &*rows.step {
            Step::Aggregate(step) => {
                let groups = Some(Aggregation::new(step));
                let mut flow = Flow::new(self.states(step)?.to_stream(None)?);
                flow.steps.projection = Some(Projection { groups, ..projection });
                return Ok(flow);
            }
            Step::Rekey(input, keys) => {
                let mut flow =
                    self.flow(input, &used.union(UsedColumns::from_expressions(keys).indexes()))?;
                flow.steps.keys = Some(self.all_with_error_reporting(keys, &input.columns));
                flow
            }
            // Fuse the projection into a stream-table join.
            Step::Join { left, right, kind, is_synthetic: false, by, .. }
                if (left.kind, right.kind) == (SourceKind::Stream, SourceKind::Table) =>
            {
                return self.join_and_project(left, right, &used, *kind, by, projection);
            }
            Step::Filter(input, condition)
                if rows.kind == SourceKind::Table
                    && (aggregate_below(rows).is_none() || !sink.earlier_conditions.is_empty()) =>
            {
                let used = used.union(self.used_by(input, [condition]).indexes());
                let mut table = self.table(input, &used, TableUse::Rows)?;
                if aggregate_below(rows).is_some() {
                    table = table.filter(
                        may_be_emitted(condition, sink.earlier_conditions),
                        None,
                        None,
                    )?;
                }
                let condition = self.with_error_reporting(condition, &input.columns);
                return self.projected_table(rows, &table, Some(predicate(&condition)), projection);
            }
            _ => match self.build_relation(rows, &used)? {
                StreamOrTable::Stream(flow) => flow,
                StreamOrTable::Table(table) => {
                    return self.projected_table(rows, &table, None, projection);
                }
            },
        };
        flow.steps.trim_unused_columns();
        flow.steps.projection = Some(projection);
        Ok(flow)
    }

    /// Applies the final filter and projection to a table. The result is materialized for pull
    /// queries unless an aggregation's store already serves them. The result's store decides whether
    /// a filtered row needs a tombstone, because the query may have had another filter before.
    fn projected_table(
        &self,
        rows: &Relation,
        table: &Table,
        filter: Option<Predicate>,
        projection: Projection,
    ) -> Result<Flow> {
        let width = projection.values.len();
        let has_filter = filter.is_some();
        let project = Arc::new(move |key: Nullable<'_>, value: Nullable<'_>| {
            if let Some(filter) = &filter
                && !filter(key, value)?
            {
                return Ok(None);
            }
            Ok(RowValue::columns(value).and_then(|row| projection.project(key, row)))
        });
        let is_stored = aggregate_below(rows).is_some();
        let store = (!is_stored).then(|| Materialized {
            key_serde: Some(windowed(RowSerde::shared(), rows.window)),
            value_serde: Some(SourceRowSerde::shared(width, width)),
            ..Materialized::named(RESULT_STORE)
        });
        let result = if has_filter {
            table.filter_map_values(project, store, None)?
        } else {
            table.map_values(project, store, None)?
        };
        result.to_stream(None).map(Flow::new)
    }
}

/// Returns a predicate for the groups that the query or a predecessor emits. An aggregation's result
/// has no store that would tell which groups are in the topic.
fn may_be_emitted(condition: &TypedExpr, earlier: &[Option<TypedExpr>]) -> Predicate {
    let conditions: Option<Vec<_>> =
        earlier.iter().cloned().chain([Some(condition.clone())]).collect();
    Arc::new(move |_, value| {
        let row = RowValue::columns(value).unwrap_or_default();
        let passes = |condition| evaluate_or_null(condition, row) == Datum::Boolean(true);
        Ok(conditions.as_ref().is_none_or(|conditions| conditions.iter().any(passes)))
    })
}

/// Returns true for a table query that can be replaced. The replacement may read different columns
/// from the same store.
fn is_replaceable(rows: &Relation) -> bool {
    match &*rows.step {
        Step::Source(source) => source.kind == SourceKind::Table,
        Step::Filter(input, _) => is_replaceable(input),
        _ => false,
    }
}
