//! Java's `BigDecimal`: an unscaled integer and a scale, which is the number of digits after the
//! decimal point.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};

use num_bigint::{BigInt, Sign};

use crate::number::double_text;

/// The number `unscaled * 10^-scale`. Equality compares numeric values and ignores the scale.
#[derive(Clone, Debug)]
pub struct Decimal {
    /// The digits without the decimal point.
    pub unscaled: BigInt,
    /// Digits after the point; may be negative.
    pub scale: i32,
}

/// How to round when digits are discarded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Rounding {
    /// Toward zero.
    Down,
    /// To the nearest value, with ties away from zero.
    HalfUp,
    /// Toward negative infinity.
    Floor,
    /// Toward positive infinity.
    Ceiling,
}

fn power(digits: u32) -> BigInt {
    BigInt::from(10).pow(digits)
}

impl Decimal {
    /// Creates the number `unscaled * 10^-scale`.
    pub fn new(unscaled: impl Into<BigInt>, scale: i32) -> Self {
        Self { unscaled: unscaled.into(), scale }
    }

    /// Parses like `new BigDecimal(text)`, preserving the scale. Returns `None` for invalid input,
    /// and for exponents beyond ±10,000, whose plain form could exhaust memory.
    pub fn parse(text: &str) -> Option<Self> {
        let (mantissa, exponent) = match text.split_once(['e', 'E']) {
            Some((mantissa, exponent)) => (mantissa, exponent.parse::<i32>().ok()?),
            None => (text, 0),
        };
        let (integer, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
        let digits = integer.strip_prefix(['+', '-']).unwrap_or(integer);
        let are_digits = |text: &str| text.bytes().all(|byte| byte.is_ascii_digit());
        if digits.len() + fraction.len() == 0
            || !are_digits(digits)
            || !are_digits(fraction)
            || exponent.unsigned_abs() > 10_000
        {
            return None;
        }
        let unscaled: BigInt = format!("{integer}{fraction}").parse().ok()?;
        Some(Self::new(unscaled, i32::try_from(fraction.len()).ok()? - exponent))
    }

    /// Converts a double through its shortest representation, like `BigDecimal.valueOf`. Returns
    /// `None` if it is not finite.
    pub fn from_double(value: f64) -> Option<Self> {
        value.is_finite().then(|| Self::parse(&double_text(value))).flatten()
    }

    /// Returns the number of digits in the unscaled value.
    pub fn precision(&self) -> u32 {
        let digits = self.unscaled.magnitude().to_str_radix(10).len();
        u32::try_from(digits).unwrap_or(u32::MAX)
    }

    /// Rescales the number, rounding if necessary.
    #[must_use]
    pub fn with_scale(&self, scale: i32, rounding: Rounding) -> Self {
        if scale >= self.scale {
            let factor = power(scale.abs_diff(self.scale));
            return Self::new(&self.unscaled * factor, scale);
        }
        let divisor = power(self.scale.abs_diff(scale));
        Self::new(divide(&self.unscaled, &divisor, rounding), scale)
    }

    /// Rescales the number, or returns `None` if that would change its value.
    pub fn with_exact_scale(&self, scale: i32) -> Option<Self> {
        let scaled = self.with_scale(scale, Rounding::Down);
        (scaled == *self).then_some(scaled)
    }

    /// Rounds half up to `scale`. Returns `None` if the result has more than `precision` digits.
    pub fn fit(&self, precision: u32, scale: u32) -> Option<Self> {
        let fitted = self.with_scale(i32::try_from(scale).ok()?, Rounding::HalfUp);
        // A digit takes just over 3.321 bits, so this check avoids counting digits for most
        // numbers.
        let is_small = fitted.unscaled.bits() * 1000 <= u64::from(precision) * 3321;
        (is_small || fitted.precision() <= precision).then_some(fitted)
    }

    /// Returns both unscaled values at the larger scale, and that scale.
    fn aligned(&self, other: &Self) -> (BigInt, BigInt, i32) {
        let scale = self.scale.max(other.scale);
        let down = Rounding::Down;
        (self.with_scale(scale, down).unscaled, other.with_scale(scale, down).unscaled, scale)
    }

    /// Returns the exact sum.
    #[must_use]
    pub fn plus(&self, other: &Self) -> Self {
        let (left, right, scale) = self.aligned(other);
        Self::new(left + right, scale)
    }

    /// Returns the exact difference.
    #[must_use]
    pub fn minus(&self, other: &Self) -> Self {
        self.plus(&other.negated())
    }

    /// Returns the exact product.
    #[must_use]
    pub fn times(&self, other: &Self) -> Self {
        Self::new(&self.unscaled * &other.unscaled, self.scale + other.scale)
    }

    /// Returns the quotient rounded half up to `scale`, or `None` on division by zero.
    pub fn divided_by(&self, other: &Self, scale: i32) -> Option<Self> {
        if other.unscaled.sign() == Sign::NoSign {
            return None;
        }
        // self / other = (a / b) * 10^(other.scale - self.scale)
        let shift = scale + other.scale - self.scale;
        let factor = power(shift.unsigned_abs());
        let (left, right) = if shift >= 0 {
            (&self.unscaled * factor, other.unscaled.clone())
        } else {
            (self.unscaled.clone(), &other.unscaled * factor)
        };
        Some(Self::new(divide(&left, &right, Rounding::HalfUp), scale))
    }

    /// Returns the remainder, or `None` on division by zero.
    pub fn remainder(&self, other: &Self) -> Option<Self> {
        let (left, right, scale) = self.aligned(other);
        (right.sign() != Sign::NoSign).then(|| Self::new(left % right, scale))
    }

    /// Returns the negated number.
    #[must_use]
    pub fn negated(&self) -> Self {
        Self::new(-&self.unscaled, self.scale)
    }

    /// Returns true if the number is less than zero.
    pub fn is_negative(&self) -> bool {
        self.unscaled.sign() == Sign::Minus
    }

    /// Returns the nearest double.
    pub fn to_double(&self) -> f64 {
        format!("{}e{}", self.unscaled, -i64::from(self.scale)).parse().unwrap_or(f64::NAN)
    }

    /// Returns the integer part, wrapped to 64 bits as in Java.
    pub fn to_bigint(&self) -> i64 {
        let integer = self.with_scale(0, Rounding::Down).unscaled;
        let bytes = integer.to_signed_bytes_le();
        let fill = if integer.sign() == Sign::Minus { 0xff } else { 0 };
        let mut low = [fill; 8];
        for (to, from) in low.iter_mut().zip(&bytes) {
            *to = *from;
        }
        i64::from_le_bytes(low)
    }

    fn sign_and_digits(&self) -> (&'static str, String) {
        (if self.is_negative() { "-" } else { "" }, self.unscaled.magnitude().to_string())
    }

    /// Formats without an exponent, like `BigDecimal.toPlainString`.
    pub fn plain(&self) -> String {
        let (sign, digits) = self.sign_and_digits();
        let indexes = self.scale.unsigned_abs() as usize;
        if self.scale <= 0 {
            return format!(
                "{sign}{digits}{}",
                "0".repeat(if digits == "0" { 0 } else { indexes })
            );
        }
        let digits = "0".repeat((indexes + 1).saturating_sub(digits.len())) + &digits;
        let (integer, fraction) = digits.split_at(digits.len() - indexes);
        format!("{sign}{integer}.{fraction}")
    }
}

fn divide(left: &BigInt, right: &BigInt, rounding: Rounding) -> BigInt {
    let quotient = left / right;
    let rest = left % right;
    if rest.sign() == Sign::NoSign {
        return quotient;
    }
    let is_negative = (rest.sign() == Sign::Minus) != (right.sign() == Sign::Minus);
    let away = if is_negative { quotient.clone() - 1 } else { quotient.clone() + 1 };
    let is_half = rest.magnitude() * 2u32 >= *right.magnitude();
    match rounding {
        Rounding::HalfUp if is_half => away,
        Rounding::Floor if is_negative => away,
        Rounding::Ceiling if !is_negative => away,
        _ => quotient,
    }
}

impl fmt::Display for Decimal {
    /// Formats like `BigDecimal.toString`, with an exponent if the scale is negative or the number
    /// is very small.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (sign, digits) = self.sign_and_digits();
        let exponent = digits.len() as i64 - 1 - i64::from(self.scale);
        if self.scale >= 0 && exponent >= -6 {
            return f.write_str(&self.plain());
        }
        let (first, rest) = digits.split_at(1);
        let point = if rest.is_empty() { "" } else { "." };
        write!(f, "{sign}{first}{point}{rest}")?;
        if exponent == 0 { Ok(()) } else { write!(f, "E{exponent:+}") }
    }
}

impl Ord for Decimal {
    fn cmp(&self, other: &Self) -> Ordering {
        let (left, right, _) = self.aligned(other);
        left.cmp(&right)
    }
}

impl PartialOrd for Decimal {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for Decimal {
    fn eq(&self, other: &Self) -> bool {
        self.cmp(other).is_eq()
    }
}

impl Eq for Decimal {}

impl Hash for Decimal {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.to_double().to_bits().hash(state);
    }
}
