//! The abstract syntax tree for statements and expressions.

mod expression;

use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::datum::Datum;
use crate::error::Error;
use crate::types::SqlType;
pub use expression::*;

/// The name of a column for whose expression PostgreSQL has none.
pub const UNNAMED: &str = "?column?";
/// The function that the operator `||` calls in PostgreSQL's language.
pub const CONCATENATION: &str = "TEXTCAT";
/// The function for `array[first:last]`. No statement can name it.
pub const SLICE: &str = "slice of";
/// The function for `value operator ANY (array)`, whose third argument is the operator.
pub const ANY_OF: &str = "any of";
/// The function that follows a cast to `VARCHAR(n)` or `TIMESTAMP(p)`, and applies the limit in its
/// second argument.
pub const TYPE_LIMIT: &str = "type limit";
/// The limit of a `VARCHAR` without a length.
pub const UNLIMITED: u32 = i32::MAX as u32;
/// The function that gives a value the [details](crate::expression::TypeDetails) of another type.
pub const WITH_DETAILS: &str = "with details";
/// The function for a `CHAR` with its trailing spaces, which patterns match. It keeps other values.
pub const PADDED: &str = "padded text";
/// The function for an array of rows. Unlike `ARRAY[…]`, it accepts any inner arrays.
pub const LIST: &str = "list of";
/// The function for the rows of `REGEXP_MATCHES`.
pub const ALL_MATCHES: &str = "regexp_matches";
/// The function for the elements of all dimensions of an array.
pub const ELEMENTS: &str = "elements of";
/// The function that evaluates its first argument in the time zone that its second one names.
pub const IN_ZONE: &str = "in zone";
/// The function that stands for `DEFAULT` in `INSERT … VALUES`.
pub const DEFAULT: &str = "DEFAULT";

/// Returns true for the operators of JSON and arrays. Each is a call to a function of its name.
pub fn is_operator(symbol: &str) -> bool {
    ["->", "->>", "#>", "#>>", "#-", "@>", "<@", "?", "?|", "?&", "&&"].contains(&symbol)
}

/// The 1-based line and column of a token. All locations compare equal, so that expressions are
/// compared by content only.
#[derive(Clone, Copy, Debug, Default)]
pub struct Location {
    pub line: usize,
    pub column: usize,
    /// Whether the token is a word in PostgreSQL's language. As a name, it also finds the only
    /// name that differs in case.
    pub is_folded: bool,
}

impl PartialEq for Location {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

/// An item in the `SELECT` list.
#[derive(Clone, Debug, PartialEq)]
pub enum SelectItem {
    /// An expression and its alias.
    Expression(Expr, Option<String>),
    /// `*`, `source.*`
    Star(Option<String>, Location),
    /// `struct->*`
    Fields(Expr),
}

/// The type of a join.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JoinType {
    /// Only rows that match on both sides.
    Inner,
    /// All rows from the left side.
    Left,
    /// All rows from the right side.
    Right,
    /// All rows from both sides.
    Full,
}

/// A join's `WITHIN` clause, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Within {
    /// How much older the right row may be.
    pub before: i64,
    /// How much newer the right row may be.
    pub after: i64,
    /// Grace period for out-of-order rows.
    pub grace: Option<i64>,
}

/// A source in a `FROM` or `JOIN` clause.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct FromSource {
    /// Name of the stream, table or `WITH` query. Empty unless the body is [`FromBody::Named`].
    pub name: String,
    /// Alias, which defaults to the source's name.
    pub alias: String,
    /// The names after the alias, which replace those of the leading columns.
    pub columns: Vec<String>,
    /// Location of the name, the subquery or the first `UNION`.
    pub location: Location,
    pub body: FromBody,
    /// The time in `FOR SYSTEM_TIME AS OF`.
    pub as_of: Option<Expr>,
    /// Whether a subquery can read the columns of the sources before it.
    pub is_lateral: bool,
}

/// The relation that a [`FromSource`] reads.
#[derive(Clone, Debug, Default, PartialEq)]
pub enum FromBody {
    /// The query has no `FROM` clause.
    #[default]
    Absent,
    /// A stream, a table or a `WITH` query.
    Named,
    /// `(query)`
    Subquery(Box<Query>),
    /// The branches of a set operation, of which only a union can have more than two. The query
    /// that holds them selects `*`, and has the clauses that apply to the whole result.
    Set(SetOperator, Vec<Query>),
    /// `VALUES (a, …), …`
    Values(Vec<Vec<Expr>>),
    /// `UNNEST(array, …) [WITH ORDINALITY]`, which can read the sources before it.
    Unnest { arrays: Vec<Expr>, has_ordinality: bool },
    /// Joins in parentheses, or after a comma.
    Joined(Box<FromSource>, Vec<JoinClause>),
    /// `TABLE(TUMBLE(…))`, `TABLE(HOP(…))` or `TABLE(SESSION(…))`
    Windows(Box<WindowFunction>),
}

/// `UNION`, `INTERSECT` or `EXCEPT`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SetOperator {
    pub kind: SetKind,
    /// `ALL`, which keeps duplicates.
    pub is_all: bool,
}

/// The rows that a set operation returns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SetKind {
    Union,
    Intersect,
    Except,
}

impl SetOperator {
    pub const UNION_ALL: Self = Self { kind: SetKind::Union, is_all: true };

    /// Returns the operator's keywords.
    pub fn name(self) -> &'static str {
        match (self.kind, self.is_all) {
            (SetKind::Union, false) => "UNION",
            (SetKind::Union, true) => "UNION ALL",
            (SetKind::Intersect, false) => "INTERSECT",
            (SetKind::Intersect, true) => "INTERSECT ALL",
            (SetKind::Except, false) => "EXCEPT",
            (SetKind::Except, true) => "EXCEPT ALL",
        }
    }
}

/// A table function that adds the columns `window_start` and `window_end` to a stream.
#[derive(Clone, Debug, PartialEq)]
pub struct WindowFunction {
    pub kind: WindowKind,
    pub input: FromSource,
    /// The `PARTITION BY` expressions of `SESSION`.
    pub partition_by: Vec<Expr>,
    /// The argument of `DESCRIPTOR`.
    pub time: Expr,
}

/// `name AS (query)` in a `WITH` clause.
#[derive(Clone, Debug, PartialEq)]
pub struct NamedQuery {
    pub name: String,
    /// The names that replace those of the leading columns.
    pub columns: Vec<String>,
    pub query: Query,
    /// Location of the name.
    pub location: Location,
    /// Whether this is the definition of a view, which the engine has added to the clause.
    pub is_view: bool,
}

/// A place where a query reads a name that it does not define.
#[derive(Clone, Copy, Debug)]
pub struct Reference<'q> {
    pub name: &'q str,
    pub location: Location,
    /// The outermost enclosing construct that needs all rows of the name before it has a result,
    /// such as "an outer join". A recursive query cannot read itself there.
    pub barrier: Option<&'static str>,
}

/// A `JOIN` clause, which joins a source to the preceding sources.
#[derive(Clone, Debug, PartialEq)]
pub struct JoinClause {
    /// Right side.
    pub source: FromSource,
    pub kind: JoinType,
    /// Join window for a stream-stream join.
    pub within: Option<Within>,
    pub form: JoinForm,
    /// Join condition, which is `TRUE` unless the form is [`JoinForm::On`].
    pub on: Expr,
}

/// How a join states which rows match.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum JoinForm {
    On,
    /// `USING (column, …)`
    Using(Vec<String>),
    /// `NATURAL JOIN`
    Natural,
    /// `CROSS JOIN`
    Cross,
    Comma,
}

/// A `WINDOW` clause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WindowClause {
    /// Window type and size.
    pub kind: WindowKind,
    /// Window retention in milliseconds.
    pub retention: Option<i64>,
    /// Grace period in milliseconds.
    pub grace: Option<i64>,
}

/// A window type, with its durations in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WindowKind {
    /// Window size.
    Tumbling(i64),
    /// Window size and advance interval.
    Hopping(i64, i64),
    /// Inactivity gap.
    Session(i64),
}

impl WindowKind {
    /// Returns the name of the table function for these windows.
    pub fn function_name(self) -> &'static str {
        match self {
            Self::Tumbling(_) => "TUMBLE",
            Self::Hopping(..) => "HOP",
            Self::Session(_) => "SESSION",
        }
    }
}

/// When a query emits its results.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Emit {
    /// Each change.
    Changes,
    /// The final result for each window.
    Final,
    /// `SUBSCRIBE`: the current rows, and then their changes.
    Subscription {
        /// Maximum number of rows and changes to return.
        limit: Option<i64>,
        /// Whether the subscribed query has `EMIT FINAL`.
        is_final: bool,
    },
}

/// A query.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Query {
    /// Location of the first `SELECT`.
    pub location: Location,
    /// The `WITH` clause. Each query can read the queries before it.
    pub with: Vec<NamedQuery>,
    /// `WITH RECURSIVE`, in which each query but a view's can also read itself and those after it.
    pub is_recursive: bool,
    /// `SELECT DISTINCT`
    pub distinct: bool,
    /// The expressions of `SELECT DISTINCT ON`, for which `distinct` is false.
    pub distinct_on: Vec<Expr>,
    /// Result columns.
    pub items: Vec<SelectItem>,
    /// First source.
    pub from: FromSource,
    /// `JOIN` clauses.
    pub joins: Vec<JoinClause>,
    pub window: Option<WindowClause>,
    /// `WHERE` condition.
    pub filter: Option<Expr>,
    /// `GROUP BY` expressions, if the clause is present. See [`Expr::as_grouping`].
    pub group_by: Option<Vec<Expr>>,
    /// `PARTITION BY` expressions, if the clause is present.
    pub partition_by: Option<Vec<Expr>>,
    /// `HAVING` condition.
    pub having: Option<Expr>,
    /// `EMIT` clause, if present.
    pub emit: Option<Emit>,
    /// Maximum number of rows to return.
    pub limit: Option<i64>,
    /// `ORDER BY` items.
    pub order_by: Vec<OrderItem>,
    /// Number of rows to skip.
    pub offset: Option<i64>,
    /// A `SELECT` statement in ksqlDB's language, if it has the form of a pull query.
    pub pull: Option<Arc<Query>>,
    /// Why the statement is invalid in PostgreSQL's language, if only ksqlDB's could parse it.
    pub refusal: Option<Box<Error>>,
}

/// Stream or table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SourceKind {
    Stream,
    Table,
}

impl SourceKind {
    /// Returns the lowercase name used in messages.
    pub fn name(self) -> &'static str {
        match self {
            Self::Stream => "stream",
            Self::Table => "table",
        }
    }
}

/// A column's declared role.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Constraint {
    /// No constraint: a value column.
    None,
    /// `KEY`
    Key,
    /// `PRIMARY KEY`
    PrimaryKey,
    /// `HEADERS`
    Headers,
    /// `HEADER('key')`
    Header(String),
}

/// A declared column.
#[derive(Clone, Debug, PartialEq)]
pub struct ColumnDefinition {
    pub name: String,
    pub kind: SqlType,
    /// Whether the column is in the key, the value or the headers.
    pub constraint: Constraint,
    /// Location of the name.
    pub location: Location,
}

/// How `INSERT` treats a column of a table that was created without `WITH`. Plans store it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub struct ColumnRule {
    /// `NOT NULL`
    pub is_required: bool,
    /// The length of a `VARCHAR`, which can be [`UNLIMITED`], or the precision of a time.
    pub limit: Option<u32>,
    /// The text of the `DEFAULT` expression.
    pub default: Option<String>,
}

/// The properties of a `WITH` clause, as uppercase names with literal values.
pub type Properties = Vec<(String, Datum)>;

/// `CREATE STREAM` or `CREATE TABLE` on a topic.
#[derive(Clone, Debug, PartialEq)]
pub struct CreateSource {
    /// Stream or table.
    pub kind: SourceKind,
    pub name: String,
    /// `OR REPLACE`
    pub or_replace: bool,
    /// `IF NOT EXISTS`
    pub if_not_exists: bool,
    /// `SOURCE`: read only.
    pub is_source: bool,
    /// Declared columns. If empty, the columns are inferred from the schema registry.
    pub elements: Vec<ColumnDefinition>,
    pub watermark: Option<Watermark>,
    /// A rule for each column if the statement is PostgreSQL's `CREATE TABLE`. Its only property
    /// is then the topic, which has its name.
    pub rules: Option<Vec<ColumnRule>>,
    pub properties: Properties,
}

/// `WATERMARK FOR column AS column - INTERVAL …`
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Watermark {
    pub column: String,
    pub delay_ms: i64,
}

/// `CREATE VIEW` or `CREATE MATERIALIZED VIEW`.
#[derive(Clone, Debug, PartialEq)]
pub struct CreateView {
    pub name: String,
    /// The name in the case of the statement's language, which the topic gets.
    pub spelling: String,
    /// The statement as release 0.4.0 read it, if that release could.
    pub earlier: Option<Box<CreateView>>,
    /// `MATERIALIZED`
    pub is_materialized: bool,
    /// `OR REPLACE`
    pub or_replace: bool,
    /// `IF NOT EXISTS`
    pub if_not_exists: bool,
    /// The names that replace those of the leading columns.
    pub columns: Vec<String>,
    pub properties: Properties,
    pub query: Query,
}

/// `CREATE INDEX`.
#[derive(Clone, Debug, PartialEq)]
pub struct CreateIndex {
    /// `None` if the name is to be generated.
    pub name: Option<String>,
    /// `IF NOT EXISTS`
    pub if_not_exists: bool,
    pub view: String,
    pub columns: Vec<String>,
}

/// `CREATE … AS SELECT`.
#[derive(Clone, Debug, PartialEq)]
pub struct CreateAs {
    /// Stream or table.
    pub kind: SourceKind,
    pub name: String,
    /// `OR REPLACE`
    pub or_replace: bool,
    /// `IF NOT EXISTS`
    pub if_not_exists: bool,
    pub properties: Properties,
    pub query: Query,
}

/// A statement.
#[derive(Clone, Debug, PartialEq)]
pub enum Statement {
    /// `CREATE STREAM | TABLE name (…) WITH (…)`
    Create(CreateSource),
    /// `CREATE STREAM | TABLE name AS SELECT …`
    CreateAs(Box<CreateAs>),
    /// `CREATE [MATERIALIZED] VIEW name AS SELECT …`
    CreateView(Box<CreateView>),
    /// `ALTER MATERIALIZED VIEW name SET (…)`
    AlterView { name: String, properties: Properties },
    /// `DROP [MATERIALIZED] VIEW name`
    DropView {
        name: String,
        /// `IF EXISTS`
        if_exists: bool,
    },
    /// `CREATE INDEX name ON view (…)`
    CreateIndex(CreateIndex),
    /// `DROP INDEX name`
    DropIndex {
        name: String,
        /// `IF EXISTS`
        if_exists: bool,
    },
    /// `INSERT INTO name SELECT …`
    InsertSelect {
        target: String,
        /// Location of the target's name.
        location: Location,
        properties: Properties,
        query: Box<Query>,
    },
    /// `INSERT INTO name (…) VALUES (…)`
    InsertValues {
        target: String,
        /// Target columns. Empty means all columns.
        columns: Vec<String>,
        /// The constant expressions of each row.
        rows: Vec<Vec<Expr>>,
    },
    /// `DROP STREAM | TABLE name`
    Drop {
        /// Stream or table.
        kind: SourceKind,
        name: String,
        /// `IF EXISTS`
        if_exists: bool,
        /// `DELETE TOPIC`
        deletes_topic: bool,
    },
    /// `ALTER STREAM | TABLE name ADD COLUMN …`
    Alter {
        /// The length or the precision of each column, as in [`ColumnRule`].
        limits: Vec<Option<u32>>,
        /// Stream or table.
        kind: SourceKind,
        name: String,
        /// New columns.
        columns: Vec<(String, SqlType)>,
    },
    /// `CREATE TYPE name AS type`
    CreateType {
        name: String,
        /// `IF NOT EXISTS`
        if_not_exists: bool,
        kind: SqlType,
    },
    /// `DROP TYPE name`
    DropType {
        name: String,
        /// `IF EXISTS`
        if_exists: bool,
    },
    /// `SET 'key' = 'value'`
    Set(String, String),
    /// `UNSET 'key'`
    Unset(String),
    /// `DEFINE name = 'text'`
    Define(String, String),
    /// `UNDEFINE name`
    Undefine(String),
    /// `SELECT …`, pull or push, or `SUBSCRIBE …`.
    Select(Box<Query>),
    /// `TERMINATE queryId | ALL`
    Terminate(Option<String>),
    /// `ASSERT …`
    Assert(Assertion),
    /// `EXPLAIN queryId`
    ExplainQuery(String),
    /// `EXPLAIN statement`
    Explain(Box<Parsed>),
}

impl Statement {
    /// Returns the persistent query that the statement starts.
    #[must_use]
    pub fn query(&self) -> Option<&Query> {
        match self {
            Self::CreateAs(create) => Some(&create.query),
            Self::CreateView(create) if create.is_materialized => Some(&create.query),
            Self::InsertSelect { query, .. } => Some(query),
            _ => None,
        }
    }

    /// Returns the name that the statement gives to an index, or of the index that it drops.
    pub fn index(&self) -> Option<&str> {
        match self {
            Self::CreateIndex(create) => create.name.as_deref(),
            Self::DropIndex { name, .. } => Some(name),
            _ => None,
        }
    }

    /// Returns the name of the stream, table or view that the statement creates, alters or drops.
    pub fn source(&self) -> Option<&str> {
        match self {
            Self::Create(create) => Some(&create.name),
            Self::CreateAs(create) => Some(&create.name),
            Self::CreateView(create) => Some(&create.name),
            Self::Alter { name, .. }
            | Self::AlterView { name, .. }
            | Self::Drop { name, .. }
            | Self::DropView { name, .. } => Some(name),
            _ => None,
        }
    }
}

/// Condition of an `ASSERT`.
#[derive(Clone, Debug, PartialEq)]
pub struct Assertion {
    /// False for `ASSERT NOT EXISTS`.
    pub exists: bool,
    /// The topic or schema to check.
    pub subject: AssertionTarget,
    /// Milliseconds to wait.
    pub timeout: Option<i64>,
}

/// The resource that an `ASSERT` checks.
#[derive(Clone, Debug, PartialEq)]
pub enum AssertionTarget {
    /// Topic with properties.
    Topic(String, Properties),
    /// A schema, by subject or ID.
    Schema(Option<String>, Option<i64>),
}

/// A statement with its text.
#[derive(Clone, Debug, PartialEq)]
pub struct Parsed {
    pub statement: Statement,
    /// The statement's text, without the semicolon.
    pub text: String,
}
