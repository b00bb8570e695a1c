//! Tracks the progress of each partition's task and warns about stalled tasks.

use std::time::Duration;

use ottla_log::Log;
use tokio::time::Instant;

use super::LogStoreManager;
use crate::Partition;
use crate::replica_manager::StoredSize;

/// Time without progress, in addition to the snapshot interval, before a warning is logged. The
/// warning repeats at this interval.
const STALL_THRESHOLD: Duration = Duration::from_secs(5 * 60);

/// The phase of a leader's object storage task.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum StoragePhase {
    /// The partition is being recovered from object storage and is unavailable.
    Recovering,
    /// The partition is configured as diskless but has not claimed the journal in this leader
    /// epoch.
    Switching,
    /// The partition has claimed the journal.
    Diskless,
    /// The partition is not diskless.
    Snapshots,
}

/// The state of a task, for metrics and warnings.
#[derive(Clone, Copy, Debug)]
pub(super) struct StorageTaskProgress {
    pub phase: StoragePhase,
    /// When the snapshot was last up to date, or the task's start time if it never was.
    pub as_of: Instant,
    /// The committed records at that time.
    pub committed_range: CommittedRange,
    /// Set by a failure and cleared by the next snapshot.
    pub is_failing: bool,
    /// The size of the latest snapshot, or `None` before this leader's first snapshot.
    pub stored: Option<StoredSize>,
}

/// Start and end of a log's committed records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct CommittedRange {
    start: i64,
    end: i64,
}

impl CommittedRange {
    pub fn from_log(log: &mut Log) -> Self {
        Self { start: log.log_start_offset(), end: log.high_watermark() }
    }
}

impl StorageTaskProgress {
    /// Returns an upper bound on the age of changes that are not in a snapshot, or `None` if there
    /// are none.
    pub fn lag(&self, partition: &Partition) -> Option<Duration> {
        let has_changed = partition.with_log(CommittedRange::from_log)? != self.committed_range;
        has_changed.then(|| self.as_of.elapsed())
    }
}

impl LogStoreManager {
    /// Logs a rate-limited warning about partitions whose snapshot or failover is overdue.
    pub(super) fn warn_of_stalls(&self, warned_at: &mut Option<Instant>) {
        if warned_at.is_some_and(|at| at.elapsed() < STALL_THRESHOLD) {
            return;
        }
        let limit = STALL_THRESHOLD.saturating_add(self.intervals.borrow().snapshot);
        let mut stalled = self.partition_tasks.progress();
        stalled.retain(|(partition, progress)| {
            progress.as_of.elapsed() > limit
                && !partition.is_lock_stuck()
                && (progress.phase == StoragePhase::Recovering || progress.lag(partition).is_some())
        });
        let oldest = stalled.iter().min_by_key(|(_, progress)| progress.as_of);
        let Some((partition, progress)) = oldest else { return };
        *warned_at = Some(Instant::now());
        tracing::warn!(
            partitions = stalled.len(), topic = %partition.topic(), partition = partition.index(),
            seconds = progress.as_of.elapsed().as_secs(),
            "snapshots or failovers are not making progress: object storage lacks recent \
             changes, or diskless partitions are unavailable; hint: check object storage and \
             earlier warnings about this partition"
        );
    }
}
