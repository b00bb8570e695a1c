//! Query plans: validated, typed trees of steps that lead from the sources to the result.
//!
//! A row holds every column that later steps may need, including the key columns. The record key is
//! carried separately.

mod choices;
mod explain;
mod groups;
mod items;
mod joins;
mod names;
mod partitioning;
mod query;
mod result;
mod shape;

use std::sync::Arc;
use std::sync::atomic::AtomicI64;

use crate::catalog::{KeyWindow, Source};
use crate::datum::Datum;
use crate::expression::TypedExpr;
use crate::formats::Format;
use crate::functions::aggregate::Fold;
use crate::parser::syntax::{JoinType, Query, SourceKind, WindowClause, Within};
use crate::planner::{Planner, TableFunctionCall};
use crate::types::{Column, Columns};
use crate::version::PlanVersion;

pub use choices::{QueryChoices, VALIDATE_UNUSED_COLUMNS};
pub use partitioning::{
    JoinInputs, Partitioning, REPARTITION_SOURCES, REPARTITION_WINDOWS, TABLE_FIRST,
};
pub(crate) use query::Target;
pub(crate) use shape::QueryShape;

/// The output of a plan step.
#[derive(Clone)]
pub struct Relation {
    /// Stream or table.
    pub kind: SourceKind,
    /// Step that produces the rows.
    pub step: Arc<Step>,
    /// The output columns.
    pub columns: Columns,
    /// Window type, if the keys are windowed.
    pub window: Option<KeyWindow>,
    /// Key format, which the result inherits.
    pub key_format: Format,
    /// How the rows are partitioned.
    pub partitioning: Partitioning,
}

/// A call to an aggregate function.
#[derive(Clone)]
pub struct AggregateCall {
    pub fold: Arc<dyn Fold>,
    pub arguments: Vec<TypedExpr>,
}

/// A step in a query plan.
pub enum Step {
    /// Reads a source.
    Source(Arc<Source>),
    /// Keeps the rows that satisfy a condition.
    Filter(Relation, TypedExpr),
    /// Changes the key. An empty list removes the key.
    Rekey(Relation, Vec<TypedExpr>),
    /// Passes rows through a repartition topic, which gives them the relation's partitioning.
    Repartition {
        /// Input rows.
        input: Relation,
        /// Prefix of the topic's name.
        name: String,
        /// True if the task that reads the topic processes these rows before its other inputs,
        /// regardless of their timestamps.
        has_priority: bool,
    },
    /// Evaluates table functions and appends their output columns.
    TableFunctions(Relation, Vec<TableFunctionCall>),
    /// Joins rows with equal keys. A synthetic key is appended as the last column.
    Join {
        /// Left side.
        left: Relation,
        /// Right side.
        right: Relation,
        kind: JoinType,
        /// Join window for a stream-stream join.
        within: Option<Within>,
        /// Whether the join adds a synthetic key column.
        is_synthetic: bool,
        /// The key format for the join's stores and repartition topics.
        by: Partitioning,
    },
    /// Joins two tables on a foreign key.
    ForeignKeyJoin {
        /// Left side.
        left: Relation,
        /// Right side.
        right: Relation,
        /// Foreign key expression, evaluated on the left side.
        key: TypedExpr,
        /// Whether unmatched left rows are kept.
        is_left: bool,
        /// The partitioning of the topic through which left rows subscribe to right rows.
        subscriptions: Partitioning,
        /// Name prefix of the join's topics. If `None`, the topics get generated, numbered names.
        name: Option<&'static str>,
    },
    /// Aggregates rows. An output row has the grouping values, the aggregate results and the window
    /// bounds.
    Aggregate(AggregateStep),
}

impl Step {
    fn inputs(&self) -> Vec<&Relation> {
        match self {
            Self::Source(_) => Vec::new(),
            Self::Filter(input, _)
            | Self::Rekey(input, _)
            | Self::TableFunctions(input, _)
            | Self::Repartition { input, .. } => vec![input],
            Self::Aggregate(step) => vec![&step.input],
            Self::Join { left, right, .. } | Self::ForeignKeyJoin { left, right, .. } => {
                vec![left, right]
            }
        }
    }
}

/// An aggregation step.
pub struct AggregateStep {
    /// Input rows.
    pub input: Relation,
    /// Grouping expressions.
    pub groups: Vec<TypedExpr>,
    /// Whether the query groups by the existing key, so that no repartitioning is needed.
    pub keeps_key: bool,
    /// Aggregate function calls.
    pub calls: Vec<AggregateCall>,
    /// Sequence number of the last row added to a group.
    pub last_row: Arc<AtomicI64>,
    pub window: Option<WindowClause>,
    /// Whether only the final result of each window is emitted.
    pub is_final: bool,
}

/// A planned query.
pub struct PlannedQuery {
    /// Input to the final projection.
    pub rows: Relation,
    /// Result columns, key columns first.
    pub columns: Vec<Column>,
    /// Expressions for the value columns, in column order.
    pub values: Vec<TypedExpr>,
    /// Whether an aggregate has non-primitive state. Formats that cannot hold such state are
    /// rejected.
    pub has_nested_state: bool,
    /// The query with all columns expanded and qualified, for messages.
    pub expanded_query: Query,
    /// The first source, whose formats the result inherits.
    pub first: Arc<Source>,
    /// For each value, its index in the key if it is a key column. Empty unless the result goes to
    /// a client.
    pub key_indexes: Vec<Option<usize>>,
    /// The choices with which the query was planned.
    pub choices: QueryChoices,
}

/// Evaluates an expression, returning null if it fails.
pub(crate) fn evaluate_or_null(typed: &TypedExpr, row: &[Datum]) -> Datum {
    typed.evaluate(row).unwrap_or_default()
}
