//! Loads and writes the state that a share partition persists in `__share_group_state`.

use ottla_time::MonotonicTime;

use crate::dead_letters::DeadLetterCause;
use crate::limits::Limits;
use crate::order::Keys;
use crate::share_partition::SharePartition;
use crate::stored_bounds::StoredBounds;
use crate::window::{DeliveryOutcome, PendingAcknowledgement, RecordState, Run, Window};

/// The stored start offset of a share partition whose leader has not chosen one yet.
pub const NO_START_OFFSET: i64 = -1;

/// The persisted state of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum StoredState {
    Available,
    Acknowledged,
    /// The group has given up on the record, but its dead-letter record is not written yet
    /// (KIP-1191).
    Archiving,
    Archived,
}

impl StoredState {
    /// Returns the state's code in Kafka's protocol. Code 1 means acquired, which is never
    /// persisted.
    #[must_use]
    pub fn id(self) -> i8 {
        match self {
            Self::Available => 0,
            Self::Acknowledged => 2,
            Self::Archiving => 3,
            Self::Archived => 4,
        }
    }

    /// Returns the state with the given code.
    #[must_use]
    pub fn from_id(id: i8) -> Option<Self> {
        [Self::Available, Self::Acknowledged, Self::Archiving, Self::Archived]
            .into_iter()
            .find(|state| state.id() == id)
    }
}

/// A contiguous range of records with the same persisted state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct StateBatch {
    pub first_offset: i64,
    pub last_offset: i64,
    pub state: StoredState,
    pub delivery_count: i16,
}

/// The complete persisted state.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StoredWindow {
    pub start_offset: i64,
    pub batches: Vec<StateBatch>,
}

impl StoredWindow {
    /// Returns the offset after the last batch, or the start offset if that is higher.
    #[must_use]
    pub fn end(&self) -> i64 {
        let ends = self.batches.iter().map(|batch| batch.last_offset.saturating_add(1));
        ends.fold(self.start_offset, i64::max)
    }
}

/// Changes for the share coordinator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateWrite {
    /// The sequence number to pass to [`SharePartition::complete_write`].
    pub number: u64,
    pub start_offset: i64,
    /// Number of offsets at or after the start offset whose delivery is complete.
    pub delivered: i64,
    pub batches: Vec<StateBatch>,
}

/// The write in progress.
#[derive(Debug)]
pub(crate) struct PendingWrite {
    pub number: u64,
    ranges: Vec<(i64, i64)>,
    /// The bounds of the stored state once this write has succeeded.
    bounds: StoredBounds,
}

impl SharePartition {
    /// Starts at an offset that the leader has chosen. No records are delivered until the offset is
    /// persisted, because a new leader would otherwise choose a different offset and skip the
    /// records in between.
    #[must_use]
    pub fn starting_at(start_offset: i64, limits: Limits) -> Self {
        let empty = StoredWindow { start_offset, batches: Vec::new() };
        Self { stored: StoredBounds::EMPTY, ..Self::load(empty, limits) }
    }

    /// Restores the persisted state. Offsets between its batches may contain records and are
    /// treated as available.
    #[must_use]
    pub fn load(stored: StoredWindow, limits: Limits) -> Self {
        let mut window = Window::new(stored.start_offset);
        let end = stored.end();
        let mut batches = stored.batches;
        batches.sort_by_key(|batch| batch.first_offset);
        for batch in batches {
            if batch.last_offset < window.end() {
                continue;
            }
            if batch.first_offset > window.end() {
                window.push(Run::fresh(batch.first_offset - 1));
            }
            let deliveries = batch.delivery_count;
            let state = match batch.state {
                StoredState::Available => RecordState::Available { from: None },
                StoredState::Acknowledged => RecordState::Acknowledged,
                // The cause is not persisted, so infer it the same way that Kafka does.
                StoredState::Archiving if deliveries >= limits.deliveries_max => {
                    RecordState::Archiving(DeadLetterCause::DeliveryLimit)
                }
                StoredState::Archiving => RecordState::Archiving(DeadLetterCause::Rejected),
                StoredState::Archived => RecordState::Archived,
            };
            let last = batch.last_offset;
            let range_records = batch.last_offset - batch.first_offset + 1;
            window.push(Run { last, state, deliveries, range_records, is_unsaved: false });
        }
        window.advance(i64::MAX);
        let progress = window.start();
        Self {
            window,
            limits,
            keys: Keys::default(),
            former_locks: None,
            stored: StoredBounds::loaded(stored.start_offset, end, progress),
            next_write: 0,
            out: None,
            is_due: false,
            dropped: Vec::new(),
        }
    }

    /// Returns true if `stored` is the state that this leader loaded and has been writing to, or
    /// false if the group's offsets have since been reset or deleted. The state must be read while
    /// no write is in progress.
    #[must_use]
    pub fn continues(&self, stored: &StoredWindow) -> bool {
        self.stored.contains(stored)
    }

    /// Starts the next write. Returns `None` if a write is in progress or nothing has changed.
    pub fn take_write(&mut self) -> Option<StateWrite> {
        if !self.has_write() {
            return None;
        }
        self.is_due = false;
        let number = self.next_write;
        self.next_write += 1;
        let start_offset = self.window.start();
        let delivered = self.window.delivered();
        let mut batches: Vec<StateBatch> = Vec::new();
        let mut ranges: Vec<(i64, i64)> = Vec::new();
        while let Some((first, run)) = self.window.first_unsaved() {
            let last = run.last;
            let stored = run.stored();
            self.window.update(first, last, |run| run.is_unsaved = false);
            push_range(&mut ranges, first, last);
            if let Some((state, delivery_count)) = stored {
                push_batch(&mut batches, first, last, state, delivery_count);
            }
        }
        let write = StateWrite { number, start_offset, delivered, batches };
        self.out = Some(PendingWrite { number, ranges, bounds: self.stored.send(&write) });
        self.advance();
        Some(write)
    }

    /// Completes a write. Returns true if waiting fetches should be woken.
    ///
    /// If the write failed, its acknowledgments are rolled back: each record returns to its member,
    /// or is released if its lock has expired. Other changes are carried over to the next write.
    pub fn complete_write(&mut self, number: u64, is_stored: bool, now: MonotonicTime) -> bool {
        let Some(out) = self.out.take_if(|out| out.number == number) else { return false };
        let limits = self.limits;
        if is_stored {
            self.stored = out.bounds;
        }
        let mut is_due = false;
        for (first, last) in out.ranges {
            let first = first.max(self.window.start());
            if first > last {
                continue;
            }
            self.end_deliveries(first, last, |run| {
                let ending = end_write(run, number, is_stored, &limits, now);
                is_due |= run.is_unsaved;
                ending
            });
        }
        self.is_due |= is_due;
        self.advance();
        true
    }

    /// Advances the start offset, but never past a change whose write is in progress.
    pub(crate) fn advance(&mut self) {
        let first_out = self.out.as_ref().and_then(|out| out.ranges.first());
        self.window.advance(first_out.map_or(i64::MAX, |(first, _)| *first));
        self.keys.start_at(self.window.start());
    }

    /// Returns true if a run's latest change has been persisted.
    pub(crate) fn is_stored(&self, first: i64, run: &Run) -> bool {
        let out = self.out.as_ref().map_or(&[][..], |out| &out.ranges);
        let next = out.get(out.partition_point(|(_, last)| *last < first));
        !run.is_unsaved && next.is_none_or(|(first_out, _)| *first_out > run.last)
    }

    /// Returns true if [`SharePartition::take_write`] would return a write.
    #[must_use]
    pub fn has_write(&self) -> bool {
        // The start offset also advances without acknowledgments, past markers, aborted records and
        // records removed by retention.
        self.out.is_none() && (self.is_due || self.window.start() > self.stored.progress())
    }

    /// Returns true if a write is in progress or due, or a dead-letter record is pending.
    #[must_use]
    pub fn has_unstored_changes(&self) -> bool {
        self.out.is_some() || self.has_write() || self.window.archiving().next().is_some()
    }
}

/// Applies a write's result to the records it covered. Returns the outcome if their delivery ends.
fn end_write(
    run: &mut Run,
    number: u64,
    is_stored: bool,
    limits: &Limits,
    now: MonotonicTime,
) -> Option<DeliveryOutcome> {
    let RecordState::Acquired(lock) = &mut run.state else {
        run.is_unsaved |= !is_stored;
        return None;
    };
    match lock.outcome.filter(|outcome| outcome.write == number) {
        Some(PendingAcknowledgement { ending, .. }) if is_stored => {
            run.state = limits.state_after(ending, run.deliveries, now);
            Some(ending)
        }
        Some(_) if lock.until.is_some() => {
            lock.outcome = None;
            None
        }
        Some(_) => Some(release_run(run, limits, now)),
        // The record was released and reacquired in the meantime.
        None => None,
    }
}

/// Ends a delivery without an acknowledgment. The records become available again unless they have
/// reached the delivery limit.
pub(crate) fn release_run(run: &mut Run, limits: &Limits, now: MonotonicTime) -> DeliveryOutcome {
    let ending = limits.released(run.deliveries);
    run.state = limits.state_after(ending, run.deliveries, now);
    run.is_unsaved = true;
    ending
}

fn push_range(ranges: &mut Vec<(i64, i64)>, first: i64, last: i64) {
    match ranges.last_mut() {
        Some(previous) if previous.1 + 1 == first => previous.1 = last,
        _ => ranges.push((first, last)),
    }
}

fn push_batch(
    batches: &mut Vec<StateBatch>,
    first_offset: i64,
    last_offset: i64,
    state: StoredState,
    delivery_count: i16,
) {
    match batches.last_mut() {
        Some(previous)
            if previous.last_offset + 1 == first_offset
                && (previous.state, previous.delivery_count) == (state, delivery_count) =>
        {
            previous.last_offset = last_offset;
        }
        _ => batches.push(StateBatch { first_offset, last_offset, state, delivery_count }),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::time::Duration;

    use super::*;
    use crate::{AcquireRequest, LogBatch};

    #[test]
    fn start_offset_waits_until_archiving_is_persisted() {
        let second = Duration::from_secs(1);
        let limits = Limits {
            deliveries_max: 1,
            in_flight_max: 10,
            lock_duration: second,
            ..Limits::default()
        };
        let mut partition = SharePartition::load(StoredWindow::default(), limits);
        let request = AcquireRequest {
            member: Arc::from("m"),
            fetch_offset: 0,
            records_max: 1,
            range_records: 1,
            is_exact: false,
        };
        let batch = LogBatch { first_offset: 0, last_offset: 0, has_records: true };
        assert_eq!(partition.acquire(&request, &[batch], MonotonicTime::ZERO).len(), 1);
        let expiry = MonotonicTime(second);
        assert_eq!(partition.next_timeout(), Some(expiry));
        assert!(partition.expire(expiry));
        for is_stored in [false, true] {
            let write = partition.take_write().expect("a change");
            assert_eq!((write.start_offset, write.delivered), (0, 1));
            let [undeliverable] = write.batches[..] else {
                panic!("expected exactly one batch, got {write:?}")
            };
            assert_eq!(
                (undeliverable.state, undeliverable.delivery_count),
                (StoredState::Archived, 1)
            );
            assert_eq!((partition.start_offset(), partition.take_write()), (0, None));
            assert!(partition.complete_write(write.number, is_stored, expiry));
        }
        assert_eq!((partition.start_offset(), partition.has_unstored_changes()), (1, false));
        let cause = DeadLetterCause::DeliveryLimit;
        let dropped =
            crate::UndeliverableRange { first_offset: 0, last_offset: 0, delivery_count: 1, cause };
        assert_eq!(partition.take_dropped(), [dropped]);
    }
}
