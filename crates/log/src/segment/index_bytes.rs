//! Lookups in the in-memory indexes of remote segments. This module performs no I/O.
use bytes::Bytes;

use super::transaction_index::{self, AbortedRange};
use super::{offset_index, time_index};
use crate::log::{AbortedTransaction, SegmentIndexes};

impl SegmentIndexes {
    /// Returns the position of a batch at or before `offset` in the segment at `base_offset`. The
    /// result is only a hint.
    pub fn position_before(&self, base_offset: i64, offset: i64) -> u64 {
        let decode = |entry: &[u8; 8]| offset_index::decode(base_offset, entry);
        let (entries, _) = self.offset.as_chunks();
        let after = entries.partition_point(|entry| decode(entry).offset <= offset);
        entries[..after].last().map_or(0, |entry| decode(entry).position)
    }

    /// Returns an offset in the segment at `base_offset` below which all records are older than
    /// `timestamp`.
    pub fn offset_before(&self, base_offset: i64, timestamp: i64) -> i64 {
        let (entries, _) = self.time.as_chunks();
        let decode = |entry: &[u8; 12]| time_index::decode(base_offset, entry);
        let after = entries.partition_point(|entry| decode(entry).timestamp < timestamp);
        entries[..after].last().map_or(base_offset, |entry| decode(entry).offset)
    }

    /// Adds the aborted transactions that begin below `bound` and have a marker in `markers`.
    /// Returns true if no later marker can end such a transaction.
    ///
    /// # Errors
    /// Returns a description of the problem if the transaction index is corrupt.
    pub fn collect_aborted(
        &self,
        markers: std::ops::Range<i64>,
        bound: i64,
        aborted: &mut Vec<AbortedTransaction>,
    ) -> Result<bool, String> {
        let mut ranges: Vec<AbortedRange> = transaction_index::decode_all(&self.transaction)?;
        ranges.retain(|range| markers.contains(&range.last_offset));
        Ok(AbortedTransaction::collect(&ranges, markers.start..bound, aborted))
    }

    /// Returns the total size of the five files in bytes.
    pub fn bytes(&self) -> usize {
        let SegmentIndexes { offset, time, producer_snapshot, leader_epochs, transaction } = self;
        [offset, time, producer_snapshot, leader_epochs, transaction].map(Bytes::len).iter().sum()
    }
}
