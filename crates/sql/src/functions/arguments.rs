//! Typed access to function arguments.

use crate::datum::Datum;

/// Returns a string argument, or an empty string for any other type.
pub(crate) fn text_of(arguments: &[Datum], number: usize) -> &str {
    arguments.get(number).and_then(Datum::as_str).unwrap_or_default()
}

/// Returns an integer argument, or 0 for any other type.
pub(crate) fn integer_of(arguments: &[Datum], number: usize) -> i64 {
    arguments.get(number).and_then(Datum::as_i64).unwrap_or_default()
}

/// Returns a numeric argument as a double, or NaN for any other type.
pub(crate) fn double_of(arguments: &[Datum], number: usize) -> f64 {
    arguments.get(number).and_then(Datum::as_f64).unwrap_or(f64::NAN)
}

/// Returns the elements of an array argument, or an empty slice for any other type.
pub(crate) fn elements_of(arguments: &[Datum], number: usize) -> &[Datum] {
    match arguments.get(number) {
        Some(Datum::Array(elements)) => elements,
        _ => &[],
    }
}
