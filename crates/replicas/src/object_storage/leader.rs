//! The task that keeps a partition in object storage for the duration of a leader epoch.
//!
//! A new leader whose log may be missing acknowledged records starts in `TakingOver`. It fences the
//! previous leader, recovers the missing records from object storage, and serves nothing until that
//! is done. A diskless leader whose log is already complete starts in `Switching`. It keeps serving
//! while snapshots upload the bulk of the log, then makes acknowledgments wait for the journal, and
//! only then writes its claim. This order ensures that a claim never exists while records can be
//! acknowledged without being in object storage.
//!
//! After that, the task writes periodic snapshots and a final snapshot at shutdown. Failures are
//! retried, unless object storage shows a newer leader.

use std::sync::Arc;
use std::time::Duration;

use ottla_diskless::{Error, LEADER_EPOCH_GAP, Leader, LeaderLog, Leadership, LockedLog};
use ottla_ids::LeaderEpoch;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::{Instant, sleep_until, timeout};

use super::LogStoreManager;
use super::jobs::LeaderJobs;
use super::progress::{CommittedRange, StoragePhase, StorageTaskProgress};
use super::retries::Retries;
use crate::partition::{LeaderLogHandle, Partition, StorageTaskSpec};
use crate::replica_manager::StoredSize;

/// Maximum number of bytes that a claim should upload while clients wait. A larger log is first
/// uploaded through snapshots.
const CLAIM_BYTES_MAX: u64 = 32 << 20;
/// Number of catch-up snapshots after which a partition claims the journal even if it has not
/// caught up with its producers.
const CATCH_UP_ROUNDS_MAX: usize = 20;
/// Maximum retry backoff.
const BACKOFF_MAX: Duration = Duration::from_secs(3);
/// Maximum number of attempts at the final snapshot.
const FINAL_SNAPSHOT_ATTEMPTS_MAX: usize = 3;

/// A partition leader's object storage task.
pub(super) struct LeaderTask {
    manager: Arc<LogStoreManager>,
    leadership: Leadership,
    task_spec: StorageTaskSpec,
    log: Arc<LeaderLogHandle>,
    leader: Leader<LeaderLogHandle>,
    progress: Arc<Mutex<StorageTaskProgress>>,
    retries: Retries,
    jobs: Arc<LeaderJobs>,
    /// True if the controller has moved the partition here because it read a claim.
    is_failover: bool,
    /// True as long as the bucket might still hold a snapshot of records discarded by a restore
    /// from backup.
    may_have_discarded_snapshot: bool,
}

impl LeaderTask {
    pub fn new(
        manager: &Arc<LogStoreManager>,
        partition: &Arc<Partition>,
        task_spec: StorageTaskSpec,
        metadata_offset: i64,
        is_failover: bool,
    ) -> Self {
        let leader_epoch = task_spec.leader_epoch;
        let log = Arc::new(LeaderLogHandle::in_epoch(partition, leader_epoch));
        let leadership =
            Leadership { partition: partition.remote_id(), leader_epoch, metadata_offset };
        let mut leader =
            Leader::new(Arc::clone(&manager.journal), leadership.clone(), Arc::clone(&log));
        let phase = if partition.is_serving_blocked() {
            StoragePhase::Recovering
        } else if task_spec.is_diskless {
            StoragePhase::Switching
        } else {
            StoragePhase::Snapshots
        };
        if phase == StoragePhase::Recovering {
            leader.register_failover();
        }
        if is_failover {
            leader.require_claim();
        }
        let jobs = Arc::new(LeaderJobs::new(&manager.remote.jobs));
        let progress = StorageTaskProgress {
            phase,
            as_of: Instant::now(),
            committed_range: CommittedRange::default(),
            is_failing: false,
            stored: None,
        };
        let progress = Arc::new(Mutex::new(progress));
        let retries = Retries::new(BACKOFF_MAX);
        Self {
            manager: Arc::clone(manager),
            leadership,
            task_spec,
            log,
            leader,
            progress,
            retries,
            jobs,
            is_failover,
            may_have_discarded_snapshot: leader_epoch > LeaderEpoch(0),
        }
    }

    /// Returns the task's jobs. Their failures stay listed while the result is held, even after the
    /// task has exited.
    pub fn jobs(&self) -> Arc<LeaderJobs> {
        Arc::clone(&self.jobs)
    }

    pub fn log(&self) -> Arc<LeaderLogHandle> {
        Arc::clone(&self.log)
    }

    pub fn progress(&self) -> Arc<Mutex<StorageTaskProgress>> {
        Arc::clone(&self.progress)
    }

    /// Runs until the task is aborted or the broker shuts down.
    pub async fn run(mut self, mut is_shutting_down: watch::Receiver<bool>) {
        let ending =
            async { drop(is_shutting_down.wait_for(|is_shutting_down| *is_shutting_down).await) };
        tokio::select! {
            biased;
            () = ending => {}
            () = self.lead() => return,
        }
        if self.phase() == StoragePhase::Recovering || !self.task_spec.snapshots_enabled {
            return;
        }
        self.retries = Retries::new(BACKOFF_MAX);
        for _ in 0..FINAL_SNAPSHOT_ATTEMPTS_MAX {
            let Err(failure) = self.snapshot().await else { return };
            if matches!(failure, Error::Cancelled) || !self.may_retry(failure).await {
                return;
            }
        }
    }

    /// Returns when nothing is left to do in this leader epoch.
    async fn lead(&mut self) {
        loop {
            let phase = self.phase();
            let outcome = match phase {
                StoragePhase::Recovering => self.fail_over().await,
                StoragePhase::Switching => self.switch_to_diskless().await,
                StoragePhase::Snapshots if !self.task_spec.snapshots_enabled => return,
                StoragePhase::Snapshots | StoragePhase::Diskless => self.round().await,
            };
            match outcome {
                Ok(()) => self.on_success(phase),
                Err(failure) => {
                    if !self.may_retry(failure).await {
                        return;
                    }
                }
            }
        }
    }

    /// Recovers the log from object storage and starts serving the partition.
    async fn fail_over(&mut self) -> Result<(), Error> {
        let manager = Arc::clone(&self.manager);
        let next = manager.claims.run(self.recover_log()).await?;
        self.log.complete_failover()?;
        self.progress.lock().phase = next;
        let partition = &self.leadership.partition;
        let leader_epoch = self.task_spec.leader_epoch;
        let log_end = self.log.with_log(|log| log.log_end_offset());
        if next != StoragePhase::Switching {
            tracing::info!(%partition, leader_epoch = leader_epoch.0, log_end, "partition taken over from the store");
        }
        Ok(())
    }

    async fn recover_log(&mut self) -> Result<StoragePhase, Error> {
        if !self.task_spec.is_diskless {
            self.leader.recover().await?;
            return Ok(StoragePhase::Snapshots);
        }
        // Without a claim, no leader has completed the switch to diskless, so the local disks have
        // all records. Clients should not have to wait for the whole log to be uploaded.
        if self.is_large()
            && !self.is_failover
            && !self.log.waits_for_journal()
            && self.manager.store.claimed_epoch(&self.leadership.partition).await?.is_none()
        {
            // Replace the `Leader`, because one that expects a failover keeps journal indexes in
            // memory.
            let journal = Arc::clone(&self.manager.journal);
            let log = Arc::clone(&self.log);
            self.leader = Leader::new(journal, self.leadership.clone(), log);
            return Ok(StoragePhase::Switching);
        }
        self.log.enable_journaling(self.manager.uploads(self.leadership.partition.clone()))?;
        self.leader.fail_over().await?;
        Ok(StoragePhase::Diskless)
    }

    /// Claims the journal for a partition that is already serving. This happens when
    /// `ottla.diskless.enable` is turned on, and in each later leader epoch.
    async fn switch_to_diskless(&mut self) -> Result<(), Error> {
        if !self.log.waits_for_journal() {
            // This also verifies that object storage works before acknowledgments depend on it.
            for _ in 0..CATCH_UP_ROUNDS_MAX {
                if self.snapshot().await? <= CLAIM_BYTES_MAX {
                    break;
                }
            }
            self.log.enable_journaling(self.manager.uploads(self.leadership.partition.clone()))?;
        }
        self.manager.claims.run(self.leader.claim()).await?;
        self.progress.lock().phase = StoragePhase::Diskless;
        let partition = &self.leadership.partition;
        let leader_epoch = self.task_spec.leader_epoch;
        tracing::info!(%partition, leader_epoch = leader_epoch.0, "partition is diskless: all acknowledged records are in object storage");
        Ok(())
    }

    /// Writes a snapshot, and waits until the next one is due.
    async fn round(&mut self) -> Result<(), Error> {
        let started_at = Instant::now();
        let mut intervals = self.manager.intervals.subscribe();
        let accounts = Arc::clone(&self.manager.remote.accounting);
        // Diskless snapshots count toward the copy quota but do not wait for it, because the
        // journal grows until they are written.
        if !self.task_spec.is_diskless && self.progress_now().lag(&self.log.partition).is_some() {
            let interval = intervals.borrow().snapshot;
            let _ = timeout(interval, accounts.wait_for_copy_quota()).await;
        }
        self.snapshot().await?;
        self.on_success(self.phase());
        loop {
            let due = started_at + intervals.borrow_and_update().snapshot;
            tokio::select! {
                () = sleep_until(due) => return Ok(()),
                () = self.log.snapshot_requested.notified() => return Ok(()),
                _ = intervals.changed() => {}
            }
        }
    }

    /// Writes a snapshot if anything has changed. Returns the number of bytes uploaded.
    async fn snapshot(&mut self) -> Result<u64, Error> {
        let as_of = Instant::now();
        let committed_range =
            self.log.with_log(CommittedRange::from_log).ok_or(Error::Cancelled)?;
        let mut bytes = 0;
        let mut stored = StoredSize::default();
        let mut needs_remote_segments = false;
        // A log that has never held a record can be restored without a snapshot.
        if self.task_spec.is_diskless
            || committed_range != CommittedRange::default()
            || self.has_discarded_snapshot().await
        {
            let pool = match self.phase() {
                StoragePhase::Diskless => &self.manager.diskless_snapshots,
                _ => &self.manager.snapshots,
            };
            let snapshot = pool.run(self.leader.snapshot()).await?;
            bytes = snapshot.bytes;
            stored = StoredSize { bytes: snapshot.stored_bytes, end: snapshot.end };
            needs_remote_segments = snapshot.needs_remote_segments;
            self.manager.remote.accounting.count_copied(bytes);
            let mut counts = self.manager.counts.lock();
            counts.snapshots += u64::from(snapshot.is_written);
            counts.snapshot_bytes += bytes;
        }
        if !needs_remote_segments {
            self.log.mark_snapshot_full();
        }
        let mut progress = self.progress.lock();
        progress.as_of = as_of;
        progress.committed_range = committed_range;
        progress.is_failing = false;
        progress.stored = Some(stored);
        Ok(bytes)
    }

    /// Returns true if this empty log's snapshot contains records discarded by a restore from
    /// backup. Either such a snapshot has this leader's epoch, or the controller has raised the
    /// epoch well above the snapshot's. Any other snapshot is kept, because it may be the last copy
    /// of a lost log.
    async fn has_discarded_snapshot(&mut self) -> bool {
        if !self.may_have_discarded_snapshot {
            return false;
        }
        let describe = self.manager.store.describe(&self.leadership.partition);
        // After a failure, the next round checks again.
        let Ok(stored) = self.manager.snapshots.run(describe).await else { return false };
        let leader_epoch = self.task_spec.leader_epoch;
        self.may_have_discarded_snapshot = stored.is_some_and(|stored| {
            let distance = leader_epoch.0.saturating_sub(stored.leader_epoch.0);
            stored.log_end > 0 && (distance == 0 || distance >= LEADER_EPOCH_GAP)
        });
        self.may_have_discarded_snapshot
    }

    fn on_success(&mut self, phase: StoragePhase) {
        self.jobs.for_phase(phase).succeeded(&self.leadership.partition);
        if self.retries.on_success() {
            tracing::info!(partition = %self.leadership.partition, "object storage requests for a partition are succeeding again");
        }
    }

    /// Logs a failure and backs off. Returns false if this leader must stop writing.
    async fn may_retry(&mut self, failure: Error) -> bool {
        self.progress.lock().is_failing = true;
        let may_retry = self.record_failure(&failure);
        if may_retry {
            self.retries.back_off().await;
        }
        may_retry
    }

    fn record_failure(&mut self, failure: &Error) -> bool {
        let partition = &self.leadership.partition;
        let phase = self.phase();
        let error = failure as &dyn std::error::Error;
        match failure {
            // The task is about to be replaced, or the log is offline.
            Error::Cancelled => {}
            Error::Superseded { .. } => {
                if phase == StoragePhase::Recovering || self.log.waits_for_journal() {
                    self.log.on_fenced();
                } else {
                    self.jobs.for_phase(phase).failed(partition, failure);
                    tracing::warn!(
                        %partition, error,
                        "no more snapshots in this leader epoch: object storage has a snapshot \
                         from a newer leader; hint: if the metadata does not show a new leader \
                         soon, check that no other cluster uses the bucket"
                    );
                }
                return false;
            }
            other => {
                if let Error::Log(error) = other {
                    self.log.partition.report(error);
                }
                self.manager.counts.lock().on_failure(phase);
                self.jobs.for_phase(phase).failed(partition, other);
                match phase {
                    _ if !self.retries.is_warning_due() => {}
                    StoragePhase::Recovering => tracing::warn!(
                        %partition, error,
                        "cannot recover a partition from object storage, will retry: it is \
                         unavailable until then; hint: check object storage"
                    ),
                    StoragePhase::Switching => {
                        tracing::warn!(%partition, error, "cannot claim the journal for a diskless partition yet, will retry");
                    }
                    StoragePhase::Diskless | StoragePhase::Snapshots => {
                        tracing::warn!(%partition, error, "cannot write a snapshot, will retry");
                    }
                }
            }
        }
        true
    }

    fn is_large(&self) -> bool {
        self.log.with_log(|log| log.size() > CLAIM_BYTES_MAX) == Some(true)
    }

    fn phase(&self) -> StoragePhase {
        self.progress_now().phase
    }

    fn progress_now(&self) -> StorageTaskProgress {
        *self.progress.lock()
    }
}
