//! Reads complete batches from slices of a log without holding its lock.
use std::collections::VecDeque;
use std::ops::Range;

use bytes::Bytes;
use ottla_log::FileSlice;
use ottla_tiered::LockedLog;
use ottla_wire::records::{BatchHeader, BatchViews, HEADER_BYTES};

use crate::error::{Error, Result};
use crate::storage::with_locked_log;

/// Maximum number of segments that are opened in one hold of the log's lock.
const SEGMENTS_PER_STEP: usize = 8;

/// A reader for the remaining batches in an offset range.
#[derive(Clone, Debug, Default)]
pub(crate) struct BatchReader {
    offsets: Range<i64>,
    slices: VecDeque<FileSlice>,
}

/// In-memory batches whose CRCs have been verified.
#[derive(Debug)]
pub(crate) struct Chunk {
    pub(crate) offsets: Range<i64>,
    /// The offset after the last compaction gap, or the start offset if there are no gaps.
    pub(crate) compacted_to: i64,
    pub(crate) bytes: Bytes,
}

impl BatchReader {
    /// Opens the segments in several holds of the log's lock.
    ///
    /// # Errors
    /// Returns [`Error::Conflict`] if records are deleted before their segment is open.
    pub(crate) fn open(log: &impl LockedLog, offsets: Range<i64>) -> Result<Self> {
        let mut slices = VecDeque::new();
        let mut next = offsets.start;
        while next < offsets.end {
            next = with_locked_log(log, |log| {
                if next < log.local_log_start_offset() {
                    return Err(Error::Conflict);
                }
                let last = log.closed_segments(next).nth(SEGMENTS_PER_STEP - 1);
                let end = last.map_or(offsets.end, |last| last.next_offset.min(offsets.end));
                slices.extend(log.slices(next..end)?);
                Ok(end)
            })?;
        }
        Ok(Self { offsets, slices })
    }

    pub(crate) fn is_done(&self) -> bool {
        self.offsets.is_empty()
    }

    pub(crate) fn bytes(&self) -> usize {
        self.slices.iter().map(FileSlice::len).sum()
    }

    /// Extends the range with the batches that immediately follow it.
    pub(crate) fn extend(&mut self, next: BatchReader) {
        self.offsets.end = next.offsets.end;
        self.slices.extend(next.slices);
    }

    /// Reads as many batches as fit in `bytes_max`, but at least one if any remain. Blocks on disk
    /// I/O.
    pub(crate) fn read(&mut self, bytes_max: usize) -> Result<Chunk> {
        let start = self.offsets.start;
        let mut next = start;
        let mut compacted_to = start;
        let mut parts = Vec::new();
        let mut taken = 0;
        while let Some(slice) = self.slices.pop_front() {
            let room = bytes_max.saturating_sub(taken);
            let mut bytes = slice.clone().truncated(room.max(HEADER_BYTES)).read()?;
            let first_bytes =
                BatchHeader::read(&bytes).map_err(|error| damaged(next, error))?.size();
            if taken == 0 && first_bytes > bytes.len() {
                bytes = slice.clone().truncated(first_bytes).read()?;
            }
            let mut whole = 0;
            for batch in BatchViews::new(&bytes) {
                let batch = batch.map_err(|error| damaged(next, error))?;
                batch.check_crc().map_err(|error| damaged(next, error))?;
                // The checksum does not cover the base offset. A range can start within a batch.
                let overlaps = taken + whole > 0 && batch.base_offset < next;
                if overlaps || batch.next_offset() <= next || batch.next_offset() > self.offsets.end
                {
                    return Err(damaged(next, "the offsets of a batch are out of order"));
                }
                if i64::from(batch.count) < batch.next_offset() - batch.base_offset {
                    compacted_to = batch.next_offset();
                } else if batch.base_offset > next {
                    compacted_to = batch.base_offset;
                }
                next = batch.next_offset();
                whole += batch.size();
            }
            if taken + whole == 0 {
                return Err(damaged(next, "the batch is truncated"));
            }
            taken += whole;
            parts.push(bytes.slice(..whole));
            if whole < slice.len() {
                self.slices.push_front(slice.after(whole));
                break;
            }
        }
        if self.slices.is_empty() && next < self.offsets.end {
            next = self.offsets.end;
            compacted_to = self.offsets.end;
        }
        self.offsets.start = next;
        let bytes = if parts.len() == 1 { parts.remove(0) } else { parts.concat().into() };
        Ok(Chunk { offsets: start..next, compacted_to, bytes })
    }
}

/// Skips the batches that end before `offset`.
pub(crate) fn from_offset(batches: &Bytes, offset: i64) -> Bytes {
    let before = BatchViews::new(batches)
        .map_while(std::result::Result::ok)
        .take_while(|batch| batch.next_offset() <= offset);
    batches.slice(before.map(|batch| batch.size()).sum::<usize>()..)
}

fn damaged(offset: i64, error: impl std::fmt::Display) -> Error {
    Error::Batch { detail: format!("the local log is damaged at offset {offset}: {error}") }
}
