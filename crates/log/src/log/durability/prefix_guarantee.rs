//! Guarantees that a power failure leaves a prefix of the log. This is required when the rest is
//! restored by appending from another copy.
//!
//! Recovery truncates a log at a segment whose tail is missing, but it depends on the directory's
//! entries. A missing first segment looks like retention, and without the segment's
//! `.log.unsynced` marker a gap looks like compaction. A log with this guarantee therefore syncs
//! its directory before rolling a new segment.
//!
//! Writes do not depend on that sync, only the new segment does. If the sync is slow, the roll is
//! postponed, and the active segment grows beyond its limits until the sync has returned. One
//! request can roll many logs, so the logs of a log directory share the knowledge that it is slow.
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError};
use std::time::Duration;

use ottla_world::{Worker, worker};
use parking_lot::Mutex;

use crate::error::{Error, Result};
use crate::log::Log;
use crate::log::status::Requirement;

/// How long the first attempt to roll waits for the sync. This is long enough for a healthy disk,
/// whose segments therefore keep their limits, and too short for a stall.
const ROLL_SYNC_WAIT: Duration = Duration::from_millis(500);

/// A sync that takes longer than this marks its log directory as slow, until one is faster.
const SLOW_SYNC: Duration = Duration::from_millis(100);

/// Replaces [`ROLL_SYNC_WAIT`] in a slow log directory.
const SLOW_ROLL_SYNC_WAIT: Duration = Duration::from_millis(10);

/// Remembers whether the latest sync for a roll in a log directory was slow.
#[derive(Debug, Default)]
pub struct RollSyncSpeed {
    is_slow: AtomicBool,
}

impl RollSyncSpeed {
    fn record(&self, duration: Duration) {
        self.is_slow.store(duration > SLOW_SYNC, Ordering::Relaxed);
    }

    pub(in crate::log) fn wait(&self) -> Duration {
        if self.is_slow.load(Ordering::Relaxed) { SLOW_ROLL_SYNC_WAIT } else { ROLL_SYNC_WAIT }
    }
}

/// A sync of the directory that covers the active segment and its `.log.unsynced` marker.
#[derive(Debug)]
pub(in crate::log) enum RollSync {
    Running(Mutex<Receiver<io::Result<()>>>),
    /// The sync has succeeded, and the roll follows in the same hold of the lock.
    Done,
}

impl Log {
    /// Enables the prefix guarantee for segments rolled from now on, until the log is reopened.
    pub fn enable_prefix_guarantee(&mut self) {
        self.has_prefix_guarantee = true;
    }

    /// Like `enable_prefix_guarantee`, but also covers the segments that were rolled earlier.
    pub fn ensure_prefix_guarantee(&mut self) -> Result<()> {
        self.enable_prefix_guarantee();
        if self.recovery_point < self.active().base_offset() {
            self.mutate(Requirement::IntactRecords, Log::sync_for_prefix_guarantee)
        } else {
            Ok(())
        }
    }

    /// Syncs the directory for a roll that can be postponed. Returns false if the sync is slow, in
    /// which case the caller keeps the active segment and asks again later.
    pub(in crate::log) fn prepare_roll(&mut self) -> Result<bool> {
        if !self.needs_directory_sync() || self.is_disk_full() {
            return Ok(true);
        }
        let wait =
            if self.roll_sync.is_some() { Duration::ZERO } else { self.roll_sync_speed.wait() };
        if self.roll_sync.is_none() {
            self.start_roll_sync()?;
        }
        let Some(RollSync::Running(outcome)) = &mut self.roll_sync else { return Ok(true) };
        let outcome = outcome.get_mut();
        let received = if wait.is_zero() {
            outcome.recv_timeout(wait)
        } else {
            worker::block_in_place(|| outcome.recv_timeout(wait))
        };
        if matches!(received, Err(RecvTimeoutError::Timeout)) {
            if wait == ROLL_SYNC_WAIT {
                self.roll_sync_speed.record(wait);
            }
            return Ok(false);
        }
        self.roll_sync = None;
        if let Ok(synced) = received {
            synced.map_err(Error::io("sync", &self.directory))?;
            self.roll_sync = Some(RollSync::Done);
        }
        Ok(true)
    }

    /// Syncs the directory on another thread if possible. Otherwise, the roll syncs it.
    #[allow(clippy::disallowed_methods, reason = "a simulated disk returns before the channel")]
    fn start_roll_sync(&mut self) -> Result<()> {
        // A disk in memory does not wait, and another thread would make its faults irreproducible.
        if self.active().records().handle()?.as_fd().is_none() {
            return Ok(());
        }
        // Even a segment that is synced now can receive more records before the roll.
        self.mark_active_segment()?;
        let location = Arc::clone(&self.location);
        let (sender, outcome) = mpsc::sync_channel(1);
        let speed = Arc::clone(&self.roll_sync_speed);
        let sync = async move {
            let started_at = worker::now();
            let synced = location.disk.sync_dir(&location.directory);
            speed.record(worker::now() - started_at);
            // The log may no longer need the outcome.
            let _ = sender.send(synced);
        };
        if Worker::spawn("ottla-roll", sync).is_ok() {
            self.roll_sync = Some(RollSync::Running(Mutex::new(outcome)));
        }
        Ok(())
    }

    pub(in crate::log) fn sync_for_prefix_guarantee(&mut self) -> Result<()> {
        if self.needs_directory_sync() {
            self.sync_directory_entries()?;
        }
        Ok(())
    }

    fn needs_directory_sync(&self) -> bool {
        // A log that has never been compacted does not stall its producers for the marker alone.
        // It would matter only if compaction were enabled before the next flush or startup, on a
        // file system that reorders the new entries of a directory.
        let is_compacted = self.config.cleanup_policy.compact || self.cleaned_to > 0;
        self.has_prefix_guarantee && (is_compacted || self.unsynced.has_directory_changes())
    }
}
