//! The logical plan of a standard query: a graph of relational operations.
//!
//! The plan says what a query computes, and nothing about partitions, topics or state. Stateful
//! operations refer to their input's columns by index, so a projection computes their expressions.

use std::sync::Arc;

use crate::batch::IntegerKind;
pub use crate::batch::SortKey;
use crate::catalog::Source;
use crate::datum::Datum;
use crate::error::Error;
use crate::expression::TypedExpr;
use crate::functions::CallResult;
use crate::functions::aggregate::Fold;
pub use crate::parser::syntax::Frame;
use crate::parser::syntax::{
    Comparison, JoinType, SourceKind, WindowClause, WindowFrame, WindowKind,
};
use crate::planner::TableFunctionCall;
use crate::rules::Rules;
use crate::types::Columns;

/// The latest time that a view's conditions on `NOW()` follow, which is the end of the year 9999.
pub const CLOCK_MAX_MS: i64 = 253_402_300_799_999;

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

/// The rules that the form of a statement selects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum QueryForm {
    /// A ksqlDB statement: a stateless one, or a stored standard query, in which streams
    /// follow watermarks and look up tables.
    Ksqldb,
    /// A one-time query, a view or a subscription. A stream is a relation that only grows, and
    /// time is an ordinary column.
    Relational,
    /// A view or a subscription with `EMIT FINAL`, whose streams follow their declared watermarks.
    Final,
}

/// The source rows that a query skips because of their time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SkippedTimes {
    None,
    /// Rows whose time is NULL or negative.
    Invalid,
    /// Also the rows that are too far in the future for the result's topic.
    InvalidAndFuture,
}

/// A planned query.
#[derive(Clone)]
pub struct Plan {
    pub mode: QueryMode,
    pub form: QueryForm,
    pub skipped_times: SkippedTimes,
    /// See [`Rules::fails_rows`].
    pub fails_rows: bool,
    /// Inputs precede their readers, and every node leads to the last one, which is the result.
    pub nodes: Vec<Node>,
    /// The number of leading result columns that were selected. Any others are sort keys, window
    /// bounds, or key columns that a view does not select.
    pub selected: usize,
    /// The `ORDER BY` clause of a one-time query, over the result's columns.
    pub order: Vec<SortKey>,
    /// The number of rows that a one-time query skips.
    pub offset: usize,
    /// The maximum number of rows for a client.
    pub limit: Option<usize>,
    /// The windows of a windowed table. Its last two key columns are the window's start and end.
    pub window: Option<WindowClause>,
    /// The longest `GRACE PERIOD` of a join, which replaces the watermark delay.
    pub join_grace_ms: Option<i64>,
    /// The error for a join whose `GRACE PERIOD` allows rows that a watermark makes late.
    pub unmet_grace: Option<Error>,
}

impl Plan {
    /// Returns the node that produces the result.
    pub fn result(&self) -> &Node {
        self.nodes.last().expect("a plan has at least one node")
    }

    /// Returns true if the result's rows are identified by an [`Operation::NumberCopies`].
    pub fn has_opaque_key(&self) -> bool {
        matches!(self.result().operation, Operation::NumberCopies)
    }

    /// Returns the node that reads a node's rows, unless there are several or none.
    pub fn only_reader(&self, id: NodeId) -> Option<NodeId> {
        let mut readers =
            (0..self.nodes.len()).filter(|other| self.nodes[*other].inputs.contains(&id));
        readers.next().filter(|_| readers.next().is_none())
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
    /// A stream's rows are only added. A table's rows can also be retracted. A one-time query has
    /// only streams.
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
    /// Has each row for as long as all conditions are true. Only a view or a subscription has it.
    ClockFilter(Vec<ClockCondition>),
    Project(Vec<Scalar>),
    /// Appends a column for each table function, and repeats the row for each of their results.
    TableFunctions(Vec<TableFunctionCall>),
    /// All rows of all inputs, which have the same column types.
    Union,
    Recursion(Recursion),
    /// In a [recursive term](Recursion::term), the rows of the recursion's input with this index.
    /// After the first iteration, input 0 has the rows that the previous iteration has added.
    TermInput(usize),
    Aggregate(Aggregate),
    /// A join that follows the changes of both inputs.
    Join(Join),
    /// An inner or left join of a stream with a table as of each row's time. For
    /// [`JoinOutput::Pairs`], the right columns of the equalities are exactly the table's key.
    /// The number is the [`TimeColumn::lag_ms`] of the stream's timestamps, apart from the length of
    /// any sessions that hold its rows.
    Lookup(Join, i64),
    /// A join of two streams whose rows match only within time bounds.
    IntervalJoin(Join, TimeBounds),
    Rank(Rank),
    /// Repeats each row for each of its windows, and appends their bounds. Sessions are formed among
    /// the rows that agree in `partition`, and their rows are emitted when they close.
    AssignWindows {
        windows: Windows,
        partition: Vec<usize>,
    },
    /// Ranks a stream whose partition columns include the time column, which is a window's end. Each
    /// partition is emitted once, when the frontier has passed that time.
    WindowRank(Rank, TimeColumn),
    /// Emits the earliest row of each partition when the frontier has passed it. The rank's limit is
    /// 1, and its order is the ascending time column.
    FirstRow(Rank, TimeColumn),
    Over(Over),
    Analytic(Analytic),
    /// Gives a table a key: appends a string that differs for each copy of each row.
    NumberCopies,
    /// Passes on a stream's rows, but only a bounded number of copies at a time.
    SpreadCopies,
}

impl Operation {
    /// Returns true if the operation waits for the watermark, or uses it to remove state.
    pub fn uses_watermark(&self) -> bool {
        match self {
            Self::Aggregate(aggregate) => aggregate.window.is_some(),
            Self::AssignWindows { windows, .. } => matches!(windows.kind, WindowKind::Session(_)),
            Self::IntervalJoin(..) | Self::WindowRank(..) | Self::FirstRow(..) | Self::Over(_) => {
                true
            }
            _ => false,
        }
    }
}

/// A `BIGINT` or `TIMESTAMP` column of a stream whose values advance with the watermark.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeColumn {
    pub column: usize,
    /// How far the values can be behind the watermark because earlier operations hold rows back.
    pub lag_ms: i64,
}

impl TimeColumn {
    /// Returns the lowest value that a row can still have without being late.
    pub fn frontier(self, watermark: i64) -> i64 {
        if watermark == i64::MAX { watermark } else { watermark.saturating_sub(self.lag_ms) }
    }
}

/// The windows of `TUMBLE`, `HOP` or `SESSION`. Both bounds are whole milliseconds, and the end is
/// exclusive. A hopping window can start before the epoch, and a session ends a gap after its last row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Windows {
    pub kind: WindowKind,
    pub time: TimeColumn,
    /// The type of both bounds.
    pub bounds: IntegerKind,
}

/// Two rows match only if the right time minus the left time is within these inclusive bounds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimeBounds {
    /// A column of the left input.
    pub left: TimeColumn,
    /// A column of the right input.
    pub right: TimeColumn,
    pub lower_ms: i64,
    pub upper_ms: i64,
}

/// A compiled expression over the input's columns.
#[derive(Clone)]
pub struct Scalar {
    pub typed: TypedExpr,
    /// The expression as `EXPLAIN` shows it.
    pub text: String,
}

/// Compares a row's value with a bound that advances with the clock. Both are dates, or both are
/// timestamps of one type.
#[derive(Clone)]
pub struct ClockCondition {
    /// The left operand, over the input's columns.
    pub value: TypedExpr,
    /// `<`, `<=`, `=`, `>=` or `>`.
    pub comparison: Comparison,
    /// The right operand, over one column that has the value of `NOW()`.
    pub bound: TypedExpr,
    /// The condition as `EXPLAIN` shows it.
    pub text: String,
}

impl ClockCondition {
    /// Returns true if a condition with this comparison becomes false as the bound advances.
    pub fn can_end(comparison: Comparison) -> bool {
        !matches!(comparison, Comparison::Less | Comparison::LessOrEqual)
    }

    /// Computes the bound for a time between 0 and [`CLOCK_MAX_MS`].
    pub fn bound_at(&self, clock_ms: i64) -> CallResult {
        self.bound.evaluate(&[Datum::Timestamptz(clock_ms * 1000)])
    }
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

/// Produces the rows of its first input, and then runs a term on the newest rows until it adds none.
/// Any other inputs are the same in each iteration. Only a one-time query has it.
#[derive(Clone)]
pub struct Recursion {
    /// The nodes of a separate plan without scans, whose result has the columns of the first input.
    pub term: Vec<Node>,
    /// Whether a row is added even if it equals an earlier row.
    pub is_all: bool,
}

/// Produces the grouping columns, the results of the calls and, if it assigns windows, their bounds.
#[derive(Clone)]
pub struct Aggregate {
    pub groups: Vec<usize>,
    /// Empty for `SELECT DISTINCT`.
    pub calls: Vec<AggregateCall>,
    /// The input of an aggregate with windows is a stream.
    pub window: Option<Windowing>,
    /// Whether a grouping value is written as one of the group's rows writes it, and not in the
    /// canonical form of its key.
    pub keeps_spellings: bool,
}

/// How time divides and closes the groups of an aggregate.
#[derive(Clone, Copy)]
pub enum Windowing {
    /// ksqlDB's `WINDOW` clause, which uses each row's timestamp and produces a windowed table.
    Clause {
        clause: WindowClause,
        /// Whether only the final result of each window is emitted.
        is_final: bool,
        /// The [`TimeColumn::lag_ms`] of the timestamps.
        lag_ms: i64,
    },
    /// A stream with one row per group and window. Sessions are formed within each group.
    Function(Windows),
    /// A stream with one row per group. The time column is a window's end and one of the grouping
    /// columns, so no windows are assigned.
    Bounds(TimeColumn),
}

/// Appends a column for each call, and emits a stream's rows in time order.
#[derive(Clone)]
pub struct Over {
    pub partition: Vec<usize>,
    pub time: TimeColumn,
    pub calls: Vec<OverCall>,
}

/// A function of a row and the preceding rows in its partition.
#[derive(Clone)]
pub enum OverCall {
    /// `COUNT`, `SUM`, `AVG`, `MIN` or `MAX`.
    Aggregate(AggregateCall, Frame),
    /// The column `value` of the row that is `offset` rows earlier. If there is no such row, the
    /// result is the column `default` of the current row, which has the same type, or NULL.
    Lag { value: usize, offset: usize, default: Option<usize> },
}

/// Appends a column for each call, which can depend on all rows of the partition. In a view, any
/// change of a partition can therefore retract its rows.
#[derive(Clone)]
pub struct Analytic {
    pub partition: Vec<usize>,
    /// The distances of a `RANGE` frame apply to the last key.
    pub order: Vec<SortKey>,
    pub calls: Vec<AnalyticCall>,
}

impl Analytic {
    /// Returns every reference to an input column.
    pub(super) fn columns_mut(&mut self) -> Vec<&mut usize> {
        let mut columns: Vec<_> = self.partition.iter_mut().collect();
        columns.extend(self.order.iter_mut().map(|key| &mut key.column));
        for call in &mut self.calls {
            match &mut call.function {
                AnalyticFunction::Aggregate(call) => {
                    columns.extend(call.arguments.iter_mut().chain(&mut call.filter))
                }
                AnalyticFunction::Shift { value, default, .. } => {
                    columns.extend(default.iter_mut().chain([value]))
                }
                AnalyticFunction::Value { value, .. } => columns.push(value),
                _ => {}
            }
        }
        columns
    }
}

/// A function of a row and the other rows in its partition.
#[derive(Clone)]
pub struct AnalyticCall {
    pub function: AnalyticFunction,
    pub frame: WindowFrame,
    /// The call as `EXPLAIN` shows it.
    pub text: String,
}

/// The functions that accept `OVER`.
#[derive(Clone)]
pub enum AnalyticFunction {
    Aggregate(AggregateCall),
    RowNumber,
    Rank,
    DenseRank,
    PercentRank,
    CumulativeDistribution,
    /// `NTILE`, with the number of tiles.
    Tile(usize),
    /// `LEAD`, or `LAG` if `rows` is negative. See [`OverCall::Lag`].
    Shift {
        value: usize,
        rows: i64,
        default: Option<usize>,
    },
    /// A column of the frame's row at a position that counts from 1, or else of its last row.
    Value {
        value: usize,
        position: Option<usize>,
    },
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
    /// The call's `ORDER BY` clause. Each key's column is an index into `arguments`, which end with
    /// the keys.
    pub order: Vec<SortKey>,
    pub rules: Rules,
    /// Whether `fold` can remove a row from its state.
    pub can_retract: bool,
    pub is_distinct: bool,
    /// The boolean column that `FILTER (WHERE …)` computes.
    pub filter: Option<usize>,
    /// The call as `EXPLAIN` shows it.
    pub text: String,
}

/// The rows that a join produces.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinOutput {
    /// The left input's columns, followed by the right input's.
    Pairs,
    /// The left rows that have a match, for `IN` and `EXISTS`. The join is an inner join.
    Matched,
    /// The left rows that have no match, for `NOT IN` and `NOT EXISTS`. The join is a left join.
    Unmatched,
}

/// A join. Unless the query is relational, it has at least one equality.
#[derive(Clone)]
pub struct Join {
    pub kind: JoinType,
    pub output: JoinOutput,
    /// The left columns of the equalities. Each has the type of its right counterpart.
    pub left_keys: Vec<usize>,
    pub right_keys: Vec<usize>,
    /// Whether NULL equals NULL, for each equality. It does only in a relational query.
    pub matches_null: Vec<bool>,
    /// The rest of the `ON` clause, over the columns of both inputs.
    pub condition: Option<Scalar>,
    /// Whether this is an inner or left join of a stream with a table. The result is then a stream,
    /// and each of its rows has the time of the left row.
    pub is_stream_table: bool,
    /// Contains all pairs that the join's conditions accept. Only [`Operation::Join`] can have it.
    pub band: Option<Band>,
}

/// Two rows can match only if the right value minus the left value is within these inclusive bounds.
/// The values are integers, or times in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Band {
    /// A column of the left input, and a column of the right input.
    pub columns: [usize; 2],
    pub lower: i64,
    /// At least `lower`.
    pub upper: i64,
}

/// Keeps the first rows of each partition.
#[derive(Clone)]
pub struct Rank {
    pub partition: Vec<usize>,
    pub order: Vec<SortKey>,
    /// The columns whose encoding breaks ties before the rows' times do.
    pub ties: Vec<usize>,
    /// The number of rows to keep, or `usize::MAX` for all rows.
    pub limit: usize,
    /// Whether a tie goes to the later row instead of the earlier one.
    pub prefers_later: bool,
    /// Whether the row number is appended as a `BIGINT` column.
    pub has_number: bool,
}
