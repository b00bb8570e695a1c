//! Column types, and values that can be compared across engines.

use std::fmt;

use ottla_sim_support::SimRng;

use crate::source::START_MS;

const MILLION: i128 = 1_000_000;

/// A column's type. The first three types widen in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Type {
    Integer,
    Bigint,
    /// A multiple of 0.25, so that a sum does not depend on the order of its terms.
    Double,
    /// A rounded `DOUBLE`, which is never added to another value.
    Mean,
    Decimal,
    String,
    Boolean,
    /// A number of milliseconds in SQLite.
    Timestamp,
}

impl Type {
    /// Returns the type's name in SQL.
    pub fn name(self) -> &'static str {
        match self {
            Self::Integer => "INTEGER",
            Self::Bigint => "BIGINT",
            Self::Double | Self::Mean => "DOUBLE",
            Self::Decimal => "DECIMAL(12, 2)",
            Self::String => "STRING",
            Self::Boolean => "BOOLEAN",
            Self::Timestamp => "TIMESTAMP",
        }
    }

    pub(crate) fn is_integer(self) -> bool {
        matches!(self, Self::Integer | Self::Bigint)
    }

    pub(crate) fn has_arithmetic(self) -> bool {
        self.is_integer() || self == Self::Double
    }

    pub(crate) fn is_comparable_to(self, other: Self) -> bool {
        self == other || self.is_integer() && other.is_integer()
    }

    /// Returns one of `count` values. All columns draw from the same values, so that joins match.
    pub(crate) fn draw(self, rng: &SimRng, count: u64) -> Value {
        let index = rng.below(count) as i64;
        let number = if index % 4 == 3 { -index } else { index };
        match self {
            Self::Integer | Self::Bigint => number.into(),
            Self::Double | Self::Mean | Self::Decimal => (number as f64 * 0.75).into(),
            Self::Boolean => (index % 2).into(),
            Self::Timestamp => (START_MS + 2000 * index).into(),
            Self::String => Value::Text(match ["a", "ab", "B", "b c"].get(index as usize) {
                Some(text) => (*text).to_owned(),
                None => format!("{}{index}", "z".repeat(index as usize % 40)),
            }),
        }
    }
}

/// A value. As in SQLite, a boolean is the number 0 or 1.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Value {
    Null,
    /// A number in millionths.
    Number(i128),
    Text(String),
}

pub type Row = Vec<Value>;

impl From<i64> for Value {
    fn from(number: i64) -> Self {
        Self::Number(i128::from(number) * MILLION)
    }
}

impl From<f64> for Value {
    fn from(number: f64) -> Self {
        assert!(number.is_finite(), "no generated query computes {number}");
        let fraction = (number.fract() * MILLION as f64).round();
        Self::Number(number.trunc() as i128 * MILLION + fraction as i128)
    }
}

/// Writes the value as a SQL literal.
impl fmt::Display for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("NULL"),
            Self::Number(number) if number % MILLION == 0 => write!(f, "{}", number / MILLION),
            Self::Number(number) => write!(f, "{}", *number as f64 / MILLION as f64),
            Self::Text(text) => write!(f, "'{text}'"),
        }
    }
}

impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}
