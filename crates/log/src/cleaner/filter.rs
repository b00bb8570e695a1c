//! Selects which records in a batch survive compaction.
use std::collections::HashMap;

use bytes::Bytes;
use ottla_ids::{LeaderEpoch, ProducerEpoch};
use ottla_wire::records::{BatchError, BatchView, RecordView, retain};

use super::Clearance;
use super::offset_map::OffsetMap;
use super::rewrite::LastSafeBatch;
use super::transactions::CleanedTransactions;
use crate::producers::reset::is_producer_reset;
use crate::producers::{LastBatch, Marker};

/// Filters records by key, transaction outcome and age.
pub(super) struct Filter<'a> {
    pub(super) map: &'a OffsetMap,
    pub(super) transactions: CleanedTransactions,
    pub(super) last_batches: &'a HashMap<i64, LastBatch>,
    /// The last batch in the compacted range for each producer whose latest batch could still be
    /// lost in a crash or truncation.
    pub(super) last_safe: HashMap<i64, LastSafeBatch>,
    /// End offset of the range being compacted.
    pub(super) end_offset: i64,
    /// The batch that ends at this offset is retained, even if empty, so that the log never ends
    /// below the high watermark.
    pub(super) high_watermark: i64,
    /// The leader epoch of the previous batch, or 0, which no other epoch can precede.
    pub(super) leader_epoch: LeaderEpoch,
    /// `max.decompressed.message.bytes`.
    pub(super) record_bytes_max: usize,
    pub(super) now_ms: i64,
    pub(super) delete_retention_ms: i64,
    pub(super) clearance: Clearance,
    /// The offset after the last expired tombstone or marker beyond the clearance's offset.
    pub(super) held_to: Option<i64>,
}

/// The outcome of filtering a batch.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum FilterOutcome {
    /// The batch is retained unchanged.
    Retained,
    /// The batch is retained with fewer records or with a delete horizon.
    Rewritten(Bytes),
    /// The batch is removed.
    Dropped,
}

impl Filter<'_> {
    /// Decides what happens to a batch. `marker` is the transaction marker if it is a control
    /// batch.
    pub(super) fn filter_batch(
        &mut self,
        batch: &BatchView<'_>,
        marker: Option<Marker>,
    ) -> Result<FilterOutcome, BatchError> {
        // A new replica needs the reset for as long as any earlier batch remains.
        if is_producer_reset(batch) {
            self.enter_epoch(batch);
            return Ok(FilterOutcome::Retained);
        }
        let (is_aborted, is_marker_obsolete) = if batch.is_control() {
            let is_obsolete = self.transactions.is_marker_obsolete(batch, marker);
            (is_obsolete && self.may_remove_deletions(batch), is_obsolete)
        } else {
            (self.transactions.is_aborted(batch), false)
        };
        let keeps_empty = self.enter_epoch(batch)
            || self.is_last_of_producer(batch)
            || self.may_be_retried(batch)
            || batch.next_offset() == self.high_watermark;
        if is_aborted && !keeps_empty {
            return Ok(FilterOutcome::Dropped);
        }
        self.filter_records(batch, is_aborted, is_marker_obsolete, keeps_empty)
    }

    /// Returns true if the batch's tombstones, or its marker, have expired and no copy of the log
    /// needs them.
    fn may_remove_deletions(&self, batch: &BatchView<'_>) -> bool {
        has_expired(batch, self.now_ms)
            && batch.last_offset() < self.clearance.offset
            && (!batch.is_control() || has_expired(batch, self.clearance.markers_expired_ms))
    }

    /// Returns true for the first batch of a leader epoch. It is retained, even if empty, because a
    /// follower learns from it where the epoch starts. A follower that assumed a later start would,
    /// as the next leader, let a former leader keep uncommitted records up to that offset.
    fn enter_epoch(&mut self, batch: &BatchView<'_>) -> bool {
        let previous = self.leader_epoch;
        self.leader_epoch = previous.max(LeaderEpoch(batch.partition_leader_epoch));
        self.leader_epoch > previous
    }

    /// Returns true for a producer's last batch, and for the batch that would become its last after
    /// a crash or truncation. Both are retained, even if empty, because sequence numbers are
    /// recovered from them after a restart.
    fn is_last_of_producer(&self, batch: &BatchView<'_>) -> bool {
        if !batch.has_producer_id() {
            return false;
        }
        let is_last = |last: &LastBatch| match last.last_offset {
            Some(offset) => batch.last_offset() == offset,
            None => {
                batch.is_control() && ProducerEpoch(batch.producer_epoch) == last.producer_epoch
            }
        };
        let safe = self.last_safe.get(&batch.producer_id);
        safe.is_some_and(|last| last.last_offset == batch.last_offset())
            || self.last_batches.get(&batch.producer_id).is_some_and(is_last)
    }

    /// Returns true for a batch that an idempotent producer may still have in flight. It is
    /// retained, even if empty, so that a restarted or new replica recognizes the retry. Otherwise,
    /// the producer would bump its epoch and write all of its unacknowledged batches again. A
    /// transaction is compacted only after it has ended, so none of its batches is in flight.
    fn may_be_retried(&self, batch: &BatchView<'_>) -> bool {
        let from = self.last_batches.get(&batch.producer_id).and_then(|last| last.retriable_from);
        !batch.is_transactional() && from.is_some_and(|from| batch.last_offset() >= from)
    }

    fn filter_records(
        &mut self,
        batch: &BatchView<'_>,
        is_aborted: bool,
        is_marker_obsolete: bool,
        keeps_empty: bool,
    ) -> Result<FilterOutcome, BatchError> {
        // The first pass only counts, because a batch's records may not fit in memory.
        let mut records = batch.reader()?.with_record_limit(self.record_bytes_max);
        let mut kept = 0;
        let mut has_tombstones = false;
        while let Some(record) = records.next_view() {
            let record = record?;
            if !is_aborted && self.should_retain(batch, &record) {
                has_tombstones |= !batch.is_control() && record.value.is_none();
                kept += 1;
            }
        }
        let has_deletions = has_tombstones || is_marker_obsolete;
        if has_deletions
            && has_expired(batch, self.now_ms)
            && batch.last_offset() >= self.clearance.offset
        {
            self.held_to = Some(batch.next_offset());
        }
        // Beyond the offset map, the older values remain, so a tombstone's retention cannot begin.
        let needs_horizon = has_deletions
            && batch.delete_horizon_ms().is_none()
            && batch.last_offset() < self.end_offset;
        if kept == 0 && !keeps_empty {
            return Ok(FilterOutcome::Dropped);
        }
        if kept == batch.count && !needs_horizon {
            return Ok(FilterOutcome::Retained);
        }
        let horizon = needs_horizon.then(|| self.now_ms.saturating_add(self.delete_retention_ms));
        let is_kept = |record: &RecordView<'_>| !is_aborted && self.should_retain(batch, record);
        Ok(FilterOutcome::Rewritten(match retain(batch, horizon, usize::MAX, is_kept)? {
            Some(rewritten) => rewritten.freeze(),
            None => Bytes::copy_from_slice(&batch.header().emptied()),
        }))
    }

    fn should_retain(&self, batch: &BatchView<'_>, record: &RecordView<'_>) -> bool {
        if batch.is_control() {
            return true;
        }
        // The offset map filled up before this offset, so the remaining keys are unknown.
        if record.offset >= self.end_offset {
            return true;
        }
        // A record without a key can never be superseded and is invalid in a compacted log.
        let Some(key) = record.key else { return false };
        if self.map.get(key).is_some_and(|last| record.offset < last) {
            return false;
        }
        record.value.is_some() || !self.may_remove_deletions(batch)
    }
}

fn has_expired(batch: &BatchView<'_>, now_ms: i64) -> bool {
    batch.delete_horizon_ms().is_some_and(|horizon| horizon <= now_ms)
}
