//! Selection of the records of a batch that compaction keeps.
use std::collections::HashMap;

use bytes::Bytes;
use ottla_wire::records::{BatchError, BatchView, RecordView, retain};

use super::offset_map::OffsetMap;
use super::rewrite::LastSafe;
use super::transactions::CleanedTransactions;
use crate::producers::{LastBatch, Marker};

/// Decides by key, by transaction and by time.
pub(super) struct Filter<'a> {
    pub(super) map: &'a OffsetMap,
    pub(super) transactions: CleanedTransactions,
    pub(super) last_batches: &'a HashMap<i64, LastBatch>,
    /// Last batches in the compacted part, of producers whose very last one a crash or a truncation may take.
    pub(super) last_safe: HashMap<i64, LastSafe>,
    /// End of the compacted part.
    pub(super) end_offset: i64,
    /// The batch that ends here is kept, empty if need be, so that the log does not end before it.
    pub(super) high_watermark: i64,
    /// `max.decompressed.message.bytes`.
    pub(super) record_bytes_max: usize,
    pub(super) now_ms: i64,
    pub(super) delete_retention_ms: i64,
}

/// Result for a batch.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Fate {
    /// Stays as it is.
    Kept,
    /// Stays with fewer records, or with a delete horizon.
    Rewritten(Bytes),
    /// Goes.
    Dropped,
}

impl Filter<'_> {
    /// Decides about a batch; `marker` is that of a control batch.
    pub(super) fn judge(
        &mut self,
        batch: &BatchView<'_>,
        marker: Option<Marker>,
    ) -> Result<Fate, BatchError> {
        let now_ms = self.now_ms;
        let horizon_passed = batch.delete_horizon_ms().is_some_and(|horizon| horizon <= now_ms);
        let (is_void, needless_marker) = if batch.is_control() {
            let needless = self.transactions.is_needless(batch, marker);
            (needless && horizon_passed, needless)
        } else {
            (self.transactions.is_void(batch), false)
        };
        let keeps_empty =
            self.is_last_of_producer(batch) || batch.next_offset() == self.high_watermark;
        if is_void && !keeps_empty {
            return Ok(Fate::Dropped);
        }
        self.filtered(batch, is_void, needless_marker, keeps_empty)
    }

    /// A producer's last batch stays, if empty: from it sequences are known after a restart. So does the one
    /// that will be the last after a crash or a truncation.
    fn is_last_of_producer(&self, batch: &BatchView<'_>) -> bool {
        if !batch.has_producer_id() {
            return false;
        }
        let is_last = |last: &LastBatch| match last.last_offset {
            Some(offset) => batch.last_offset() == offset,
            None => batch.is_control() && batch.producer_epoch == last.producer_epoch,
        };
        let safe = self.last_safe.get(&batch.producer_id);
        safe.is_some_and(|last| last.last_offset == batch.last_offset())
            || self.last_batches.get(&batch.producer_id).is_some_and(is_last)
    }

    fn filtered(
        &self,
        batch: &BatchView<'_>,
        is_void: bool,
        needless_marker: bool,
        keeps_empty: bool,
    ) -> Result<Fate, BatchError> {
        let is_kept =
            |record: &RecordView<'_>| !is_void && (batch.is_control() || self.stays(batch, record));
        // The first pass only counts, because the records of a batch may not fit in memory.
        let mut records = batch.reader()?.with_record_limit(self.record_bytes_max);
        let mut kept = 0;
        let mut has_tombstones = false;
        while let Some(record) = records.next_view() {
            let record = record?;
            if is_kept(&record) {
                has_tombstones |= !batch.is_control() && record.value.is_none();
                kept += 1;
            }
        }
        let needs_horizon =
            batch.delete_horizon_ms().is_none() && (has_tombstones || needless_marker);
        if kept == 0 && !keeps_empty {
            return Ok(Fate::Dropped);
        }
        if kept == batch.count && !needs_horizon {
            return Ok(Fate::Kept);
        }
        let horizon = needs_horizon.then(|| self.now_ms.saturating_add(self.delete_retention_ms));
        Ok(Fate::Rewritten(match retain(batch, horizon, usize::MAX, is_kept)? {
            Some(rewritten) => rewritten.freeze(),
            None => Bytes::copy_from_slice(&batch.header().emptied()),
        }))
    }

    fn stays(&self, batch: &BatchView<'_>, record: &RecordView<'_>) -> bool {
        // Where memory did not last nothing is known of the keys.
        if record.offset >= self.end_offset {
            return true;
        }
        // A record without a key has no successor, and no place in a compacted log.
        let Some(key) = record.key else { return false };
        if self.map.get(key).is_some_and(|last| record.offset < last) {
            return false;
        }
        let is_old_tombstone = record.value.is_none()
            && batch.delete_horizon_ms().is_some_and(|horizon| horizon <= self.now_ms);
        !is_old_tombstone
    }
}
