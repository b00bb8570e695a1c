//! Floating-point formatting as in Java 19 and later, which uses the shortest digits that
//! round-trip.

use std::fmt::{Debug, LowerExp};
use std::str::FromStr;

/// Formats like `Double.toString`.
#[must_use]
pub fn double_text(number: f64) -> String {
    match number.abs() {
        size if size == 0.0 || (1e-3..1e7).contains(&size) => format!("{number:?}"),
        size if size.is_finite() => scientific(number),
        _ => not_finite(number).to_owned(),
    }
}

/// Formats like `Float.toString`.
#[must_use]
pub fn float_text(number: f32) -> String {
    match number.abs() {
        size if size == 0.0 || (1e-3..1e7).contains(&size) => format!("{number:?}"),
        size if size.is_finite() => scientific(number),
        _ => not_finite(f64::from(number)).to_owned(),
    }
}

fn not_finite(number: f64) -> &'static str {
    match number {
        f64::INFINITY => "Infinity",
        f64::NEG_INFINITY => "-Infinity",
        _ => "NaN",
    }
}

/// Formats in Java's scientific notation: `1.0E10` rather than Rust's `1e10`.
fn scientific<N: LowerExp + Debug + FromStr + PartialEq>(number: N) -> String {
    let text = format!("{number:e}");
    let (digits, exponent) = text.split_once('e').unwrap_or((&text, "0"));
    if digits.contains('.') {
        return format!("{digits}E{exponent}");
    }
    // One digit would round-trip, but Java picks the closest two-digit representation.
    let two = format!("{number:.1e}");
    match two.split_once('e') {
        Some((nearest, exponent)) if two.parse().is_ok_and(|read: N| read == number) => {
            format!("{nearest}E{exponent}")
        }
        _ => format!("{digits}.0E{exponent}"),
    }
}

/// Parses a decimal number like `Double.parseDouble`, allowing an `f` or `d` suffix. Returns `None`
/// if it is invalid.
#[must_use]
pub fn parse_double(text: &str) -> Option<f64> {
    let text = text.trim();
    if matches!(text.trim_start_matches(['+', '-']), "NaN" | "Infinity") {
        return text.parse().ok();
    }
    let digits = text.strip_suffix(['f', 'F', 'd', 'D']).unwrap_or(text);
    // Rust also accepts spellings such as `inf` and `nan`, which Java rejects.
    let is_decimal = |byte: u8| byte.is_ascii_digit() || b".eE+-".contains(&byte);
    digits.bytes().all(is_decimal).then(|| digits.parse().ok()).flatten()
}
