//! Conversions between a record's values and a column's type. Unlike `CAST`, they never wrap,
//! truncate or round: a value that does not fit is an error, and its record is skipped. The
//! exceptions are a decimal or text in a floating-point column, and a time in a coarser type.

use ottla_java::decimal::Decimal;

use crate::datetime::read_record_text;
use crate::datum::{Datum, unpadded};
use crate::expression::cast;
use crate::interval::Interval;
use crate::numeric;
use crate::text_form::parse_real;
use crate::time::DAY;
use crate::types::SqlType;

/// Converts a scalar to a column's type, or any value to a string.
pub(super) fn convert(value: &Datum, to: &SqlType) -> Result<Datum, String> {
    let converted = match (to, value) {
        _ if to.has_microseconds() => microseconds(value, to),
        (_, Datum::LocalTime(time_us)) => {
            return convert(&Datum::Time((time_us / 1000) as i32), to);
        }
        (_, Datum::LocalTimestamp(time_us) | Datum::Timestamptz(time_us)) => {
            return convert(&Datum::Timestamp(time_us.div_euclid(1000)), to);
        }
        (SqlType::Smallint, _) => integer::<i16>(value).map(|number| Datum::Integer(number.into())),
        (SqlType::Real, Datum::String(text)) => parse_real(text.trim()).map(Datum::Real),
        (SqlType::Real, _) => to_f32(value).map(Datum::Real),
        (SqlType::Char(length @ 1..), Datum::String(text))
            if unpadded(text).chars().count() > *length as usize =>
        {
            None
        }
        (SqlType::Integer, _) => integer(value).map(Datum::Integer),
        (SqlType::Bigint, _) => integer(value).map(Datum::Bigint),
        (SqlType::Decimal(precision, scale), _) => {
            let fit = |number: Decimal| decimal(&number, *precision, *scale);
            number(value).and_then(fit).or_else(|| shortest_float(value).and_then(fit))
        }
        (SqlType::Numeric, _) => {
            let number = value
                .as_f64()
                .filter(|_| matches!(value, Datum::Double(_)))
                .map_or_else(|| number(value), numeric::shortest);
            number.and_then(|number| numeric::checked(number).ok()).map(Datum::Decimal)
        }
        (SqlType::Double, Datum::Double(_)) => Some(value.clone()),
        (SqlType::Double, Datum::String(text)) => parse_double(text),
        (SqlType::Double, _) => double(value),
        (SqlType::Boolean, Datum::String(text)) => parse_boolean(text),
        (SqlType::Interval, Datum::String(text)) if let Some(length) = interval(text) => {
            Some(Datum::Interval(length))
        }
        (SqlType::Time, Datum::Time(millis)) => time(i64::from(*millis)),
        (SqlType::Time, Datum::Timestamp(millis)) => time(*millis),
        _ => return cast::convert(value, to),
    };
    converted.ok_or_else(|| format!("Cannot convert '{value}' to {to} without changing it"))
}

/// Parses an interval that ksqlDB's notation would round or reject.
fn interval(text: &str) -> Option<Interval> {
    let is_lost =
        |length: &Interval| length.us % 1000 != 0 || Interval::parse_ksqldb(text).is_none();
    Interval::parse(text).filter(is_lost)
}

/// Converts a value to one of PostgreSQL's times. It accepts what ksqlDB's time accepts, so a plain
/// number has milliseconds.
fn microseconds(value: &Datum, to: &SqlType) -> Option<Datum> {
    let time_us = match value {
        Datum::String(text) if let Some(time_us) = read_record_text(text, to) => time_us,
        Datum::LocalTimestamp(time_us) | Datum::Timestamptz(time_us) if to.has_date() => *time_us,
        Datum::LocalTime(time_us) if !to.has_date() => *time_us,
        _ => return widen(&convert(value, &to.for_ksqldb_clients()).ok()?, to),
    };
    Some(Datum::from_microseconds(time_us, to))
}

/// Reads a time from the text of a record. `in_ms` reads it as ksqlDB's type.
pub(super) fn time_from_text(
    text: &str,
    kind: &SqlType,
    in_ms: impl FnOnce(&SqlType) -> Option<Datum>,
) -> Option<Datum> {
    let is_number = || text.parse().is_ok_and(f64::is_finite);
    match read_record_text(text, kind).filter(|_| !is_number()) {
        Some(time_us) => Some(Datum::from_microseconds(time_us, kind)),
        None => widen(&in_ms(&kind.for_ksqldb_clients())?, kind),
    }
}

fn widen(time: &Datum, to: &SqlType) -> Option<Datum> {
    Some(Datum::from_microseconds(time.as_i64()?.checked_mul(1000)?, to))
}

/// Returns the value of a record's time. Only one with microseconds has PostgreSQL's type.
pub(super) fn record_time(time_us: i64, kind: &SqlType) -> Option<Datum> {
    let has_microseconds = time_us % 1000 != 0;
    match kind {
        SqlType::LocalTime if !(0..=DAY * 1000).contains(&time_us) => None,
        SqlType::LocalTime if !has_microseconds && let Some(time) = time(time_us / 1000) => {
            Some(time)
        }
        _ if kind.has_date() && !has_microseconds => Some(Datum::Timestamp(time_us / 1000)),
        _ => Some(Datum::from_microseconds(time_us, kind)),
    }
}

/// Converts a number or a numeric string to an integer type that holds it exactly.
pub(super) fn integer<T: TryFrom<i128>>(value: &Datum) -> Option<T> {
    match value {
        // A cast saturates, and no target type holds the limits of `i128`.
        Datum::Double(number) if number.fract() == 0.0 => T::try_from(*number as i128).ok(),
        Datum::Decimal(_) | Datum::String(_) => decimal_to_integer(&number(value)?),
        other => T::try_from(other.as_i64()?.into()).ok(),
    }
}

/// Converts a decimal to an integer type that holds it exactly.
pub(super) fn decimal_to_integer<T: TryFrom<i128>>(number: &Decimal) -> Option<T> {
    T::try_from(i128::try_from(number.with_exact_scale(0)?.unscaled).ok()?).ok()
}

/// Converts a number to a decimal type that holds all its digits.
pub(super) fn decimal(number: &Decimal, precision: u32, scale: u32) -> Option<Datum> {
    number.fit(precision, scale).filter(|fitted| fitted == number).map(Datum::Decimal)
}

/// Converts milliseconds since midnight to a time.
pub(super) fn time(millis: i64) -> Option<Datum> {
    i32::try_from(millis).ok().filter(|_| (0..DAY).contains(&millis)).map(Datum::Time)
}

/// Parses the nearest double. A finite number must not become infinite.
pub(super) fn parse_double(text: &str) -> Option<Datum> {
    let number: f64 = text.trim().parse().ok()?;
    let has_overflowed = number.is_infinite() && text.bytes().any(|byte| byte.is_ascii_digit());
    (!has_overflowed).then_some(Datum::Double(number))
}

/// Parses `true` or `false`, ignoring case and surrounding whitespace.
pub(super) fn parse_boolean(text: &str) -> Option<Datum> {
    let is = |word: &str| text.trim().eq_ignore_ascii_case(word);
    (is("true") || is("false")).then(|| Datum::Boolean(is("true")))
}

/// Decodes a string. Replacing invalid bytes would make different values equal.
pub(super) fn text(bytes: &[u8]) -> Result<&str, String> {
    str::from_utf8(bytes).map_err(|error| format!("The text is not valid UTF-8: {error}"))
}

fn number(value: &Datum) -> Option<Decimal> {
    match value {
        Datum::String(text) => Decimal::parse(text.trim()),
        other => other.as_decimal(),
    }
}

/// Returns the shortest decimal that identifies a 32-bit float. Decoders widen floats to doubles,
/// which turns 19.99 into 19.989999771118164.
fn shortest_float(value: &Datum) -> Option<Decimal> {
    let Datum::Double(number) = value else { return None };
    let float =
        Some(*number as f32).filter(|float| f64::from(*float).to_bits() == number.to_bits())?;
    Decimal::parse(&float.to_string())
}

/// Converts a decimal to the nearest finite double, or an integer to a double that equals it.
fn double(value: &Datum) -> Option<Datum> {
    let converted = Datum::Double(value.as_f64().filter(|number| number.is_finite())?);
    value.as_i64().is_none_or(|number| integer(&converted) == Some(number)).then_some(converted)
}

/// Converts a value for a `double` field, by the same rules as for a `DOUBLE` column.
pub(super) fn to_f64(value: &Datum) -> Option<f64> {
    match value {
        Datum::Double(number) => Some(*number),
        Datum::Real(number) => Some((*number).into()),
        Datum::String(text) => parse_double(text)?.as_f64(),
        other => double(other)?.as_f64(),
    }
}

/// Converts a value for a `float` field. An integer must be exact, and any other number becomes the
/// nearest float, which must not be infinity.
pub(super) fn to_f32(value: &Datum) -> Option<f32> {
    let number = to_f64(value)?;
    let float = number as f32;
    let fits = match value.as_i64() {
        Some(whole) => integer(&Datum::Double(float.into())) == Some(whole),
        None => float.is_finite() == number.is_finite(),
    };
    fits.then_some(float)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_kept_or_rejected() {
        let number = |text| Datum::Decimal(Decimal::parse(text).expect("a number"));
        for (value, to, expected) in [
            (Datum::Bigint(7), SqlType::Integer, Some("7")),
            (Datum::Bigint(4_294_967_297), SqlType::Integer, None),
            (Datum::Double(2.0), SqlType::Integer, Some("2")),
            (Datum::Double(2.9), SqlType::Bigint, None),
            (Datum::Double(1e19), SqlType::Bigint, None),
            (Datum::Double(f64::NAN), SqlType::Bigint, None),
            (number("18446744073709551617"), SqlType::Bigint, None),
            (number("1.50"), SqlType::Decimal(2, 1), Some("1.5")),
            (number("1.55"), SqlType::Decimal(2, 1), None),
            (number("0.1"), SqlType::Double, Some("0.1")),
            (Datum::Bigint((1 << 53) + 1), SqlType::Double, None),
            (Datum::string("1.5"), SqlType::Integer, None),
            (Datum::string("1e999"), SqlType::Double, None),
            (Datum::string("maybe"), SqlType::Boolean, None),
            (Datum::Timestamp(DAY), SqlType::Date, Some("1970-01-02")),
            (Datum::Timestamp(DAY + 1), SqlType::Date, Some("1970-01-02")),
            (Datum::Double(19.99_f32.into()), SqlType::Decimal(10, 2), Some("19.99")),
            (Datum::Double(19.995_f32.into()), SqlType::Decimal(10, 2), None),
            (Datum::Double(19.990_000_001), SqlType::Decimal(10, 2), None),
            (number("1.500000000000000001"), SqlType::Double, Some("1.5")),
            (number("1e999"), SqlType::Double, None),
            (Datum::Timestamp(DAY + 1), SqlType::Time, None),
        ] {
            let converted = convert(&value, &to).ok().map(|value| value.to_string());
            assert_eq!(converted.as_deref(), expected, "{value} as {to}");
        }
    }
}
