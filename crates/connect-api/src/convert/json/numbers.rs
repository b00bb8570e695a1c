//! Reads JSON numbers. Unlike Kafka, it rejects a number that its type would turn into another.
//!
//! The functions that return an `Option` return `None` if the JSON is not a number.

use std::ops::RangeInclusive;

use ottla_java::decimal::Decimal;

use crate::data::{SchemaType, Value, long_number};
use crate::error::ConnectError;
use crate::json::Json;

/// Maximum number of significant digits in the exact value of a double.
const BINARY_DIGITS_MAX: usize = 767;
/// Numbers of significant digits that no double needs, but that SQL's decimals have. One in about
/// twenty decimals with 18 digits equals a printed double by chance.
const DECIMAL_DIGITS: RangeInclusive<usize> = 18..=38;

/// Returns the error for a number that a type cannot represent.
pub fn unfit(json: &Json, kind: SchemaType) -> ConnectError {
    let kind = kind.name();
    ConnectError::data(format!("A number does not fit {kind}"))
        .with_sensitive_message(format!("The number {:.100} does not fit {kind}", json.to_string()))
}

/// Reads an integer, which may be written like `19.0` or `1e3`.
pub fn integer<T: TryFrom<i64>>(json: &Json, kind: SchemaType) -> Result<Option<T>, ConnectError> {
    let whole = |decimal: Option<Decimal>| decimal?.with_exact_scale(0)?.unscaled.try_into().ok();
    let number: Option<i64> = match json {
        Json::Integer(number) => Some(*number),
        Json::Double(number) => whole(Decimal::from_double(*number)),
        Json::Number(digits) => json.as_i64().or_else(|| whole(Decimal::parse(digits))),
        _ => return Ok(None),
    };
    number.and_then(|number| T::try_from(number).ok()).map(Some).ok_or_else(|| unfit(json, kind))
}

/// Reads the nearest double.
pub fn double(json: &Json) -> Result<Option<f64>, ConnectError> {
    let number = match json {
        Json::Integer(number) => *number as f64,
        Json::Double(number) => *number,
        Json::Number(digits) => digits.parse().unwrap_or(f64::NAN),
        // JSON numbers cannot represent NaN or infinity, so these are written as strings.
        Json::String(text) if matches!(text.as_str(), "NaN" | "Infinity" | "-Infinity") => {
            return Ok(text.parse().ok());
        }
        _ => return Ok(None),
    };
    if number.is_finite() { Ok(Some(number)) } else { Err(unfit(json, SchemaType::Float64)) }
}

/// Reads the nearest float.
pub fn float(json: &Json) -> Result<Option<f32>, ConnectError> {
    match double(json)? {
        Some(number) if number.is_finite() && (number as f32).is_infinite() => {
            Err(unfit(json, SchemaType::Float32))
        }
        number => Ok(number.map(|number| number as f32)),
    }
}

/// Reads a number without a schema. If an integer or a double would change it, it becomes a decimal
/// or, failing that, a [long number](long_number).
pub fn schemaless(json: &Json) -> Result<Value, ConnectError> {
    if let Some(number) = json.as_i64() {
        return Ok(Value::Int64(number));
    }
    let Json::Number(text) = json else {
        return double(json)?.map(Value::Float64).ok_or_else(|| unfit(json, SchemaType::Float64));
    };
    let nearest: f64 = text.parse().unwrap_or(f64::NAN);
    if is_printed_double(nearest, text) {
        return Ok(Value::Float64(nearest));
    }
    let is_plain_fraction = text.contains('.') && !text.contains(['e', 'E']);
    let unpadded = if is_plain_fraction { text.trim_end_matches('0') } else { text };
    Ok(match text.parse().or_else(|()| unpadded.trim_end_matches('.').parse()) {
        // Beyond the range of doubles, the scale could be too large to print.
        Ok(decimal) if nearest.is_normal() => Value::Decimal(decimal),
        _ => long_number::value(text),
    })
}

/// Like [`Json::parse`], but a number stays a [`Json::Number`] if a double would change its digits.
pub fn parse_keeping_digits(text: &str) -> Result<Json, String> {
    let mut json = Json::parse_exact(text)?;
    narrow(&mut json);
    Ok(json)
}

fn narrow(json: &mut Json) {
    match json {
        Json::Number(text) => {
            if let Ok(number) = text.parse() {
                *json = Json::Integer(number);
            } else if text.contains(['.', 'e', 'E'])
                && let Ok(number) = text.parse()
                && is_printed_double(number, text)
            {
                *json = Json::Double(number);
            }
        }
        Json::Array(items) => items.iter_mut().for_each(narrow),
        Json::Object(members) => members.iter_mut().for_each(|(_, member)| narrow(member)),
        _ => {}
    }
}

/// Returns true if `text` is a way to print `nearest`, the double that is nearest to it. A fraction
/// may have more digits than necessary, as from C's `%.17g` or Java's `new BigDecimal(0.1)`. An
/// integer may not, because it could be an ID.
fn is_printed_double(nearest: f64, text: &str) -> bool {
    if nearest.is_normal() && text.len() <= f64::DIGITS as usize {
        return true;
    }
    let is_same = |printed: String| digits(text).eq(digits(&printed));
    let count = digits(text).count();
    let places = count.clamp(1, BINARY_DIGITS_MAX) - 1;
    nearest.is_finite()
        && !DECIMAL_DIGITS.contains(&count)
        && (is_same(format!("{nearest:e}"))
            || (text.contains(['.', 'e', 'E']) && is_same(format!("{nearest:.places$e}"))))
}

/// Returns the significant digits of a number.
fn digits(text: &str) -> impl Iterator<Item = u8> {
    let mantissa = text.split(['e', 'E']).next().unwrap_or(text);
    mantissa.trim_matches(['-', '0', '.']).bytes().filter(u8::is_ascii_digit)
}
