//! Waits for a shard's writes to be committed. No other module does this.

use std::sync::Arc;
use std::time::Duration;

use ottla_ids::LeaderEpoch;
use ottla_replicas::{Partition, Registration, Waiter, WakeCondition};
use ottla_time::MonotonicTime;
use ottla_wire::ErrorCode;

/// Watches the high watermark of a shard's partition.
pub(super) struct CommitWatcher {
    partition: Arc<Partition>,
    /// After a leader change, the high watermark no longer proves that this shard's writes are
    /// committed.
    leader_epoch: LeaderEpoch,
    waiter: Waiter,
    /// Set while the log has uncommitted records.
    registration: Option<Registration>,
    timeout: Option<Duration>,
    /// Log end offset, and the time by which it should be committed.
    due: Option<(i64, MonotonicTime)>,
}

/// Write progress.
pub(super) struct CommitProgress {
    /// High watermark.
    pub committed: i64,
    /// Responses waiting for records below this offset have timed out. The records may still be
    /// committed.
    pub overdue: Option<i64>,
}

impl CommitWatcher {
    pub(super) fn new(
        partition: Arc<Partition>,
        leader_epoch: LeaderEpoch,
        timeout: Option<Duration>,
    ) -> Self {
        Self {
            partition,
            leader_epoch,
            waiter: Waiter::for_commit(),
            registration: None,
            timeout,
            due: None,
        }
    }

    /// Reads the high watermark. If records are still uncommitted, registers to be woken when it
    /// advances.
    ///
    /// # Errors
    /// Fails if the log is closed or has failed, or if leadership has moved. Nothing more will be
    /// committed.
    pub(super) fn check(&mut self, now: MonotonicTime) -> Result<CommitProgress, ErrorCode> {
        let mut offsets = self.partition.offsets_led_since(self.leader_epoch)?;
        if offsets.high_watermark < offsets.log_end && self.registration.is_none() {
            let until = WakeCondition::Committed(offsets.high_watermark + 1);
            self.registration = Some(self.partition.waiters().register(&self.waiter, until));
            // A commit between the read and the registration would not have woken the waiter.
            offsets = self.partition.offsets_led_since(self.leader_epoch)?;
        }
        let committed = offsets.high_watermark;
        if committed >= offsets.log_end {
            self.registration = None;
            self.due = None;
            return Ok(CommitProgress { committed, overdue: None });
        }
        let overdue = match self.due {
            Some((end, at)) if at <= now => Some(end),
            _ => None,
        };
        if self.due.is_none() || overdue.is_some() {
            self.due = self.timeout.map(|timeout| (offsets.log_end, now.saturating_add(timeout)));
        }
        Ok(CommitProgress { committed, overdue })
    }

    /// Waits until the high watermark advances or the partition changes. If all records are
    /// committed, it never returns.
    pub(super) async fn advanced(&self) {
        match self.registration {
            Some(_) => self.waiter.woken().await,
            None => std::future::pending().await,
        }
    }

    /// Returns when the oldest uncommitted records time out.
    pub(super) fn deadline(&self) -> Option<MonotonicTime> {
        self.due.map(|(_, at)| at)
    }
}
