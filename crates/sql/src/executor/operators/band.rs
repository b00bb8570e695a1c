//! Finds the rows that a join's [`Band`] allows for a row.
//!
//! A row's *position* is the value of its band column, in milliseconds if that is a time. Two rows
//! are partners of each other or not at all, so a pair is found whichever of its rows changes.

use std::ops::RangeInclusive;

use ottla_streams_core::Result;

use super::join::LEFT;
use crate::batch::{Batch, IntegerKind, ValueRef};
use crate::executor::entries::malformed_state;
use crate::standard::plan::Band;
use crate::time::DAY;

/// The length of an encoded position.
pub(super) const POSITION_BYTES: usize = 9;
/// The position of an infinite time. No finite position plus a distance reaches it.
const INFINITY: i128 = 1 << 68;
/// Makes all positions positive, so that their encodings sort as they do.
const BIAS: i128 = 1 << 71;

impl Band {
    /// Returns the position of an input's row, or `None` for NULL, which matches nothing.
    pub(super) fn position(&self, input: usize, batch: &Batch, row: usize) -> Option<i128> {
        let ValueRef::Integer(kind, number) = batch.columns[self.columns[input]].value(row) else {
            return None;
        };
        let is_infinite = match kind {
            IntegerKind::Date => matches!(number as i32, i32::MIN | i32::MAX),
            _ => kind.has_microseconds() && matches!(number, i64::MIN | i64::MAX),
        };
        Some(match kind {
            _ if is_infinite => INFINITY * i128::from(number.signum()),
            IntegerKind::Date => (number * DAY).into(),
            _ => number.div_euclid(kind.units_per_ms()).into(),
        })
    }

    /// Returns the positions in the other input that can match a position of `input`.
    pub(super) fn partners(&self, input: usize, position: i128) -> RangeInclusive<i128> {
        let lower = i128::from(self.lower);
        let upper = i128::from(self.upper);
        if position.abs() == INFINITY {
            // Adding an interval does not change an infinite time.
            position..=position
        } else if input == LEFT {
            position + lower..=position + upper
        } else {
            position - upper..=position - lower
        }
    }
}

/// Returns the stored encoding of a position: its sum with 2^71, in big-endian order.
pub(super) fn encode_position(position: i128) -> [u8; POSITION_BYTES] {
    *(position + BIAS).to_be_bytes().last_chunk().expect("an i128 has 16 bytes")
}

/// Splits an encoded position from the bytes that follow it.
pub(super) fn split_position(bytes: &[u8]) -> Result<(i128, &[u8])> {
    let (encoded, rest) = bytes.split_at_checked(POSITION_BYTES).ok_or_else(malformed_state)?;
    let biased = encoded.iter().fold(0, |number, byte| number << 8 | i128::from(*byte));
    Ok((biased - BIAS, rest))
}
