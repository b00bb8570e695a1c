//! A cache of the positions of the most recent batches, for readers at the tail of the log.
use std::collections::VecDeque;

use crate::segment::LogPosition;

/// Maximum number of cached batches.
const BATCHES_MAX: usize = 64;

#[derive(Clone, Copy, Debug)]
struct RecentBatch {
    base_offset: i64,
    last_offset: i64,
    location: LogPosition,
}

/// Consecutive batches at the end of the active segment.
#[derive(Debug, Default)]
pub(super) struct RecentBatches(VecDeque<RecentBatch>);

impl RecentBatches {
    pub(super) fn push(&mut self, base_offset: i64, last_offset: i64, location: LogPosition) {
        if self.0.len() == BATCHES_MAX {
            self.0.pop_front();
        }
        self.0.push_back(RecentBatch { base_offset, last_offset, location });
    }

    pub(super) fn clear(&mut self) {
        self.0.clear();
    }

    /// Finds the first batch whose last offset is at least `offset`, if it is cached.
    pub(super) fn find(&self, offset: i64) -> Option<LogPosition> {
        if self.0.front()?.base_offset > offset {
            return None;
        }
        let index = self.0.partition_point(|batch| batch.last_offset < offset);
        self.0.get(index).map(|batch| batch.location)
    }
}
