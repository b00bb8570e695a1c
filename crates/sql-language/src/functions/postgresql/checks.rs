//! The checks that precede a call: of its constant arguments, and of the memory that it needs.

use super::{format, regex, to_char};
use crate::datum::{Datum, ELEMENT_BYTES, heap_bytes};
use crate::functions::growth::Growth;
use crate::functions::{self, string_arg};
use crate::types::SqlType;

/// Checks the constant argument with this index. `constants` has `None` for the other arguments.
pub fn check_constant(
    function: &str,
    index: usize,
    constants: &[Option<&Datum>],
    kinds: &[Option<SqlType>],
) -> Result<(), String> {
    let Some(value) = constants[index] else { return Ok(()) };
    match (function, index, value.as_str()) {
        ("FORMAT", 0, Some(template)) => format::check_template(template),
        ("TO_CHAR", 1, Some(template)) => {
            kinds[0].as_ref().map_or(Ok(()), |kind| to_char::check_template(kind, template))
        }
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
        "FORMAT" => format::growth,
        "REGEXP_REPLACE" => regex::replace_growth,
        "REGEXP_SPLIT_TO_ARRAY" => regex::split_growth,
        "STRING_TO_ARRAY" => return functions::growth::growth("SPLIT"),
        _ => return functions::growth::growth(function),
    })
}
