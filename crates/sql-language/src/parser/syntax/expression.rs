//! The syntax tree of expressions.

use std::sync::Arc;

use super::{Location, Query};
use crate::datum::Datum;
use crate::interval::Interval;
use crate::parser::Placeholder;
use crate::stack::ensure_stack;
use crate::types::SqlType;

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

impl Comparison {
    /// Returns the operator that is false where this one is true.
    #[must_use]
    pub fn opposite(self) -> Self {
        match self {
            Self::Equal => Self::NotEqual,
            Self::NotEqual => Self::Equal,
            Self::Less => Self::GreaterOrEqual,
            Self::LessOrEqual => Self::Greater,
            Self::Greater => Self::LessOrEqual,
            Self::GreaterOrEqual => Self::Less,
            Self::Distinct => Self::NotDistinct,
            Self::NotDistinct => Self::Distinct,
        }
    }

    /// Returns the operator that has the same result with the operands exchanged.
    #[must_use]
    pub fn mirrored(self) -> Self {
        match self {
            Self::Less => Self::Greater,
            Self::LessOrEqual => Self::GreaterOrEqual,
            Self::Greater => Self::Less,
            Self::GreaterOrEqual => Self::LessOrEqual,
            symmetric => symmetric,
        }
    }
}

/// An expression.
#[derive(Clone, Debug, PartialEq)]
pub enum Expr {
    /// A constant.
    Literal(Datum),
    /// A column, optionally qualified with its source.
    Column(Option<String>, String, Location),
    /// A parameter whose type is being inferred. Its value is NULL.
    Placeholder(Placeholder),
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
    /// `INTERVAL 'n' unit`
    Interval(Interval, Location),
    /// A query in an expression. The query's expressions are not subexpressions.
    Subquery(Box<Subquery>),
    /// The ID of a column that the standard planner has resolved. The parser never produces it.
    Resolved(usize),
    /// Like [`Resolved`](Self::Resolved), for a column of an enclosing query.
    Outer(usize),
}

/// `name([DISTINCT] a, … [ORDER BY b, …]) [FILTER (WHERE condition)]`
#[derive(Clone, Debug, PartialEq)]
pub struct AggregateExpr {
    pub name: String,
    pub arguments: Vec<Expr>,
    pub is_distinct: bool,
    pub order_by: Vec<OrderItem>,
    pub filter: Option<Expr>,
    /// Location of the name.
    pub location: Location,
}

impl AggregateExpr {
    /// Creates a call without `DISTINCT`, `ORDER BY` or `FILTER`.
    pub fn new(name: impl Into<String>, arguments: Vec<Expr>, location: Location) -> Self {
        let name = name.into();
        Self { name, arguments, is_distinct: false, order_by: Vec::new(), filter: None, location }
    }

    /// Returns the arguments, the sort keys and the filter.
    pub fn expressions(&self) -> impl Iterator<Item = &Expr> {
        let order = self.order_by.iter().map(|item| &item.expression);
        self.arguments.iter().chain(order).chain(&self.filter)
    }

    fn try_map<E>(&self, mut map: impl FnMut(&Expr) -> Result<Expr, E>) -> Result<Self, E> {
        Ok(Self {
            name: self.name.clone(),
            arguments: self.arguments.iter().map(&mut map).collect::<Result<_, E>>()?,
            order_by: map_order(&self.order_by, &mut map)?,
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
    pub frame: Option<WindowFrame>,
    /// The window of the `WINDOW` clause that this one extends, until the parser has copied it.
    pub window: Option<String>,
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
        let order_by = map_order(&self.order_by, map)?;
        Ok(Self { call, partition_by, order_by, frame: self.frame, window: self.window.clone() })
    }
}

fn map_order<E>(
    items: &[OrderItem],
    mut map: impl FnMut(&Expr) -> Result<Expr, E>,
) -> Result<Vec<OrderItem>, E> {
    items.iter().map(|item| Ok(OrderItem { expression: map(&item.expression)?, ..*item })).collect()
}

/// The rows that a call with `OVER` reads.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct WindowFrame {
    pub unit: FrameUnit,
    pub start: FrameBound,
    pub end: FrameBound,
    pub exclusion: Option<FrameExclusion>,
}

/// The rows that `EXCLUDE` removes from a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameExclusion {
    CurrentRow,
    /// The current row and its peers.
    Group,
    /// Only the peers.
    Ties,
}

impl FrameExclusion {
    pub(crate) const ALL: [Self; 3] = [Self::CurrentRow, Self::Group, Self::Ties];

    pub(crate) fn keywords(self) -> &'static [&'static str] {
        match self {
            Self::CurrentRow => &["EXCLUDE", "CURRENT", "ROW"],
            Self::Group => &["EXCLUDE", "GROUP"],
            Self::Ties => &["EXCLUDE", "TIES"],
        }
    }
}

/// The unit of the distances in a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FrameUnit {
    Rows,
    /// Differences of the sort key.
    Range,
    /// Groups of rows with equal sort keys.
    Groups,
}

/// The first or the last row of a frame.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum FrameBound {
    /// The start or the end of the partition.
    Unbounded,
    Preceding(FrameDistance),
    CurrentRow,
    Following(FrameDistance),
}

/// A distance from the current row, which is not negative.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum FrameDistance {
    Count(i64),
    Interval(Interval),
}

impl WindowFrame {
    /// The frame of a call that has none.
    pub const DEFAULT: Self = Self {
        unit: FrameUnit::Range,
        start: FrameBound::Unbounded,
        end: FrameBound::CurrentRow,
        exclusion: None,
    };

    /// Returns the frame if a continuous query can compute it.
    pub fn as_running(self) -> Option<Frame> {
        let frame = match (self.unit, self.start) {
            (FrameUnit::Rows, FrameBound::Unbounded) => Frame::Rows(None),
            (FrameUnit::Range, FrameBound::Unbounded) => Frame::Range(None),
            (FrameUnit::Rows, FrameBound::Preceding(FrameDistance::Count(rows))) => {
                Frame::Rows(usize::try_from(rows).ok())
            }
            (FrameUnit::Range, FrameBound::Preceding(FrameDistance::Interval(length))) => {
                Frame::Range(Some(length.fixed_ms()?))
            }
            _ => return None,
        };
        (self.end == FrameBound::CurrentRow && self.exclusion.is_none()).then_some(frame)
    }
}

/// A frame that ends at the current row. `None` means all preceding rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Frame {
    /// The current row and this many before it.
    Rows(Option<usize>),
    /// All rows with the current row's time, or up to this many milliseconds less.
    Range(Option<i64>),
}

/// A query in an expression.
#[derive(Clone, Debug, PartialEq)]
pub struct Subquery {
    pub kind: SubqueryKind,
    /// The value that `IN` or `ANY` compares with the query's rows.
    pub value: Option<Expr>,
    pub query: Arc<Query>,
    /// Location of the keyword or the parenthesis.
    pub location: Location,
    /// The index and the type that the standard planner gives the expression when it binds the query.
    pub bound: Option<(usize, SqlType)>,
}

/// The use that an expression makes of a query's rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SubqueryKind {
    /// `(query)`
    Scalar,
    /// `EXISTS (query)`
    Exists,
    /// `value operator ANY (query)`. `IN` is `= ANY`, and `ALL` is the negation of the opposite.
    Any(Comparison),
}

impl Subquery {
    /// Returns the construct's name for messages.
    pub fn name(&self) -> &'static str {
        match self.kind {
            SubqueryKind::Scalar => "A scalar subquery",
            SubqueryKind::Exists => "EXISTS",
            SubqueryKind::Any(Comparison::Equal) => "IN with a subquery",
            SubqueryKind::Any(_) => "ANY or ALL with a subquery",
        }
    }
}

/// An item in an `ORDER BY` clause.
#[derive(Clone, Debug, PartialEq)]
pub struct OrderItem {
    pub expression: Expr,
    pub is_descending: bool,
    /// Whether `NULLS FIRST` or `NULLS LAST` makes NULL the highest value instead of the lowest.
    /// Without either, the query's rules decide.
    pub has_highest_nulls: Option<bool>,
    pub location: Location,
}

impl Expr {
    /// Creates an unqualified column reference.
    pub fn column(name: impl Into<String>) -> Self {
        Self::Column(None, name.into(), Location::default())
    }

    /// Creates a function call.
    pub fn call(name: &str, arguments: impl Into<Vec<Expr>>) -> Self {
        Self::Call(name.to_owned(), arguments.into())
    }

    /// Creates a comparison.
    pub fn compare(operator: Comparison, left: Expr, right: Expr) -> Self {
        Self::Compare(operator, Box::new(left), Box::new(right))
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
            | Self::Resolved(_)
            | Self::Placeholder(_)
            | Self::Outer(_) => {}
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
            | Self::Resolved(_)
            | Self::Placeholder(_)
            | Self::Outer(_) => self.clone(),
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
            Self::Subquery(test) => Self::Subquery(Box::new(Subquery {
                value: test.value.as_ref().map(one).transpose()?,
                query: Arc::clone(&test.query),
                bound: test.bound.clone(),
                ..**test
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
