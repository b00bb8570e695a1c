//! The abstract syntax tree for statements and expressions.

use std::sync::Arc;

use crate::datum::Datum;
use crate::stack::ensure_stack;
use crate::types::SqlType;

/// The 1-based line and column of a token. All locations compare equal, so that expressions are
/// compared by content only.
#[derive(Clone, Copy, Debug, Default)]
pub struct Location {
    pub line: usize,
    pub column: usize,
}

impl PartialEq for Location {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

/// An arithmetic operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Arithmetic {
    /// `+`, which also concatenates strings.
    Add,
    /// `-`
    Subtract,
    /// `*`
    Multiply,
    /// `/`
    Divide,
    /// `%`
    Modulo,
}

/// A comparison operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Comparison {
    /// `=`
    Equal,
    /// `<>`
    NotEqual,
    /// `<`
    Less,
    /// `<=`
    LessOrEqual,
    /// `>`
    Greater,
    /// `>=`
    GreaterOrEqual,
    /// `IS DISTINCT FROM`
    Distinct,
    /// `IS NOT DISTINCT FROM`
    NotDistinct,
}

/// An expression.
#[derive(Clone, Debug, PartialEq)]
pub enum Expr {
    /// A constant.
    Literal(Datum),
    /// A column, optionally qualified with its source.
    Column(Option<String>, String, Location),
    /// A lambda variable.
    Variable(String),
    /// `struct->field`
    Field(Box<Expr>, String),
    /// `array[i]`, `map[key]`
    Subscript(Box<Expr>, Box<Expr>),
    /// `name(a, …)`
    Call(String, Vec<Expr>),
    /// `(x, y) => …`
    Lambda(Vec<String>, Box<Expr>),
    /// A time unit used as an argument.
    Unit(String),
    /// `-a`
    Negate(Box<Expr>),
    /// `+a`
    Plus(Box<Expr>),
    /// `a + b`
    Arithmetic(Arithmetic, Box<Expr>, Box<Expr>),
    /// `a = b`
    Compare(Comparison, Box<Expr>, Box<Expr>),
    /// `a AND b`
    And(Box<Expr>, Box<Expr>),
    /// `a OR b`
    Or(Box<Expr>, Box<Expr>),
    /// `NOT a`
    Not(Box<Expr>),
    /// `a BETWEEN b AND c`
    Between(Box<Expr>, Box<Expr>, Box<Expr>),
    /// `a IN (b, …)`
    In(Box<Expr>, Vec<Expr>),
    /// `a LIKE b ESCAPE c`
    Like(Box<Expr>, Box<Expr>, Option<char>),
    /// `a IS NULL`
    IsNull(Box<Expr>),
    /// `a IS NOT NULL`
    IsNotNull(Box<Expr>),
    /// `CASE WHEN a THEN b … ELSE c END`
    Case(Vec<(Expr, Expr)>, Option<Box<Expr>>),
    /// `CASE a WHEN b THEN c … ELSE d END`
    SimpleCase(Box<Expr>, Vec<(Expr, Expr)>, Option<Box<Expr>>),
    /// `CAST(a AS type)`
    Cast(Box<Expr>, SqlType),
    /// `ARRAY[a, …]`
    Array(Vec<Expr>),
    /// `MAP(k := v, …)`
    Map(Vec<(Expr, Expr)>),
    /// `STRUCT(f := v, …)`
    Struct(Vec<(String, Expr)>),
    /// An aggregate call with `DISTINCT` or `FILTER`. Any other is a [`Call`](Self::Call).
    Aggregate(Box<AggregateExpr>),
    /// `name(a, …) OVER (…)`
    Over(Box<Over>),
    /// `INTERVAL 'n' unit`, in milliseconds.
    Interval(i64, Location),
    /// `a IN (query)` or `EXISTS (query)`. The query's expressions are not subexpressions.
    Subquery(Box<SubqueryTest>),
    /// The ID of a column that the standard planner has resolved. The parser never produces it.
    Resolved(usize),
}

/// `name([DISTINCT] a, …) [FILTER (WHERE condition)]`
#[derive(Clone, Debug, PartialEq)]
pub struct AggregateExpr {
    pub name: String,
    pub arguments: Vec<Expr>,
    pub is_distinct: bool,
    pub filter: Option<Expr>,
    /// Location of the name.
    pub location: Location,
}

impl AggregateExpr {
    /// Returns the arguments, followed by the filter.
    pub fn expressions(&self) -> impl Iterator<Item = &Expr> {
        self.arguments.iter().chain(&self.filter)
    }

    fn try_map<E>(&self, mut map: impl FnMut(&Expr) -> Result<Expr, E>) -> Result<Self, E> {
        Ok(Self {
            name: self.name.clone(),
            arguments: self.arguments.iter().map(&mut map).collect::<Result<_, E>>()?,
            filter: self.filter.as_ref().map(map).transpose()?,
            ..*self
        })
    }
}

/// A call with an `OVER` clause.
#[derive(Clone, Debug, PartialEq)]
pub struct Over {
    pub call: AggregateExpr,
    pub partition_by: Vec<Expr>,
    pub order_by: Vec<OrderItem>,
    pub frame: Option<Frame>,
}

impl Over {
    /// Returns the expressions of the call, of `PARTITION BY` and of `ORDER BY`.
    pub fn expressions(&self) -> impl Iterator<Item = &Expr> {
        let order = self.order_by.iter().map(|item| &item.expression);
        self.call.expressions().chain(&self.partition_by).chain(order)
    }

    /// Returns true if the function is `ROW_NUMBER`.
    pub fn is_row_number(&self) -> bool {
        self.call.name == "ROW_NUMBER"
    }

    fn try_map<E>(&self, mut map: impl FnMut(&Expr) -> Result<Expr, E>) -> Result<Self, E> {
        let call = self.call.try_map(&mut map)?;
        let partition_by = self.partition_by.iter().map(&mut map).collect::<Result<_, E>>()?;
        let item = |item: &OrderItem| Ok(OrderItem { expression: map(&item.expression)?, ..*item });
        let order_by = self.order_by.iter().map(item).collect::<Result<_, E>>()?;
        Ok(Self { call, partition_by, order_by, frame: self.frame })
    }
}

/// The rows that an `OVER` clause aggregates. `None` means all preceding rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Frame {
    /// The current row and this many before it.
    Rows(Option<usize>),
    /// All rows with the current row's time, or up to this many milliseconds less.
    Range(Option<i64>),
}

/// `value IN (query)`, or `EXISTS (query)` if there is no value.
#[derive(Clone, Debug, PartialEq)]
pub struct SubqueryTest {
    pub value: Option<Expr>,
    pub query: Arc<Query>,
    /// Location of the keyword.
    pub location: Location,
}

impl SubqueryTest {
    /// Returns the construct's name for messages.
    pub fn name(&self) -> &'static str {
        if self.value.is_some() { "IN with a subquery" } else { "EXISTS" }
    }
}

/// An item in an `ORDER BY` clause.
#[derive(Clone, Debug, PartialEq)]
pub struct OrderItem {
    pub expression: Expr,
    pub is_descending: bool,
    pub location: Location,
}

impl Expr {
    /// Creates an unqualified column reference.
    pub fn column(name: impl Into<String>) -> Self {
        Self::Column(None, name.into(), Location::default())
    }

    /// Calls `visitor` for the expression and every subexpression, outermost first.
    pub fn visit<'e>(&'e self, visitor: &mut dyn FnMut(&'e Expr)) {
        visitor(self);
        ensure_stack(|| self.visit_children(visitor));
    }

    fn visit_children<'e>(&'e self, visitor: &mut dyn FnMut(&'e Expr)) {
        match self {
            Self::Literal(_)
            | Self::Column(..)
            | Self::Variable(_)
            | Self::Unit(_)
            | Self::Interval(..)
            | Self::Resolved(_) => {}
            Self::Field(inner, _)
            | Self::Lambda(_, inner)
            | Self::Negate(inner)
            | Self::Plus(inner)
            | Self::Not(inner)
            | Self::IsNull(inner)
            | Self::IsNotNull(inner)
            | Self::Cast(inner, _) => inner.visit(visitor),
            Self::Subscript(left, right)
            | Self::Arithmetic(_, left, right)
            | Self::Compare(_, left, right)
            | Self::And(left, right)
            | Self::Or(left, right)
            | Self::Like(left, right, _) => {
                left.visit(visitor);
                right.visit(visitor);
            }
            Self::Between(value, low, high) => {
                [value, low, high].into_iter().for_each(|part| part.visit(visitor));
            }
            Self::Call(_, parts) | Self::Array(parts) => {
                parts.iter().for_each(|part| part.visit(visitor));
            }
            Self::In(value, parts) => {
                value.visit(visitor);
                parts.iter().for_each(|part| part.visit(visitor));
            }
            Self::Case(whens, otherwise) => {
                visit_pairs(whens, visitor);
                otherwise.iter().for_each(|part| part.visit(visitor));
            }
            Self::SimpleCase(value, whens, otherwise) => {
                value.visit(visitor);
                visit_pairs(whens, visitor);
                otherwise.iter().for_each(|part| part.visit(visitor));
            }
            Self::Map(entries) => visit_pairs(entries, visitor),
            Self::Struct(fields) => fields.iter().for_each(|(_, field)| field.visit(visitor)),
            Self::Aggregate(call) => call.expressions().for_each(|part| part.visit(visitor)),
            Self::Subquery(test) => test.value.iter().for_each(|part| part.visit(visitor)),
            Self::Over(over) => over.expressions().for_each(|part| part.visit(visitor)),
        }
    }

    /// Returns a copy with subexpressions replaced by `replacer`. Does not descend into replaced
    /// subexpressions.
    pub fn replace<E>(
        &self,
        replacer: &mut dyn FnMut(&Expr) -> Result<Option<Expr>, E>,
    ) -> Result<Expr, E> {
        if let Some(replaced) = replacer(self)? {
            return Ok(replaced);
        }
        let mut one = |part: &Expr| ensure_stack(|| part.replace(replacer));
        let pairs = |pairs: &[(Expr, Expr)], one: &mut dyn FnMut(&Expr) -> Result<Expr, E>| {
            pairs.iter().map(|(a, b)| Ok((one(a)?, one(b)?))).collect::<Result<Vec<_>, E>>()
        };
        Ok(match self {
            Self::Literal(_)
            | Self::Column(..)
            | Self::Variable(_)
            | Self::Unit(_)
            | Self::Interval(..)
            | Self::Resolved(_) => self.clone(),
            Self::Field(inner, name) => Self::Field(Box::new(one(inner)?), name.clone()),
            Self::Lambda(names, inner) => Self::Lambda(names.clone(), Box::new(one(inner)?)),
            Self::Negate(inner) => Self::Negate(Box::new(one(inner)?)),
            Self::Plus(inner) => Self::Plus(Box::new(one(inner)?)),
            Self::Not(inner) => Self::Not(Box::new(one(inner)?)),
            Self::IsNull(inner) => Self::IsNull(Box::new(one(inner)?)),
            Self::IsNotNull(inner) => Self::IsNotNull(Box::new(one(inner)?)),
            Self::Cast(inner, kind) => Self::Cast(Box::new(one(inner)?), kind.clone()),
            Self::Subscript(a, b) => Self::Subscript(Box::new(one(a)?), Box::new(one(b)?)),
            Self::Arithmetic(op, a, b) => {
                Self::Arithmetic(*op, Box::new(one(a)?), Box::new(one(b)?))
            }
            Self::Compare(op, a, b) => Self::Compare(*op, Box::new(one(a)?), Box::new(one(b)?)),
            Self::And(a, b) => Self::And(Box::new(one(a)?), Box::new(one(b)?)),
            Self::Or(a, b) => Self::Or(Box::new(one(a)?), Box::new(one(b)?)),
            Self::Like(a, b, escape) => Self::Like(Box::new(one(a)?), Box::new(one(b)?), *escape),
            Self::Between(a, b, c) => {
                Self::Between(Box::new(one(a)?), Box::new(one(b)?), Box::new(one(c)?))
            }
            Self::Call(name, parts) => {
                Self::Call(name.clone(), parts.iter().map(one).collect::<Result<_, E>>()?)
            }
            Self::Array(parts) => Self::Array(parts.iter().map(one).collect::<Result<_, E>>()?),
            Self::In(value, parts) => {
                let value = Box::new(one(value)?);
                Self::In(value, parts.iter().map(one).collect::<Result<_, E>>()?)
            }
            Self::Case(whens, otherwise) => {
                let whens = pairs(whens, &mut one)?;
                let otherwise = otherwise.as_ref().map(|part| one(part)).transpose()?;
                Self::Case(whens, otherwise.map(Box::new))
            }
            Self::SimpleCase(value, whens, otherwise) => {
                let value = Box::new(one(value)?);
                let whens = pairs(whens, &mut one)?;
                let otherwise = otherwise.as_ref().map(|part| one(part)).transpose()?;
                Self::SimpleCase(value, whens, otherwise.map(Box::new))
            }
            Self::Map(entries) => Self::Map(pairs(entries, &mut one)?),
            Self::Struct(fields) => {
                let field = |(name, value): &(String, Expr)| Ok((name.clone(), one(value)?));
                Self::Struct(fields.iter().map(field).collect::<Result<_, E>>()?)
            }
            Self::Aggregate(call) => Self::Aggregate(Box::new(call.try_map(one)?)),
            Self::Over(over) => Self::Over(Box::new(over.try_map(one)?)),
            Self::Subquery(test) => Self::Subquery(Box::new(SubqueryTest {
                value: test.value.as_ref().map(one).transpose()?,
                query: Arc::clone(&test.query),
                location: test.location,
            })),
        })
    }

    /// Returns true if the expression or any subexpression satisfies `condition`.
    pub fn any(&self, condition: &dyn Fn(&Expr) -> bool) -> bool {
        let mut found = false;
        self.visit(&mut |part| found |= condition(part));
        found
    }
}

fn visit_pairs<'e>(pairs: &'e [(Expr, Expr)], visitor: &mut dyn FnMut(&'e Expr)) {
    for (left, right) in pairs {
        left.visit(visitor);
        right.visit(visitor);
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
    /// Location of the name, the subquery or the first `UNION`.
    pub location: Location,
    pub body: FromBody,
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
    /// The branches of `UNION ALL`. The query that holds them selects `*`, and has the clauses that
    /// apply to the whole union.
    Union(Vec<Query>),
    /// `TABLE(TUMBLE(…))`, `TABLE(HOP(…))` or `TABLE(SESSION(…))`
    Windows(Box<WindowFunction>),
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
    pub query: Query,
    /// Location of the name.
    pub location: Location,
}

/// A `JOIN` clause, which joins a source to the preceding sources.
#[derive(Clone, Debug, PartialEq)]
pub struct JoinClause {
    /// Right side.
    pub source: FromSource,
    pub kind: JoinType,
    /// Join window for a stream-stream join.
    pub within: Option<Within>,
    /// Join condition.
    pub on: Expr,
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
}

/// A query.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Query {
    /// Location of the first `SELECT`.
    pub location: Location,
    /// The `WITH` clause. Each query can read the queries before it.
    pub with: Vec<NamedQuery>,
    /// `SELECT DISTINCT`
    pub distinct: bool,
    /// Result columns.
    pub items: Vec<SelectItem>,
    /// First source.
    pub from: FromSource,
    /// `JOIN` clauses.
    pub joins: Vec<JoinClause>,
    pub window: Option<WindowClause>,
    /// `WHERE` condition.
    pub filter: Option<Expr>,
    /// `GROUP BY` expressions, if the clause is present.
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
    pub properties: Properties,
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
        /// Constant expressions.
        values: Vec<Expr>,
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
    /// `SELECT …`, pull or push.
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
            Self::InsertSelect { query, .. } => Some(query),
            _ => None,
        }
    }
}

impl Statement {
    /// Returns the name of the stream or table that the statement creates, alters or drops.
    pub fn source(&self) -> Option<&str> {
        match self {
            Self::Create(create) => Some(&create.name),
            Self::CreateAs(create) => Some(&create.name),
            Self::Alter { name, .. } | Self::Drop { name, .. } => Some(name),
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
