//! The logical plan of a standard query: a graph of relational operations.
//!
//! The plan says what a query computes, and nothing about partitions, topics or state. Stateful
//! operations refer to their input's columns by index, so a projection computes their expressions.

use std::sync::Arc;

use crate::catalog::Source;
use crate::expression::TypedExpr;
use crate::functions::aggregate::Fold;
use crate::parser::syntax::{JoinType, SourceKind, WindowClause};
use crate::plan::{Columns, TableFunctionCall};

/// An index into [`Plan::nodes`].
pub type NodeId = usize;

/// How a query runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueryMode {
    /// Until it is terminated, writing to a topic.
    Persistent,
    /// Until its client disconnects.
    Push,
    /// Once, over the records that exist when it starts.
    OneTime,
}

/// A planned query.
#[derive(Clone)]
pub struct Plan {
    pub mode: QueryMode,
    /// Inputs precede their readers, and every node leads to the last one, which is the result.
    pub nodes: Vec<Node>,
    /// The number of leading result columns that were selected. Any others are sort keys, window
    /// bounds, or key columns that a push query does not select.
    pub selected: usize,
    /// The `ORDER BY` clause of a one-time query, over the result's columns.
    pub order: Vec<SortKey>,
    /// The number of rows that a one-time query skips.
    pub offset: usize,
    /// The maximum number of rows for a client.
    pub limit: Option<usize>,
    /// The windows of a windowed table. Its last two key columns are the window's start and end.
    pub window: Option<WindowClause>,
}

impl Plan {
    /// Returns the node that produces the result.
    pub fn result(&self) -> &Node {
        self.nodes.last().expect("a plan has at least one node")
    }

    /// Returns the source of each scan, in the order of the query's text.
    pub fn sources(&self) -> impl Iterator<Item = &Arc<Source>> {
        self.nodes.iter().filter_map(|node| match &node.operation {
            Operation::Scan(scan) => Some(&scan.source),
            _ => None,
        })
    }
}

/// A relation and the operation that produces it.
#[derive(Clone)]
pub struct Node {
    pub operation: Operation,
    pub inputs: Vec<NodeId>,
    pub columns: Columns,
    /// A stream's rows are only added. A table's rows can also be retracted.
    pub kind: SourceKind,
    /// The columns that identify a table's row, or that form a stream's record key. `None` if there
    /// is no key, or if the relation no longer has all its columns. A table with an empty key has
    /// at most one row.
    pub key: Option<Vec<usize>>,
}

/// A relational operation.
#[derive(Clone)]
pub enum Operation {
    Scan(Scan),
    /// One row without columns, for `SELECT` without `FROM`.
    SingleRow,
    /// Keeps the rows for which the condition is true.
    Filter(Scalar),
    Project(Vec<Scalar>),
    /// Appends a column for each table function, and repeats the row for each of their results.
    TableFunctions(Vec<TableFunctionCall>),
    /// All rows of all inputs, which have the same column types.
    Union,
    Aggregate(Aggregate),
    /// A join that follows the changes of both inputs.
    Join(Join),
    /// An inner or left join of a stream with a table as of each row's time. The right columns of
    /// the equalities are exactly the table's key.
    Lookup(Join),
    Rank(Rank),
}

/// A compiled expression over the input's columns.
#[derive(Clone)]
pub struct Scalar {
    pub typed: TypedExpr,
    /// The expression as `EXPLAIN` shows it.
    pub text: String,
}

/// Reads a stream or a table.
#[derive(Clone)]
pub struct Scan {
    pub source: Arc<Source>,
    /// Indexes into [`Source::row_columns`]. A table's key columns are always included. The
    /// index after the last is a `BOOLEAN` that says whether the record has a value. A stream's
    /// records without a value are skipped unless the scan includes it.
    pub columns: Vec<usize>,
}

/// Produces the grouping columns, the results of the calls and, with a window, its two bounds.
#[derive(Clone)]
pub struct Aggregate {
    pub groups: Vec<usize>,
    /// Empty for `SELECT DISTINCT`.
    pub calls: Vec<AggregateCall>,
    /// ksqlDB's `WINDOW` clause. The input is then a stream.
    pub window: Option<WindowClause>,
    /// Whether only the final result of each window is emitted.
    pub is_final: bool,
}

/// A call to an aggregate function.
#[derive(Clone)]
pub struct AggregateCall {
    /// The function's name in uppercase.
    pub name: String,
    /// The function's implementation in the registry.
    pub fold: Arc<dyn Fold>,
    /// Columns that have the function's parameter types. Empty for `COUNT(*)`.
    pub arguments: Vec<usize>,
    pub is_distinct: bool,
    /// The boolean column that `FILTER (WHERE …)` computes.
    pub filter: Option<usize>,
    /// The call as `EXPLAIN` shows it.
    pub text: String,
}

/// Produces the left input's columns, followed by the right input's.
#[derive(Clone)]
pub struct Join {
    pub kind: JoinType,
    /// The left columns of the equalities. Each has the type of its right counterpart.
    pub left_keys: Vec<usize>,
    pub right_keys: Vec<usize>,
    /// The rest of the `ON` clause, over the columns of both inputs.
    pub condition: Option<Scalar>,
    /// Whether this is an inner or left join of a stream with a table. The result is then a stream,
    /// and each of its rows has the time of the left row.
    pub is_stream_table: bool,
}

/// Keeps the first rows of each partition.
#[derive(Clone)]
pub struct Rank {
    pub partition: Vec<usize>,
    pub order: Vec<SortKey>,
    /// The number of rows to keep, or `usize::MAX` for all rows.
    pub limit: usize,
    /// Whether a tie goes to the later row instead of the earlier one.
    pub prefers_later: bool,
    /// Whether the row number is appended as a `BIGINT` column.
    pub has_number: bool,
}

/// A column to sort by. NULL is the lowest value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SortKey {
    pub column: usize,
    pub is_descending: bool,
}
