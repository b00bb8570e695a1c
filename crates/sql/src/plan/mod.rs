//! A query, checked and typed: steps from its sources to its result.
//!
//! A row has all columns that later steps may want, the key's among them; the key of the record stands beside it.
//!
//! # Layout
//! - `names`: which column a name means
//! - `items`: columns of the result and their names
//! - `joins`, `groups`: the clauses
//! - `partitioning`: the partition that a row is in, and where rows must be repartitioned
//! - `query`: the query as a whole
//! - `result`: keys and values of the result
//! - `explain`: steps as text
//! - `shape`: what a replacement must have in common with its predecessor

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
use crate::expression::Typed;
use crate::formats::Format;
use crate::functions::Body;
use crate::functions::aggregate::Fold;
use crate::parser::syntax::{JoinType, Query, SourceKind, WindowClause, Within};
use crate::types::{Column, SqlType};

pub use partitioning::{Partitioning, REPARTITION_WINDOWS, TABLE_FIRST};
pub use query::Planner;
pub(crate) use query::Target;
pub(crate) use shape::QueryShape;

/// Names and types of the columns of a row.
pub type Columns = Vec<(String, SqlType)>;

/// The rules by which a statement is planned. A stored statement keeps its version, because its columns and the state of
/// its query depend on it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum PlanVersion {
    /// The rules of releases before 0.2.0.
    V1 = 1,
    /// Every join and aggregation checks the partitioning of its inputs. A Protobuf `oneof` is one column,
    /// `PARTITION BY NULL` has the key format `NONE`, and `*` includes only the last join's synthetic key.
    V2 = 2,
}

impl PlanVersion {
    /// The version of new statements.
    pub const LATEST: Self = Self::V2;
}

/// Rows at a point of a query.
#[derive(Clone)]
pub struct Relation {
    /// Stream or table.
    pub kind: SourceKind,
    /// Step that makes them.
    pub step: Arc<Step>,
    /// Their columns.
    pub columns: Columns,
    /// Windows that their keys belong to.
    pub window: Option<KeyWindow>,
    /// Format of the keys, which the result takes over.
    pub key_format: Format,
    /// The bytes that determine their partitions.
    pub partitioning: Partitioning,
}

/// An aggregate of a group.
#[derive(Clone)]
pub struct AggregateCall {
    pub fold: Arc<dyn Fold>,
    pub arguments: Vec<Typed>,
}

/// Call of a table function.
#[derive(Clone)]
pub struct RowsCall {
    pub arguments: Vec<Typed>,
    pub body: Body,
}

/// A step of a query.
pub enum Step {
    /// Rows of a source.
    Source(Arc<Source>),
    /// Rows for which a condition holds.
    Filter(Relation, Typed),
    /// Rows with new keys; none for no key.
    Rekey(Relation, Vec<Typed>),
    /// The same rows after a repartition topic, which gives them the partitioning of the relation.
    Reshuffle {
        /// Rows.
        input: Relation,
        /// First part of the topic's name.
        name: String,
        /// True if the task that reads the topic processes these rows before its other inputs, whatever their timestamps.
        has_priority: bool,
    },
    /// Rows with the columns of table functions at their end.
    Rows(Relation, Vec<RowsCall>),
    /// Rows of both sides with the same key. A synthetic key stands at the end of the row.
    Join {
        /// Left side.
        left: Relation,
        /// Right side.
        right: Relation,
        kind: JoinType,
        /// Window of time between two streams.
        within: Option<Within>,
        /// True if the key is a column of its own.
        is_synthetic: bool,
        /// The format of the keys in the join's stores and repartition topics.
        by: Partitioning,
    },
    /// Rows of a table with those that they name by a key.
    ForeignJoin {
        /// Left side.
        left: Relation,
        /// Right side.
        right: Relation,
        /// Key of the right side.
        key: Typed,
        /// True if rows without a partner stay.
        is_left: bool,
        /// The partitioning of the topic through which left rows subscribe to right rows.
        subscriptions: Partitioning,
        /// The prefix of the join's topics, which are numbered without it.
        name: Option<&'static str>,
    },
    /// Aggregates of groups. A row has the expressions that make the group, the results, and the window's ends.
    Aggregate(AggregateStep),
}

impl Step {
    fn inputs(&self) -> Vec<&Relation> {
        match self {
            Self::Source(_) => Vec::new(),
            Self::Filter(input, _)
            | Self::Rekey(input, _)
            | Self::Rows(input, _)
            | Self::Reshuffle { input, .. } => vec![input],
            Self::Aggregate(step) => vec![&step.input],
            Self::Join { left, right, .. } | Self::ForeignJoin { left, right, .. } => {
                vec![left, right]
            }
        }
    }
}

/// Aggregates of groups.
pub struct AggregateStep {
    /// Rows.
    pub input: Relation,
    /// Expressions that make the group.
    pub groups: Vec<Typed>,
    /// True if the records are grouped by their key already.
    pub keeps_key: bool,
    /// Aggregates.
    pub calls: Vec<AggregateCall>,
    /// Number of the last row that was added to a group.
    pub last_row: Arc<AtomicI64>,
    pub window: Option<WindowClause>,
    /// True if only the last result of a window counts.
    pub is_final: bool,
}

/// Result of a query.
pub struct Planned {
    /// Rows that the result is made of.
    pub rows: Relation,
    /// Columns: those of the key first.
    pub columns: Vec<Column>,
    /// Values, in the order of their columns.
    pub values: Vec<Typed>,
    /// Formats that cannot hold the state of an aggregate are refused.
    pub has_nested_state: bool,
    /// Query with all columns and names written out, for messages.
    pub shown: Query,
    /// First source: the result takes over its formats.
    pub first: Arc<Source>,
    /// For each value its place in the key, where it is a column of it. Empty unless the result goes to a client.
    pub key_places: Vec<Option<usize>>,
}

/// Value of an expression, or null if it fails.
pub(crate) fn value_or_null(typed: &Typed, row: &[Datum]) -> Datum {
    typed.value(row).unwrap_or_default()
}
