//! Reads JSON numbers. Unlike Kafka, it rejects a number that its type would turn into another.
//!
//! The functions that return an `Option` return `None` if the JSON is not a number.

use ottla_java::decimal::Decimal;

use crate::data::{SchemaType, Value};
use crate::error::ConnectError;
use crate::json::Json;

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

/// Reads a number without a schema that is not a 64-bit integer. A larger integer becomes a decimal
/// unless a double has the same digits, because different IDs would otherwise become equal.
pub fn schemaless(json: &Json) -> Result<Value, ConnectError> {
    let keeps_digits = |number: &f64| match json {
        Json::Number(digits) => digits.contains(['.', 'e', 'E']) || number.to_string() == *digits,
        _ => true,
    };
    let exact = || json.to_string().parse().ok().map(Value::Decimal);
    let number = double(json)?.filter(keeps_digits).map(Value::Float64).or_else(exact);
    number.ok_or_else(|| unfit(json, SchemaType::Int64))
}
