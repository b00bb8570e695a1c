//! Checks the constant arguments of a call and the memory that it needs, and finds the type that
//! its constants give it.

use super::{format, regex, rounding, time};
use crate::datum::{Datum, ELEMENT_BYTES, heap_bytes};
use crate::functions::growth::Growth;
use crate::functions::{self, array_arg, string_arg};
use crate::parser::syntax::ALL_MATCHES;
use crate::types::SqlType;

/// Checks the constant argument with this index. `constants` has `None` for the other arguments.
pub fn check_constant(
    function: &str,
    index: usize,
    constants: &[Option<&Datum>],
    kinds: &[Option<SqlType>],
) -> Result<(), String> {
    let Some(value) = constants[index] else { return Ok(()) };
    if let Some(outcome) = time::check_constant(function, index, value, kinds) {
        return outcome;
    }
    match (function, index, value.as_str()) {
        // Only ksqlDB's overload has ksqlDB's encodings.
        ("ENCODE", ..) if constants.len() == 2 => Ok(()),
        ("FORMAT", 0, Some(template)) => format::check_template(template),
        ("SUBSTR", 1, Some(text)) if text.parse::<i32>().is_ok() => {
            functions::check_constant(function, index, value)
        }
        _ if regex::FUNCTIONS.contains(&function) => {
            regex::check(function, index, constants, kinds)
        }
        _ => functions::check_constant(function, index, value),
    }
}

/// Returns a function's estimate, or `None` if measuring its result is sufficient.
pub fn growth(function: &str) -> Option<Growth> {
    Some(match function {
        "ARRAY_TO_STRING" => |a| {
            let elements = heap_bytes(&a[0]) / ELEMENT_BYTES;
            elements.saturating_mul(string_arg(a, 1).len() + string_arg(a, 2).len())
        },
        "ARRAY_REPLACE" => |a| array_arg(a, 0).len().saturating_mul(heap_bytes(&a[2])),
        "FORMAT" => format::growth,
        "JSONB_PRETTY" => |a| match &a[0] {
            Datum::Jsonb(document) => document.size() / 4 * document.depth(),
            _ => 0,
        },
        ALL_MATCHES => regex::matches_growth,
        "REGEXP_REPLACE" => regex::replace_growth,
        "REGEXP_SPLIT_TO_ARRAY" => regex::split_growth,
        "STRING_TO_ARRAY" => return functions::growth::growth("SPLIT"),
        _ => return functions::growth::growth(function),
    })
}

/// Returns the type to which a call's `numeric` result is converted, if a constant fixes its scale.
pub fn fixed_type(
    function: &str,
    constants: &[Option<&Datum>],
    kinds: &[Option<SqlType>],
) -> Option<SqlType> {
    match (function, constants) {
        ("ROUND" | "TRUNC", [_, Some(places)]) => {
            rounding::rounded_type(kinds[0].as_ref(), places.as_i64()?)
        }
        ("EXTRACT", [Some(field), _]) => time::field_type(field.as_str()?, kinds[1].as_ref()),
        _ => None,
    }
}
