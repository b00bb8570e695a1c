//! The casts whose results differ between PostgreSQL and ksqlDB.

use ottla_java::decimal::{Decimal, Rounding};

use super::cast::fit_decimal;
use crate::datum::Datum;
use crate::functions::CallResult;
use crate::text_form;
use crate::types::SqlType;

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
        // A half rounds as in `ROUND`.
        (Datum::Double(number), SqlType::Integer | SqlType::Bigint) => {
            #[expect(clippy::cast_possible_truncation, reason = "a large number saturates")]
            let rounded = number.round() as i128;
            integer((!number.is_nan()).then_some(rounded))
        }
        // A double has 15 significant digits.
        (Datum::Double(number), SqlType::Decimal(precision, scale)) => {
            let digits = Decimal::parse(&format!("{number:.14e}")).ok_or_else(invalid);
            digits.and_then(|digits| fit_decimal(&digits, *precision, *scale))
        }
        _ => return None,
    })
}
