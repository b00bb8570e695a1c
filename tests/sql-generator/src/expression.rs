//! Scalar expressions.
//!
//! In a `SELECT` without `EMIT`, an expression means what it means in SQLite.
//!
//! In a ksqlDB statement, it has ksqlDB's rules, which the other dialects spell out. A comparison
//! with NULL is false. Arithmetic or `LIKE` on NULL and division by zero fail the whole expression,
//! which is then NULL. `AND`, `OR` and `CASE` do not fail because of an operand that they skip.

use ottla_sim_support::SimRng;

use crate::dialect::{each, wrap_for_flink, wrap_for_ksqldb_rules};
use crate::random::Choices;
use crate::source::COMMON_VALUES;
use crate::value::Type;

/// A column reference or a complete expression.
#[derive(Clone)]
pub struct Column {
    pub text: String,
    pub kind: Type,
    pub is_nullable: bool,
    /// Whether the value may come from a sum of integers, which can be a `DECIMAL` in standard SQL.
    pub is_widened: bool,
    /// Only set in a query with event time.
    pub time: Option<Time>,
}

/// How a stream's column is related to the watermark.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Time {
    /// The time column of one source, each of whose rows occurs at most once.
    Source,
    /// A time column after a join of streams or a union.
    Repeated,
    WindowStart,
    WindowEnd,
}

impl Column {
    pub fn new(text: impl Into<String>, kind: Type) -> Self {
        Self { text: text.into(), kind, is_nullable: true, is_widened: false, time: None }
    }

    pub fn is_event_time(&self) -> bool {
        matches!(self.time, Some(Time::Source | Time::Repeated))
    }

    /// Returns true if the column is neither a time column nor a window's bound.
    pub fn is_plain(&self) -> bool {
        self.time.is_none() && self.kind != Type::Timestamp
    }
}

/// A part of an expression.
struct Term {
    text: String,
    /// Under ksqlDB's rules, the term fails if any of these conditions is true.
    failures: Vec<String>,
}

impl Term {
    fn infallible(text: String) -> Self {
        Self { text, failures: Vec::new() }
    }

    /// Returns the failures of a term that is only evaluated if `condition` is true.
    fn failures_if(&self, condition: &str) -> Vec<String> {
        self.failures.iter().map(|failure| format!("({condition} AND {failure})")).collect()
    }

    fn finish(self) -> String {
        if self.failures.is_empty() {
            return self.text;
        }
        let guard = format!("CASE WHEN {} THEN NULL ELSE ", self.failures.join(" OR "));
        wrap_for_ksqldb_rules(&guard, &self.text, " END")
    }
}

/// Generates expressions over some columns.
pub struct Expressions<'a> {
    rng: &'a SimRng,
    columns: &'a [Column],
    allows_equality: bool,
}

impl<'a> Expressions<'a> {
    pub fn new(rng: &'a SimRng, columns: &'a [Column]) -> Self {
        Self { rng, columns, allows_equality: true }
    }

    /// Excludes `=`, which in an `ON` clause can change the result's key.
    pub fn without_equality(self) -> Self {
        Self { allows_equality: false, ..self }
    }

    pub fn condition(&self) -> String {
        self.predicate(2).finish()
    }

    /// Returns an expression that is neither a constant nor a plain column.
    pub fn computed(&self) -> Column {
        if self.rng.one_in(8) {
            return Column::new(self.predicate(1).finish(), Type::Boolean);
        }
        let column = self.column();
        self.derived(self.operation(column, 1).finish(), column.kind)
    }

    /// Returns a column, or sometimes a computed value.
    pub fn any(&self) -> Column {
        if self.rng.one_in(5) { self.computed() } else { self.column().clone() }
    }

    pub fn with_type(&self, kind: Type) -> Column {
        self.derived(self.operand(kind, 1).finish(), kind)
    }

    /// Returns a column whose value may come from any of the columns of its type.
    pub fn derived(&self, text: String, kind: Type) -> Column {
        Column { is_widened: self.has_widened(kind), ..Column::new(text, kind) }
    }

    fn has_widened(&self, kind: Type) -> bool {
        self.columns.iter().any(|column| column.kind == kind && column.is_widened)
    }

    fn column(&self) -> &'a Column {
        &self.columns[self.rng.index(self.columns.len())]
    }

    fn literal(&self, kind: Type) -> String {
        let value = kind.draw(self.rng, COMMON_VALUES);
        match kind {
            Type::Boolean => self.rng.pick(&["TRUE", "FALSE"]).to_owned(),
            Type::Integer | Type::String => value.to_string(),
            Type::Timestamp => each(
                &format!("FROM_UNIXTIME({value})"),
                &format!("({value})"),
                &format!("CAST(TO_TIMESTAMP_LTZ({value}, 3) AS TIMESTAMP(3))"),
            ),
            _ => format!("CAST({value} AS {})", kind.name()),
        }
    }

    fn operand(&self, kind: Type, depth: u32) -> Term {
        match self.rng.choose(self.columns.iter().filter(|column| column.kind == kind)) {
            Some(column) if !self.rng.one_in(4) => self.term(column, depth),
            _ => Term::infallible(self.literal(kind)),
        }
    }

    fn term(&self, column: &Column, depth: u32) -> Term {
        if depth > 0 && self.rng.one_in(4) {
            self.operation(column, depth - 1)
        } else {
            Term::infallible(column.text.clone())
        }
    }

    /// Returns an operation that has the type of its operand `column`.
    fn operation(&self, column: &Column, depth: u32) -> Term {
        let Column { text, kind, .. } = column;
        match self.rng.below(5) {
            0..3 if kind.has_arithmetic() => self.arithmetic(column, depth),
            0..3 if *kind == Type::String => {
                Term::infallible(format!("{}({text})", self.rng.pick(&["UPPER", "LOWER"])))
            }
            3 => Term::infallible(format!("COALESCE({text}, {})", self.literal(*kind))),
            _ => {
                let Term { text: when, mut failures } = self.predicate(depth);
                let then = self.term(column, depth);
                let otherwise = self.operand(*kind, depth);
                failures.extend(then.failures_if(&when));
                failures.extend(otherwise.failures_if(&format!("NOT {when}")));
                let text =
                    format!("(CASE WHEN {when} THEN {} ELSE {} END)", then.text, otherwise.text);
                Term { text, failures }
            }
        }
    }

    fn arithmetic(&self, column: &Column, depth: u32) -> Term {
        let operators: &[&str] =
            if column.kind.is_integer() { &["+", "-", "*", "/", "%"] } else { &["+", "-", "*"] };
        let operator = match self.rng.pick(operators) {
            // SQLite would truncate a quotient that has a fraction in PostgreSQL.
            "/" if self.has_widened(column.kind) => "-",
            operator => operator,
        };
        let left = self.term(column, depth);
        // A product of columns could overflow.
        let mut right = match operator {
            "*" | "%" => Term::infallible(self.rng.pick(&["2", "3", "-2"]).to_owned()),
            _ => self.operand(column.kind, depth),
        };
        if operator == "/" {
            right.text = wrap_for_flink("NULLIF(", &right.text, ", 0)");
        }
        let text = format!("({} {operator} {})", left.text, right.text);
        let failures = [left.failures, right.failures, vec![format!("{text} IS NULL")]].concat();
        Term { text, failures }
    }

    fn predicate(&self, depth: u32) -> Term {
        if depth == 0 || !self.rng.one_in(3) {
            return self.comparison(depth.min(1));
        }
        let Term { text: left, mut failures } = self.predicate(depth - 1);
        if self.rng.one_in(4) {
            return Term { text: format!("(NOT {left})"), failures };
        }
        let right = self.predicate(depth - 1);
        let (operator, negation) = self.rng.pick(&[("AND", ""), ("OR", "NOT "), ("OR", "NOT ")]);
        failures.extend(right.failures_if(&format!("{negation}{left}")));
        Term { text: format!("({left} {operator} {})", right.text), failures }
    }

    fn comparison(&self, depth: u32) -> Term {
        let column = self.column();
        let kind = column.kind;
        let Term { text: left, mut failures } = self.term(column, depth);
        let test = match self.rng.below(10) {
            0 => self.rng.pick(&["IS NULL", "IS NOT NULL", "IS NOT NULL"]).to_owned(),
            1 => format!("IN ({}, {})", self.literal(kind), self.literal(kind)),
            2 if kind.has_arithmetic() => "BETWEEN 0 AND 3".to_owned(),
            2 if kind == Type::String => {
                failures.push(format!("{left} IS NULL"));
                "LIKE 'a%'".to_owned()
            }
            _ => {
                let operator = match self.rng.below(8) {
                    0 if self.allows_equality => "=",
                    1 => "IS DISTINCT FROM",
                    2..7 if kind != Type::Boolean => self.rng.pick(&["<", "<=", ">", ">="]),
                    _ => "<>",
                };
                let mut right = self.operand(kind, depth);
                if right.text == left {
                    right = Term::infallible(self.literal(kind));
                }
                failures.extend(right.failures);
                format!("{operator} {}", right.text)
            }
        };
        Term {
            text: wrap_for_ksqldb_rules("(", &format!("({left} {test})"), " IS TRUE)"),
            failures,
        }
    }
}
