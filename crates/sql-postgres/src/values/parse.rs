//! Reads values in PostgreSQL's text format.

use std::num::{IntErrorKind, ParseIntError};
use std::str::FromStr;

use ottla_java::decimal::{Decimal, Rounding};
use ottla_sql::datetime::{self, Zone};
use ottla_sql::datum::Datum;
use ottla_sql::expression::cast::convert_by;
use ottla_sql::interval::Interval;
use ottla_sql::rules::Rules;
use ottla_sql::text_form;

use super::excerpt;
use crate::error::{Error, Result, SqlState};
use crate::types::{Scalar, WireType};

/// Maximum length of a decimal's text. Reading it takes quadratic time.
pub(super) const DIGITS_MAX: usize = 2000;

pub(super) fn value(text: &str, kind: WireType, zone: &Zone) -> Result<Datum> {
    if kind.is_array {
        let elements = text_form::array_elements(text).ok_or_else(|| invalid(text, kind))?;
        let element = |text: Option<String>| match text {
            Some(text) => value(&text, kind.element(), zone),
            None => Ok(Datum::Null),
        };
        return elements.into_iter().map(element).collect::<Result<_>>().map(Datum::Array);
    }
    let trimmed = text.trim();
    let value = match kind.base.scalar {
        Scalar::Text => Some(Datum::string(text)),
        Scalar::Char => Some(Datum::Char(text.into())),
        Scalar::Uuid => text_form::parse_uuid(text).map(Datum::string),
        Scalar::Json | Scalar::Jsonb => {
            convert_by(&Datum::string(text), &kind.to_sql(), Rules::Postgresql).ok()
        }
        Scalar::Boolean => text_form::parse_boolean(trimmed).map(Datum::Boolean),
        Scalar::Int2 => Some(Datum::Integer(integer::<i16>(trimmed, kind)?.into())),
        Scalar::Int4 => Some(Datum::Integer(integer(trimmed, kind)?)),
        Scalar::Int8 => Some(Datum::Bigint(integer(trimmed, kind)?)),
        Scalar::Float4 => text_form::parse_real(trimmed).map(Datum::Real),
        Scalar::Float8 => text_form::parse_double(trimmed).map(Datum::Double),
        Scalar::Numeric => decimal(trimmed).map(Datum::Decimal),
        Scalar::Bytea => text_form::parse_bytes(text).map(|bytes| Datum::Bytes(bytes.into())),
        Scalar::Date | Scalar::Time | Scalar::Timestamp | Scalar::TimestampWithZone => {
            datetime::convert(&Datum::string(trimmed), &kind.to_sql(), zone, None)
                .and_then(std::result::Result::ok)
        }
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

/// Rejects a date of a file that does not start with its year. PostgreSQL would read `01/02/2026`
/// as January 2, whichever country the file is from.
pub(super) fn check_unambiguous_date(text: &str, kind: WireType) -> Result<()> {
    let text = text.trim();
    let has_year_first = text.bytes().take_while(u8::is_ascii_digit).count() >= 4;
    if has_year_first || text.ends_with("infinity") { Ok(()) } else { Err(invalid(text, kind)) }
}
