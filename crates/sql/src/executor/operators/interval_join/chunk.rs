//! Rows in time order, in one buffer that is also their stored encoding.
//!
//! A row starts with a header of fixed size, so that a search skips rows without decoding them:
//! a byte that is 1 if the row is unmatched, the row's time (8 bytes, big-endian), and the length of
//! the rest (4 bytes). Three varints follow: the row's number, its weight, and its timestamp minus
//! its time. The remaining bytes are its values.

use bytes::{Buf, BufMut};
use ottla_streams_core::Result;

use crate::executor::entries::{Entry, malformed_state};
use crate::executor::operator::State;
use crate::stored::{read_bytes, read_varint, write_varint};

/// The size of a row without its values, if the varints are short.
const TYPICAL_OVERHEAD_BYTES: usize = 20;

/// Orders rows by time and then by arrival. No two rows of a join have the same number.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Position {
    pub time: i64,
    pub number: i64,
}

impl Position {
    /// Precedes all rows, whose numbers start at 1.
    pub const MIN: Self = Self { time: i64::MIN, number: 0 };

    /// Returns bytes that sort as the position does: both integers in big-endian order, with the
    /// time's sign bit inverted.
    pub fn encode(self) -> [u8; 16] {
        ((i128::from(self.time ^ i64::MIN) << 64) | i128::from(self.number)).to_be_bytes()
    }

    pub fn read(bytes: &mut &[u8]) -> Option<Self> {
        Some(Self { time: bytes.try_get_i64().ok()? ^ i64::MIN, number: bytes.try_get_i64().ok()? })
    }
}

#[derive(Clone, Copy)]
pub(super) struct TimedRow<'a> {
    pub position: Position,
    /// Whether the row is to be emitted when it expires.
    pub is_unmatched: bool,
    pub weight: i64,
    /// The row's entry in [`Batch::times`](crate::batch::Batch::times).
    pub timestamp: i64,
    pub values: &'a [u8],
}

impl<'a> TimedRow<'a> {
    pub fn write(&self, bytes: &mut Vec<u8>) {
        bytes.reserve(TYPICAL_OVERHEAD_BYTES + self.values.len());
        bytes.put_u8(self.is_unmatched.into());
        bytes.put_i64(self.position.time);
        bytes.put_u32(0);
        let start = bytes.len();
        write_varint(self.position.number, bytes);
        write_varint(self.weight, bytes);
        write_varint(self.timestamp.wrapping_sub(self.position.time), bytes);
        bytes.put_slice(self.values);
        let len = (bytes.len() - start) as u32;
        bytes[start - size_of::<u32>()..start].copy_from_slice(&len.to_be_bytes());
    }

    pub fn read(bytes: &mut &'a [u8]) -> Option<Self> {
        let (is_unmatched, time, mut rest) = split_row(bytes)?;
        Some(Self {
            position: Position { time, number: read_varint(&mut rest)? },
            is_unmatched,
            weight: read_varint(&mut rest)?,
            timestamp: time.wrapping_add(read_varint(&mut rest)?),
            values: rest,
        })
    }
}

/// Advances `bytes` past a row. Returns whether it is unmatched, its time, and the rest.
fn split_row<'a>(bytes: &mut &'a [u8]) -> Option<(bool, i64, &'a [u8])> {
    Some((bytes.try_get_u8().ok()? == 1, bytes.try_get_i64().ok()?, read_bytes(bytes)?))
}

/// The action for a visited row.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Visit {
    Keep,
    MarkMatched,
    Remove,
    /// Keeps the row, and visits no more rows.
    Stop,
}

#[derive(Default)]
pub(super) struct Visited {
    pub is_changed: bool,
    pub is_stopped: bool,
}

#[derive(Default)]
pub(super) struct Chunk {
    bytes: Vec<u8>,
    /// No row has a later time.
    time_bound: i64,
}

impl Chunk {
    pub fn as_bytes(&self) -> &[u8] {
        &self.bytes
    }

    /// Adds a row whose number is higher than all others.
    pub fn insert(&mut self, row: &TimedRow<'_>) {
        let time = row.position.time;
        let end = self.bytes.len();
        let start = self.find(|other| other > time);
        row.write(&mut self.bytes);
        self.bytes[start..].rotate_left(end - start);
        self.time_bound = self.time_bound.max(time);
    }

    /// Visits the rows whose position is at least `from`, in order.
    pub fn visit(
        &mut self,
        from: Position,
        mut visitor: impl FnMut(&TimedRow<'_>) -> Result<Visit>,
    ) -> Result<Visited> {
        let mut visited = Visited::default();
        let mut start = self.find(|time| time >= from.time);
        let mut kept_end = start;
        while start < self.bytes.len() && !visited.is_stopped {
            let mut rest = &self.bytes[start..];
            let row = TimedRow::read(&mut rest).ok_or_else(malformed_state)?;
            let end = self.bytes.len() - rest.len();
            let visit = if row.position < from { Visit::Keep } else { visitor(&row)? };
            visited.is_stopped = visit == Visit::Stop;
            visited.is_changed |= matches!(visit, Visit::MarkMatched | Visit::Remove);
            if visit == Visit::MarkMatched {
                self.bytes[start] = 0;
            }
            if visit != Visit::Remove {
                if kept_end < start {
                    self.bytes.copy_within(start..end, kept_end);
                }
                kept_end += end - start;
            }
            start = end;
        }
        self.bytes.drain(kept_end..start);
        Ok(visited)
    }

    /// Removes the leading rows whose total size is closest to `len`, but never the last row.
    /// Returns them with the highest of their positions, or `None` if there is only one row.
    pub fn split_front(&mut self, len: usize) -> Option<(Position, Self)> {
        let mut rest = self.as_bytes();
        let ends = std::iter::from_fn(|| {
            let position = TimedRow::read(&mut rest)?.position;
            (!rest.is_empty()).then_some((position, self.bytes.len() - rest.len()))
        });
        let (last, end) = ends.min_by_key(|(_, end)| end.abs_diff(len))?;
        let front = Self { bytes: self.bytes[..end].to_vec(), time_bound: last.time };
        self.bytes = self.bytes[end..].to_vec();
        Some((last, front))
    }

    /// Returns the offset of the first row whose time is late enough, or else of the end.
    fn find(&self, is_late_enough: impl Fn(i64) -> bool) -> usize {
        if !is_late_enough(self.time_bound) {
            return self.bytes.len();
        }
        let mut rest = self.as_bytes();
        loop {
            let offset = self.bytes.len() - rest.len();
            if split_row(&mut rest).is_none_or(|(_, time, _)| is_late_enough(time)) {
                return offset;
            }
        }
    }
}

impl Entry for Chunk {
    fn decode(bytes: &[u8]) -> Option<Self> {
        let mut rest = bytes;
        let mut time_bound = i64::MIN;
        while !rest.is_empty() {
            time_bound = split_row(&mut rest)?.1;
        }
        Some(Self { bytes: bytes.to_vec(), time_bound })
    }

    fn save(&mut self, state: &mut dyn State, key: &[u8]) -> Result<()> {
        self.bytes.save(state, key)
    }

    fn is_empty(&self) -> bool {
        self.bytes.is_empty()
    }

    fn heap_bytes(&self) -> usize {
        self.bytes.heap_bytes()
    }
}
