//! Builds the nodes for joins.

use std::sync::Arc;

use ottla_streams_core::dsl::{Joined, Materialized, Repartitioned, Stream, StreamJoined, Table};
use ottla_streams_core::error::Result;
use ottla_streams_core::functions::{Combiner, Nullable};
use ottla_streams_core::serde::SerdeRef;
use ottla_streams_core::task::{FixedKeyProcessor, FixedKeyRecord, ProcessorContext};
use ottla_streams_core::value::Value;
use ottla_streams_core::windows::JoinWindows;

use super::flow::{Flow, Projection};
use super::used_columns::UsedColumns;
use super::{StreamOrTable, TableUse, TopologyBuilder, key_value, split_key};
use crate::catalog::KeyWindow;
use crate::datum::Datum;
use crate::environment::serdes::windowed;
use crate::expression::TypedExpr;
use crate::parser::syntax::{JoinType, SourceKind, Within};
use crate::plan::{Partitioning, Relation, evaluate_or_null};
use crate::row::{RowRef, RowValue};
use crate::stored::RowSerde;

/// Grace period in milliseconds, if there is no `GRACE PERIOD` clause.
const DEFAULT_GRACE: i64 = 86_400_000;

/// One side of a join.
enum Side {
    Stream(Stream),
    Table(Table),
}

/// Gives records the earliest timestamp, since a task processes its inputs in timestamp order. `ROWTIME` is a column of the row
/// and keeps its value.
struct EarliestTimestamp;

impl FixedKeyProcessor for EarliestTimestamp {
    fn process(
        &mut self,
        context: &mut ProcessorContext<'_>,
        mut record: FixedKeyRecord,
    ) -> Result<()> {
        record.timestamp = 0;
        record.forward(context)
    }
}

/// Returns a joiner that concatenates both sides, with nulls for a missing side. A synthetic key is
/// appended last.
fn combiner(
    left_width: usize,
    right_width: usize,
    is_synthetic: bool,
    is_swapped: bool,
) -> Combiner {
    Arc::new(move |key, left, right| {
        let (left, right) = if is_swapped { (right, left) } else { (left, right) };
        let mut row = Vec::with_capacity(left_width + right_width + 1);
        for (side, width) in [(left, left_width), (right, right_width)] {
            match RowValue::columns(side) {
                Some(columns) => row.extend_from_slice(columns),
                None => row.extend(std::iter::repeat_n(Datum::Null, width)),
            }
        }
        if is_synthetic {
            row.push(split_key(key).0.first().cloned().unwrap_or_default());
        }
        Ok(Some(Value::new(RowValue::from(row))))
    })
}

pub(super) fn mismatch() -> ottla_streams_core::Error {
    let message = "a table cannot be joined with a stream";
    ottla_streams_core::Error::new(ottla_streams_core::ErrorKind::Topology, message)
}

/// Builds a stream-table join.
fn join_stream_table(
    stream: &Stream,
    table: &Table,
    kind: JoinType,
    joiner: Combiner,
    key: SerdeRef,
) -> Result<Flow> {
    let options = Joined {
        key_serde: Some(key),
        value_serde: Some(RowSerde::shared()),
        other_value_serde: Some(RowSerde::shared()),
        ..Joined::default()
    };
    Ok(Flow::new(match kind {
        JoinType::Inner => stream.join_table(table, joiner, options)?,
        _ => stream.left_join_table(table, joiner, options)?,
    }))
}

fn windows(within: Within, is_swapped: bool) -> Result<JoinWindows> {
    let (before, after) =
        if is_swapped { (within.after, within.before) } else { (within.before, within.after) };
    let windows =
        JoinWindows::of_time_difference_and_grace(0_i64, within.grace.unwrap_or(DEFAULT_GRACE))?;
    let windows = windows.before(before)?.after(after)?;
    Ok(if within.grace.is_none() { windows.with_early_results() } else { windows })
}

impl TopologyBuilder<'_> {
    pub(super) fn join(
        &self,
        left: &Relation,
        right: &Relation,
        used: &UsedColumns,
        kind: JoinType,
        within: Option<Within>,
        is_synthetic: bool,
        by: &Partitioning,
    ) -> Result<StreamOrTable> {
        // A right join is a left join with the sides swapped.
        let is_swapped = kind == JoinType::Right;
        let joiner = combiner(left.columns.len(), right.columns.len(), is_synthetic, is_swapped);
        let (left_used, right_used) = used.split(left.columns.len());
        let table_use =
            if left.kind == SourceKind::Table { TableUse::Join } else { TableUse::Rows };
        let sides =
            (self.side(left, &left_used, table_use)?, self.side(right, &right_used, table_use)?);
        self.number_step("join");
        match sides {
            (Side::Stream(first), Side::Stream(second)) => {
                let key = self.partitioning_serde(by, left.window)?;
                let options = StreamJoined {
                    key_serde: Some(key),
                    value_serde: Some(RowSerde::shared()),
                    other_value_serde: Some(RowSerde::shared()),
                    ..StreamJoined::default()
                };
                let within = within.unwrap_or(Within { before: 0, after: 0, grace: None });
                let windows = windows(within, is_swapped)?;
                let (first, second) = if is_swapped { (second, first) } else { (first, second) };
                Ok(StreamOrTable::Stream(Flow::new(match kind {
                    JoinType::Inner => first.join(&second, joiner, windows, options)?,
                    JoinType::Full => first.outer_join(&second, joiner, windows, options)?,
                    _ => first.left_join(&second, joiner, windows, options)?,
                })))
            }
            (Side::Stream(stream), Side::Table(table)) => {
                let key = self.partitioning_serde(by, left.window)?;
                join_stream_table(&stream, &table, kind, joiner, key).map(StreamOrTable::Stream)
            }
            (Side::Table(first), Side::Table(second)) => {
                let (first, second) = if is_swapped { (second, first) } else { (first, second) };
                Ok(StreamOrTable::Table(match kind {
                    JoinType::Inner => first.join(&second, joiner, None, None)?,
                    JoinType::Full => first.outer_join(&second, joiner, None, None)?,
                    _ => first.left_join(&second, joiner, None, None)?,
                }))
            }
            (Side::Table(_), Side::Stream(_)) => Err(mismatch()),
        }
    }

    /// Builds a stream-table join that projects its result directly, without an intermediate joined
    /// row.
    pub(super) fn join_and_project(
        &self,
        left: &Relation,
        right: &Relation,
        used: &UsedColumns,
        kind: JoinType,
        by: &Partitioning,
        projection: Projection,
    ) -> Result<Flow> {
        let width = left.columns.len();
        let (left_used, right_used) = used.split(width);
        let StreamOrTable::Stream(mut flow) = self.build_relation(left, &left_used)? else {
            return Err(mismatch());
        };
        flow.steps.trim_unused_columns();
        let stream = flow.stream()?;
        let table = self.table(right, &right_used, TableUse::Rows)?;
        self.number_step("join");
        let joiner: Combiner = Arc::new(move |_, first, second| {
            let [first, second] =
                [first, second].map(|side| RowValue::columns(side).unwrap_or_default());
            Ok(projection.project_row(RowRef::joined(first, width, second), None))
        });
        join_stream_table(&stream, &table, kind, joiner, self.partitioning_serde(by, left.window)?)
    }

    /// Builds one side of a join, including all pending steps.
    fn side(
        &self,
        relation: &Relation,
        used: &UsedColumns,
        table_use: TableUse<'_>,
    ) -> Result<Side> {
        match relation.kind {
            SourceKind::Stream => self.stream(relation, used).map(Side::Stream),
            SourceKind::Table => self.table(relation, used, table_use).map(Side::Table),
        }
    }

    /// Passes rows through a repartition topic.
    pub(super) fn repartition(
        &self,
        input: &Relation,
        used: &UsedColumns,
        name: &str,
        by: &Partitioning,
        has_priority: bool,
    ) -> Result<Stream> {
        let mut stream = match self.side(input, used, TableUse::Join)? {
            Side::Stream(stream) => stream,
            Side::Table(table) => table.to_stream(None)?,
        };
        if has_priority {
            stream = stream.process_values(Arc::new(|| Box::new(EarliestTimestamp)), &[], None)?;
        }
        stream.repartition(Repartitioned {
            name: Some(name.to_owned()),
            key_serde: Some(self.partitioning_serde(by, input.window)?),
            value_serde: Some(RowSerde::shared()),
            number_of_partitions: None,
        })
    }

    /// Returns the key serde for a topic with the given partitioning.
    fn partitioning_serde(&self, by: &Partitioning, window: Option<KeyWindow>) -> Result<SerdeRef> {
        match by {
            Partitioning::Format(source) => self.environment.key_serde(source),
            Partitioning::Internal => Ok(windowed(RowSerde::shared(), window)),
            Partitioning::Unknown(_) | Partitioning::Rekeyed => {
                unreachable!("the planner repartitions only by a format that a query can write")
            }
        }
    }

    pub(super) fn foreign_key_join(
        &self,
        left: &Relation,
        right: &Relation,
        used: &UsedColumns,
        key: &TypedExpr,
        is_left: bool,
        subscriptions: &Partitioning,
        name: Option<&str>,
    ) -> Result<Table> {
        let joiner = combiner(left.columns.len(), right.columns.len(), false, false);
        let key_reads: Vec<_> = UsedColumns::from_expressions([key]).indexes().collect();
        let key = self.with_error_reporting(key, &left.columns);
        let foreign = Arc::new(move |_: Nullable<'_>, value: Nullable<'_>| {
            let key =
                RowValue::columns(value).map(|row| RowValue::single(evaluate_or_null(&key, row)));
            Ok(key.and_then(key_value))
        });
        let (left_used, right_used) = used.split(left.columns.len());
        let left_used = left_used.union(key_reads);
        let left = self.table(left, &left_used, TableUse::Join)?;
        let right = self.table(right, &right_used, TableUse::Subscribed(subscriptions))?;
        self.number_step("join");
        // The result has a store only if a join or an aggregation follows.
        let store = Some(Materialized {
            value_serde: Some(RowSerde::shared()),
            caching_disabled: true,
            ..Materialized::default()
        });
        if is_left {
            left.left_join_foreign(&right, (foreign, joiner), store, name)
        } else {
            left.join_foreign(&right, (foreign, joiner), store, name)
        }
    }
}
