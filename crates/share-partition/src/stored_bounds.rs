//! Tracks what a leader knows about the share coordinator's state, in order to detect that it was
//! replaced.
//!
//! Resetting offsets or deleting a group replaces the persisted state without notifying the leader.
//! The state epoch does not always reveal this, because a group that is recreated with the same
//! name restarts its epochs. However, writes never lower the start offset or remove a batch after
//! it, so any state outside these bounds must have been replaced.

use crate::storage::{NO_START_OFFSET, StateWrite, StoredWindow};

/// Bounds on the persisted state. They are not exact, because a write that failed may still have
/// been applied.
#[derive(Clone, Copy, Debug)]
pub(crate) struct StoredBounds {
    /// The start offset from the last successful write, or else the loaded one.
    start_min: i64,
    /// The highest start offset that was loaded or sent.
    start_max: i64,
    /// The first offset past everything known to be stored.
    end: i64,
    /// The offset from which the group's lag is computed: the start offset plus the number of
    /// finished records after it. A read does not return that number, so after a load this is the
    /// first unfinished offset.
    progress: i64,
}

impl StoredBounds {
    /// The bounds of a share partition without a stored start offset.
    pub const EMPTY: Self = Self {
        start_min: NO_START_OFFSET,
        start_max: NO_START_OFFSET,
        end: NO_START_OFFSET,
        progress: NO_START_OFFSET,
    };

    /// The bounds for a freshly loaded state.
    pub fn loaded(start_offset: i64, end: i64, progress: i64) -> Self {
        Self { start_min: start_offset, start_max: start_offset, end, progress }
    }

    /// Records that a write has been sent, and returns the bounds that apply if it succeeds.
    pub fn send(&mut self, write: &StateWrite) -> Self {
        assert!(write.start_offset >= self.start_max, "the start offset never decreases");
        self.start_max = write.start_offset;
        let end = write.batches.last().map_or(write.start_offset, |last| last.last_offset + 1);
        Self::loaded(write.start_offset, self.end.max(end), write.start_offset + write.delivered)
    }

    pub fn has_start(&self) -> bool {
        self.start_min != NO_START_OFFSET
    }

    pub fn progress(&self) -> i64 {
        self.progress
    }

    pub fn contains(&self, stored: &StoredWindow) -> bool {
        (self.start_min..=self.start_max).contains(&stored.start_offset) && stored.end() >= self.end
    }
}
