//! PostgreSQL's `numeric`, whose values each have a scale, and the rules for the scale of a result.

mod powers;

use num_bigint::Sign;
use ottla_java::decimal::{Decimal, Rounding};

pub use powers::{exp, ln, log, power, sqrt, sqrt_at};

/// A number, or the message of a failed operation.
pub type NumericResult = Result<Decimal, String>;

pub const DIVISION_BY_ZERO: &str = "Division by zero";
const OVERFLOW: &str = "Numeric field overflow: the value has too many digits";

/// The most digits after the decimal point.
pub const SCALE_MAX: i32 = 16_383;
/// The most digits before the decimal point.
const INTEGER_DIGITS_MAX: i32 = 131_072;
/// The scale of a quotient, a root or a logarithm is chosen to give at least this many digits.
const SIGNIFICANT_DIGITS: i32 = 16;
/// The highest scale that is chosen.
const CHOSEN_SCALE_MAX: i32 = 1000;
/// PostgreSQL keeps digits in groups, and its choice of a scale depends on them.
const GROUP_DIGITS: i32 = 4;

/// Returns a number with a scale that is not negative. Fails if it has too many digits.
pub fn checked(number: Decimal) -> NumericResult {
    let is_small = number.unscaled.bits() < 1000 && number.scale > -1000;
    if number.scale > SCALE_MAX || !is_small && exponent(&number) >= INTEGER_DIGITS_MAX {
        return Err(OVERFLOW.to_owned());
    }
    Ok(if number.scale < 0 { number.with_scale(0, Rounding::Down) } else { number })
}

/// Reads a finite number, or returns `None` if it is invalid or has too many digits.
pub fn parse(text: &str) -> Option<Decimal> {
    let text = text.trim();
    let is_short = text.len() <= (INTEGER_DIGITS_MAX + SCALE_MAX + 2) as usize;
    checked(is_short.then(|| Decimal::parse(text))??).ok()
}

/// Converts a finite double, of which 15 digits are significant.
pub fn from_double(number: f64) -> Option<Decimal> {
    parse(&format!("{number:.14e}")).map(|number| trimmed(&number))
}

/// Returns the shortest number that identifies a finite double.
pub fn shortest(number: f64) -> Option<Decimal> {
    parse(&format!("{number:e}"))
}

/// Removes the trailing zeros after the decimal point, so that equal numbers have equal digits.
pub fn trimmed(number: &Decimal) -> Decimal {
    if is_zero(number) {
        return Decimal::new(0, 0);
    }
    let digits = number.unscaled.magnitude().to_string();
    let zeros = (digits.len() - digits.trim_end_matches('0').len()) as i32;
    number.with_scale((number.scale - zeros).max(0), Rounding::Down)
}

pub fn multiply(left: &Decimal, right: &Decimal) -> NumericResult {
    let product = left.times(right);
    checked(product.with_scale(product.scale.min(SCALE_MAX), Rounding::HalfUp))
}

pub fn divide(dividend: &Decimal, divisor: &Decimal) -> NumericResult {
    let (dividend_weight, dividend_group) = leading_groups(dividend, 1);
    let (divisor_weight, divisor_group) = leading_groups(divisor, 1);
    let weight = dividend_weight - divisor_weight - i32::from(dividend_group <= divisor_group);
    let scale = chosen_scale(weight * GROUP_DIGITS, dividend.scale.max(divisor.scale));
    checked(dividend.divided_by(divisor, scale).ok_or(DIVISION_BY_ZERO)?)
}

/// Rounds to a number of decimal places, which may be negative.
pub fn round(number: &Decimal, places: i64, rounding: Rounding) -> NumericResult {
    let places = places.clamp((-INTEGER_DIGITS_MAX - 1).into(), SCALE_MAX.into()) as i32;
    checked(number.with_scale(places, rounding))
}

/// Returns the scale for a result of about `10^exponent` whose operands have this scale.
fn chosen_scale(exponent: i32, operand_scale: i32) -> i32 {
    (SIGNIFICANT_DIGITS - exponent).max(operand_scale).clamp(0, CHOSEN_SCALE_MAX)
}

fn is_zero(number: &Decimal) -> bool {
    number.unscaled.sign() == Sign::NoSign
}

/// Returns the power of ten that the first digit counts.
fn exponent(number: &Decimal) -> i32 {
    if is_zero(number) { 0 } else { number.precision().cast_signed() - 1 - number.scale }
}

/// Returns the position of the first group that is not zero, counted from the decimal point, and
/// the value of `count` groups from there.
fn leading_groups(number: &Decimal, count: i32) -> (i32, u32) {
    let exponent = exponent(number);
    let length = exponent.rem_euclid(GROUP_DIGITS) + 1 + (count - 1) * GROUP_DIGITS;
    let digits = number.unscaled.magnitude().to_string();
    let digits = digits.bytes().chain(std::iter::repeat(b'0')).take(length as usize);
    let value = digits.fold(0, |value, digit| value * 10 + u32::from(digit - b'0'));
    (exponent.div_euclid(GROUP_DIGITS), value)
}
