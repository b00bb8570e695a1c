//! Reads values in PostgreSQL's text format.

use std::num::{IntErrorKind, ParseIntError};
use std::str::FromStr;

use ottla_java::decimal::{Decimal, Rounding};
use ottla_sql::datum::Datum;
use ottla_sql::expression::cast::convert_by;
use ottla_sql::interval::Interval;
use ottla_sql::rules::Rules;
use ottla_sql::{text_form, time};

use super::excerpt;
use crate::error::{Error, Result, SqlState};
use crate::types::{Scalar, WireType};

/// Maximum length of a decimal's text. Reading it takes quadratic time.
pub(super) const DIGITS_MAX: usize = 2000;

pub(super) fn value(text: &str, kind: WireType) -> Result<Datum> {
    if kind.is_array {
        let elements = text_form::array_elements(text).ok_or_else(|| invalid(text, kind))?;
        let element = |text: Option<String>| match text {
            Some(text) => value(&text, kind.element()),
            None => Ok(Datum::Null),
        };
        return elements.into_iter().map(element).collect::<Result<_>>().map(Datum::Array);
    }
    let trimmed = text.trim();
    let value = match kind.base.scalar {
        Scalar::Text => Some(Datum::string(text)),
        Scalar::Uuid => text_form::parse_uuid(text).map(Datum::string),
        Scalar::Json | Scalar::Jsonb => {
            convert_by(&Datum::string(text), &kind.to_sql(), Rules::Postgresql).ok()
        }
        Scalar::Boolean => text_form::parse_boolean(trimmed).map(Datum::Boolean),
        Scalar::Int2 | Scalar::Int4 => Some(Datum::Integer(integer(trimmed, kind)?)),
        Scalar::Int8 => Some(Datum::Bigint(integer(trimmed, kind)?)),
        Scalar::Float4 | Scalar::Float8 => text_form::parse_double(trimmed).map(Datum::Double),
        Scalar::Numeric => decimal(trimmed).map(Datum::Decimal),
        Scalar::Bytea => text_form::parse_bytes(text).map(|bytes| Datum::Bytes(bytes.into())),
        Scalar::Date => date(trimmed).map(Datum::Date),
        Scalar::Time => time_of_day(trimmed).map(Datum::Time),
        Scalar::Timestamp => local_timestamp(trimmed).map(Datum::Timestamp),
        Scalar::TimestampWithZone => timestamp(trimmed).map(Datum::Timestamp),
        Scalar::Interval => Interval::parse(trimmed).map(Datum::Interval),
    };
    value.ok_or_else(|| invalid(text, kind))
}

fn invalid(text: &str, kind: WireType) -> Error {
    let (code, hint) = match kind.base.scalar {
        _ if kind.is_array => (SqlState::InvalidTextRepresentation, " Write it as {1,2,3}."),
        Scalar::Date => (SqlState::InvalidDatetimeFormat, " Write it as 2026-01-31."),
        Scalar::Time => (SqlState::InvalidDatetimeFormat, " Write it as 14:30:00."),
        Scalar::Timestamp | Scalar::TimestampWithZone => {
            (SqlState::InvalidDatetimeFormat, " Write it as 2026-01-31 14:30:00.")
        }
        Scalar::Int2 | Scalar::Int4 | Scalar::Int8 => {
            (SqlState::InvalidTextRepresentation, " Write only its sign and its digits.")
        }
        Scalar::Float4 | Scalar::Float8 | Scalar::Numeric => (
            SqlState::InvalidTextRepresentation,
            " Write it with a decimal point, and without a unit or a thousands separator.",
        ),
        _ => (SqlState::InvalidTextRepresentation, ""),
    };
    Error::new(
        code,
        format!("invalid input syntax for type {}: {}.{hint}", kind.title(-1), excerpt(text)),
    )
}

fn integer<N: FromStr<Err = ParseIntError>>(text: &str, kind: WireType) -> Result<N> {
    text.parse().map_err(|error: ParseIntError| match error.kind() {
        IntErrorKind::PosOverflow | IntErrorKind::NegOverflow => Error::new(
            SqlState::NumericValueOutOfRange,
            format!("{} is out of range for type {}.", excerpt(text), kind.title(-1)),
        ),
        _ => invalid(text, kind),
    })
}

pub(super) fn decimal(text: &str) -> Option<Decimal> {
    let number = (text.len() <= DIGITS_MAX).then(|| Decimal::parse(text))??;
    Some(number.with_scale(number.scale.max(0), Rounding::Down))
}

/// Splits a text into a complete date and the rest. A short year would be ambiguous.
fn split_date(text: &str) -> Option<(&str, &str)> {
    let (date, rest) = text.split_once([' ', 'T', 't']).unwrap_or((text, ""));
    let parts: Vec<_> = date.split('-').collect();
    matches!(parts[..], [year, _, _] if (4..=6).contains(&year.len())).then(|| (date, rest.trim()))
}

/// Removes a final offset, such as `Z` or `+02:00`.
fn without_offset(text: &str) -> Option<&str> {
    let Some(start) = text.find(['Z', 'z', '+', '-']) else { return Some(text) };
    time::parse_zone(&text[start..]).ok()?;
    Some(text[..start].trim_end())
}

fn date(text: &str) -> Option<i32> {
    local_timestamp(text)?;
    time::parse_date(split_date(text)?.0)
}

fn time_of_day(text: &str) -> Option<i32> {
    without_offset(text).filter(|time| time.contains(':')).and_then(time::parse_time)
}

/// Reads a timestamp and ignores its offset, as PostgreSQL does. Drivers send their local time with
/// an offset, and interpret a result as local time.
fn local_timestamp(text: &str) -> Option<i64> {
    let (date, rest) = split_date(text)?;
    timestamp(format!("{date} {}", without_offset(rest)?).trim_end())
}

fn timestamp(text: &str) -> Option<i64> {
    split_date(text)?;
    time::parse_timestamp(text)
}
