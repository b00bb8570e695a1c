//! IEEE 754 decimal128 with a binary coefficient: a sign bit, a 14-bit exponent and a 113-bit
//! coefficient.

use std::fmt;

use ottla_connect_api::data::Decimal;

const SIGN: u128 = 1 << 127;
const INFINITY: u128 = 0b11110 << 122;
const NOT_A_NUMBER: u128 = 0b11111 << 122;
const COEFFICIENT_BITS: u32 = 113;
const COEFFICIENT_MAX: u128 = 10u128.pow(34) - 1;
/// The scale of a number whose exponent bits are all zero.
const SCALE_MAX: i32 = 6176;
const SCALE_MIN: i32 = -6111;

/// The raw bits of a decimal128.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decimal128(pub u128);

impl Decimal128 {
    /// Converts a decimal. Returns `None` if it would have to be rounded.
    pub fn new(decimal: Decimal) -> Option<Decimal128> {
        let mut coefficient = decimal.unscaled.unsigned_abs();
        let mut scale = decimal.scale;
        while coefficient > COEFFICIENT_MAX && coefficient.is_multiple_of(10) {
            coefficient /= 10;
            scale = scale.checked_sub(1)?;
        }
        let fits = coefficient <= COEFFICIENT_MAX && (SCALE_MIN..=SCALE_MAX).contains(&scale);
        let exponent = u128::from(SCALE_MAX.abs_diff(scale));
        let sign = if decimal.unscaled < 0 { SIGN } else { 0 };
        fits.then_some(Decimal128(sign | exponent << COEFFICIENT_BITS | coefficient))
    }

    pub fn parse(text: &str) -> Option<Decimal128> {
        let sign = if text.starts_with('-') { SIGN } else { 0 };
        let bits = match text.strip_prefix('-').unwrap_or(text).to_ascii_lowercase().as_str() {
            "nan" => NOT_A_NUMBER,
            "inf" | "infinity" => INFINITY,
            _ => Decimal128::new(text.parse().ok()?)?.0,
        };
        Some(Decimal128(sign | bits))
    }

    /// Converts to a decimal. Returns `None` for NaN and infinity.
    pub fn to_decimal(self) -> Option<Decimal> {
        let (exponent, coefficient) = match (self.0 >> 123) & 0b1111 {
            0b1111 => return None,
            // This encoding can hold only oversized coefficients, which are treated as zero.
            0b1100.. => (self.0 >> (COEFFICIENT_BITS - 2), 0),
            _ => (self.0 >> COEFFICIENT_BITS, self.0 & ((1 << COEFFICIENT_BITS) - 1)),
        };
        let size = if coefficient > COEFFICIENT_MAX { 0 } else { coefficient.cast_signed() };
        let unscaled = if self.0 & SIGN == 0 { size } else { -size };
        Some(Decimal { unscaled, scale: SCALE_MAX - (exponent & 0x3fff) as i32 })
    }
}

impl fmt::Display for Decimal128 {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let sign = if self.0 & SIGN == 0 { "" } else { "-" };
        match Decimal128(self.0 & !SIGN).to_decimal() {
            Some(size) => write!(out, "{sign}{size}"),
            None if self.0 & NOT_A_NUMBER == NOT_A_NUMBER => out.write_str("NaN"),
            None => write!(out, "{sign}Infinity"),
        }
    }
}
