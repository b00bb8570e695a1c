//! The rows and timers that wait for the frontier.

use crate::stored::{read_bytes, read_varint, write_bytes, write_varint};

/// The action to take when the frontier passes an event.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Step {
    /// The row enters the `RANGE` frames.
    EnterRanges = 0,
    /// The row enters the `ROWS` frames and is emitted.
    Emit = 1,
    /// The bounded `RANGE` frames are emptied, unless the partition has had another row.
    Expire = 2,
}

/// A row, or a timer that has only a partition. The fields are stored in this order: one byte, two
/// varints, the partition key with a 4-byte length, and the values.
#[derive(Clone, Copy)]
pub(super) struct Event<'a> {
    pub step: Step,
    pub weight: i64,
    pub timestamp: i64,
    pub partition: &'a [u8],
    /// The arguments of each function, followed by the row's columns.
    pub values: &'a [u8],
}

impl<'a> Event<'a> {
    pub fn decode(mut bytes: &'a [u8]) -> Option<Self> {
        let step = match bytes.split_off_first()? {
            0 => Step::EnterRanges,
            1 => Step::Emit,
            2 => Step::Expire,
            _ => return None,
        };
        let weight = read_varint(&mut bytes)?;
        let timestamp = read_varint(&mut bytes)?;
        let partition = read_bytes(&mut bytes)?;
        Some(Self { step, weight, timestamp, partition, values: bytes })
    }

    /// Replaces the content of `out` with the encoding, and returns it.
    pub fn encode(self, out: &mut Vec<u8>) -> &[u8] {
        out.clear();
        out.push(self.step as u8);
        write_varint(self.weight, out);
        write_varint(self.timestamp, out);
        write_bytes(self.partition, out);
        out.extend_from_slice(self.values);
        out
    }
}
