//! The casts whose results differ between PostgreSQL and ksqlDB.

use ottla_java::decimal::Rounding;

use super::cast::{convert_by, fit_decimal};
use crate::datum::Datum;
use crate::functions::CallResult;
use crate::json::Json;
use crate::jsonb::Jsonb;
use crate::rules::Rules;
use crate::types::SqlType;
use crate::{numeric, text_form};

/// Converts a value that is not NULL. Returns `None` if both languages have the same cast.
pub(super) fn convert(value: &Datum, to: &SqlType) -> Option<CallResult> {
    let invalid = || format!("Cannot convert '{value}' to {to}");
    let integer = |number: Option<i128>| {
        let fitted = number.and_then(|number| Datum::from_integer(number, to).ok());
        fitted.ok_or_else(|| format!("Numeric field overflow: {value} does not fit into {to}"))
    };
    Some(match (value, to) {
        // Only a cast spells out a boolean.
        (Datum::String(_) | Datum::Boolean(_), SqlType::String) => return None,
        (_, SqlType::String) => Ok(Datum::string(text_form::text(value))),
        (Datum::Json(_), SqlType::Json) | (Datum::Jsonb(_), SqlType::Jsonb) => Ok(value.clone()),
        (Datum::String(text), SqlType::Json) => Json::parse_exact(&**text)
            .map(|_| Datum::Json(text.clone()))
            .map_err(|reason| invalid_json(text, to, &reason)),
        (Datum::String(text) | Datum::Json(text), SqlType::Jsonb) => {
            Jsonb::parse(text).map(Datum::jsonb).map_err(|reason| invalid_json(text, to, &reason))
        }
        (Datum::Jsonb(document), _) => from_jsonb(document, to),
        (Datum::String(text), SqlType::Bytes) => {
            text_form::parse_bytes(text).map(|bytes| Datum::Bytes(bytes.into())).ok_or_else(invalid)
        }
        // ksqlDB completes a partial date.
        (Datum::String(text), SqlType::Date | SqlType::Timestamp) if !starts_with_date(text) => {
            Err(invalid())
        }
        (Datum::String(text), SqlType::Uuid) => {
            text_form::parse_uuid(text).map(Datum::string).ok_or_else(invalid)
        }
        (Datum::String(text), SqlType::Array(kind)) => {
            let element = |text: Option<String>| {
                convert_by(&text.map_or(Datum::Null, Datum::string), kind, Rules::Postgresql)
            };
            let elements = text_form::array_elements(text).ok_or_else(invalid);
            elements.and_then(|texts| texts.into_iter().map(element).collect()).map(Datum::Array)
        }
        (Datum::String(text), SqlType::Numeric) => {
            numeric::parse(text).map(Datum::Decimal).ok_or_else(invalid)
        }
        (Datum::Double(number), SqlType::Numeric) => {
            numeric::from_double(*number).map(Datum::Decimal).ok_or_else(invalid)
        }
        (Datum::Integer(_) | Datum::Bigint(_) | Datum::Decimal(_), SqlType::Numeric) => {
            numeric::checked(value.as_decimal()?).map(Datum::Decimal)
        }
        (Datum::Decimal(number), SqlType::Double) => text_form::parse_double(&number.to_string())
            .map(Datum::Double)
            .ok_or_else(|| format!("Numeric field overflow: {number:.50} does not fit into {to}")),
        (Datum::String(text), SqlType::Boolean) => {
            text_form::parse_boolean(text.trim()).map(Datum::Boolean).ok_or_else(invalid)
        }
        (Datum::String(text), SqlType::Double) => {
            text_form::parse_double(text.trim()).map(Datum::Double).ok_or_else(invalid)
        }
        (Datum::String(text), SqlType::Integer | SqlType::Bigint) => {
            text.trim().parse().map_err(|_| invalid()).and_then(|number| integer(Some(number)))
        }
        (Datum::Decimal(number), SqlType::Integer | SqlType::Bigint) => {
            integer(number.with_scale(0, Rounding::HalfUp).unscaled.try_into().ok())
        }
        (Datum::Double(number), SqlType::Integer | SqlType::Bigint) => {
            #[expect(clippy::cast_possible_truncation, reason = "a large number saturates")]
            let rounded = number.round_ties_even() as i128;
            integer((!number.is_nan()).then_some(rounded))
        }
        (Datum::Double(number), SqlType::Decimal(precision, scale)) => {
            let digits = numeric::from_double(*number).ok_or_else(invalid);
            digits.and_then(|digits| fit_decimal(&digits, *precision, *scale))
        }
        _ => return None,
    })
}

/// Returns true if a text starts with a year of at least three digits, a month and a day.
fn starts_with_date(text: &str) -> bool {
    let date = text.trim_start().split([' ', 'T', 't']).next().unwrap_or_default();
    matches!(date.split('-').collect::<Vec<_>>()[..], [year, _, _] if year.len() >= 3)
}

fn invalid_json(text: &str, to: &SqlType, reason: &str) -> String {
    format!("Cannot convert '{text:.100}' to {to}: {reason}")
}

fn from_jsonb(document: &Jsonb, to: &SqlType) -> CallResult {
    match (document, to) {
        (_, SqlType::Json) => Ok(Datum::Json(document.to_string().into())),
        (Jsonb::Boolean(value), SqlType::Boolean) => Ok(Datum::Boolean(*value)),
        (Jsonb::Number(number), _) if to.is_numeric() => {
            convert_by(&Datum::Decimal(number.clone()), to, Rules::Postgresql)
        }
        _ => Err(format!("Cannot cast a JSON {} to {to}", document.type_name())),
    }
}
