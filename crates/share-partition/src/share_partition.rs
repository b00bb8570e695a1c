//! The `SharePartition` type, and its handling of timers, the log start offset and departing
//! members.

use std::time::Duration;

use ottla_time::MonotonicTime;

use crate::dead_letters::UndeliverableRange;
use crate::limits::Limits;
use crate::order::{FormerLocks, Keys};
use crate::storage::{PendingWrite, release_run};
use crate::stored_bounds::StoredBounds;
use crate::window::{RecordState, Window};

/// A contiguous range of released records and their remaining backoff.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RangeBackoff {
    pub first_offset: i64,
    pub last_offset: i64,
    pub left: Duration,
}

/// The records that a share group has in flight in a partition.
#[derive(Debug)]
pub struct SharePartition {
    pub(crate) window: Window,
    pub(crate) limits: Limits,
    pub(crate) keys: Keys,
    pub(crate) former_locks: Option<FormerLocks>,
    pub(crate) stored: StoredBounds,
    pub(crate) next_write: u64,
    pub(crate) out: Option<PendingWrite>,
    /// Whether there are changes for the next write.
    pub(crate) is_due: bool,
    /// See [`SharePartition::take_dropped`].
    pub(crate) dropped: Vec<UndeliverableRange>,
}

impl SharePartition {
    /// Applies the group's current limits.
    pub fn set_limits(&mut self, limits: Limits) {
        if !limits.is_ordered {
            self.keys = Keys::default();
        }
        self.limits = limits;
    }

    /// Returns the first unfinished offset.
    #[must_use]
    pub fn start_offset(&self) -> i64 {
        self.window.start()
    }

    /// Returns the number of offsets in the in-flight window, in any state.
    #[must_use]
    pub fn in_flight(&self) -> i64 {
        self.window.len()
    }

    /// Returns the offset of the next record to acquire. Returns `None` if the window is full, all
    /// records are held back, or the start offset has not been persisted yet.
    #[must_use]
    pub fn fetch_offset(&self) -> Option<i64> {
        if !self.stored.has_start() {
            return None;
        }
        let blocked = self.blocked_offsets();
        let end = self.window.end();
        let ready = self.next_free(self.window.start(), &blocked).map(|(first, ..)| first);
        ready.or_else(|| (self.has_room() && end < blocked.from).then_some(end))
    }

    pub(crate) fn has_room(&self) -> bool {
        self.window.len() < self.limits.in_flight_max
    }

    /// Drops the offsets before the log start offset. Members may still acknowledge them.
    pub fn set_log_start_offset(&mut self, log_start_offset: i64) {
        if log_start_offset > self.window.start() {
            self.window.truncate_before(log_start_offset);
            self.advance();
        }
    }

    /// Returns when [`SharePartition::expire`] should next be called.
    #[must_use]
    pub fn next_timeout(&self) -> Option<MonotonicTime> {
        let own = self.window.first_timer().map(|(time, _)| time);
        own.into_iter().chain(self.former_locks.map(|locks| locks.until)).min()
    }

    /// Expires overdue locks and backoffs. Returns true if records may have become available.
    pub fn expire(&mut self, now: MonotonicTime) -> bool {
        let limits = self.limits;
        let mut is_due = false;
        let mut is_ready = self.former_locks.take_if(|locks| locks.until <= now).is_some();
        while let Some((_, first)) = self.window.first_timer().filter(|(time, _)| *time <= now) {
            let last = self.window.at(first).expect("every timer belongs to a run").1.last;
            self.end_deliveries(first, last, |run| match &mut run.state {
                RecordState::Available { from } => {
                    *from = None;
                    is_ready = true;
                    None
                }
                // The pending acknowledgment's write determines the outcome.
                RecordState::Acquired(lock) if lock.outcome.is_some() => {
                    lock.until = None;
                    None
                }
                _ => {
                    is_due = true;
                    is_ready = true;
                    Some(release_run(run, &limits, now))
                }
            });
        }
        self.is_due |= is_due;
        is_ready
    }

    /// Returns the active backoffs, which are not part of the persisted state.
    #[must_use]
    pub fn backoffs(&self, now: MonotonicTime) -> Vec<RangeBackoff> {
        let runs = self.window.between(self.window.start(), self.window.end());
        let backoffs = runs.filter_map(|(first_offset, run)| {
            let RecordState::Available { from: Some(from) } = run.state else { return None };
            Some(RangeBackoff {
                first_offset,
                last_offset: run.last,
                left: from.0.checked_sub(now.0)?,
            })
        });
        backoffs.collect()
    }

    /// Resumes a backoff that started before the state was loaded.
    pub fn resume_backoff(&mut self, backoff: &RangeBackoff, now: MonotonicTime) {
        let first = backoff.first_offset.max(self.window.start());
        let last = backoff.last_offset.min(self.window.end() - 1);
        if first > last {
            return;
        }
        self.window.update(first, last, |run| {
            if let RecordState::Available { from } = &mut run.state {
                *from = Some(now + backoff.left);
            }
        });
    }

    /// Returns true while a member holds a record.
    #[must_use]
    pub fn has_locks(&self) -> bool {
        let mut runs = self.window.between(self.window.start(), self.window.end());
        runs.any(|(_, run)| matches!(run.state, RecordState::Acquired(_)))
    }

    /// Handles a member that has lost its connection. Returns true if any records were released.
    ///
    /// The member may still be processing its records, so with key ordering they stay locked until
    /// the locks expire.
    pub fn disconnect(&mut self, member: &str, now: MonotonicTime) -> bool {
        !self.limits.is_ordered && self.release(member, now)
    }

    /// Releases a member's records after it closes its session. Returns true if it held any.
    pub fn release(&mut self, member: &str, now: MonotonicTime) -> bool {
        let limits = self.limits;
        let start = self.window.start();
        let end = self.window.end();
        let blocked: Vec<(i64, i64)> = self
            .window
            .between(start, end)
            .filter(
                |(_, run)| matches!(&run.state, RecordState::Acquired(lock) if *lock.member == *member),
            )
            .map(|(first, run)| (first, run.last))
            .collect();
        for (first, last) in &blocked {
            self.end_deliveries(*first, *last, |run| match &mut run.state {
                // The pending acknowledgment's write determines the outcome.
                RecordState::Acquired(lock) if lock.outcome.is_some() => {
                    lock.until = None;
                    None
                }
                _ => Some(release_run(run, &limits, now)),
            });
        }
        self.is_due |= !blocked.is_empty();
        !blocked.is_empty()
    }
}
