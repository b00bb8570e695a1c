//! Allows only one compaction of a log at a time, and none once the log is being closed or removed.

use ottla_world::worker::WorkerRef;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// A log's compaction lock.
#[derive(Debug, Default)]
pub(super) struct CleaningLock {
    state: Mutex<State>,
    ended: Notify,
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
