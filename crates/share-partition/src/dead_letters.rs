//! Tracks records that the group has given up on until their dead-letter records are written
//! (KIP-1191).
//!
//! A record is persisted as *archiving* before its dead-letter record is written, and as *archived*
//! afterward. The first step guarantees that a record in the dead-letter queue is never
//! redelivered. The second lets a new leader find the dead-letter records that its predecessor may
//! not have written, so each is written at least once.
//!
//! A group without a dead-letter queue *drops* such a record. It is archived at once, and kept in
//! a list for the leader to report.

use crate::share_partition::SharePartition;
use crate::window::{DeliveryOutcome, RecordState, Run};

/// Why the group gave up on a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DeadLetterCause {
    Rejected,
    DeliveryLimit,
}

/// A contiguous range of records that the group has given up on.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct UndeliverableRange {
    pub first_offset: i64,
    pub last_offset: i64,
    pub delivery_count: i16,
    pub cause: DeadLetterCause,
}

impl SharePartition {
    /// Returns the ranges that need dead-letter records, in offset order. A range is returned until
    /// it is passed to [`SharePartition::archive`].
    pub fn undeliverable(&self) -> impl Iterator<Item = UndeliverableRange> {
        self.window.archiving().filter_map(|(first_offset, run)| {
            let RecordState::Archiving(cause) = run.state else { return None };
            let last_offset = run.last;
            let delivery_count = run.deliveries;
            let undeliverable =
                UndeliverableRange { first_offset, last_offset, delivery_count, cause };
            self.is_stored(first_offset, run).then_some(undeliverable)
        })
    }

    /// Moves records from archiving to archived.
    pub fn archive(&mut self, undeliverable: &UndeliverableRange) {
        // The log start offset may have advanced past them.
        let first = undeliverable.first_offset.max(self.window.start());
        if first > undeliverable.last_offset {
            return;
        }
        self.window.update(first, undeliverable.last_offset, |run| {
            assert!(
                matches!(run.state, RecordState::Archiving(_)),
                "only `archive` moves records out of the archiving state"
            );
            run.state = RecordState::Archived;
            run.is_unsaved = true;
        });
        self.is_due = true;
    }

    /// Returns the records that were dropped since the last call. Call this after each successful
    /// write, so that the in-flight window bounds their number.
    pub fn take_dropped(&mut self) -> Vec<UndeliverableRange> {
        std::mem::take(&mut self.dropped)
    }

    /// Changes the runs from `first` to `last`. `change` returns the outcome of a delivery that it
    /// ends.
    pub(crate) fn end_deliveries(
        &mut self,
        first: i64,
        last: i64,
        mut change: impl FnMut(&mut Run) -> Option<DeliveryOutcome>,
    ) {
        let dropped = &mut self.dropped;
        let mut first_offset = first;
        self.window.update(first, last, |run| {
            if let Some(DeliveryOutcome::Dropped(cause)) = change(run) {
                dropped.push(UndeliverableRange {
                    first_offset,
                    last_offset: run.last,
                    delivery_count: run.deliveries,
                    cause,
                });
            }
            first_offset = run.last + 1;
        });
    }
}
