//! The state entry of one partition.

use ottla_streams_core::Result;

use super::frame::FrameState;
use crate::executor::byte_map::allocated_bytes;
use crate::executor::entries::Entry;
use crate::executor::operator::State;
use crate::stored::{read_varint, write_varint};

/// Stands for a missing expiration time, since a partition expires after the time of a row.
const NO_TIMER: i64 = i64::MIN;

/// Stored as two varints, followed by the frames.
#[derive(Default)]
pub(super) struct Partition {
    /// The position of the next row in the `ROWS` frames.
    pub next_row: i64,
    /// The time at which all bounded `RANGE` frames are empty. The partition's timer can be earlier.
    pub expires_at: Option<i64>,
    /// One frame for each function.
    pub frames: Vec<FrameState>,
}

impl Entry for Partition {
    fn decode(mut bytes: &[u8]) -> Option<Self> {
        let next_row = read_varint(&mut bytes)?;
        let expires_at = Some(read_varint(&mut bytes)?).filter(|time| *time != NO_TIMER);
        let mut frames = Vec::new();
        while !bytes.is_empty() {
            frames.push(FrameState::read(&mut bytes)?);
        }
        frames.shrink_to_fit();
        Some(Self { next_row, expires_at, frames })
    }

    fn save(&mut self, state: &mut dyn State, key: &[u8]) -> Result<()> {
        if self.is_empty() {
            return state.put(key, None);
        }
        let mut bytes = Vec::new();
        write_varint(self.next_row, &mut bytes);
        write_varint(self.expires_at.unwrap_or(NO_TIMER), &mut bytes);
        for frame in &self.frames {
            frame.write(&mut bytes);
        }
        state.put(key, Some(&bytes))
    }

    fn is_empty(&self) -> bool {
        self.frames.is_empty()
    }

    fn heap_bytes(&self) -> usize {
        allocated_bytes(size_of_val(&self.frames[..]))
            + self.frames.iter().map(FrameState::heap_bytes).sum::<usize>()
    }
}
