//! Scalar expressions, which mean what they mean in SQLite.

use ottla_sim_support::SimRng;

use crate::dialect::{each, either, list};
use crate::random::Choices;
use crate::source::COMMON_VALUES;
use crate::value::Type;

/// A column reference or a complete expression.
#[derive(Clone)]
pub struct Column {
    pub text: String,
    pub kind: Type,
    /// Whether an outer join can have padded a time column.
    pub is_padded: bool,
    /// Whether the value may come from a sum of integers, which can be a `DECIMAL` in standard SQL.
    pub is_widened: bool,
    /// Only set for a stream's times.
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
        Self { text: text.into(), kind, is_padded: false, is_widened: false, time: None }
    }

    pub fn is_event_time(&self) -> bool {
        matches!(self.time, Some(Time::Source | Time::Repeated))
    }

    /// Returns true if the column is neither a time column nor a window's bound.
    pub fn is_plain(&self) -> bool {
        self.time.is_none() && self.kind != Type::Timestamp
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
        self.predicate(2)
    }

    /// Returns a condition that compares rows of two or three fields.
    pub fn row_comparison(&self) -> String {
        let fields: Vec<_> = (0..self.rng.pick(&[2, 2, 3])).map(|_| self.column()).collect();
        let left = list(fields.iter().map(|field| self.term(field, 1)));
        let row = || list(fields.iter().map(|field| self.operand(field.kind, 0)));
        let operators =
            ["=", "<>", "<", "<=", ">", ">=", "IS DISTINCT FROM", "IS NOT DISTINCT FROM", "IN"];
        let test = match self.rng.pick(&operators) {
            "IN" => format!("IN ({}({}), ({}))", either("", "VALUES "), row(), row()),
            operator => format!("{operator} ({})", row()),
        };
        // Only a negation distinguishes NULL from false.
        format!("({}(({left}) {test}))", self.rng.pick(&["", "NOT "]))
    }

    /// Returns an expression that is neither a constant nor a plain column.
    pub fn computed(&self) -> Column {
        if self.rng.one_in(8) {
            return Column::new(self.predicate(1), Type::Boolean);
        }
        let column = self.column();
        self.derived(self.operation(column, 1), column.kind)
    }

    /// Returns a column, or sometimes a computed value.
    pub fn any(&self) -> Column {
        if self.rng.one_in(5) { self.computed() } else { self.column().clone() }
    }

    pub fn with_type(&self, kind: Type) -> Column {
        self.derived(self.operand(kind, 1), kind)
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

    fn operand(&self, kind: Type, depth: u32) -> String {
        match self.rng.choose(self.columns.iter().filter(|column| column.kind == kind)) {
            Some(column) if !self.rng.one_in(4) => self.term(column, depth),
            _ => self.literal(kind),
        }
    }

    fn term(&self, column: &Column, depth: u32) -> String {
        if depth > 0 && self.rng.one_in(4) {
            self.operation(column, depth - 1)
        } else {
            column.text.clone()
        }
    }

    /// Returns an operation that has the type of its operand `column`.
    fn operation(&self, column: &Column, depth: u32) -> String {
        let Column { text, kind, .. } = column;
        match self.rng.below(5) {
            0..3 if kind.has_arithmetic() => self.arithmetic(column, depth),
            0..3 if *kind == Type::String => {
                format!("{}({text})", self.rng.pick(&["UPPER", "LOWER"]))
            }
            3 => format!("COALESCE({text}, {})", self.literal(*kind)),
            _ => {
                let when = self.predicate(depth);
                let then = self.term(column, depth);
                let otherwise = self.operand(*kind, depth);
                format!("(CASE WHEN {when} THEN {then} ELSE {otherwise} END)")
            }
        }
    }

    fn arithmetic(&self, column: &Column, depth: u32) -> String {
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
            "*" | "%" => self.rng.pick(&["2", "3", "-2"]).to_owned(),
            _ => self.operand(column.kind, depth),
        };
        if operator == "/" {
            // Only SQLite has NULL for a division by zero.
            right = format!("NULLIF({right}, 0)");
        }
        format!("({left} {operator} {right})")
    }

    fn predicate(&self, depth: u32) -> String {
        if depth == 0 || !self.rng.one_in(3) {
            return self.comparison(depth.min(1));
        }
        let left = self.predicate(depth - 1);
        if self.rng.one_in(4) {
            return format!("(NOT {left})");
        }
        let right = self.predicate(depth - 1);
        format!("({left} {} {right})", self.rng.pick(&["AND", "OR", "OR"]))
    }

    fn comparison(&self, depth: u32) -> String {
        let column = self.column();
        let kind = column.kind;
        let left = self.term(column, depth);
        let test = match self.rng.below(10) {
            0 => self.rng.pick(&["IS NULL", "IS NOT NULL", "IS NOT NULL"]).to_owned(),
            1 => format!("IN ({}, {})", self.literal(kind), self.literal(kind)),
            2 if kind.has_arithmetic() => "BETWEEN 0 AND 3".to_owned(),
            2 if kind == Type::String => "LIKE 'a%'".to_owned(),
            _ => {
                let operator = match self.rng.below(8) {
                    0 if self.allows_equality => "=",
                    1 => "IS DISTINCT FROM",
                    2..7 if kind != Type::Boolean => self.rng.pick(&["<", "<=", ">", ">="]),
                    _ => "<>",
                };
                let mut right = self.operand(kind, depth);
                if right == left {
                    right = self.literal(kind);
                }
                format!("{operator} {right}")
            }
        };
        format!("({left} {test})")
    }
}
