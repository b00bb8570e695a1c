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
//! Background tasks reach the partition through `LedLog`, which checks the leader epoch under the
//! partition's lock. A task from an earlier epoch therefore cannot modify the log or acknowledge
//! records.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_diskless::{Error, Journaled, LeaderLog, LockedLog};
use ottla_ids::LeaderEpoch;
use ottla_log::Log;
use ottla_supervision::panics::CriticalGuard;
use tokio::sync::Notify;

use super::Partition;
use super::leadership::Role;
use super::settings::SnapshotSettings;
use super::state::State;
use super::stored::{Journaling, StoreDuty};
use crate::object_storage::Uploads;
use crate::waiters::{Until, Waiter};

/// How long after the start of a failover produce requests wait instead of being rejected. Most
/// failovers finish within this time, and a slow failover must not block the other partitions on a
/// connection.
const FAILOVER_WAIT_MAX: Duration = Duration::from_secs(2);

impl Partition {
    /// Returns true if this broker is the leader but cannot serve the partition, because it is
    /// recovering from object storage or has been fenced.
    #[must_use]
    pub fn is_withheld(&self) -> bool {
        self.is_withheld.load(Ordering::Acquire)
    }

    /// Returns true if the metadata names this broker as the leader but object storage shows a
    /// newer leader.
    pub(crate) fn is_fenced(&self) -> bool {
        self.is_withheld() && matches!(self.state.lock().leadership.role, Role::Fenced)
    }

    /// Waits until [`Partition::is_withheld`] is false.
    pub async fn released(&self) {
        while self.is_withheld() {
            let waiter = Waiter::for_commit();
            let _joined = self.waiters.join(&waiter, Until::Committed(i64::MAX));
            // Check again, because a change before the registration would not wake this waiter.
            if self.is_withheld() {
                waiter.woken().await;
            }
        }
    }

    /// Returns how much longer a producer should wait for a failover to complete.
    #[must_use]
    pub fn remaining_failover_wait(&self) -> Duration {
        let Role::TakingOver(begun) = self.state.lock().leadership.role else {
            return Duration::ZERO;
        };
        (begun + FAILOVER_WAIT_MAX).duration_since(self.cluster.now())
    }

    /// Like [`Partition::with_log`], but also returns `None` during a failover. Used for work that
    /// deletes records.
    pub(crate) fn with_whole_log<T>(&self, work: impl FnOnce(&mut Log) -> T) -> Option<T> {
        let mut state = self.state.lock();
        let State { log, leadership, stored, .. } = &mut *state;
        let log = log.as_mut().filter(|_| !leadership.is_withheld())?;
        let log_start = log.log_start_offset();
        let outcome = work(log);
        if log.log_start_offset() > log_start {
            stored.changed(0);
        }
        Some(outcome)
    }

    /// Applies the topic's settings for snapshots and the journal.
    pub(crate) fn set_snapshot_settings(&self, keys: SnapshotSettings) {
        let mut state = self.state.lock();
        // The previous process may have exited after a failover but before the cleaner noticed it.
        state.stored.is_rebuilt |= keys.is_diskless && !state.stored.keys.is_diskless;
        state.stored.keys = keys;
        state.keep_whole_if_diskless();
    }

    /// Records that the log has just been created.
    pub(crate) fn log_is_new(&self) {
        self.state.lock().stored.is_new = true;
    }

    /// Returns the object storage work that this replica is currently responsible for.
    pub(crate) fn store_duty(&self) -> Option<StoreDuty> {
        let state = self.state.lock();
        let is_fenced = matches!(state.leadership.role, Role::Fenced);
        state.stored.duty().filter(|_| state.log.is_some() && !is_fenced)
    }

    /// Returns and clears the flag that a failover may have replaced committed records with less
    /// compacted records from object storage.
    pub(crate) fn take_rebuilt(&self) -> bool {
        std::mem::take(&mut self.state.lock().stored.is_rebuilt)
    }

    /// Returns the number of bytes waiting to be uploaded to the journal.
    pub(crate) fn unjournaled_bytes(&self) -> u64 {
        self.state.lock().stored.missing_bytes()
    }

    /// Publishes a role change to readers that do not take the lock.
    pub(super) fn note_role(&self, state: &State) {
        self.is_withheld.store(state.leadership.is_withheld(), Ordering::Release);
    }
}

impl State {
    /// Ensures that a crash leaves a prefix of a diskless partition's log. This includes followers,
    /// which may become the leader.
    pub(super) fn keep_whole_if_diskless(&mut self) {
        let is_diskless = self.stored.keys.is_diskless || self.stored.lacks_records;
        if let Some(log) = self.log.as_mut().filter(|_| is_diskless) {
            log.keep_whole();
        }
    }

    /// Commits the records that are in object storage if the ISR is too small for the high
    /// watermark to advance normally.
    fn commit_uploaded(&mut self) -> Result<(), ottla_log::Error> {
        if self.isr_len() < self.min_isr()
            && let (Some(log), Some(journaling)) = (&mut self.log, &self.stored.journaling)
        {
            log.update_high_watermark(journaling.end.max(log.high_watermark()))?;
        }
        Ok(())
    }
}

/// A handle to a partition's log that is valid from the start of one of this broker's leader epochs
/// until the next leader is elected.
#[derive(Debug)]
pub(crate) struct LedLog {
    pub partition: Arc<Partition>,
    leader_epoch: LeaderEpoch,
    /// Notified when the journal needs a snapshot.
    pub snapshot_wanted: Notify,
}

impl LedLog {
    pub fn in_epoch(partition: &Arc<Partition>, leader_epoch: LeaderEpoch) -> Self {
        Self { partition: Arc::clone(partition), leader_epoch, snapshot_wanted: Notify::new() }
    }

    /// Returns true if acknowledgments wait for the journal.
    pub fn waits_for_journal(&self) -> bool {
        self.state().is_ok_and(|state| state.stored.journaling.is_some())
    }

    /// Makes acknowledgments wait for the journal from now on.
    ///
    /// # Errors
    /// Returns `Over` if the leader epoch has ended or diskless mode has been disabled.
    pub fn wait_for_journal(&self, uploads: Uploads) -> Result<(), Error> {
        let mut state = self.state()?;
        let State { log, stored, .. } = &mut *state;
        if stored.journaling.is_none() {
            let log = log.as_ref().filter(|_| stored.keys.is_diskless).ok_or(Error::Over)?;
            // A failover may truncate the log, even below its high watermark.
            let (log_start, end) = if stored.lacks_records {
                (0, 0)
            } else {
                (log.log_start_offset(), log.high_watermark())
            };
            let journaling = Journaling { end, log_start, missing_bytes: 0, uploads };
            stored.journaling = Some(Box::new(journaling));
        }
        Ok(())
    }

    /// Records that the snapshot which was just committed needs no remote segment.
    pub fn snapshot_has_all_records(&self) {
        if let Ok(mut state) = self.state() {
            let is_untiered = state.log.as_ref().is_some_and(|log| log.tiering().is_none());
            state.stored.has_full_snapshot = is_untiered;
        }
    }

    /// Completes the failover and starts the leader epoch at the current log end offset.
    ///
    /// # Errors
    /// Returns `Over` if the failover is no longer in progress or the log has failed.
    pub fn serve(&self) -> Result<(), Error> {
        let partition = &self.partition;
        let mut state = self.state()?;
        if !matches!(state.leadership.role, Role::TakingOver(_)) {
            return Err(Error::Over);
        }
        if let Err(error) =
            partition.begin_to_lead(&mut state).and_then(|()| state.commit_uploaded())
        {
            drop(state);
            partition.failed(&error);
            return Err(Error::Over);
        }
        state.stored.lacks_records = false;
        partition.note_role(&state);
        partition.report_recovery(&mut state);
        partition.wake_follower_fetches(&state);
        let flush_is_due = state.flush_is_due();
        drop(state);
        if flush_is_due {
            partition.request_flush();
        }
        partition.durable_end_moved(u64::MAX);
        partition.waiters.changed();
        partition.cluster.reconcile_storage_tasks();
        Ok(())
    }

    fn state(&self) -> Result<CriticalGuard<'_, State>, Error> {
        let state = self.partition.state.lock();
        if state.stored.led_epoch == Some(self.leader_epoch) { Ok(state) } else { Err(Error::Over) }
    }
}

impl LockedLog for LedLog {
    fn with_log<T>(&self, work: impl FnOnce(&mut Log) -> T) -> Option<T> {
        let mut state = self.state().ok()?;
        let State { log, stored, .. } = &mut *state;
        let log = log.as_mut().filter(|log| !log.is_offline() || log.is_out_of_room())?;
        let high_watermark = log.high_watermark();
        let outcome = work(log);
        stored.is_rebuilt |= log.high_watermark() < high_watermark;
        Some(outcome)
    }
}

impl LeaderLog for LedLog {
    fn journaled(&self, stored: Journaled) {
        let partition = &self.partition;
        let Ok(mut state) = self.state() else { return };
        let State { log: Some(log), stored: known, .. } = &mut *state else { return };
        let Some(journaling) = &mut known.journaling else { return };
        let start_has_moved = stored.log_start > journaling.log_start;
        journaling.log_start = journaling.log_start.max(stored.log_start);
        journaling.end = journaling.end.max(stored.end);
        let end = journaling.end;
        let missed = journaling.missing_bytes;
        journaling.missing_bytes = if end < log.log_end_offset() {
            // The count is used only for backpressure. The next upload will report a read error.
            log.bytes_from(end).unwrap_or(missed)
        } else {
            0
        };
        if start_has_moved {
            partition.wake_deletions(&state);
        }
        drop(state);
        partition.durable_end_moved(u64::MAX);
        // With acks=1 the high watermark may still wait for followers.
        partition.waiters.committed(end);
    }

    fn fenced(&self) {
        let partition = &self.partition;
        let Ok(mut state) = self.state() else { return };
        if !matches!(state.leadership.role, Role::Leader(_) | Role::TakingOver(_)) {
            return;
        }
        state.leadership.role = Role::Fenced;
        state.stored.lacks_records = true;
        partition.note_role(&state);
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

    fn wants_snapshot(&self) {
        self.snapshot_wanted.notify_one();
    }
}
