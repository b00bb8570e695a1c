//! Progress reporting and cancellation for log recovery.
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

/// Tracks the recovery of one log at a time.
#[derive(Debug, Default)]
pub struct RecoveryProgress {
    remaining_segments: AtomicUsize,
    is_stopped: AtomicBool,
}

impl RecoveryProgress {
    /// Returns the number of segments left to scan in the current log.
    pub fn remaining_segments(&self) -> usize {
        self.remaining_segments.load(Ordering::Relaxed)
    }

    /// Cancels recovery before the next segment. The next startup recovers the log again.
    pub fn stop(&self) {
        self.is_stopped.store(true, Ordering::Relaxed);
    }

    /// Returns true if recovery has been canceled.
    pub fn is_stopped(&self) -> bool {
        self.is_stopped.load(Ordering::Relaxed)
    }

    pub(super) fn set_remaining(&self, segments: usize) {
        self.remaining_segments.store(segments, Ordering::Relaxed);
    }

    pub(super) fn on_segment_recovered(&self) {
        let less = |remaining: usize| Some(remaining.saturating_sub(1));
        // The closure always returns a value.
        let _ = self.remaining_segments.try_update(Ordering::Relaxed, Ordering::Relaxed, less);
    }
}
