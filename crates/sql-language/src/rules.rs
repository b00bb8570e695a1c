//! The two languages, and the rules by which their expressions are compiled.
//!
//! One compiler implements standard SQL's expressions, and ksqlDB's rules are wrappers around its
//! operations (`expression::dialect`). A stored plan keeps its rules, because a changed filter
//! could fail to retract a row.

use std::cmp::Ordering;

use crate::datum::{Datum, compare_utf16};

/// The request property that selects the language of a statement that both languages have.
pub const LANGUAGE_PROPERTY: &str = "ottla.sql.language";

/// One of the two languages, each of which has its own planner and its own rules.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Language {
    #[default]
    Ksqldb,
    Postgresql,
}

impl Language {
    /// Returns the value of [`LANGUAGE_PROPERTY`] that selects the language.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Ksqldb => "ksqldb",
            Self::Postgresql => "postgresql",
        }
    }

    pub fn from_name(name: &str) -> Option<Self> {
        [Self::Ksqldb, Self::Postgresql]
            .into_iter()
            .find(|language| language.name().eq_ignore_ascii_case(name))
    }

    /// Returns the parameter that selects the language in the URL of a request.
    pub fn url_parameter(self) -> String {
        format!("{LANGUAGE_PROPERTY}={}", self.name())
    }

    /// Returns the rules for the expressions of a new statement.
    pub fn rules(self) -> Rules {
        match self {
            Self::Ksqldb => Rules::Ksqldb,
            Self::Postgresql => Rules::Postgresql,
        }
    }
}

/// The meaning of a statement's expressions.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Rules {
    /// A ksqlDB statement that release 0.3.0 or an earlier one stored. It keeps the mistakes that
    /// [`Ksqldb`](Self::Ksqldb) corrects, because a changed filter could fail to retract a row:
    /// - A string with a space between its date and time is not a timestamp.
    /// - Hex text of the form `x'4f6b'` is invalid.
    /// - `EXTRACTJSONFIELD` finds nothing if text follows the first JSON value.
    Legacy,
    /// A ksqlDB statement. A comparison with NULL is false. A NULL operand or condition is an
    /// error, and an operator's error makes the whole expression NULL.
    #[default]
    Ksqldb,
    /// A view that release 0.4.0 stored. It has the logic of [`Postgresql`](Self::Postgresql), but
    /// ksqlDB's casts and most of its functions, and NULL sorts lowest. An operation that fails is
    /// NULL and is reported, and the enclosing expression continues.
    Standard,
    /// PostgreSQL's language, with three-valued logic. An operation that fails makes its row fail.
    Postgresql,
}

impl Rules {
    /// Returns true if NULL is a value, as in standard SQL.
    pub fn is_standard(self) -> bool {
        matches!(self, Self::Standard | Self::Postgresql)
    }

    /// Returns true if an operation that fails makes its row fail, instead of being NULL.
    pub fn fails_rows(self) -> bool {
        self == Self::Postgresql
    }

    /// Returns the order of strings.
    pub fn collation(self) -> Collation {
        match self {
            Self::Legacy | Self::Ksqldb => Collation::Utf16,
            Self::Standard => Collation::CodePoint,
            Self::Postgresql => Collation::Postgresql,
        }
    }
}

/// The order of values. Those of strings differ only between characters above U+FFFF and those from U+E000
/// to U+FFFF.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Collation {
    /// By UTF-16 code unit, as in Java.
    Utf16,
    /// By code point, as in PostgreSQL's collation `C`.
    CodePoint,
    /// Also by code point. Zero equals negative zero, all NaNs are equal, and NULL is the highest
    /// element of an array. In sort keys, intervals have microseconds.
    Postgresql,
}

impl Collation {
    /// Compares two strings.
    #[inline]
    pub fn compare_strings(self, left: &str, right: &str) -> Ordering {
        match self {
            Self::Utf16 => compare_utf16(left, right),
            Self::CodePoint | Self::Postgresql => left.cmp(right),
        }
    }

    /// Compares two values of any type.
    pub fn compare(self, left: &Datum, right: &Datum) -> Ordering {
        match (left, right) {
            (Datum::String(left), Datum::String(right)) => self.compare_strings(left, right),
            (Datum::Array(left), Datum::Array(right)) if self == Self::Postgresql => {
                self.compare_parts(left.iter().zip(right.iter())).then(left.len().cmp(&right.len()))
            }
            (Datum::Struct(left), Datum::Struct(right)) if self == Self::Postgresql => self
                .compare_parts(
                    left.iter().zip(right.iter()).map(|(left, right)| (&left.1, &right.1)),
                ),
            _ if self == Self::Postgresql && left.is_floating() && right.is_floating() => {
                let [left, right] = [left, right].map(|value| value.as_f64().map(canonical_double));
                left.unwrap_or_default().total_cmp(&right.unwrap_or_default())
            }
            _ => left.cmp(right),
        }
    }

    /// Returns the order of the first pair that differs. NULL is the highest value.
    fn compare_parts<'d>(self, pairs: impl Iterator<Item = (&'d Datum, &'d Datum)>) -> Ordering {
        let mut orderings = pairs.map(|(left, right)| {
            left.is_null().cmp(&right.is_null()).then_with(|| self.compare(left, right))
        });
        orderings.find(|ordering| ordering.is_ne()).unwrap_or(Ordering::Equal)
    }

    /// Returns true if `later` replaces `current` as the result of `MAX` or `MIN`. Of equal values,
    /// PostgreSQL returns the last, unless they have the type `CHAR`.
    pub fn replaces_extreme(self, current: &Datum, later: &Datum, is_max: bool) -> bool {
        match self.compare(later, current) {
            Ordering::Equal => self == Self::Postgresql && !matches!(later, Datum::Char(_)),
            ordering => ordering.is_gt() == is_max,
        }
    }
}

/// Returns 0 for negative zero, and one NaN for all. The bits are stored, so they must never change.
pub fn canonical_double(number: f64) -> f64 {
    if number.is_nan() {
        f64::from_bits(0x7ff8_0000_0000_0000)
    } else if number == 0.0 {
        0.0
    } else {
        number
    }
}
