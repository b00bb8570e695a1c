//! Typed access to function arguments.

use ottla_java::decimal::Decimal;

use crate::datum::Datum;

/// Returns a string argument, or an empty string for any other type.
pub fn string_arg(arguments: &[Datum], index: usize) -> &str {
    arguments.get(index).and_then(Datum::as_str).unwrap_or_default()
}

/// Returns an integer argument, or 0 for any other type.
pub fn integer_arg(arguments: &[Datum], index: usize) -> i64 {
    arguments.get(index).and_then(Datum::as_i64).unwrap_or_default()
}

/// Returns a numeric argument as a double, or NaN for any other type.
pub fn double_arg(arguments: &[Datum], index: usize) -> f64 {
    arguments.get(index).and_then(Datum::as_f64).unwrap_or(f64::NAN)
}

/// Returns a numeric argument as a decimal, or 0 for any other type.
pub(super) fn decimal_arg(arguments: &[Datum], index: usize) -> Decimal {
    arguments.get(index).and_then(Datum::as_decimal).unwrap_or_else(|| Decimal::new(0, 0))
}

/// Returns the elements of an array argument, or an empty slice for any other type.
pub fn array_arg(arguments: &[Datum], index: usize) -> &[Datum] {
    match arguments.get(index) {
        Some(Datum::Array(elements)) => elements,
        _ => &[],
    }
}
