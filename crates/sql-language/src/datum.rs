//! Runtime values of the SQL types.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use ottla_java::decimal::Decimal;
use ottla_java::number::double_text;
use ottla_java::order::HashCode;

use crate::interval::Interval;
use crate::jsonb::Jsonb;
use crate::types::SqlType;
use crate::{datetime, time};

/// The size of an element or field. Results depend on it, so it must not vary with the platform.
pub const ELEMENT_BYTES: usize = 40;
/// A deeper value counts as too large. Only `REDUCE` can nest a value more deeply than its type.
const DEPTH_MAX: usize = 1000;

/// A column value. Doubles are equal if their bits are equal, so that rows can be compared.
#[derive(Clone, Debug, Default)]
pub enum Datum {
    /// SQL `NULL`.
    #[default]
    Null,
    /// True or false.
    Boolean(bool),
    /// A 32-bit integer.
    Integer(i32),
    /// A 64-bit integer.
    Bigint(i64),
    /// A 32-bit floating-point number.
    Real(f32),
    /// A 64-bit floating-point number.
    Double(f64),
    /// An exact decimal number.
    Decimal(Decimal),
    /// A string.
    String(Arc<str>),
    /// A string whose trailing spaces do not count in comparisons.
    Char(Arc<str>),
    /// A byte string.
    Bytes(Bytes),
    /// Days since the Unix epoch.
    Date(i32),
    /// Milliseconds since midnight.
    Time(i32),
    /// Milliseconds since the Unix epoch.
    Timestamp(i64),
    /// Microseconds since midnight.
    LocalTime(i64),
    /// Microseconds since 1970-01-01 00:00 in no particular time zone. The extremes are infinite.
    LocalTimestamp(i64),
    /// Microseconds since the Unix epoch. The extremes are infinite.
    Timestamptz(i64),
    /// A length of time.
    Interval(Interval),
    /// The text of a valid JSON document.
    Json(Arc<str>),
    /// A parsed JSON document.
    Jsonb(Arc<Jsonb>),
    /// An array.
    Array(Arc<[Datum]>),
    /// A map, sorted by key.
    Map(Arc<BTreeMap<Datum, Datum>>),
    /// Struct fields, with the same names as in the struct's type.
    Struct(Arc<[(Arc<str>, Datum)]>),
}

/// The column values of a record key or value inside a topology.
pub type Row = Vec<Datum>;

impl Datum {
    /// Returns the type name without type parameters.
    pub fn base_type_name(&self) -> &'static str {
        match self {
            Self::Null => "NULL",
            Self::Boolean(_) => "BOOLEAN",
            Self::Integer(_) => "INTEGER",
            Self::Bigint(_) => "BIGINT",
            Self::Real(_) => "REAL",
            Self::Char(_) => "CHAR",
            Self::LocalTime(_) => SqlType::LocalTime.base_type_name(),
            Self::LocalTimestamp(_) => SqlType::LocalTimestamp.base_type_name(),
            Self::Timestamptz(_) => "TIMESTAMPTZ",
            Self::Double(_) => "DOUBLE",
            Self::Decimal(_) => "DECIMAL",
            Self::String(_) => "STRING",
            Self::Bytes(_) => "BYTES",
            Self::Date(_) => "DATE",
            Self::Time(_) => "TIME",
            Self::Timestamp(_) => "TIMESTAMP",
            Self::Interval(_) => "INTERVAL",
            Self::Json(_) => "JSON",
            Self::Jsonb(_) => "JSONB",
            Self::Array(_) => "ARRAY",
            Self::Map(_) => "MAP",
            Self::Struct(_) => "STRUCT",
        }
    }

    /// Creates a string.
    pub fn string(text: impl AsRef<str>) -> Self {
        Self::String(text.as_ref().into())
    }

    /// Creates a `JSONB` value.
    pub fn jsonb(document: Jsonb) -> Self {
        Self::Jsonb(Arc::new(document))
    }

    /// Creates an array.
    pub fn array(elements: impl IntoIterator<Item = Self>) -> Self {
        Self::Array(elements.into_iter().collect())
    }

    /// Creates a map. If a key occurs more than once, the last value wins.
    pub fn map(entries: impl IntoIterator<Item = (Self, Self)>) -> Self {
        Self::Map(Arc::new(entries.into_iter().collect()))
    }

    /// Returns true if the value is null.
    pub fn is_null(&self) -> bool {
        matches!(self, Self::Null)
    }

    /// Returns the string, or `None` for any other type.
    pub fn as_str(&self) -> Option<&str> {
        match self {
            Self::String(text) => Some(text),
            _ => None,
        }
    }

    /// Returns the integer representation of an integer, date, time or timestamp.
    pub fn as_i64(&self) -> Option<i64> {
        match self {
            Self::Integer(number) | Self::Date(number) | Self::Time(number) => {
                Some(i64::from(*number))
            }
            Self::Bigint(number)
            | Self::Timestamp(number)
            | Self::LocalTime(number)
            | Self::LocalTimestamp(number)
            | Self::Timestamptz(number) => Some(*number),
            _ => None,
        }
    }

    /// Returns true for `REAL` and `DOUBLE` values.
    pub fn is_floating(&self) -> bool {
        matches!(self, Self::Real(_) | Self::Double(_))
    }

    /// Returns true for PostgreSQL's times and timestamps.
    pub fn has_microseconds(&self) -> bool {
        matches!(self, Self::LocalTime(_) | Self::LocalTimestamp(_) | Self::Timestamptz(_))
    }

    /// Creates a time or a timestamp of PostgreSQL's language.
    pub fn from_microseconds(number: i64, kind: &SqlType) -> Self {
        match kind {
            SqlType::LocalTime => Self::LocalTime(number),
            SqlType::LocalTimestamp => Self::LocalTimestamp(number),
            _ => Self::Timestamptz(number),
        }
    }

    /// Converts a numeric value to a double.
    pub fn as_f64(&self) -> Option<f64> {
        match self {
            Self::Double(number) => Some(*number),
            Self::Real(number) => Some((*number).into()),
            Self::Decimal(number) => Some(number.to_double()),
            #[expect(clippy::cast_precision_loss, reason = "as in Java")]
            other => other.as_i64().map(|number| number as f64),
        }
    }

    /// Converts a numeric value to a decimal.
    pub fn as_decimal(&self) -> Option<Decimal> {
        match self {
            Self::Decimal(number) => Some(number.clone()),
            Self::Double(number) => Decimal::from_double(*number),
            Self::Real(number) => Decimal::parse(&number.to_string()),
            other => other.as_i64().map(|number| Decimal::new(number, 0)),
        }
    }

    /// Creates a `SMALLINT`, an `INTEGER` or a `DECIMAL` without a scale if that is the type, and otherwise a
    /// `BIGINT`. Fails on overflow.
    pub fn from_integer(number: i128, kind: &SqlType) -> Result<Self, String> {
        let fitted = match kind {
            SqlType::Smallint => i16::try_from(number).map(|number| Self::Integer(number.into())),
            SqlType::Integer => i32::try_from(number).map(Self::Integer),
            _ if kind.is_decimal() => Ok(Self::Decimal(Decimal::new(number, 0))),
            _ => i64::try_from(number).map(Self::Bigint),
        };
        fitted.map_err(|_| format!("Numeric field overflow: {number}"))
    }

    /// Returns the sort order of the value's type, for maps with keys of mixed types.
    fn type_order(&self) -> u8 {
        match self {
            Self::Null => 0,
            Self::Boolean(_) => 1,
            Self::Integer(_)
            | Self::Bigint(_)
            | Self::Real(_)
            | Self::Double(_)
            | Self::Decimal(_) => 2,
            Self::String(_) => 3,
            Self::Char(_) => 12,
            Self::LocalTime(_) | Self::LocalTimestamp(_) | Self::Timestamptz(_) => 13,
            Self::Bytes(_) => 4,
            Self::Date(_) | Self::Time(_) | Self::Timestamp(_) => 5,
            Self::Array(_) => 6,
            Self::Map(_) => 7,
            Self::Struct(_) => 8,
            Self::Interval(_) => 9,
            Self::Json(_) => 10,
            Self::Jsonb(_) => 11,
        }
    }
}

impl Ord for Datum {
    fn cmp(&self, other: &Self) -> Ordering {
        match (self, other) {
            (Self::Boolean(left), Self::Boolean(right)) => left.cmp(right),
            (Self::Double(left), Self::Double(right)) => left.total_cmp(right),
            (Self::String(left), Self::String(right)) => compare_utf16(left, right),
            (Self::Bytes(left), Self::Bytes(right)) => left.cmp(right),
            (Self::Char(left), Self::Char(right)) => unpadded(left).cmp(unpadded(right)),
            (Self::Interval(left), Self::Interval(right)) => {
                left.length_us().cmp(&right.length_us())
            }
            (Self::Json(left), Self::Json(right)) => left.cmp(right),
            (Self::Jsonb(left), Self::Jsonb(right)) => left.compare(right),
            (Self::Array(left), Self::Array(right)) => left.cmp(right),
            (Self::Map(left), Self::Map(right)) => left.cmp(right),
            (Self::Struct(left), Self::Struct(right)) => {
                left.iter().map(|(_, field)| field).cmp(right.iter().map(|(_, field)| field))
            }
            _ if self.type_order() != other.type_order() => {
                self.type_order().cmp(&other.type_order())
            }
            (Self::Null, Self::Null) => Ordering::Equal,
            _ => match (self.as_i64(), other.as_i64()) {
                (Some(left), Some(right)) => left.cmp(&right),
                _ if self.is_floating() || other.is_floating() => {
                    let left = self.as_f64();
                    let right = other.as_f64();
                    left.unwrap_or(f64::NAN).total_cmp(&right.unwrap_or(f64::NAN))
                }
                _ => self.as_decimal().cmp(&other.as_decimal()),
            },
        }
    }
}

/// Returns the elements of all dimensions of an array.
pub fn leaves(elements: &[Datum]) -> Vec<&Datum> {
    let mut leaves = Vec::with_capacity(elements.len());
    for element in elements {
        match element {
            Datum::Array(inner) => leaves.extend(self::leaves(inner)),
            leaf => leaves.push(leaf),
        }
    }
    leaves
}

/// Returns the text of a `CHAR` without its trailing spaces.
pub fn unpadded(text: &str) -> &str {
    text.trim_end_matches(' ')
}

/// Compares strings by UTF-16 code units, as Java does.
#[inline]
pub fn compare_utf16(left: &str, right: &str) -> Ordering {
    if left.is_ascii() || right.is_ascii() {
        return left.cmp(right);
    }
    left.encode_utf16().cmp(right.encode_utf16())
}

impl PartialOrd for Datum {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Datum {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Datum {}

impl Hash for Datum {
    fn hash<H: Hasher>(&self, state: &mut H) {
        match self {
            Self::Char(text) => unpadded(text).hash(state),
            other => other.to_string().hash(state),
        }
    }
}

/// Hashes integers and strings as Java does, and other values by their string representation.
impl HashCode for Datum {
    fn hash_code(&self) -> i32 {
        match self {
            Self::Integer(number) => *number,
            Self::Bigint(number) => number.hash_code(),
            Self::String(text) => text.hash_code(),
            other => other.to_string().hash_code(),
        }
    }
}

impl fmt::Display for Datum {
    /// Formats the value as `CAST(… AS STRING)` does.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Null => f.write_str("null"),
            Self::Boolean(value) => write!(f, "{value}"),
            Self::Integer(number) => write!(f, "{number}"),
            Self::Bigint(number) => write!(f, "{number}"),
            Self::Double(number) => f.write_str(&double_text(*number)),
            Self::Decimal(number) => f.write_str(&number.plain()),
            Self::Real(number) => f.write_str(&double_text(widened(*number))),
            Self::String(text) | Self::Char(text) | Self::Json(text) => f.write_str(text),
            Self::LocalTime(_) | Self::LocalTimestamp(_) | Self::Timestamptz(_) => {
                f.write_str(&datetime::client_text(self).expect("the value is a time"))
            }
            Self::Jsonb(document) => write!(f, "{document}"),
            Self::Bytes(bytes) => f.write_str(&STANDARD.encode(bytes)),
            Self::Date(days) => f.write_str(&time::format_date(*days)),
            Self::Time(milliseconds) => f.write_str(&time::format_time(*milliseconds)),
            Self::Timestamp(milliseconds) => f.write_str(&time::format_timestamp(*milliseconds)),
            Self::Interval(interval) => write!(f, "{interval}"),
            Self::Array(elements) => {
                let elements: Vec<_> = elements.iter().map(Self::to_string).collect();
                write!(f, "[{}]", elements.join(", "))
            }
            Self::Map(entries) => {
                let entries: Vec<_> =
                    entries.iter().map(|(key, value)| format!("{key}={value}")).collect();
                write!(f, "{{{}}}", entries.join(", "))
            }
            Self::Struct(fields) => {
                let fields: Vec<_> =
                    fields.iter().map(|(name, value)| format!("{name}={value}")).collect();
                write!(f, "Struct{{{}}}", fields.join(","))
            }
        }
    }
}

/// Returns the double that has the shortest digits of a `REAL`.
pub fn widened(number: f32) -> f64 {
    number.to_string().parse().expect("the text of a number is a number")
}

/// Estimates the heap memory of a value.
#[inline]
pub fn heap_bytes(value: &Datum) -> usize {
    measure(value, 0)
}

fn measure(value: &Datum, depth: usize) -> usize {
    let add = |sum: usize, part: &Datum| {
        sum.saturating_add(ELEMENT_BYTES).saturating_add(measure(part, depth + 1))
    };
    match value {
        Datum::String(text) | Datum::Char(text) | Datum::Json(text) => text.len(),
        Datum::Jsonb(document) => document.size(),
        // Only a decimal without a fixed scale can be this large.
        Datum::Decimal(number) if number.unscaled.bits() > 1 << 13 => {
            number.unscaled.bits() as usize / 8
        }
        Datum::Bytes(bytes) => bytes.len(),
        _ if depth > DEPTH_MAX => usize::MAX,
        Datum::Array(elements) => elements.iter().fold(0, add),
        Datum::Map(entries) => entries.keys().chain(entries.values()).fold(0, add),
        Datum::Struct(fields) => fields.iter().map(|(_, value)| value).fold(0, add),
        _ => 0,
    }
}
