//! Converts decoded values to their logical column types, such as Base64 to decimal.
//!
//! A new column gets the converted type. If the field already has a legacy column of the underlying
//! type, that column keeps receiving the underlying values.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use num_bigint::BigInt;
use ottla_file_formats::parquet::Value;
use ottla_java::calendar::{DAY_MS, days, days_in_month};
use ottla_java::decimal::Decimal;
use ottla_registry::decoding::Budget;
use serde::{Deserialize, Serialize};

use super::error::RowError;
use crate::metadata::{Field, Primitive};

/// Iceberg's maximum decimal precision.
pub const PRECISION_MAX: u8 = 38;

/// Maximum digit count and scale for a decimal. PostgreSQL's `numeric` has up to 147,455 digits.
pub(super) const DIGITS_MAX: usize = 150_000;

/// The key under which a writer schema field stores its conversion. It never reaches the table
/// metadata.
const KEY: &str = "ottla.conversion";

const SECOND_MICROS: i64 = 1_000_000;
const DAY_MICROS: i64 = DAY_MS * 1000;

/// A conversion from a decoded value to its logical type.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Conversion {
    /// A time of day to a `long`, because Spark rejects all queries on a table with a `time`
    /// column.
    Time,
    /// An ISO 8601 string with an offset to a `timestamptz`.
    Timestamp,
    /// A Base64 string to `binary`.
    Base64,
    /// A `google.type.Date` to a `date`.
    DateParts,
    /// A `google.type.TimeOfDay` to a `long`.
    TimeParts,
    /// A decimal to a `decimal` if it fits, and to a string otherwise.
    Decimal(Encoding, Digits),
    /// JSON text, stored unchanged in a column marked as JSON.
    Json,
}

/// The form in which a decimal is decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Encoding {
    Bytes,
    Base64,
    /// The digits of a JSON number.
    Digits,
    /// A struct with the unscaled value and the scale at these indexes.
    Struct {
        value: usize,
        scale: usize,
    },
}

/// The precision and scale declared by a schema.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digits {
    pub precision: Option<u32>,
    pub scale: Option<i32>,
}

impl Digits {
    /// Returns the column's precision and scale, or `None` if no Iceberg decimal can hold such
    /// numbers.
    fn column(self) -> Option<(u8, u8)> {
        let scale = u8::try_from(self.scale?).ok()?;
        let precision = self.precision.map_or(Ok(PRECISION_MAX), u8::try_from).ok()?.max(scale);
        (1..=PRECISION_MAX).contains(&precision).then_some((precision, scale))
    }
}

impl Conversion {
    pub fn attach_to(self, field: &mut Field) {
        field.other.insert(KEY.to_owned(), serde_json::json!(self));
    }

    pub fn from_field(field: &Field) -> Option<Self> {
        Self::deserialize(field.other.get(KEY)?).ok()
    }

    /// Returns the type of the converted values.
    pub fn primitive(self) -> Primitive {
        match self {
            Self::Time | Self::TimeParts => Primitive::Long,
            Self::Timestamp => Primitive::Timestamptz,
            Self::Base64 => Primitive::Binary,
            Self::DateParts => Primitive::Date,
            Self::Json => Primitive::String,
            Self::Decimal(_, digits) => match digits.column() {
                Some((precision, scale)) => Primitive::Decimal { precision, scale },
                None => Primitive::String,
            },
        }
    }

    /// Returns the `doc` that marks the column, if its type alone does not distinguish it from a
    /// column of plain values.
    pub fn doc(self) -> Option<&'static str> {
        match self.primitive() {
            Primitive::Long => Some(TIME_DOC),
            Primitive::String if self == Self::Json => Some(JSON_DOC),
            Primitive::String => Some(DECIMAL_DOC),
            _ => None,
        }
    }

    /// Converts a value for a column of the converted type.
    pub fn apply(self, value: Value, budget: &mut Budget) -> Result<Value, RowError> {
        match (self, value) {
            (_, Value::Null) => Ok(Value::Null),
            (Self::Time | Self::Json, value) => Ok(value),
            (Self::Timestamp, Value::String(text)) => {
                zoned_micros(&text).map(Value::Long).ok_or(RowError::InvalidTimestamp { text })
            }
            (Self::Base64, value) => bytes(value).map(Value::Bytes),
            (Self::DateParts, Value::Struct(parts)) => date(&parts),
            (Self::TimeParts, Value::Struct(parts)) => time(&parts),
            (Self::Decimal(encoding, digits), value) => {
                let number = decimal(value, encoding, digits)?;
                let Some((precision, scale)) = digits.column() else {
                    let text = number.plain();
                    budget.spend(text.len())?;
                    return Ok(Value::String(text));
                };
                unscaled(&number, precision, scale)
                    .map(Value::Decimal)
                    .ok_or(RowError::DecimalOverflow { precision, scale })
            }
            _ => Err(RowError::WrongLogicalType),
        }
    }

    /// Returns the placeholder for an unchanged list whose converted items are numbers. It has one
    /// item per byte, like Debezium's placeholder for integer lists.
    pub fn placeholder_as_numbers(self, placeholder: &str) -> Option<Vec<Value>> {
        let item: fn(u8) -> Value = match self.primitive() {
            Primitive::Timestamptz => |byte| Value::Long(byte.into()),
            Primitive::Decimal { .. } => |byte| Value::Decimal(byte.into()),
            _ => return None,
        };
        Some(placeholder.bytes().map(item).collect())
    }

    /// Prepares a value for a legacy column of the underlying type.
    pub fn apply_legacy(self, value: Value) -> Result<Value, RowError> {
        match (self, value) {
            (Self::Time, Value::Long(micros)) if !(0..DAY_MICROS).contains(&micros) => {
                Err(RowError::TimeOutOfRange { micros })
            }
            (Self::Decimal(Encoding::Digits, _), Value::String(digits)) => {
                digits.parse().map(Value::Double).map_err(|_| RowError::WrongLogicalType)
            }
            (_, value) => Ok(value),
        }
    }
}

const TIME_DOC: &str = "Microseconds since midnight";
const DECIMAL_DOC: &str = "Decimal number";
const JSON_DOC: &str = "JSON text";

/// Returns a column's `doc` if it was written by a [`Conversion`].
pub fn conversion_doc(column: &Field) -> Option<&str> {
    column.other.get("doc")?.as_str().filter(|doc| [TIME_DOC, DECIMAL_DOC, JSON_DOC].contains(doc))
}

/// Returns true if a decoded timestamp or decimal is the placeholder for an unchanged value.
pub fn is_placeholder(value: &Value, placeholder: &str) -> bool {
    match value {
        Value::String(text) => {
            let is_encoded =
                || STANDARD.decode(text).is_ok_and(|bytes| bytes == placeholder.as_bytes());
            text == placeholder || text.len() == placeholder.len().div_ceil(3) * 4 && is_encoded()
        }
        Value::Bytes(bytes) => bytes == placeholder.as_bytes(),
        Value::Struct(parts) => parts.iter().any(|part| is_placeholder(part, placeholder)),
        _ => false,
    }
}

fn integer(value: &Value) -> Option<i64> {
    match value {
        Value::Int(number) => Some((*number).into()),
        Value::Long(number) => Some(*number),
        _ => None,
    }
}

/// Returns binary data, which is a Base64 string in JSON.
fn bytes(value: Value) -> Result<Vec<u8>, RowError> {
    match value {
        Value::Bytes(bytes) => Ok(bytes),
        Value::String(text) => STANDARD.decode(text).map_err(|_| RowError::InvalidBase64),
        _ => Err(RowError::WrongLogicalType),
    }
}

fn decimal(value: Value, encoding: Encoding, digits: Digits) -> Result<Decimal, RowError> {
    let (unscaled, scale) = match (encoding, value) {
        (Encoding::Digits, Value::String(text)) if text.len() > DIGITS_MAX => {
            return Err(RowError::TooManyDigits);
        }
        (Encoding::Digits, Value::String(text)) => {
            return Decimal::parse(&text).ok_or(RowError::TooManyDigits);
        }
        (Encoding::Struct { value, scale }, Value::Struct(mut parts)) => {
            let scale = parts.get(scale).and_then(integer).and_then(|scale| scale.try_into().ok());
            let value = parts.get_mut(value).ok_or(RowError::WrongLogicalType)?;
            (bytes(std::mem::replace(value, Value::Null))?, scale)
        }
        (_, value) => (bytes(value)?, digits.scale),
    };
    let scale: i32 = scale.ok_or(RowError::WrongLogicalType)?;
    // A byte holds more than two digits.
    if unscaled.len() > DIGITS_MAX / 2 || scale.unsigned_abs() as usize > DIGITS_MAX {
        return Err(RowError::TooManyDigits);
    }
    Ok(Decimal::new(BigInt::from_signed_bytes_be(&unscaled), scale))
}

/// Returns the digits of a number at the column's scale, unless some would be lost.
fn unscaled(number: &Decimal, precision: u8, scale: u8) -> Option<i128> {
    // The cost of rescaling grows with the difference in scale, and beyond this limit only zero
    // would fit.
    let distance = number.scale.abs_diff(scale.into());
    let scaled = (distance <= 1000).then(|| number.with_exact_scale(scale.into()))??;
    let digits = i128::try_from(&scaled.unscaled).ok()?;
    (digits.unsigned_abs() < 10_u128.pow(precision.into())).then_some(digits)
}

fn integers<const N: usize>(parts: &[Value]) -> Result<[i64; N], RowError> {
    let numbers: Option<Vec<i64>> = parts.iter().map(integer).collect();
    let numbers = numbers.filter(|numbers| numbers.iter().all(|one| i32::try_from(*one).is_ok()));
    numbers.and_then(|numbers| numbers.try_into().ok()).ok_or(RowError::WrongLogicalType)
}

fn date(parts: &[Value]) -> Result<Value, RowError> {
    let [year, month, day] = integers(parts)?;
    if [year, month, day] == [0; 3] {
        return Ok(Value::Null);
    }
    let number = checked_days(year, month, day).and_then(|number| number.try_into().ok());
    number.map(Value::Int).ok_or(RowError::IncompleteDate { year, month, day })
}

fn time(parts: &[Value]) -> Result<Value, RowError> {
    let [hours, minutes, seconds, nanos] = integers(parts)?;
    Ok(Value::Long((hours * 3600 + minutes * 60 + seconds) * SECOND_MICROS + nanos / 1000))
}

fn checked_days(year: i64, month: i64, day: i64) -> Option<i64> {
    let is_valid = (1..=12).contains(&month) && (1..=days_in_month(year, month)).contains(&day);
    is_valid.then(|| days(year, month, day))
}

/// Parses a timestamp as Debezium writes it. Years can have a sign and more than four digits.
fn zoned_micros(text: &str) -> Option<i64> {
    match text {
        "infinity" => return Some(i64::MAX),
        "-infinity" => return Some(-i64::MAX),
        _ => {}
    }
    let (date, rest) = text.split_once('T')?;
    let mut parts = date.rsplitn(3, '-').map(|part| part.parse::<i32>().ok().map(i64::from));
    let day = parts.next()??;
    let month = parts.next()??;
    let year = parts.next()??;
    let (clock, offset) = rest.split_at(rest.find(['Z', '+', '-'])?);
    let offset_micros = match offset.split_at(1) {
        ("Z", "") => 0,
        ("+", clock) => clock_micros(clock)?,
        ("-", clock) => -clock_micros(clock)?,
        _ => return None,
    };
    let midnight = checked_days(year, month, day)?.checked_mul(DAY_MICROS)?;
    midnight.checked_add(clock_micros(clock)? - offset_micros)
}

/// Parses `HH[:MM[:SS[.fraction]]]`.
fn clock_micros(text: &str) -> Option<i64> {
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let mut parts = whole.split(':');
    let mut seconds = 0;
    for _ in 0..3 {
        let part: u8 = parts.next().unwrap_or("0").parse().ok().filter(|part| *part <= 60)?;
        seconds = seconds * 60 + i64::from(part);
    }
    if parts.next().is_some() || !fraction.bytes().all(|byte| byte.is_ascii_digit()) {
        return None;
    }
    let micros: i64 = format!("{fraction:0<6.6}").parse().ok()?;
    Some(seconds * SECOND_MICROS + micros)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zoned_timestamps_are_parsed_with_offsets_and_long_years() {
        for (text, expected) in [
            ("1970-01-01T00:00:01.5Z", Some(1_500_000)),
            ("1970-01-01T02:30:00.000001999+02:30", Some(1)),
            ("1969-12-31T23:00-01", Some(0)),
            ("+10000-01-01T00:00:00Z", Some(253_402_300_800 * SECOND_MICROS)),
            ("-0001-01-01T00:00:00Z", Some(-62_198_755_200 * SECOND_MICROS)),
            ("-infinity", Some(-i64::MAX)),
            ("1970-02-30T00:00:00Z", None),
            ("1970-01-01T00:00:00", None),
            ("2000000000-01-01T00:00:00Z", None),
        ] {
            assert_eq!(zoned_micros(text), expected, "{text}");
        }
    }
}
