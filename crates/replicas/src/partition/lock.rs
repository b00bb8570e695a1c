//! The partition's lock, and the summary of its state that can be read without the lock.
//!
//! Releasing the lock publishes the summary, and ends the partition's watches if it has changed.
//! Code that changes a role or an offset therefore cannot forget to tell the fetch sessions.
//!
//! The lock is held during writes, so a slow disk can keep it for a long time. Work that serves many
//! partitions uses [`PartitionLock::lock_unless_stuck`], and returns to the partition when it is woken.
//! Such work does not queue for the lock, so queued writes leave it a turn before they continue.
//!
//! Retention, truncation and compaction take the lock once per bounded step. Some work holds it for
//! longer: the rewrite of unsynced segments after a sync has failed on a full disk, reads of
//! transaction indexes, one timestamp scan, and an append that completes a full truncation.

use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use ottla_ids::{LeaderEpoch, NodeId, PartitionEpoch};
use ottla_log::{Log, Offsets};
use ottla_supervision::panics::{CriticalGuard, CriticalMutex};
use ottla_wire::ErrorCode;
use ottla_world::worker;
use parking_lot::Mutex;

use super::Partition;
use super::leader_state::LeaderState;
use super::state::PartitionState;
use crate::waiters::{Waiter, Waiters, WakeCondition};

/// Time after which a held lock counts as stuck. An ordinary append takes microseconds.
const STUCK_AFTER: Duration = Duration::from_millis(10);

/// How long writes leave the lock to the work that has skipped the partition.
const TURN: Duration = Duration::from_millis(5);

/// How long the journal waits for one partition's lock, while the other partitions' records wait too.
const JOURNAL_WAIT_MAX: Duration = Duration::from_millis(250);

/// A partition's role and offsets. It includes everything that decides a fetch at the end of the
/// log, on the leader and on the follower, and takes constant time to compute.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Summary {
    pub leader: NodeId,
    pub leader_epoch: LeaderEpoch,
    pub partition_epoch: PartitionEpoch,
    pub is_serving_blocked: bool,
    /// True if this broker's replica is in the ISR.
    pub is_in_sync: bool,
    pub isr_len: usize,
    pub min_isr: usize,
    /// The number of followers that have fetched from this leader.
    pub followers: usize,
    /// The offsets, or the error for a log that is offline or closed.
    pub offsets: Result<Offsets, ErrorCode>,
    pub durable_end: Option<i64>,
    pub latest_epoch: Option<LeaderEpoch>,
    pub checkpointed_start: i64,
    pub log_start_needs_checkpoint: bool,
    pub is_disk_full: bool,
    /// True if `ottla.durability` or `flush.messages` makes acknowledgments depend on a flush.
    pub writes_wait_for_flush: bool,
}

impl Summary {
    fn new(state: &PartitionState, broker_id: NodeId) -> Self {
        let leadership = &state.leadership;
        let log = state.log.as_ref();
        Self {
            leader: leadership.assignment.leader,
            leader_epoch: leadership.leader_epoch(),
            partition_epoch: leadership.assignment.partition_epoch,
            is_serving_blocked: leadership.is_serving_blocked(),
            is_in_sync: leadership.is_in_sync(broker_id),
            isr_len: state.isr_len(),
            min_isr: state.min_isr(),
            followers: leadership.leader_state().map_or(0, LeaderState::follower_count),
            offsets: state.log().map(Log::offsets),
            durable_end: log.map(Log::durable_end),
            latest_epoch: log.and_then(Log::latest_epoch),
            checkpointed_start: state.checkpointed_start,
            log_start_needs_checkpoint: log.is_some_and(Log::log_start_needs_checkpoint),
            is_disk_full: log.is_some_and(Log::is_disk_full),
            writes_wait_for_flush: log
                .is_some_and(|log| log.waits_for_flush() || log.config().flush_messages < i64::MAX),
        }
    }
}

impl Partition {
    /// Returns the summary as of the last release of the lock, without waiting.
    ///
    /// A waiter can be woken before that release, so it must check its condition with
    /// [`Partition::current_summary`] instead.
    pub(crate) fn summary(&self) -> Summary {
        *self.state.summary.lock()
    }

    /// Like [`Partition::summary`], but includes a change in progress unless the lock is stuck.
    pub(crate) fn current_summary(&self) -> Summary {
        drop(self.state.lock_unless_stuck());
        self.summary()
    }

    /// Returns true if the lock is held for longer than an ordinary append takes.
    #[must_use]
    pub fn is_lock_stuck(&self) -> bool {
        self.state.lock_unless_stuck().is_none()
    }

    /// Waits while the lock is stuck, without occupying a thread. A request that blocked on the lock
    /// would keep its client from learning of a failover.
    ///
    /// # Errors
    /// Returns `NOT_LEADER_OR_FOLLOWER` if another broker takes over in the meantime.
    pub async fn ready_for_lookup(&self) -> Result<(), ErrorCode> {
        while self.is_lock_stuck() {
            let waiter = Waiter::for_commit();
            let _registration = self.waiters.register(&waiter, WakeCondition::Committed(i64::MAX));
            if self.is_replaced() {
                return Err(ErrorCode::NotLeaderOrFollower);
            }
            // Check again, because a release before the registration would not wake this waiter.
            if self.state.is_known_stuck() {
                waiter.woken().await;
            }
        }
        Ok(())
    }
}

/// The lock that guards a partition's state.
#[derive(Debug)]
pub(super) struct PartitionLock {
    state: CriticalMutex<PartitionState>,
    summary: Mutex<Summary>,
    /// True if a caller has given up waiting for the current holder.
    is_stuck: AtomicBool,
    /// True if a write holds the lock, or waits for the current holder.
    has_writer: AtomicBool,
    /// True if a caller has skipped the partition, and has not had its turn yet.
    is_turn_due: AtomicBool,
    /// True if the next release must wake the journal.
    has_delayed_journal: AtomicBool,
    waiters: Arc<Waiters>,
    broker_id: NodeId,
}

impl PartitionLock {
    pub(super) fn new(state: PartitionState, broker_id: NodeId, waiters: Arc<Waiters>) -> Self {
        Self {
            summary: Mutex::new(Summary::new(&state, broker_id)),
            state: CriticalMutex::new(state),
            is_stuck: AtomicBool::new(false),
            has_writer: AtomicBool::new(false),
            is_turn_due: AtomicBool::new(false),
            has_delayed_journal: AtomicBool::new(false),
            waiters,
            broker_id,
        }
    }

    /// Waits for the lock. During a long wait, another thread runs the runtime's other tasks.
    pub(super) fn lock(&self) -> PartitionGuard<'_> {
        self.wait_briefly()
            .unwrap_or_else(|| self.guard(worker::block_in_place(|| self.state.lock())))
    }

    /// Like [`PartitionLock::lock`], for an append. Only the wait of an append can be a stall.
    pub(super) fn lock_for_write(&self) -> PartitionGuard<'_> {
        crate::woken_fetch::share();
        #[allow(clippy::disallowed_methods, reason = "simulated locks never contend")]
        self.lock_after_turn(|| worker::block_in_place(|| std::thread::sleep(TURN)))
    }

    /// Waits for the lock. If a turn is due, first leaves the lock free during `pause`.
    fn lock_after_turn(&self, mut pause: impl FnMut()) -> PartitionGuard<'_> {
        loop {
            self.announce_writer();
            let guard = self.lock();
            if !self.is_turn_due.load(Ordering::Relaxed) {
                self.announce_writer();
                return guard;
            }
            drop(guard);
            pause();
            self.is_turn_due.store(false, Ordering::Relaxed);
        }
    }

    /// Records that a write waits until the lock is next released.
    pub(super) fn announce_writer(&self) {
        self.has_writer.store(true, Ordering::Relaxed);
    }

    pub(super) fn has_writer(&self) -> bool {
        self.has_writer.load(Ordering::Relaxed)
    }

    /// Returns true if a caller has given up on the current holder, whose release wakes all waiters.
    pub(super) fn is_known_stuck(&self) -> bool {
        self.is_stuck.load(Ordering::Acquire)
    }

    /// Waits for the lock until a deadline.
    pub(super) fn try_lock_until(&self, deadline: Instant) -> Option<PartitionGuard<'_>> {
        self.state.try_lock_until(deadline).map(|state| self.guard(state))
    }

    /// Waits briefly for the lock, or not at all if it is known to be stuck. If this returns `None`,
    /// the release of the lock wakes all waiters and ends all watches.
    pub(super) fn lock_unless_stuck(&self) -> Option<PartitionGuard<'_>> {
        let guard = self.wait_briefly();
        if guard.is_none() {
            self.is_turn_due.store(true, Ordering::Relaxed);
        }
        guard
    }

    /// Waits for a slow holder, but only once for a holder that hangs. If this returns `None`, the
    /// release of the lock wakes the journal.
    pub(super) fn lock_for_journal(&self) -> Option<PartitionGuard<'_>> {
        self.lock_unless_stuck().or_else(|| {
            if self.has_delayed_journal.swap(true, Ordering::AcqRel) {
                return None;
            }
            self.state.try_lock_for(JOURNAL_WAIT_MAX).map(|state| self.guard(state))
        })
    }

    fn wait_briefly(&self) -> Option<PartitionGuard<'_>> {
        if !self.is_stuck.load(Ordering::Relaxed)
            && let Some(state) = self.state.try_lock_for(STUCK_AFTER)
        {
            return Some(self.guard(state));
        }
        // Both sides swap the flag, so either the holder sees it or this attempt sees the release.
        self.is_stuck.swap(true, Ordering::AcqRel);
        self.state.try_lock().map(|state| self.guard(state))
    }

    fn guard<'a>(&'a self, state: CriticalGuard<'a, PartitionState>) -> PartitionGuard<'a> {
        PartitionGuard { lock: self, state: Some(state), may_have_changed: false }
    }

    /// Stores the summary of `state`. Returns true if it has changed.
    fn publish(&self, state: &PartitionState) -> bool {
        let summary = Summary::new(state, self.broker_id);
        std::mem::replace(&mut *self.summary.lock(), summary) != summary
    }
}

/// The guard for a locked partition.
#[derive(Debug)]
#[must_use]
pub(super) struct PartitionGuard<'a> {
    lock: &'a PartitionLock,
    /// `None` only while the guard is dropped.
    state: Option<CriticalGuard<'a, PartitionState>>,
    may_have_changed: bool,
}

impl Deref for PartitionGuard<'_> {
    type Target = PartitionState;

    fn deref(&self) -> &PartitionState {
        self.state.as_ref().expect("the lock is held until the guard is dropped")
    }
}

impl DerefMut for PartitionGuard<'_> {
    fn deref_mut(&mut self) -> &mut PartitionState {
        self.may_have_changed = true;
        self.state.as_mut().expect("the lock is held until the guard is dropped")
    }
}

impl Drop for PartitionGuard<'_> {
    fn drop(&mut self) {
        let has_changed = self.may_have_changed && self.lock.publish(self);
        self.lock.has_writer.store(false, Ordering::Relaxed);
        if self.lock.has_delayed_journal.swap(false, Ordering::AcqRel) {
            self.stored.request_upload(0);
        }
        self.state = None;
        if self.lock.is_stuck.swap(false, Ordering::AcqRel) {
            self.lock.waiters.changed();
        } else if has_changed {
            self.lock.waiters.watchers().changed();
        }
    }
}

#[cfg(test)]
mod tests {
    use crate::fixture::Fixture;

    #[tokio::test]
    async fn write_leaves_one_turn_to_a_reader_that_has_skipped_the_partition() {
        let mut fixture = Fixture::new();
        fixture.create("t", 1, &[]);
        let partition = fixture.partition("t", 0);
        let reads_before_write = || {
            let mut reads = Vec::new();
            drop(partition.state.lock_after_turn(|| reads.push(!partition.is_lock_stuck())));
            reads
        };
        partition.with_log(|_| assert!(partition.is_lock_stuck()));
        assert_eq!(reads_before_write(), [true]);
        assert!(reads_before_write().is_empty(), "no reader has skipped the partition since");
    }
}
