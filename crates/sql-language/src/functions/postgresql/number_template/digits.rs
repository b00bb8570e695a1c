//! Rounds a number for a template, in decimal, scientific or Roman notation.

use ottla_java::decimal::{Decimal, Rounding};

use super::NumberTemplate;
use crate::datum::Datum;
use crate::expression::cast::convert_by;
use crate::rules::Rules;
use crate::text_form;
use crate::types::SqlType;

/// The length of the longest Roman number.
pub(super) const ROMAN_WIDTH: usize = 15;
const ROMAN_NUMERALS: [(i64, &str); 13] = [
    (1000, "M"),
    (900, "CM"),
    (500, "D"),
    (400, "CD"),
    (100, "C"),
    (90, "XC"),
    (50, "L"),
    (40, "XL"),
    (10, "X"),
    (9, "IX"),
    (5, "V"),
    (4, "IV"),
    (1, "I"),
];

/// A number in decimal notation.
pub(super) struct Digits {
    pub is_negative: bool,
    /// The magnitude, or `#` for each digit if it does not fit.
    pub text: String,
    /// The template's integer positions before the first digit.
    pub leading: usize,
    /// The decimal places. A floating-point number can have fewer than the template.
    pub places: usize,
}

impl Digits {
    pub(super) fn new(template: &NumberTemplate, number: &Datum) -> Result<Self, String> {
        let shift = template.shifted_digits as i32;
        let mut places = template.fraction_digits;
        let rounded = if let Some(value) = number.as_f64().filter(|_| number.is_floating()) {
            let factor = 10_f64.powf(shift.into());
            let (value, significant) = match number {
                Datum::Real(value) => (f64::from(value * factor as f32), f32::DIGITS),
                _ => (value * factor, f64::DIGITS),
            };
            let integer_digits = fixed(value.abs(), 0).len();
            places = places.min((significant as usize).saturating_sub(integer_digits));
            fixed(value, places)
        } else {
            let exact = number.as_decimal().expect("the argument is a number");
            let shifted = Decimal::new(exact.unscaled, exact.scale - shift);
            let rounded = shifted.with_scale(places as i32, Rounding::HalfUp);
            // PostgreSQL shifts an integer within its type.
            let check = |own| convert_by(&Datum::Decimal(rounded.clone()), own, Rules::Postgresql);
            match number {
                // There, an INTEGER wraps around without an error.
                Datum::Integer(_) => check(&SqlType::Integer)
                    .map_err(|_| "This shift by V is not supported for type INTEGER. Use BIGINT")?,
                Datum::Bigint(_) => check(&SqlType::Bigint)?,
                _ => check(&SqlType::Numeric)?,
            };
            rounded.plain()
        };
        let magnitude = rounded.trim_start_matches('-');
        let positions = template.integer_digits + template.shifted_digits;
        let length = magnitude.find('.').unwrap_or(magnitude.len());
        let text = if length > positions {
            format!("{}.{}", "#".repeat(positions), "#".repeat(places))
        } else {
            magnitude.to_owned()
        };
        let leading = positions.saturating_sub(length);
        Ok(Self { is_negative: rounded.starts_with('-'), text, leading, places })
    }
}

fn fixed(number: f64, places: usize) -> String {
    if number.is_finite() {
        format!("{number:.places$}")
    } else {
        text_form::text(&Datum::Double(number)).into_owned()
    }
}

pub(super) fn scientific(template: &NumberTemplate, number: &Datum) -> String {
    let places = template.fraction_digits;
    let (significand, exponent) = match number.as_f64() {
        Some(value) if number.is_floating() && !value.is_finite() => {
            return format!(" {}.{}", "#".repeat(template.integer_digits), "#".repeat(places + 4));
        }
        // PostgreSQL converts an `INTEGER` to a double, but keeps a `BIGINT` exact.
        Some(value) if number.is_floating() || matches!(number, Datum::Integer(_)) => {
            let text = format!("{value:.places$e}");
            let (significand, exponent) = text.split_once('e').expect("the text has an exponent");
            (significand.to_owned(), exponent.parse().expect("the exponent is an integer"))
        }
        _ => {
            let exact = number.as_decimal().expect("the argument is a number");
            let is_zero = exact == Decimal::new(0, 0);
            let exponent = if is_zero { 0 } else { exact.precision() as i32 - 1 - exact.scale };
            let significand = Decimal::new(exact.unscaled, exact.scale + exponent);
            (significand.with_scale(places as i32, Rounding::HalfUp).plain(), exponent)
        }
    };
    let space = if significand.starts_with('-') { "" } else { " " };
    format!("{space}{significand}e{exponent:+03}")
}

pub(super) fn roman(number: &Datum) -> Result<String, String> {
    let mut rest = match convert_by(number, &SqlType::Integer, Rules::Postgresql) {
        Ok(integer) => integer.as_i64().expect("the number is not NULL"),
        Err(_) if number.is_floating() => 0,
        Err(error) => return Err(error),
    };
    if !(1..4000).contains(&rest) {
        return Ok("#".repeat(ROMAN_WIDTH));
    }
    let mut numerals = String::new();
    for (value, numeral) in ROMAN_NUMERALS {
        while rest >= value {
            numerals += numeral;
            rest -= value;
        }
    }
    Ok(numerals)
}
