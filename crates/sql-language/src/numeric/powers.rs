//! Roots, logarithms and powers of `numeric` values.
//!
//! The series run on binary fixed-point numbers with enough guard digits for the result to round
//! correctly. An integer `n` with `bits` fraction bits stands for `n / 2^bits`.

use std::f64::consts::{LN_10, LOG2_10, LOG10_E};

use num_bigint::{BigInt, Sign};
use ottla_java::decimal::{Decimal, Rounding};

use super::{
    CHOSEN_SCALE_MAX, DIVISION_BY_ZERO, GROUP_DIGITS, NumericResult, OVERFLOW, checked,
    chosen_scale, exponent, is_zero, leading_groups,
};

const GUARD_DIGITS: i32 = 30;
/// The significant digits of the logarithm from which a power's magnitude is estimated.
const ESTIMATE_DIGITS: i32 = 8;
/// Limits the time of a series, which grows faster than the square of its digits.
const WORKING_DIGITS_MAX: i32 = 5000;
/// An integer power with at most this many digits is computed exactly.
const EXACT_DIGITS_MAX: u64 = 140_000;
/// `EXP` of a larger magnitude overflows, or is zero.
const EXP_ARGUMENT_MAX: f64 = 6000.0;

pub fn sqrt(number: &Decimal) -> NumericResult {
    let (weight, _) = leading_groups(number, 1);
    sqrt_at(number, chosen_scale(weight * GROUP_DIGITS / 2 + 1, number.scale))
}

/// Returns the square root, rounded to a scale.
pub fn sqrt_at(number: &Decimal, scale: i32) -> NumericResult {
    if number.is_negative() {
        return Err("Cannot take square root of a negative number".to_owned());
    }
    let root = number.with_scale(2 * (scale + 1), Rounding::Down).unscaled.sqrt();
    Ok(Decimal::new(root, scale + 1).with_scale(scale, Rounding::HalfUp))
}

pub fn exp(number: &Decimal) -> NumericResult {
    let estimate = number.to_double();
    let magnitude = (estimate * LOG10_E) as i32;
    let scale = chosen_scale(magnitude.clamp(-2000, 2000), number.scale);
    if estimate.abs() >= EXP_ARGUMENT_MAX {
        return out_of_range(estimate, scale);
    }
    let bits = working_bits(scale + magnitude.max(0))?;
    Ok(fixed_exp(&to_fixed(number, bits), bits, scale))
}

pub fn ln(number: &Decimal) -> NumericResult {
    let scale = chosen_scale(ln_exponent(number)?, number.scale);
    let bits = working_bits(scale)?;
    Ok(ratio(fixed_ln(number, bits), one(bits), scale))
}

pub fn log(base: &Decimal, number: &Decimal) -> NumericResult {
    let base_exponent = ln_exponent(base)?;
    let scale = chosen_scale(ln_exponent(number)? - base_exponent, base.scale.max(number.scale));
    if *base == Decimal::new(1, 0) {
        return Err(DIVISION_BY_ZERO.to_owned());
    }
    let bits = working_bits(scale - 2 * base_exponent.min(0))?;
    Ok(ratio(fixed_ln(number, bits), fixed_ln(base, bits), scale))
}

pub fn power(base: &Decimal, power: &Decimal) -> NumericResult {
    if is_zero(base) && power.is_negative() {
        return Err("Zero raised to a negative power is undefined".to_owned());
    }
    let integer = power.with_exact_scale(0).map(|integer| integer.unscaled);
    let small = integer.as_ref().and_then(|integer| i32::try_from(integer).ok());
    if let Some(count) = small
        && u64::from(count.unsigned_abs()) * exact_digits(base) <= EXACT_DIGITS_MAX
    {
        return exact_power(base, count);
    }
    if is_zero(base) {
        return Ok(Decimal::new(0, chosen_scale(0, small.map_or(0, |_| base.scale))));
    }
    if base.is_negative() && integer.is_none() {
        let message = "A negative number raised to a non-integer power yields a complex result";
        return Err(message.to_owned());
    }
    let absolute = Decimal::new(base.unscaled.magnitude().clone(), base.scale);
    // The power multiplies the logarithm's error.
    let lost_digits = exponent(power).max(0);
    let logarithm = |bits| (fixed_ln(&absolute, bits) * to_fixed(power, bits)) >> bits;
    // The estimate has PostgreSQL's precision, which decides the scale of a power of ten.
    let digits = (ESTIMATE_DIGITS - ln_exponent(&absolute)?).max(0);
    let bits = working_bits(digits)?;
    let rough = ratio(fixed_ln(&absolute, bits), one(bits), digits);
    let product = Decimal::new(rough.unscaled * &power.unscaled, digits + power.scale);
    let estimate = product.with_scale(digits, Rounding::HalfUp).to_double();
    let magnitude = (estimate * LOG10_E) as i32;
    let scale = match small {
        Some(_) => chosen_scale(0, base.scale),
        None => chosen_scale(magnitude.clamp(-3000, 3000), base.scale.max(power.scale)),
    };
    if estimate.abs() > EXP_ARGUMENT_MAX + 20.0 {
        return out_of_range(estimate, small.map_or(CHOSEN_SCALE_MAX, |_| scale));
    }
    let bits = working_bits(scale + magnitude.max(0) + lost_digits)?;
    let result = fixed_exp(&logarithm(bits), bits, scale);
    let is_negative = base.is_negative() && integer.is_some_and(|integer| integer.bit(0));
    Ok(if is_negative { result.negated() } else { result })
}

/// Returns the number of digits that each factor adds to a power.
fn exact_digits(base: &Decimal) -> u64 {
    base.precision().max(base.scale.unsigned_abs()).into()
}

fn exact_power(base: &Decimal, count: i32) -> NumericResult {
    let scale = chosen_scale(0, base.scale);
    let product = Decimal::new(base.unscaled.pow(count.unsigned_abs()), base.scale * count.abs());
    checked(if count < 0 {
        Decimal::new(1, 0).divided_by(&product, scale).ok_or(DIVISION_BY_ZERO)?
    } else {
        product.with_scale(scale, Rounding::HalfUp)
    })
}

/// Returns the result whose logarithm has too large a magnitude.
fn out_of_range(logarithm: f64, scale: i32) -> NumericResult {
    if logarithm > 0.0 { Err(OVERFLOW.to_owned()) } else { Ok(Decimal::new(0, scale)) }
}

/// Estimates the power of ten of a number's logarithm. Fails unless the number is positive.
fn ln_exponent(number: &Decimal) -> Result<i32, String> {
    if is_zero(number) {
        return Err("Cannot take logarithm of zero".to_owned());
    }
    if number.is_negative() {
        return Err("Cannot take logarithm of a negative number".to_owned());
    }
    if (Decimal::new(9, 1)..=Decimal::new(11, 1)).contains(number) {
        return Ok(exponent(&number.minus(&Decimal::new(1, 0))));
    }
    let (weight, digits) = leading_groups(number, 2);
    let logarithm = f64::from(digits).ln() + f64::from((weight - 1) * GROUP_DIGITS) * LN_10;
    Ok(logarithm.abs().log10() as i32)
}

fn working_bits(digits: i32) -> Result<u64, String> {
    if digits > WORKING_DIGITS_MAX {
        return Err(OVERFLOW.to_owned());
    }
    Ok((f64::from(digits + GUARD_DIGITS) * LOG2_10) as u64)
}

fn one(bits: u64) -> BigInt {
    BigInt::from(1) << bits
}

fn to_fixed(number: &Decimal, bits: u64) -> BigInt {
    Decimal::new(&number.unscaled << bits, number.scale).with_scale(0, Rounding::HalfUp).unscaled
}

fn ratio(dividend: BigInt, divisor: BigInt, scale: i32) -> Decimal {
    let quotient = Decimal::new(dividend, 0).divided_by(&Decimal::new(divisor, 0), scale);
    quotient.expect("the divisor is not zero")
}

fn shifted(number: BigInt, bits: i64) -> BigInt {
    if bits < 0 { number >> bits.unsigned_abs() } else { number << bits.unsigned_abs() }
}

/// Returns the logarithm of a positive number.
fn fixed_ln(number: &Decimal, bits: u64) -> BigInt {
    let divisor = Decimal::new(1, 0).with_scale(number.scale, Rounding::Down).unscaled;
    // Dividing by this power of two leaves a number between 1/2 and 2.
    let twos = number.unscaled.bits().cast_signed() - divisor.bits().cast_signed();
    let reduced = shifted(number.unscaled.clone(), bits.cast_signed() - twos) / divisor;
    ln_near_one(&reduced, bits) + ln_two(bits) * twos
}

fn ln_two(bits: u64) -> BigInt {
    ln_near_one(&one(bits + 1), bits)
}

/// Sums the series of `2 * atanh((x - 1) / (x + 1))`.
fn ln_near_one(number: &BigInt, bits: u64) -> BigInt {
    let first = ((number - one(bits)) << bits) / (number + one(bits));
    let square = (first.magnitude() * first.magnitude()) >> bits;
    let mut term = first.magnitude().clone();
    let mut sum = term.clone();
    for divisor in (3_u32..).step_by(2) {
        term = (term * &square) >> bits;
        if term.bits() == 0 {
            break;
        }
        sum += &term / divisor;
    }
    BigInt::from_biguint(first.sign(), sum << 1_u8)
}

/// Returns the exponential, rounded to a scale.
fn fixed_exp(number: &BigInt, bits: u64, scale: i32) -> Decimal {
    let ln_two = ln_two(bits);
    let twos = i64::try_from(number / &ln_two).expect("the callers limit the magnitude");
    let rest = number - ln_two * twos;
    let mut term = one(bits);
    let mut sum = term.clone();
    for divisor in 1_u32.. {
        term = ((term * &rest) >> bits) / divisor;
        if term.sign() == Sign::NoSign {
            break;
        }
        sum += &term;
    }
    ratio(shifted(sum, twos.max(0)), shifted(one(bits), -twos.min(0)), scale)
}
