//! A sum of doubles that is rounded only when it is read.
//!
//! Every finite double is an integer multiple of 2^-1074, so the sum is kept as an integer in that
//! unit. It does not depend on the order of the values, and a retraction leaves no trace.

use bytes::Buf;
use num_bigint::BigInt;

use super::kernels::add_count;
use crate::stored::{read_varint, write_varint};

const FRACTION_BITS: u32 = f64::MANTISSA_DIGITS - 1;
/// The unit is 2 to the minus this power.
pub(super) const UNIT_BITS: u32 = 1074;
/// The highest exponent for which [`unit`] is finite.
const EXPONENT_MAX: u32 = 2097;

/// The sum `mantissa << exponent`, plus the overflow.
#[derive(Default)]
pub(crate) struct ExactSum {
    mantissa: i128,
    exponent: u32,
    overflow: Option<Box<Overflow>>,
}

/// The part that does not fit into the mantissa. Values of similar magnitudes never need it.
#[derive(Default)]
struct Overflow {
    /// The numbers of positive infinities, negative infinities and NaNs.
    counts: [i64; 3],
    finite: BigInt,
}

impl ExactSum {
    pub fn add(&mut self, value: f64, weight: i64) {
        if !value.is_finite() {
            let index = if value.is_nan() { 2 } else { usize::from(value < 0.0) };
            add_count(&mut self.overflow.get_or_insert_default().counts[index], weight);
            return;
        }
        let (mantissa, exponent) = split(value);
        self.add_term(mantissa * i128::from(weight), exponent);
    }

    /// Adds a product to a sum that has only products, and whose unit is therefore squared. A
    /// factor that is not finite makes the product NaN.
    pub fn add_product(&mut self, left: f64, right: f64, weight: i64) {
        if !left.is_finite() || !right.is_finite() {
            return self.add(f64::NAN, weight);
        }
        let [(left, left_exponent), (right, right_exponent)] = [left, right].map(split);
        let exponent = left_exponent + right_exponent;
        match (left * right).checked_mul(weight.into()) {
            Some(mantissa) => self.add_term(mantissa, exponent),
            None => {
                self.overflow.get_or_insert_default().finite +=
                    (BigInt::from(left * right) * weight) << exponent;
            }
        }
    }

    /// Returns the sum in its unit, or `None` if it is not finite.
    pub fn to_integer(&self) -> Option<BigInt> {
        let term = BigInt::from(self.mantissa) << self.exponent;
        match &self.overflow {
            Some(overflow) => (overflow.counts == [0; 3]).then(|| &overflow.finite + term),
            None => Some(term),
        }
    }

    pub fn merge(&mut self, other: Self) {
        self.add_term(other.mantissa, other.exponent);
        if let Some(other) = other.overflow {
            let overflow = self.overflow.get_or_insert_default();
            overflow.finite += other.finite;
            for (count, other) in overflow.counts.iter_mut().zip(other.counts) {
                add_count(count, other);
            }
        }
    }

    /// Returns the nearest double.
    pub fn to_double(&self) -> f64 {
        let Some(overflow) = &self.overflow else {
            return self.mantissa as f64 * unit(self.exponent);
        };
        match overflow.counts {
            [0, 0, 0] => {}
            [_, 0, 0] => return f64::INFINITY,
            [0, _, 0] => return f64::NEG_INFINITY,
            _ => return f64::NAN,
        }
        let sum = &overflow.finite + (BigInt::from(self.mantissa) << self.exponent);
        let shift = sum.bits().saturating_sub(120);
        // The lowest bit records whether any bits were dropped, so that ties round correctly.
        let is_inexact = sum.trailing_zeros().is_some_and(|zeros| zeros < shift);
        let leading = i128::try_from(sum >> shift).expect("120 bits fit");
        (leading | i128::from(is_inexact)) as f64 * unit(shift as u32)
    }

    /// Writes the mantissa, the exponent as a varint, and a byte that is 1 if an overflow follows:
    /// its counts and the length of its integer as varints, then the integer in big-endian two's
    /// complement.
    pub fn write(&self, out: &mut Vec<u8>) {
        write_wide(self.mantissa, out);
        write_varint(self.exponent.into(), out);
        out.push(self.overflow.is_some().into());
        if let Some(overflow) = &self.overflow {
            for count in overflow.counts {
                write_varint(count, out);
            }
            let digits = overflow.finite.to_signed_bytes_be();
            write_varint(digits.len() as i64, out);
            out.extend_from_slice(&digits);
        }
    }

    pub fn read(bytes: &mut &[u8]) -> Option<Self> {
        let mantissa = read_wide(bytes)?;
        let exponent = u16::try_from(read_varint(bytes)?).ok()?.into();
        let mut overflow = None;
        if bytes.try_get_u8().ok()? == 1 {
            let counts = [read_varint(bytes)?, read_varint(bytes)?, read_varint(bytes)?];
            let length = usize::try_from(read_varint(bytes)?).ok()?;
            let finite = BigInt::from_signed_bytes_be(bytes.split_off(..length)?);
            overflow = Some(Box::new(Overflow { counts, finite }));
        }
        Some(Self { mantissa, exponent, overflow })
    }

    pub fn heap_bytes(&self) -> usize {
        let overflow = self.overflow.as_ref();
        overflow.map_or(0, |overflow| size_of::<Overflow>() + overflow.finite.bits() as usize / 8)
    }

    fn add_term(&mut self, mantissa: i128, exponent: u32) {
        if mantissa == 0 {
            return;
        }
        if self.mantissa != 0 {
            let lowest = self.exponent.min(exponent);
            let left = shift_left(self.mantissa, self.exponent - lowest);
            let right = shift_left(mantissa, exponent - lowest);
            if let Some(sum) = left.zip(right).and_then(|(left, right)| left.checked_add(right)) {
                self.mantissa = sum;
                self.exponent = lowest;
                return;
            }
            self.overflow.get_or_insert_default().finite +=
                BigInt::from(self.mantissa) << self.exponent;
        }
        self.mantissa = mantissa;
        self.exponent = exponent;
    }
}

/// Returns the mantissa and the exponent of a finite double.
fn split(value: f64) -> (i128, u32) {
    let bits = value.abs().to_bits();
    let exponent = (bits >> FRACTION_BITS).saturating_sub(1);
    // The subtraction leaves the implicit leading bit of a normal number.
    let mantissa = i128::from(bits - (exponent << FRACTION_BITS));
    (if value < 0.0 { -mantissa } else { mantissa }, exponent as u32)
}

/// Returns `None` on overflow.
fn shift_left(number: i128, bits: u32) -> Option<i128> {
    (bits < number.unsigned_abs().leading_zeros()).then(|| number << bits)
}

/// Returns 2^(exponent - 1074).
fn unit(exponent: u32) -> f64 {
    match exponent {
        ..FRACTION_BITS => f64::from_bits(1 << exponent),
        FRACTION_BITS..=EXPONENT_MAX => {
            f64::from_bits(u64::from(exponent - FRACTION_BITS + 1) << FRACTION_BITS)
        }
        _ => f64::INFINITY,
    }
}

/// Writes the signed varints `low` and `high` for which the number is `low + (high << 64)`.
pub(crate) fn write_wide(number: i128, out: &mut Vec<u8>) {
    let low = number as i64;
    write_varint(low, out);
    write_varint((number.wrapping_sub(low.into()) >> 64) as i64, out);
}

pub(crate) fn read_wide(bytes: &mut &[u8]) -> Option<i128> {
    let low = i128::from(read_varint(bytes)?);
    let high = i128::from(read_varint(bytes)?);
    Some(low.wrapping_add(high << 64))
}

#[cfg(test)]
mod tests {
    use ottla_sim_support::{SeedGuard, SimRng, seeds};

    use super::*;

    fn random_double(rng: &SimRng) -> f64 {
        let magnitude = match rng.below(4) {
            0 => rng.pick(&[0.0, f64::MAX, f64::MIN_POSITIVE, 5e-324, f64::INFINITY, f64::NAN]),
            1 => f64::from_bits(rng.below(f64::MAX.to_bits())),
            _ => rng.below(1 << 60) as f64 * rng.pick(&[1e-20, 0.1, 1.0, 1e15]),
        };
        magnitude * rng.pick(&[1.0, -1.0])
    }

    #[test]
    fn sum_is_correctly_rounded_after_any_value_is_retracted() {
        for seed in seeds(20) {
            let _guard = SeedGuard(seed);
            let rng = SimRng::new(seed);
            for _ in 0..1000 {
                let [left, right, retracted] = std::array::from_fn(|_| random_double(&rng));
                let mut other = ExactSum::default();
                other.add(retracted, i64::MAX / 2);
                other.add(right, 1);
                let mut bytes = Vec::new();
                other.write(&mut bytes);

                let mut sum = ExactSum::default();
                sum.add(left, 1);
                sum.merge(ExactSum::read(&mut &bytes[..]).expect("a sum"));
                sum.add(retracted, -(i64::MAX / 2));
                let actual = sum.to_double();
                let expected = left + right;
                let is_equal = actual == expected || (actual.is_nan() && expected.is_nan());
                assert!(is_equal, "{left:e} + {right:e} is not {actual:e}");
            }
        }
    }
}
