//! The state of a partition's task, and the warning about tasks that get nowhere.

use std::time::Duration;

use ottla_log::Log;
use tokio::time::Instant;

use super::LogStoreManager;
use crate::Partition;

/// Time without progress, beyond the interval of the snapshots, after which a warning is logged and repeated.
const STALL: Duration = Duration::from_secs(5 * 60);

/// The stage that a leader has reached with the store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// Serves nothing yet.
    TakingOver,
    /// Is to be diskless, and has not claimed the journal in this leader epoch.
    Switching,
    /// Has claimed the journal.
    Diskless,
    /// Is not diskless.
    Snapshots,
}

/// The state of a task, for metrics and warnings.
#[derive(Clone, Copy, Debug)]
pub(super) struct Progress {
    pub phase: Phase,
    /// The last time at which the snapshots had all of the log, or the beginning of the task.
    pub as_of: Instant,
    /// The committed records at that time.
    pub extent: Extent,
    /// True from a failure until the next snapshot.
    pub is_failing: bool,
}

/// Start and end of a log's committed records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Extent {
    start: i64,
    end: i64,
}

impl Extent {
    pub fn of(log: &mut Log) -> Self {
        Self { start: log.log_start_offset(), end: log.high_watermark() }
    }
}

impl Progress {
    /// The greatest age that a change may have which the snapshots lack; `None` without one.
    pub fn lag(&self, partition: &Partition) -> Option<Duration> {
        let has_changed = partition.with_log(Extent::of)? != self.extent;
        has_changed.then(|| self.as_of.elapsed())
    }
}

impl LogStoreManager {
    /// Warns of partitions whose snapshots or take-over are overdue, unless it has done so a short while ago.
    pub(super) fn warn_of_stalls(&self, warned_at: &mut Option<Instant>) {
        if warned_at.is_some_and(|at| at.elapsed() < STALL) {
            return;
        }
        let limit = STALL.saturating_add(self.intervals.borrow().snapshot);
        let mut stalled = self.duties.progress();
        stalled.retain(|(partition, progress)| {
            progress.as_of.elapsed() > limit
                && (progress.phase == Phase::TakingOver || progress.lag(partition).is_some())
        });
        let oldest = stalled.iter().min_by_key(|(_, progress)| progress.as_of);
        let Some((partition, progress)) = oldest else { return };
        *warned_at = Some(Instant::now());
        tracing::warn!(
            partitions = stalled.len(), topic = %partition.topic(), partition = partition.index(),
            seconds = progress.as_of.elapsed().as_secs(),
            "snapshots or take-overs make no progress: the store lacks recent changes, or diskless partitions are not served; \
             hint: check the store, and earlier warnings about this partition"
        );
    }
}
