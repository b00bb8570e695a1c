//! Shows a persistent query's watermark, the partition that holds it back, and its late rows.
//!
//! Each task of the main stage receives the heartbeats of all source partitions, so it can name a
//! partition that another server reads. A task stores its watermark and its number of late rows, and
//! shows them only once they are committed. Neither therefore decreases after a crash or a move.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use ottla_streams_core::Result;

use super::Steps;
use super::operator::State;
use super::progress::Progress;
use super::state::Counter;

/// The state keys of two counters in the stage's own namespace.
const WATERMARK_KEY: [u8; 3] = [0, 0, 1];
const LATE_ROWS_KEY: [u8; 3] = [0, 0, 2];
const REFRESH_INTERVAL_MS: i64 = 200;
/// An idle partition that has not confirmed its silence for this long counts as a holder.
const CONFIRMATION_TIMEOUT_MS: i64 = 10_000;

/// Reads the status of a query's stateful tasks in this process. Clones share their state.
#[derive(Clone, Default)]
pub struct QueryMonitor {
    /// The number of stateful tasks on all servers. Zero unless it is a standard query with state.
    pub task_count: i32,
    /// Whether the query has a watermark. Otherwise its tasks have no status.
    pub uses_watermark: bool,
    /// The highest number of repartition topics that a row passes, counting each time.
    pub shuffle_depth: usize,
    /// The compacted topic in which the tasks count their failed rows, if rows can fail. Whoever runs
    /// the query must create it.
    pub failure_topic: Option<String>,
    /// Set for a view that advances from cut to cut.
    pub steps: Option<Steps>,
    tasks: Arc<Mutex<BTreeMap<i32, Weak<TaskStatus>>>>,
}

/// The event-time status of a stateful task.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskStatus {
    /// The lowest watermark of the task's operators at the last commit, if it is after the epoch.
    pub watermark: Option<i64>,
    /// The number of late rows up to the last commit.
    pub late_rows: i64,
    /// The source partition that the watermark is waiting for.
    pub holder: Option<Holder>,
}

/// A source partition that holds a watermark back.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Holder {
    /// The source topic.
    pub topic: String,
    /// The partition of that topic.
    pub partition: i32,
    /// Why the watermark waits for the partition.
    pub reason: HoldReason,
    /// The wall-clock time as of which the partition's last heartbeat is known to be valid.
    pub reported_at: Option<i64>,
}

/// Why a partition holds a watermark back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HoldReason {
    /// No heartbeat has arrived since the task started.
    NotReported,
    /// The query has read no record from the partition, which is not idle, or from any other.
    NoRecords,
    /// The partition has the lowest watermark of those that are not idle.
    Lowest,
    /// The partition was idle, but may now have records that cannot be read.
    Unconfirmed,
    /// All partitions are idle, and this partition has the highest watermark.
    AllIdle,
}

/// A sender's last heartbeat.
#[derive(Clone, Copy)]
pub(super) struct Heartbeat {
    pub progress: Progress,
    pub sent_at: i64,
}

/// A source partition that feeds a watermark.
pub(super) struct SourcePartition<'a> {
    pub topic: &'a str,
    pub partition: i32,
    pub heartbeat: Option<Heartbeat>,
}

/// Maintains a task's status. The status disappears when the task is dropped.
pub(super) struct StatusTracker {
    monitor: QueryMonitor,
    status: Arc<TaskStatus>,
    watermark: Counter,
    late_rows: Counter,
    refreshed_at: Option<i64>,
}

impl QueryMonitor {
    pub(super) fn new(task_count: i32, uses_watermark: bool) -> Self {
        Self { task_count, uses_watermark, ..Self::default() }
    }

    /// Returns the status of the task for this partition, if the task is running in this process.
    pub fn task(&self, partition: i32) -> Option<Arc<TaskStatus>> {
        self.lock().get(&partition)?.upgrade()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<i32, Weak<TaskStatus>>> {
        self.tasks.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Holder {
    pub(super) fn find(sources: &[SourcePartition<'_>], delay_ms: i64) -> Option<Self> {
        let holder = |source: &SourcePartition<'_>, reason| Self {
            topic: source.topic.to_owned(),
            partition: source.partition,
            reason,
            reported_at: source.heartbeat.map(|heartbeat| heartbeat.sent_at),
        };
        let mut parts = Vec::new();
        let mut known_at = i64::MIN;
        let mut now = i64::MIN;
        for source in sources {
            // A sender that defers its first rows has no watermark yet.
            let heartbeat = source.heartbeat.filter(|last| last.progress.watermark > i64::MIN);
            let Some(Heartbeat { progress, sent_at }) = heartbeat else {
                return Some(holder(source, HoldReason::NotReported));
            };
            known_at = known_at.max(progress.known_at);
            now = now.max(sent_at);
            parts.push((source, progress));
        }
        let is_empty = |part: &Progress| part.watermark.saturating_add(delay_ms) < 0;
        let required_at = known_at.min(now.saturating_sub(CONFIRMATION_TIMEOUT_MS));
        let awaited =
            parts.iter().filter(|(_, part)| !part.is_idle || part.complete_at < required_at);
        let Some((source, lowest)) = awaited.min_by_key(|(_, part)| part.watermark) else {
            let (source, highest) = parts.iter().max_by_key(|(_, part)| part.watermark)?;
            let reason =
                if is_empty(highest) { HoldReason::NoRecords } else { HoldReason::AllIdle };
            return Some(holder(source, reason));
        };
        let reason = if lowest.is_idle {
            HoldReason::Unconfirmed
        } else if is_empty(lowest) {
            HoldReason::NoRecords
        } else {
            HoldReason::Lowest
        };
        Some(holder(source, reason))
    }
}

impl StatusTracker {
    pub fn new(monitor: QueryMonitor) -> Self {
        Self {
            monitor,
            status: Arc::default(),
            watermark: Counter::new(&WATERMARK_KEY),
            late_rows: Counter::new(&LATE_ROWS_KEY),
            refreshed_at: None,
        }
    }

    /// Adds the watermark and the new late rows to a commit.
    pub fn save(&mut self, watermark: i64, late_rows: i64, state: &mut dyn State) -> Result<()> {
        let total = self.late_rows.get(state)?.saturating_add(late_rows);
        self.late_rows.raise(state, total)?;
        self.late_rows.save(state)?;
        self.watermark.raise(state, watermark)?;
        self.watermark.save(state)
    }

    /// Publishes the status if it is due. Must not be called during a commit.
    pub fn refresh(
        &mut self,
        partition: i32,
        now: i64,
        holder: impl FnOnce() -> Option<Holder>,
        state: &mut dyn State,
    ) -> Result<()> {
        if self.refreshed_at.is_some_and(|last| (last..last + REFRESH_INTERVAL_MS).contains(&now)) {
            return Ok(());
        }
        self.refreshed_at = Some(now);
        let status = Arc::new(TaskStatus {
            watermark: Some(self.watermark.get(state)?).filter(|watermark| *watermark > 0),
            late_rows: self.late_rows.get(state)?,
            holder: holder(),
        });
        self.monitor.lock().insert(partition, Arc::downgrade(&status));
        self.status = status;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::executor::testing::TestContext;

    const NOW: i64 = 100_000;

    fn holder(parts: [Option<Progress>; 2]) -> (i32, HoldReason) {
        let sources = (0..).zip(parts).map(|(partition, progress)| SourcePartition {
            topic: "s",
            partition,
            heartbeat: progress.map(|progress| Heartbeat { progress, sent_at: NOW }),
        });
        let holder = Holder::find(&sources.collect::<Vec<_>>(), 1000).expect("there are sources");
        (holder.partition, holder.reason)
    }

    #[test]
    fn the_holder_is_the_lowest_partition_that_is_awaited() {
        let high =
            Progress { watermark: 900, complete_at: NOW - 50, known_at: NOW, ..Progress::START };
        let low = Progress { watermark: -1000, ..high };
        let idle = Progress { is_idle: true, ..low };
        for (other, expected) in [
            (None, (1, HoldReason::NotReported)),
            (Some(Progress { watermark: -1001, ..low }), (1, HoldReason::NoRecords)),
            (Some(low), (1, HoldReason::Lowest)),
            (Some(idle), (0, HoldReason::Lowest)),
            (Some(Progress { complete_at: 0, ..idle }), (1, HoldReason::Unconfirmed)),
        ] {
            assert_eq!(holder([Some(high), other]), expected);
        }
        let all_idle = [Some(Progress { is_idle: true, ..high }), Some(idle)];
        assert_eq!(holder(all_idle), (0, HoldReason::AllIdle));
        let empty = Some(Progress { watermark: -1001, ..idle });
        assert_eq!(holder([empty; 2]).1, HoldReason::NoRecords);
    }

    #[test]
    fn a_new_task_continues_the_status_of_a_dropped_task() {
        let monitor = QueryMonitor::new(1, true);
        let mut state = TestContext::default();
        for (watermark, late_rows) in [(500, 2), (i64::MIN, 4)] {
            assert_eq!(monitor.task(0), None);
            let mut tracker = StatusTracker::new(monitor.clone());
            tracker.save(watermark, 2, &mut state).expect("saved");
            tracker.refresh(0, NOW, || None, &mut state).expect("refreshed");
            let expected = TaskStatus { watermark: Some(500), late_rows, holder: None };
            assert_eq!(monitor.task(0).as_deref(), Some(&expected));
        }
    }
}
