//! The task that periodically copies and expires a tiered partition's segments for the duration of
//! a leader epoch.

use std::sync::Arc;
use std::time::Duration;

use ottla_supervision::{Job, JobKind};
use ottla_tiered::{Error, Leader, LockedLog, PartitionId, TieringStatus};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::{Instant, timeout};

use super::{RemoteLogManager, TieringTaskSpec};
use crate::partition::{Partition, ReplicaLog};
use crate::replica_manager::StoredSize;

/// Time without progress, in addition to the task interval, before a warning is logged. The warning
/// repeats at this interval.
const STALL_THRESHOLD: Duration = Duration::from_secs(5 * 60);

/// Longer than the default interval between rounds, so that a single failure is not listed.
const GRACE: Duration = Duration::from_secs(40);

const COPY: JobKind = JobKind {
    name: "remote-copy",
    summary: "Segments cannot be copied to object storage",
    hint: "They stay on the disk, which fills up. Check the bucket, the broker's credentials and the topic \
           __remote_log_metadata.",
    grace: GRACE,
};

const DELETE: JobKind = JobKind {
    name: "remote-delete",
    summary: "Remote segments cannot be deleted",
    hint: "Records stay in object storage beyond their retention. Check the bucket and the broker's permission to \
           delete objects.",
    grace: GRACE,
};

/// The state of a task, for metrics and warnings.
#[derive(Debug)]
pub(super) struct TieringProgress {
    /// A leader's gauges, and the time taken to compute them.
    pub status: (TieringStatus, Duration),
    /// The size of the remote segments, or `None` until a leader has measured them.
    pub stored: Option<StoredSize>,
    /// The last time a round succeeded or a segment was copied.
    pub progressed_at: Instant,
    /// The start of the last round that failed or left no segments to copy.
    pub last_round: Option<Instant>,
    warned_at: Instant,
    highest_remote_offset: Option<i64>,
}

impl TieringProgress {
    /// Returns the time since the last progress if a warning is due.
    pub fn stalled(&mut self, highest: Option<i64>, interval: Duration) -> Option<Duration> {
        let now = Instant::now();
        if std::mem::replace(&mut self.highest_remote_offset, highest) < highest {
            self.progressed_at = now;
        }
        let is_due =
            now - self.progressed_at.max(self.warned_at) > STALL_THRESHOLD.saturating_add(interval);
        is_due.then(|| {
            self.warned_at = now;
            now - self.progressed_at
        })
    }
}

/// A replica's periodic tiering task.
pub(super) struct TieringTask {
    remote: Arc<RemoteLogManager>,
    id: PartitionId,
    log: ReplicaLog,
    task_spec: TieringTaskSpec,
    pub progress: Arc<Mutex<TieringProgress>>,
    /// Starts the next round before its interval has passed.
    pub round_requested: Arc<Notify>,
    is_failing: bool,
    copy_job: Job,
    delete_job: Job,
}

impl TieringTask {
    pub fn new(
        remote: Arc<RemoteLogManager>,
        partition: &Arc<Partition>,
        task_spec: TieringTaskSpec,
    ) -> Self {
        let now = Instant::now();
        let progress = TieringProgress {
            status: Default::default(),
            stored: None,
            progressed_at: now,
            last_round: None,
            warned_at: now,
            highest_remote_offset: None,
        };
        Self {
            copy_job: remote.jobs.job(&COPY),
            delete_job: remote.jobs.job(&DELETE),
            remote,
            id: partition.remote_id(),
            log: ReplicaLog::in_epoch(partition, task_spec.leader_epoch),
            task_spec,
            progress: Arc::new(Mutex::new(progress)),
            round_requested: Arc::default(),
            is_failing: false,
        }
    }

    /// Runs rounds until the task is aborted.
    pub async fn run(mut self) {
        let storage = Arc::clone(&self.remote.storage);
        let mut leader = Leader::new(storage, self.id.clone(), self.task_spec.leader_epoch);
        loop {
            let started_at = Instant::now();
            let outcome = match self.task_spec {
                TieringTaskSpec { is_tiered: false, .. } => {
                    let deleted = self.delete_all(&mut leader).await;
                    self.report(&self.delete_job, deleted).map(|()| false)
                }
                TieringTaskSpec { is_leader: true, .. } => self.lead(&mut leader).await,
                _ => self.remote.storage.follow(&self.id, &self.log).await.map(|()| false),
            };
            let has_more = matches!(outcome, Ok(true));
            self.log_outcome(outcome.err());
            if !has_more {
                self.progress.lock().last_round = Some(started_at);
                let interval = self.remote.config.load().interval;
                let _ = timeout(interval, self.round_requested.notified()).await;
            }
        }
    }

    /// Copies and expires segments. Returns true if more segments may be ready.
    async fn lead(&self, leader: &mut Leader) -> Result<bool, Error> {
        // Bypass the pools, because local retention and ListOffsets wait for this step.
        if let Err(error) = leader.init_remote_offset(&self.log).await {
            return self.report(&self.copy_job, Err(error));
        }
        self.measure(leader);
        let copied = self.remote.copiers.run(leader.copy(&self.log)).await;
        let copied = self.report(&self.copy_job, copied);
        let expired = self.remote.expirers.run(leader.expire(&self.log)).await;
        let expired = self.report(&self.delete_job, expired);
        self.measure(leader);
        copied.and_then(|copied| expired.map(|()| copied.has_more))
    }

    /// Drops the remote records of a log whose tiering was disabled. The leader deletes the remote
    /// segments only after a snapshot contains all local records, because earlier snapshots rely on
    /// those segments.
    async fn delete_all(&self, leader: &mut Leader) -> Result<(), Error> {
        let forgotten =
            self.log.with_log(|log| log.tiering().is_none().then(|| log.forget_remote_records()));
        forgotten.flatten().ok_or(Error::Cancelled)??;
        if self.log.partition.awaits_full_snapshot() {
            self.log.partition.request_snapshot();
            return Ok(());
        }
        let catalog = self.remote.storage.catalog();
        catalog.loaded(&self.id).await;
        if self.task_spec.is_leader && catalog.segment_count(&self.id) > 0 {
            self.remote.expirers.run(leader.delete_disabled(&self.log)).await?;
        }
        Ok(())
    }

    /// Reports an outcome to the job monitor, and passes it on.
    fn report<T>(&self, job: &Job, outcome: Result<T, Error>) -> Result<T, Error> {
        if !matches!(outcome, Err(Error::Cancelled)) {
            job.report(&self.id, &outcome);
        }
        outcome
    }

    fn measure(&self, leader: &Leader) {
        let started_at = Instant::now();
        let Some(status) = leader.status(&self.log) else { return };
        let end = self.log.with_log(|log| log.highest_remote_offset().map_or(0, |last| last + 1));
        let mut progress = self.progress.lock();
        progress.status = (status, started_at.elapsed());
        progress.stored = end.map(|end| StoredSize { bytes: status.remote_bytes, end });
    }

    /// Logs the first failure in a streak, and the eventual recovery.
    fn log_outcome(&mut self, failure: Option<Error>) {
        let partition = &self.id;
        match failure {
            None => {
                self.progress.lock().progressed_at = Instant::now();
                if std::mem::take(&mut self.is_failing) {
                    tracing::info!(%partition, "remote storage works again for a partition");
                }
            }
            Some(Error::Cancelled) => {}
            Some(failure) => {
                self.log.report(&failure);
                let error = &failure as &dyn std::error::Error;
                if std::mem::replace(&mut self.is_failing, true) {
                    tracing::debug!(%partition, error, "still cannot copy or delete remote segments");
                } else {
                    tracing::warn!(%partition, error, "cannot copy or delete remote segments, will retry");
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::sleep;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn warning_is_due_once_a_period_while_nothing_is_copied() {
        let now = Instant::now();
        let interval = Duration::from_secs(30);
        let status = Default::default();
        let highest_remote_offset = Some(9);
        let mut progress = TieringProgress {
            status,
            stored: None,
            progressed_at: now,
            last_round: None,
            warned_at: now,
            highest_remote_offset,
        };
        let mut warnings = Vec::new();
        for minute in 1..=20 {
            sleep(Duration::from_secs(60)).await;
            let highest = Some(if minute < 14 { 9 } else { 19 });
            let stalled = progress.stalled(highest, interval);
            warnings.extend(stalled.map(|time| (minute, time.as_secs() / 60)));
        }
        assert_eq!(warnings, [(6, 6), (12, 12), (20, 6)]);
    }
}
