//! The task that keeps one partition in object storage during one leader epoch.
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
use super::progress::{Extent, Phase, Progress};
use super::retries::Retries;
use crate::partition::{LedLog, Partition, StoreDuty};

/// Maximum number of bytes that a claim should upload while clients wait. A larger log is first
/// uploaded through snapshots.
const CLAIM_BYTES_MAX: u64 = 32 << 20;
/// Number of catch-up snapshots after which a partition claims the journal even if it has not
/// caught up with its producers.
const CATCH_UP_ROUNDS_MAX: usize = 20;
/// Maximum retry backoff.
const PAUSE_MAX: Duration = Duration::from_secs(3);
/// Maximum number of attempts at the final snapshot.
const FINAL_SNAPSHOT_ATTEMPTS_MAX: usize = 3;

/// The object storage task of one partition leader.
pub(super) struct LeaderTask {
    manager: Arc<LogStoreManager>,
    leadership: Leadership,
    duty: StoreDuty,
    log: Arc<LedLog>,
    leader: Leader<LedLog>,
    progress: Arc<Mutex<Progress>>,
    retries: Retries,
    jobs: Arc<LeaderJobs>,
    /// True if the controller has moved the partition here because it read a claim.
    is_failover: bool,
    /// True until it is known that the bucket has no snapshot of records that a restore from a
    /// backup discarded.
    may_have_discarded_snapshot: bool,
}

impl LeaderTask {
    pub fn new(
        manager: &Arc<LogStoreManager>,
        partition: &Arc<Partition>,
        duty: StoreDuty,
        metadata_offset: i64,
        is_failover: bool,
    ) -> Self {
        let leader_epoch = duty.leader_epoch;
        let log = Arc::new(LedLog::in_epoch(partition, leader_epoch));
        let leadership =
            Leadership { partition: partition.remote_id(), leader_epoch, metadata_offset };
        let mut leader =
            Leader::new(Arc::clone(&manager.journal), leadership.clone(), Arc::clone(&log));
        let phase = if partition.is_withheld() {
            Phase::TakingOver
        } else if duty.is_diskless {
            Phase::Switching
        } else {
            Phase::Snapshots
        };
        if phase == Phase::TakingOver {
            leader.expect_take_over();
        }
        if is_failover {
            leader.require_claim();
        }
        let jobs = Arc::new(LeaderJobs::new(&manager.remote.jobs));
        let progress =
            Progress { phase, as_of: Instant::now(), extent: Extent::default(), is_failing: false };
        let progress = Arc::new(Mutex::new(progress));
        let retries = Retries::new(PAUSE_MAX);
        Self {
            manager: Arc::clone(manager),
            leadership,
            duty,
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

    pub fn log(&self) -> Arc<LedLog> {
        Arc::clone(&self.log)
    }

    pub fn progress(&self) -> Arc<Mutex<Progress>> {
        Arc::clone(&self.progress)
    }

    /// Runs until the task is aborted or the broker shuts down.
    pub async fn run(mut self, mut is_ending: watch::Receiver<bool>) {
        let ending = async { drop(is_ending.wait_for(|is_ending| *is_ending).await) };
        tokio::select! {
            biased;
            () = ending => {}
            () = self.lead() => return,
        }
        if self.phase() == Phase::TakingOver || !self.duty.gets_snapshots {
            return;
        }
        self.retries = Retries::new(PAUSE_MAX);
        for _ in 0..FINAL_SNAPSHOT_ATTEMPTS_MAX {
            let Err(failure) = self.snapshot().await else { return };
            if matches!(failure, Error::Over) || !self.may_retry(failure).await {
                return;
            }
        }
    }

    /// Returns when nothing is left to do in this leader epoch.
    async fn lead(&mut self) {
        loop {
            let phase = self.phase();
            let outcome = match phase {
                Phase::TakingOver => self.take_over().await,
                Phase::Switching => self.switch().await,
                Phase::Snapshots if !self.duty.gets_snapshots => return,
                Phase::Snapshots | Phase::Diskless => self.round().await,
            };
            match outcome {
                Ok(()) => self.succeeded(phase),
                Err(failure) => {
                    if !self.may_retry(failure).await {
                        return;
                    }
                }
            }
        }
    }

    /// Recovers the log from object storage and starts serving the partition.
    async fn take_over(&mut self) -> Result<(), Error> {
        let manager = Arc::clone(&self.manager);
        let next = manager.claims.run(self.recover_log()).await?;
        self.log.serve()?;
        self.progress.lock().phase = next;
        let partition = &self.leadership.partition;
        let leader_epoch = self.duty.leader_epoch;
        let log_end = self.log.with_log(|log| log.log_end_offset());
        if next != Phase::Switching {
            tracing::info!(%partition, leader_epoch = leader_epoch.0, log_end, "partition taken over from the store");
        }
        Ok(())
    }

    async fn recover_log(&mut self) -> Result<Phase, Error> {
        if !self.duty.is_diskless {
            self.leader.recover().await?;
            return Ok(Phase::Snapshots);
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
            return Ok(Phase::Switching);
        }
        self.log.wait_for_journal(self.manager.uploads(self.leadership.partition.clone()))?;
        self.leader.take_over().await?;
        Ok(Phase::Diskless)
    }

    /// Claims the journal for a partition that is already serving. This happens when
    /// `ottla.diskless.enable` is turned on, and in each later leader epoch.
    async fn switch(&mut self) -> Result<(), Error> {
        if !self.log.waits_for_journal() {
            // This also verifies that object storage works before acknowledgments depend on it.
            for _ in 0..CATCH_UP_ROUNDS_MAX {
                if self.snapshot().await? <= CLAIM_BYTES_MAX {
                    break;
                }
            }
            self.log.wait_for_journal(self.manager.uploads(self.leadership.partition.clone()))?;
        }
        self.manager.claims.run(self.leader.claim()).await?;
        self.progress.lock().phase = Phase::Diskless;
        let partition = &self.leadership.partition;
        let leader_epoch = self.duty.leader_epoch;
        tracing::info!(%partition, leader_epoch = leader_epoch.0, "partition is diskless: all acknowledged records are in object storage");
        Ok(())
    }

    /// Writes a snapshot, and waits until the next one is due.
    async fn round(&mut self) -> Result<(), Error> {
        let begun = Instant::now();
        let mut intervals = self.manager.intervals.subscribe();
        let accounts = Arc::clone(&self.manager.remote.accounts);
        // Diskless snapshots count toward the copy quota but do not wait for it, because the
        // journal grows until they are written.
        if !self.duty.is_diskless && self.progress_now().lag(&self.log.partition).is_some() {
            let interval = intervals.borrow().snapshot;
            let _ = timeout(interval, accounts.copy_turn()).await;
        }
        self.snapshot().await?;
        self.succeeded(self.phase());
        loop {
            let due = begun + intervals.borrow_and_update().snapshot;
            tokio::select! {
                () = sleep_until(due) => return Ok(()),
                () = self.log.snapshot_wanted.notified() => return Ok(()),
                _ = intervals.changed() => {}
            }
        }
    }

    /// Writes a snapshot if anything has changed. Returns the number of bytes uploaded.
    async fn snapshot(&mut self) -> Result<u64, Error> {
        let as_of = Instant::now();
        let extent = self.log.with_log(Extent::of).ok_or(Error::Over)?;
        let mut bytes = 0;
        let mut needs_remote_segments = false;
        // A log that never had a record is restored without a snapshot.
        if self.duty.is_diskless
            || extent != Extent::default()
            || self.has_discarded_snapshot().await
        {
            let pool = match self.phase() {
                Phase::Diskless => &self.manager.diskless_snapshots,
                _ => &self.manager.snapshots,
            };
            let snapshot = pool.run(self.leader.snapshot()).await?;
            bytes = snapshot.bytes;
            needs_remote_segments = snapshot.needs_remote_segments;
            self.manager.remote.accounts.count_copied(bytes);
            let mut counts = self.manager.counts.lock();
            counts.snapshots += u64::from(snapshot.is_written);
            counts.snapshot_bytes += bytes;
        }
        if !needs_remote_segments {
            self.log.snapshot_has_all_records();
        }
        let mut progress = self.progress.lock();
        progress.as_of = as_of;
        progress.extent = extent;
        progress.is_failing = false;
        Ok(bytes)
    }

    /// Returns true if the snapshot of this empty log has records that a restore from a backup
    /// discarded. Such a snapshot either has this leader's epoch, or the controller has raised the
    /// epoch well above it. Any other snapshot is kept, because it may be the last copy of a lost
    /// log.
    async fn has_discarded_snapshot(&mut self) -> bool {
        if !self.may_have_discarded_snapshot {
            return false;
        }
        let describe = self.manager.store.describe(&self.leadership.partition);
        // After a failure, the next round checks again.
        let Ok(stored) = self.manager.snapshots.run(describe).await else { return false };
        let leader_epoch = self.duty.leader_epoch;
        self.may_have_discarded_snapshot = stored.is_some_and(|stored| {
            let distance = leader_epoch.0.saturating_sub(stored.leader_epoch.0);
            stored.log_end > 0 && (distance == 0 || distance >= LEADER_EPOCH_GAP)
        });
        self.may_have_discarded_snapshot
    }

    fn succeeded(&mut self, phase: Phase) {
        self.jobs.of(phase).succeeded(&self.leadership.partition);
        if self.retries.succeeded() {
            tracing::info!(partition = %self.leadership.partition, "object storage requests for a partition are succeeding again");
        }
    }

    /// Logs a failure and backs off. Returns false if this leader must stop writing.
    async fn may_retry(&mut self, failure: Error) -> bool {
        self.progress.lock().is_failing = true;
        let may_retry = self.note(&failure);
        if may_retry {
            self.retries.pause().await;
        }
        may_retry
    }

    fn note(&mut self, failure: &Error) -> bool {
        let partition = &self.leadership.partition;
        let phase = self.phase();
        let error = failure as &dyn std::error::Error;
        match failure {
            // The task is about to be replaced, or the log is offline.
            Error::Over => {}
            Error::Superseded { .. } => {
                if phase == Phase::TakingOver || self.log.waits_for_journal() {
                    self.log.fenced();
                } else {
                    self.jobs.of(phase).failed(partition, failure);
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
                self.manager.counts.lock().failed(phase);
                self.jobs.of(phase).failed(partition, other);
                match phase {
                    _ if !self.retries.is_warning_due() => {}
                    Phase::TakingOver => tracing::warn!(
                        %partition, error,
                        "cannot recover a partition from object storage, will retry: it is \
                         unavailable until then; hint: check object storage"
                    ),
                    Phase::Switching => {
                        tracing::warn!(%partition, error, "cannot claim the journal for a diskless partition yet, will retry");
                    }
                    Phase::Diskless | Phase::Snapshots => {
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

    fn phase(&self) -> Phase {
        self.progress_now().phase
    }

    fn progress_now(&self) -> Progress {
        *self.progress.lock()
    }
}
