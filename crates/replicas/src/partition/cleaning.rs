//! Allows only one compaction of a log at a time, and none once the log is being closed or removed.

use parking_lot::{Condvar, Mutex};

/// A log's compaction lock.
#[derive(Debug, Default)]
pub(super) struct CleaningLock {
    state: Mutex<State>,
    ended: Condvar,
}

#[derive(Debug, Default)]
struct State {
    is_running: bool,
    /// True once the log is being closed or removed, after which no compaction may begin.
    is_cancelled: bool,
}

/// A guard that grants the exclusive right to compact a log.
#[derive(Debug)]
pub(crate) struct CleaningGuard<'a>(&'a CleaningLock);

impl CleaningLock {
    pub(super) fn try_acquire(&self) -> Option<CleaningGuard<'_>> {
        let mut state = self.state.lock();
        if state.is_running || state.is_cancelled {
            return None;
        }
        state.is_running = true;
        Some(CleaningGuard(self))
    }

    pub(super) fn is_running(&self) -> bool {
        self.state.lock().is_running
    }

    /// Prevents further compactions and waits for the current compaction to stop.
    pub(super) fn cancel_and_wait(&self) {
        let mut state = self.state.lock();
        state.is_cancelled = true;
        while state.is_running {
            self.ended.wait(&mut state);
        }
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
        self.0.state.lock().is_running = false;
        self.0.ended.notify_all();
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicBool, Ordering};

    use super::*;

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
