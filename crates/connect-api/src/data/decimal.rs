//! Exact decimals: an integer and a scale.

use std::fmt;
use std::str::FromStr;

use num_bigint::BigInt;
use ottla_java::decimal;

/// `unscaled` divided by ten to the power of `scale`. The integer has up to 38 digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decimal {
    /// The digits of the number as an integer: 1234 for 12.34.
    pub unscaled: i128,
    /// The number of digits after the decimal point: 2 for 12.34.
    pub scale: i32,
}

impl Decimal {
    /// Decodes a big-endian unscaled integer. Returns `None` if it is empty or has more than 38
    /// digits.
    pub fn from_bytes(bytes: &[u8], scale: i32) -> Option<Decimal> {
        if bytes.is_empty() {
            return None;
        }
        let unscaled = BigInt::from_signed_bytes_be(bytes).try_into().ok()?;
        Some(Decimal { unscaled, scale })
    }

    /// Encodes the unscaled integer in the fewest possible big-endian bytes.
    pub fn to_bytes(self) -> Vec<u8> {
        BigInt::from(self.unscaled).to_signed_bytes_be()
    }

    /// Returns the nearest `f64`.
    pub fn to_f64(self) -> f64 {
        decimal::Decimal::new(self.unscaled, self.scale).to_double()
    }

    /// Returns the integer part, or `None` on overflow.
    pub fn to_i64(self) -> Option<i64> {
        let factor = 10i128.checked_pow(self.scale.unsigned_abs())?;
        let whole = match self.scale {
            0.. => self.unscaled / factor,
            _ => self.unscaled.checked_mul(factor)?,
        };
        i64::try_from(whole).ok()
    }
}

impl fmt::Display for Decimal {
    /// `BigDecimal.toString`.
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        decimal::Decimal::new(self.unscaled, self.scale).fmt(out)
    }
}

impl FromStr for Decimal {
    type Err = ();

    /// Parses the syntax that Java's `new BigDecimal(text)` accepts.
    fn from_str(text: &str) -> Result<Decimal, ()> {
        let decimal::Decimal { unscaled, scale } = decimal::Decimal::parse(text).ok_or(())?;
        Ok(Decimal { unscaled: unscaled.try_into().map_err(|_| ())?, scale })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn decimals_round_trip_as_text_and_bytes() {
        for text in ["12.34", "-0.05", "0", "1E+3", "1.5E-9", "-128", "128", "255", "0.000001"] {
            let decimal: Decimal = text.parse().expect("a number");
            assert_eq!(decimal.to_string(), text);
            let bytes = decimal.to_bytes();
            assert_eq!(Decimal::from_bytes(&bytes, decimal.scale), Some(decimal), "{text}");
        }
        assert_eq!(Decimal { unscaled: -128, scale: 0 }.to_bytes(), [0x80]);
        assert_eq!(Decimal { unscaled: 128, scale: 0 }.to_bytes(), [0, 0x80]);
        assert!("1x".parse::<Decimal>().is_err() && "".parse::<Decimal>().is_err());
    }
}
