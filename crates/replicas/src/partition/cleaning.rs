//! Allows only one compaction of a log at a time, and none once the log is being closed or removed.
//! Also gives the cleaner its view of the partition.

use ottla_ids::PartitionEpoch;
use ottla_world::worker::WorkerRef;
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use super::Partition;
use crate::cleaner::{CleaningView, DeletionHold, ReplicaProgress};

/// A log's compaction lock.
#[derive(Debug, Default)]
pub(super) struct CleaningLock {
    state: Mutex<State>,
    ended: Notify,
    hold: Mutex<DeletionHold>,
    checked_in: Mutex<Option<PartitionEpoch>>,
}

#[derive(Debug, Default)]
struct State {
    holder: Option<WorkerRef>,
    /// True once the log is being closed or removed, after which no compaction may begin.
    is_cancelled: bool,
}

/// A guard that grants the exclusive right to compact a log.
#[derive(Debug)]
pub(crate) struct CleaningGuard<'a>(&'a CleaningLock);

impl Partition {
    /// Returns false if the cleaner has no work here, or would have to wait for the disk.
    pub(crate) fn may_need_cleaning(&self) -> bool {
        let Some(state) = self.state.lock_unless_stuck() else { return false };
        state.log().is_ok_and(|log| {
            log.config().cleanup_policy.compact
                && (log.has_dirty_segments() || self.holds_deletions())
        })
    }

    /// Returns `None` if the replica has no assignment yet, is offline or is waiting for its disk.
    pub(crate) fn cleaning_view(&self) -> Option<CleaningView> {
        let state = self.state.lock_unless_stuck()?;
        let own = self.identity.broker_id;
        let assignment = &state.leadership.assignment;
        let replicas = || assignment.replicas.iter().copied();
        let progress = ReplicaProgress {
            key: self.key(),
            partition_epoch: assignment.partition_epoch,
            offset: state.log().ok()?.deletions_applied_to(),
        };
        assignment.replicas.contains(&own).then(|| CleaningView {
            progress,
            others: replicas().filter(|replica| *replica != own).collect(),
            out_of_sync: replicas().find(|replica| !assignment.isr.contains(replica)),
        })
    }

    /// Returns true if the last compaction had to keep expired tombstones or markers.
    pub(crate) fn holds_deletions(&self) -> bool {
        self.deletion_hold().held_to.is_some()
    }

    /// Asks the current compaction to stop, and prevents further ones. Returns true if none is running.
    pub(crate) fn cancel_cleaning(&self) -> bool {
        let mut state = self.cleaning.state.lock();
        state.is_cancelled = true;
        state.holder.is_none()
    }

    /// Returns true once the log is being closed or removed.
    pub(super) fn is_closing(&self) -> bool {
        self.cleaning.state.lock().is_cancelled
    }

    /// Records that the log had missed no deletion as of a partition epoch.
    pub(crate) fn mark_checked(&self, epoch: PartitionEpoch) {
        *self.cleaning.checked_in.lock() = Some(epoch);
    }

    /// Returns true if [`Partition::mark_checked`] was called with this or a later epoch.
    pub(crate) fn is_checked_since(&self, epoch: PartitionEpoch) -> bool {
        *self.cleaning.checked_in.lock() >= Some(epoch)
    }

    pub(crate) fn deletion_hold(&self) -> MutexGuard<'_, DeletionHold> {
        self.cleaning.hold.lock()
    }
}

impl CleaningLock {
    pub(super) fn try_acquire(&self) -> Option<CleaningGuard<'_>> {
        let mut state = self.state.lock();
        if state.holder.is_some() || state.is_cancelled {
            return None;
        }
        state.holder = Some(WorkerRef::current());
        Some(CleaningGuard(self))
    }

    /// Waits for the lock. Returns `None` only if the log is being closed or removed.
    pub(super) async fn acquire(&self) -> Option<CleaningGuard<'_>> {
        loop {
            let ended = self.ended.notified();
            let guard = self.try_acquire();
            if guard.is_some() || self.state.lock().is_cancelled {
                return guard;
            }
            ended.await;
        }
    }

    pub(super) fn is_available(&self) -> bool {
        let state = self.state.lock();
        state.holder.is_none() && !state.is_cancelled
    }

    /// Prevents further compactions and waits for the current compaction to stop.
    pub(super) fn cancel_and_wait(&self) {
        let mut state = self.state.lock();
        state.is_cancelled = true;
        let Some(holder) = state.holder.clone() else { return };
        let ended = self.ended.notified();
        drop(state);
        holder.wait_for(ended);
    }
}

impl CleaningGuard<'_> {
    /// Returns true if the compaction should stop because the log is being closed or removed.
    pub(crate) fn is_cancelled(&self) -> bool {
        self.0.state.lock().is_cancelled
    }
}

impl Drop for CleaningGuard<'_> {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.holder = None;
        // Notify under the lock, so that this cannot end a wait for the next holder.
        self.0.ended.notify_waiters();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    use ottla_world::worker::{block_on, run_in_parallel};

    use super::*;

    #[test]
    fn a_waiter_gets_the_lock_however_its_wait_overlaps_a_release() {
        let cleaning = CleaningLock::default();
        let contend = || {
            for _ in 0..10_000 {
                assert!(block_on(cleaning.acquire()).is_some());
            }
        };
        run_in_parallel("contender", 2, &contend);
        cleaning.cancel_and_wait();
        assert!(block_on(cleaning.acquire()).is_none());
    }

    #[test]
    fn one_compaction_runs_at_a_time_and_none_after_the_end() {
        let cleaning = Arc::new(CleaningLock::default());
        let cleaning_guard = cleaning.try_acquire().expect("no compaction is running");
        assert!(cleaning.try_acquire().is_none());
        let ended = Arc::new(AtomicBool::new(false));
        std::thread::scope(|scope| {
            let other = Arc::clone(&cleaning);
            let flag = Arc::clone(&ended);
            scope.spawn(move || {
                other.cancel_and_wait();
                flag.store(true, Ordering::Release);
            });
            while !cleaning_guard.is_cancelled() {
                std::thread::yield_now();
            }
            assert!(
                !ended.load(Ordering::Acquire),
                "ending should wait for the running compaction"
            );
            drop(cleaning_guard);
        });
        assert!(ended.load(Ordering::Acquire));
        assert!(cleaning.try_acquire().is_none());
    }
}
