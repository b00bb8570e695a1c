//! The binary format of `DECIMAL`: groups of nine digits in four bytes, with a shorter group at
//! each end.

use std::fmt::Write as _;

use num_bigint::BigInt;

use crate::client::cursor::{Cursor, Malformed};

/// Size of a group in bytes, indexed by its number of digits.
const GROUP_BYTES: [usize; 10] = [0, 1, 1, 2, 2, 3, 3, 4, 4, 4];

/// A number of up to 65 digits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decimal<'a> {
    /// Never empty.
    bytes: &'a [u8],
    whole_digits: u8,
    scale: u8,
}

impl<'a> Decimal<'a> {
    pub(super) fn read(
        cursor: &mut Cursor<'a>,
        precision: u8,
        scale: u8,
    ) -> Result<Decimal<'a>, Malformed> {
        let whole_digits =
            precision.checked_sub(scale).filter(|_| precision > 0).ok_or(Malformed)?;
        let size = |digits: u8| usize::from(digits / 9) * 4 + GROUP_BYTES[usize::from(digits % 9)];
        Ok(Decimal { bytes: cursor.take(size(whole_digits) + size(scale))?, whole_digits, scale })
    }

    /// Returns the number of digits after the decimal point.
    pub fn scale(self) -> u8 {
        self.scale
    }

    /// Returns the unscaled value, or `None` if it overflows an `i128` (about 38 digits).
    pub fn unscaled(self) -> Option<i128> {
        let mut number = Some(0i128);
        self.groups(|group, digits| {
            let shifted = number.and_then(|number| number.checked_mul(10u32.pow(digits).into()));
            number = shifted.and_then(|number| number.checked_add(group.into()));
        });
        number.map(|number| if self.is_negative() { -number } else { number })
    }

    /// Returns the unscaled value in the fewest big-endian bytes possible, which is Connect's
    /// encoding.
    pub fn unscaled_bytes(self) -> Vec<u8> {
        if let Some(number) = self.unscaled() {
            let sign_bits = number.leading_zeros().max(number.leading_ones()) as usize;
            return number.to_be_bytes()[(sign_bits - 1) / 8..].to_vec();
        }
        let mut number = BigInt::ZERO;
        self.groups(|group, digits| number = &number * 10u32.pow(digits) + group);
        if self.is_negative() { -number } else { number }.to_signed_bytes_be()
    }

    /// Formats the number as the server does, for example `-0.50`.
    pub fn text(self) -> String {
        let mut all = String::new();
        self.groups(|group, digits| {
            // Writing to a string cannot fail.
            let _ = write!(all, "{group:0width$}", width = digits as usize);
        });
        let (whole, fraction) = all.split_at(all.len() - usize::from(self.scale));
        let whole = Some(whole.trim_start_matches('0')).filter(|whole| !whole.is_empty());
        let sign = if self.is_negative() { "-" } else { "" };
        let point = if fraction.is_empty() { "" } else { "." };
        [sign, whole.unwrap_or("0"), point, fraction].concat()
    }

    fn is_negative(self) -> bool {
        self.bytes[0] & 0x80 == 0
    }

    /// Visits each group with its number of digits, most significant first.
    fn groups(self, mut visit: impl FnMut(u32, u32)) {
        // The first bit is inverted. In a negative number, all bits are then inverted as well.
        let inverse = if self.is_negative() { 0xff } else { 0 };
        let mut mask: u8 = inverse ^ 0x80;
        let mut bytes = self.bytes.iter();
        let mut read = |digits: u8| {
            let mut group = 0;
            for byte in bytes.by_ref().take(GROUP_BYTES[usize::from(digits)]) {
                group = (group << 8) | u32::from(byte ^ mask);
                mask = inverse;
            }
            if digits > 0 {
                visit(group, digits.into());
            }
        };
        read(self.whole_digits % 9);
        for _ in 0..self.whole_digits / 9 + self.scale / 9 {
            read(9);
        }
        read(self.scale % 9);
    }
}
