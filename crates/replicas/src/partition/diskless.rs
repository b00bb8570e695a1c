//! Connects a partition to object storage: failover, journal progress and fencing.
//!
//! A new leader whose log may be missing acknowledged records has the role `TakingOver`. It rejects
//! reads and writes, and runs no retention or compaction, until its task has recovered the log and
//! calls `serve`. The leader epoch starts at the log end offset at that point, so it follows all
//! recovered records.
//!
//! While the partition is diskless, the high watermark and all acknowledgments are capped at the
//! offset that the journal reports as uploaded. If the journal finds a fence from a newer leader,
//! the role becomes `Fenced` and pending requests fail, even though the local metadata still names
//! this broker as the leader.
//!
//! Background tasks reach the partition through `LeaderLogHandle`, which checks the leader epoch under the
//! partition's lock. A task from an earlier epoch therefore cannot modify the log or acknowledge
//! records.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_diskless::{Error, JournaledOffsets, LeaderLog, LockedLog};
use ottla_ids::LeaderEpoch;
use ottla_log::{EmptiedMarker, Log, LogSteps};
use ottla_tiered::StepLock;
use tokio::sync::Notify;

use super::Partition;
use super::leadership::Role;
use super::lock::PartitionGuard;
use super::state::PartitionState;
use super::storage_state::{JournalProgress, Phase, StorageTaskSpec};
use crate::object_storage::UploadHandle;
use crate::waiters::{Waiter, WakeCondition};

/// How long produce requests wait instead of being rejected, measured from the start of a failover.
/// Most failovers finish within this time, and a slow failover must not block the other partitions
/// on a connection.
const FAILOVER_WAIT_MAX: Duration = Duration::from_secs(2);

impl Partition {
    /// Returns true if this broker is the leader but cannot serve the partition, because it is
    /// recovering from object storage or has been fenced. Also true during a mirror's truncation.
    #[must_use]
    pub fn is_serving_blocked(&self) -> bool {
        self.is_serving_blocked.load(Ordering::Acquire)
    }

    /// Returns true if the metadata names this broker as the leader but object storage shows a
    /// newer leader.
    pub(crate) fn is_fenced(&self) -> bool {
        self.is_serving_blocked() && matches!(self.state.lock().leadership.role, Role::Fenced)
    }

    /// Waits until [`Partition::is_serving_blocked`] is false.
    pub async fn serving_unblocked(&self) {
        while self.is_serving_blocked() {
            let waiter = Waiter::for_commit();
            let _registration = self.waiters.register(&waiter, WakeCondition::Committed(i64::MAX));
            // Check again, because a change before the registration would not wake this waiter.
            if self.is_serving_blocked() {
                waiter.woken().await;
            }
        }
    }

    /// Returns how much longer a producer should wait for a failover to complete.
    #[must_use]
    pub fn remaining_failover_wait(&self) -> Duration {
        let Role::Recovering(started_at) = self.state.lock().leadership.role else {
            return Duration::ZERO;
        };
        (started_at + FAILOVER_WAIT_MAX).duration_since(self.cluster.now())
    }

    /// Like [`Partition::with_log`], but also returns `None` during a failover. Used for work that
    /// deletes records.
    pub(crate) fn with_recovered_log<T>(&self, work: impl FnOnce(&mut Log) -> T) -> Option<T> {
        let mut state = self.state.lock();
        let PartitionState { log, leadership, stored, .. } = &mut *state;
        let log = log.as_mut().filter(|_| !leadership.is_serving_blocked())?;
        let log_start = log.log_start_offset();
        let outcome = work(log);
        if log.log_start_offset() > log_start {
            stored.request_upload(0);
        }
        self.mark_if_emptied_as_leader(&mut state);
        Some(outcome)
    }

    /// Writes the emptied marker if this broker is the serving leader and all records are deleted.
    pub(super) fn mark_if_emptied_as_leader(&self, state: &mut PartitionState) {
        if let (Role::Leader(_), Some(log)) = (&state.leadership.role, &state.log) {
            let log_start = log.log_start_offset();
            self.mark_if_emptied(state, log_start);
        }
    }

    /// Writes the emptied marker if the log is empty at `leader_start`, the current leader's log
    /// start offset. This applies to every topic, because a claim outlives diskless mode.
    ///
    /// A failure does not stop the log: deletion must work on a full disk, and a failover without
    /// the marker loses no records.
    pub(super) fn mark_if_emptied(&self, state: &mut PartitionState, leader_start: i64) {
        let PartitionState { log: Some(log), leadership, stored, .. } = state else { return };
        let marker =
            EmptiedMarker { leader_epoch: leadership.leader_epoch(), log_start: leader_start };
        if log.log_end_offset() != leader_start
            || !log.is_emptied()
            || stored.checked_emptied_marker == Some(marker)
            || !self.cluster.has_store()
        {
            return;
        }
        let written = log.read_emptied_marker().and_then(|known| match known {
            Some(known) if known == marker => Ok(()),
            // Ordinary topics do not pay for a sync in each leader epoch.
            Some(known) if known.log_start == leader_start && !stored.has_been_diskless => Ok(()),
            _ => log.write_emptied_marker(marker),
        });
        match written {
            Ok(()) => {}
            // The next check retries.
            Err(error) if error.is_disk_full() => return,
            Err(error) => tracing::warn!(%error, "cannot write the marker of an emptied log"),
        }
        stored.checked_emptied_marker = Some(marker);
    }

    /// Records that the log has just been created.
    pub(crate) fn mark_log_new(&self) {
        self.state.lock().stored.is_new = true;
    }

    /// Returns the object storage work that this replica is currently responsible for.
    pub(crate) fn storage_task_spec(&self) -> Option<StorageTaskSpec> {
        let state = self.state.lock();
        let is_fenced = matches!(state.leadership.role, Role::Fenced);
        state.stored.task_spec().filter(|_| state.log.is_some() && !is_fenced)
    }

    /// Returns true if the topic is configured as diskless.
    pub(crate) fn is_configured_diskless(&self) -> bool {
        self.state.lock().stored.settings.is_diskless
    }

    /// Returns the offset up to which records are in the journal, or `None` if acknowledgments do
    /// not wait for the journal.
    pub(crate) fn journaled_end_offset(&self) -> Option<i64> {
        self.state.lock().stored.journaling().map(|journaling| journaling.end)
    }

    /// Returns the number of bytes waiting to be uploaded to the journal.
    pub(crate) fn unjournaled_bytes(&self) -> u64 {
        self.state.lock().stored.unjournaled_bytes()
    }

    /// Publishes a role change to readers that do not take the lock.
    pub(super) fn publish_role(&self, state: &PartitionState) {
        assert!(
            !(matches!(state.leadership.role, Role::Leader(_)) && state.stored.needs_recovery),
            "a leader serves only a log that has every record in object storage"
        );
        self.is_serving_blocked.store(state.leadership.is_serving_blocked(), Ordering::Release);
    }
}

impl PartitionState {
    /// Ensures that a crash leaves a prefix of the log if the rest can be restored from object
    /// storage or another replica. Both only append, so they cannot fill a gap.
    pub(super) fn enable_prefix_guarantee_if_needed(&mut self) {
        let is_diskless = self.stored.settings.is_diskless || self.stored.needs_recovery;
        let is_replicated = self.leadership.assignment.replicas.len() > 1;
        if let Some(log) = self.log.as_mut().filter(|_| is_diskless || is_replicated) {
            log.enable_prefix_guarantee();
        }
    }

    /// Checks once whether an earlier process left this log waiting for recovery.
    pub(super) fn load_restore_marker(&mut self) -> Result<(), ottla_log::Error> {
        if let (Some(log), None) = (&self.log, self.stored.has_restore_marker) {
            let is_marked = log.has_restore_marker()?;
            self.stored.has_restore_marker = Some(is_marked);
            self.stored.is_new |= is_marked;
        }
        Ok(())
    }

    /// Keeps a restore marker for as long as the log may need recovery from object storage. A
    /// diskless partition needs none, because it recovers after every restart.
    ///
    /// # Errors
    /// Fails if the marker cannot be created, which takes the log offline.
    pub(super) fn update_restore_marker(&mut self) -> Result<(), ottla_log::Error> {
        let Self { log: Some(log), stored, .. } = self else { return Ok(()) };
        let is_needed = !stored.settings.is_diskless && (stored.is_new || stored.needs_recovery);
        if !is_needed {
            self.remove_restore_marker();
        } else if stored.has_restore_marker == Some(false) {
            log.create_restore_marker()?;
            stored.has_restore_marker = Some(true);
        }
        Ok(())
    }

    /// Removes the restore marker. A leftover marker only causes another comparison with object
    /// storage.
    fn remove_restore_marker(&mut self) {
        if let (Some(log), Some(true)) = (&self.log, self.stored.has_restore_marker) {
            match log.remove_restore_marker() {
                Ok(()) => self.stored.has_restore_marker = Some(false),
                Err(error) => tracing::warn!(%error, "cannot remove a log's restore marker"),
            }
        }
    }
}

/// A handle to a partition's log that is valid from the start of one of this broker's leader epochs
/// until the next leader is elected.
#[derive(Debug)]
pub(crate) struct LeaderLogHandle {
    pub partition: Arc<Partition>,
    leader_epoch: LeaderEpoch,
    /// Notified when the journal needs a snapshot.
    pub snapshot_requested: Notify,
}

impl LeaderLogHandle {
    pub fn in_epoch(partition: &Arc<Partition>, leader_epoch: LeaderEpoch) -> Self {
        Self { partition: Arc::clone(partition), leader_epoch, snapshot_requested: Notify::new() }
    }

    /// Returns true if acknowledgments wait for the journal.
    pub fn waits_for_journal(&self) -> bool {
        self.state().is_ok_and(|state| state.stored.journaling().is_some())
    }

    /// Makes acknowledgments wait for the journal from now on.
    ///
    /// # Errors
    /// Returns `Over` if the leader epoch has ended or diskless mode has been disabled.
    pub fn enable_journaling(&self, uploads: UploadHandle) -> Result<(), Error> {
        let mut state = self.state()?;
        let PartitionState { log, stored, .. } = &mut *state;
        if let Phase::Leading(led) = stored.phase {
            let log =
                log.as_ref().filter(|_| stored.settings.is_diskless).ok_or(Error::Cancelled)?;
            // A failover may truncate the log, even below its high watermark.
            let (log_start, end) = if stored.needs_recovery {
                (0, 0)
            } else {
                (log.log_start_offset(), log.high_watermark())
            };
            let journaling =
                JournalProgress { end, log_start, recovered_end: 0, unjournaled_bytes: 0, uploads };
            stored.phase = Phase::Journaling(led, Box::new(journaling));
        }
        Ok(())
    }

    /// Records that the newly committed snapshot depends on no remote segments.
    pub fn mark_snapshot_full(&self) {
        if let Ok(mut state) = self.state() {
            let is_untiered = state.log.as_ref().is_some_and(|log| log.tiering().is_none());
            state.stored.set_has_full_snapshot(is_untiered);
        }
    }

    /// Completes the failover and starts the leader epoch at the current log end offset.
    ///
    /// # Errors
    /// Returns `Over` if the failover is no longer in progress or the log has failed.
    pub fn complete_failover(&self) -> Result<(), Error> {
        let partition = &self.partition;
        let mut state = self.state()?;
        if !matches!(state.leadership.role, Role::Recovering(_)) {
            return Err(Error::Cancelled);
        }
        if let Err(error) = partition.make_leader(&mut state) {
            drop(state);
            partition.on_failure(&error);
            return Err(Error::Cancelled);
        }
        state.stored.on_recovered();
        state.remove_restore_marker();
        partition.publish_role(&state);
        partition.confirm_isr(&mut state);
        partition.wake_follower_fetches(&state);
        let is_flush_due = state.is_flush_due();
        drop(state);
        if is_flush_due {
            partition.request_flush();
        }
        partition.on_durable_end_moved(u64::MAX);
        partition.waiters.changed();
        partition.cluster.reconcile_storage_tasks();
        Ok(())
    }

    fn state(&self) -> Result<PartitionGuard<'_>, Error> {
        let state = self.partition.state.lock();
        if state.stored.led_epoch().is_some_and(|led| led.leader_epoch == self.leader_epoch) {
            Ok(state)
        } else {
            Err(Error::Cancelled)
        }
    }
}

impl LockedLog for LeaderLogHandle {
    fn with_log<T>(&self, work: impl FnOnce(&mut Log) -> T) -> Option<T> {
        let mut state = self.state().ok()?;
        let log = state.log.as_mut().filter(|log| !log.is_offline() || log.is_disk_full())?;
        let log_start = log.log_start_offset();
        let outcome = work(log);
        // A rebuild can lower the log start offset, and a restart would apply the old checkpoint.
        if log.log_start_offset() < log_start {
            self.partition.cluster.notify_log_start_raised();
        }
        Some(outcome)
    }

    fn with_open_log<T>(&self, work: impl FnOnce(&mut Log) -> T) -> Option<T> {
        self.partition.with_log(work)
    }
}

impl LeaderLog for LeaderLogHandle {
    fn on_journaled(&self, stored: JournaledOffsets) {
        let partition = &self.partition;
        let Ok(mut state) = self.state() else { return };
        let PartitionState { log: Some(log), stored: known, .. } = &mut *state else { return };
        let Phase::Journaling(_, journaling) = &mut known.phase else { return };
        let start_has_moved = stored.log_start > journaling.log_start;
        journaling.advance(stored);
        let end = journaling.end;
        let missed = journaling.unjournaled_bytes;
        journaling.unjournaled_bytes = if end < log.log_end_offset() {
            // The count is used only for backpressure. The next upload will report a read error.
            log.bytes_from(end).unwrap_or(missed)
        } else {
            0
        };
        if start_has_moved {
            partition.wake_deletions(&state);
        }
        drop(state);
        partition.on_durable_end_moved(u64::MAX);
        // With acks=1 the high watermark may still wait for followers.
        partition.waiters.committed(end);
    }

    fn on_fenced(&self) {
        let partition = &self.partition;
        let Ok(mut state) = self.state() else { return };
        if !matches!(state.leadership.role, Role::Leader(_) | Role::Recovering(_)) {
            return;
        }
        state.leadership.role = Role::Fenced;
        state.stored.needs_recovery = true;
        partition.publish_role(&state);
        drop(state);
        tracing::warn!(
            topic = %partition.topic(), partition = partition.index(), leader_epoch = self.leader_epoch.0,
            "a newer leader has fenced a diskless partition in object storage: this broker no \
             longer serves it; hint: if the metadata does not show a new leader soon, check \
             the connection to the controller and that no other cluster uses the bucket; after \
             a restore from a backup, the controller's log explains how the partition recovers"
        );
        partition.waiters.changed();
        partition.cluster.reconcile_storage_tasks();
    }

    fn with_log_unless_hung<T>(&self, work: impl FnOnce(&mut Log) -> T) -> Option<T> {
        let mut state = self.partition.state.lock_for_journal()?;
        state.stored.led_epoch().filter(|led| led.leader_epoch == self.leader_epoch)?;
        state.log.as_mut().filter(|log| !log.is_offline() || log.is_disk_full()).map(work)
    }

    fn deliver(self: Arc<Self>, report: impl FnOnce(&Self) + Send + 'static) {
        // Tasks do not pile up, because the journal has nothing to report on a log that it skips.
        tokio::spawn(async move { report(&self) });
    }

    fn request_snapshot(&self) {
        self.snapshot_requested.notify_one();
    }

    fn flush(&self, now_ms: i64) -> Result<(), Error> {
        match LogSteps::new(&mut StepLock(self)).flush(now_ms) {
            Err(ottla_log::Error::Stopped { .. }) => Err(Error::Cancelled),
            flushed => Ok(flushed?),
        }
    }
}
