//! The casts whose results differ between PostgreSQL and ksqlDB.

use ottla_java::decimal::Rounding;

use super::cast::{convert_by, convert_in, fit_decimal};
use crate::datetime::{self, Zone};
use crate::datum::{Datum, unpadded};
use crate::functions::CallResult;
use crate::json::Json;
use crate::jsonb::Jsonb;
use crate::rules::Rules;
use crate::types::SqlType;
use crate::{numeric, text_form};

/// Converts a value that is not NULL. Returns `None` if both languages have the same cast.
pub(super) fn convert(value: &Datum, to: &SqlType, zone: &Zone) -> Option<CallResult> {
    if let Some(converted) = datetime::convert(value, to, zone, None) {
        return Some(converted);
    }
    let cast = |value: &Datum, to: &SqlType| convert_in(value, to, Rules::Postgresql, zone);
    let invalid = || format!("Cannot convert '{value}' to {to}");
    let integer = |number: Option<i128>| {
        let fitted = number.and_then(|number| Datum::from_integer(number, to).ok());
        fitted.ok_or_else(|| format!("Numeric field overflow: {value} does not fit into {to}"))
    };
    let is_special =
        |text: &str| text_form::parse_double(text.trim()).is_some_and(|number| !number.is_finite());
    Some(match (value, to) {
        _ if to.is_decimal()
            && (value.as_str().is_some_and(is_special)
                || value.is_floating() && !value.as_f64()?.is_finite()) =>
        {
            Err("NaN or an infinite NUMERIC is not supported. Use DOUBLE PRECISION".to_owned())
        }
        // Only a cast spells out a boolean.
        (Datum::String(_) | Datum::Boolean(_), SqlType::String) => return None,
        (Datum::String(text) | Datum::Char(text), SqlType::Char(length)) => {
            Ok(padded(text, *length))
        }
        (Datum::Char(text), _) => cast(&Datum::string(unpadded(text)), to),
        (_, SqlType::Char(_)) => cast(value, &SqlType::String).and_then(|text| cast(&text, to)),
        (_, SqlType::String) => Ok(Datum::string(text_form::text_in(value, zone))),
        (Datum::String(_), SqlType::Time | SqlType::Timestamp) => {
            cast(value, &to.with_microseconds()).and_then(|time| cast(&time, to))
        }
        (Datum::Real(_), SqlType::Real)
        | (Datum::LocalTime(_), SqlType::LocalTime)
        | (Datum::LocalTimestamp(_), SqlType::LocalTimestamp)
        | (Datum::Timestamptz(_), SqlType::Timestamptz) => Ok(value.clone()),
        // Six digits of a `REAL` are significant.
        (Datum::Real(number), _) if to.is_decimal() => {
            match numeric::parse(&format!("{number:.5e}")) {
                Some(digits) => cast(&Datum::Decimal(numeric::trimmed(&digits)), to),
                None => Err(invalid()),
            }
        }
        (Datum::Real(number), _) => cast(&Datum::Double((*number).into()), to),
        (Datum::Double(number), SqlType::Real) => real(*number),
        (Datum::Integer(_) | Datum::Bigint(_), SqlType::Real) => {
            Ok(Datum::Real(value.as_i64()? as f32))
        }
        (Datum::Integer(_) | Datum::Bigint(_), SqlType::Smallint) => {
            integer(value.as_i64().map(i128::from))
        }
        (Datum::Decimal(number), SqlType::Real) => text_form::parse_real(&number.to_string())
            .map(Datum::Real)
            .ok_or_else(|| format!("Numeric field overflow: {number:.50} does not fit into {to}")),
        (Datum::String(text), SqlType::Real) => {
            text_form::parse_real(text.trim()).map(Datum::Real).ok_or_else(invalid)
        }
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
        (Datum::String(text), SqlType::Uuid) => {
            text_form::parse_uuid(text).map(Datum::string).ok_or_else(invalid)
        }
        (Datum::String(text), SqlType::Array(kind)) => {
            let element =
                |text: Option<String>| cast(&text.map_or(Datum::Null, Datum::string), kind);
            let split = if matches!(**kind, SqlType::Array(_)) {
                text_form::inner_arrays
            } else {
                text_form::array_elements
            };
            let elements = split(text).ok_or_else(|| match text_form::inner_arrays(text) {
                Some(_) if text.matches('{').nth(1).is_some() => {
                    "An array literal with several dimensions is not supported. Write \
                            ARRAY[ARRAY[...]]"
                        .to_owned()
                }
                _ => invalid(),
            });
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
        (Datum::String(text), _) if to.is_integer() => {
            text.trim().parse().map_err(|_| invalid()).and_then(|number| integer(Some(number)))
        }
        (Datum::Decimal(number), _) if to.is_integer() => {
            integer(number.with_scale(0, Rounding::HalfUp).unscaled.try_into().ok())
        }
        (Datum::Double(number), _) if to.is_integer() => {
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

/// Cuts a text off at a length, or pads it to that length. The length 0 keeps the text.
fn padded(text: &str, length: u32) -> Datum {
    let length = length as usize;
    Datum::Char(if length == 0 { text.into() } else { format!("{text:length$.length$}").into() })
}

/// Rounds a double to a `REAL`, unless that overflows or underflows.
pub(super) fn real(number: f64) -> CallResult {
    let rounded = number as f32;
    if rounded.is_infinite() && number.is_finite() {
        Err("Value out of range: overflow".to_owned())
    } else if rounded == 0.0 && number != 0.0 {
        Err("Value out of range: underflow".to_owned())
    } else {
        Ok(Datum::Real(rounded))
    }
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
