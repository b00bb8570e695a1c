//! Opens a log directory's write-ahead log (WAL) and replays it into the logs.
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use ottla_wal::{Replay, Wal, WalSize};
use ottla_wire::{TopicIdPartition, Uuid};

use super::LogDirectory;
use crate::error::{Error, Result};
use crate::log::Log;

/// A log directory's WAL and its recovery state.
#[derive(Debug)]
pub(super) struct DirectoryWal {
    wal: Arc<Wal>,
    /// Records that may be missing from the segments.
    replay: Replay,
    /// Number of logs that have not been opened since startup.
    unopened: AtomicUsize,
}

impl LogDirectory {
    /// Opens the directory's WAL. Call this before opening the logs, which restore missing records
    /// from it. `directory_id` comes from `meta.properties`. The WAL files are created when a log
    /// first needs them.
    ///
    /// # Errors
    /// Fails on an I/O error.
    pub fn open_wal(&mut self, directory_id: Uuid, size: WalSize) -> Result<Arc<Wal>> {
        let is_clean_shutdown = self.clean_shutdown.is_some();
        let replay = Replay::read(self.disk.as_ref(), &self.path, directory_id, is_clean_shutdown)?;
        let disk = Arc::clone(&self.disk);
        let wal = Arc::new(Wal::new(disk, &self.path, directory_id, size, &replay));
        if replay.is_empty() {
            wal.start(&replay)?;
        }
        let unopened = AtomicUsize::new(0);
        self.wal = Some(DirectoryWal { wal: Arc::clone(&wal), replay, unopened });
        Ok(wal)
    }

    /// Returns the directory's WAL, if it has been opened.
    pub fn wal(&self) -> Option<&Arc<Wal>> {
        self.wal.as_ref().map(|directory_wal| &directory_wal.wal)
    }

    /// Sets the number of logs to be opened. The WAL starts writing once the last one is open.
    pub(super) fn expect_logs(&self, count: usize) -> Result<()> {
        let Some(directory_wal) = self.wal.as_ref() else { return Ok(()) };
        directory_wal.unopened.store(count, Ordering::Release);
        if count == 0 { directory_wal.begin() } else { Ok(()) }
    }

    /// Restores an opened log's missing records from the WAL, and attaches the WAL for future
    /// appends.
    pub(super) fn restore(&self, opened: Result<Log>, synced_to: i64, now_ms: i64) -> Result<Log> {
        let Some(directory_wal) = self.wal.as_ref() else { return opened };
        let restored = opened.and_then(|mut log| {
            let replayed = log.replay(&directory_wal.replay, synced_to, now_ms);
            if replayed.as_ref().is_err_and(Error::is_disk_full) {
                tracing::error!(
                    partition = %log.partition(),
                    "no space to restore records from the write-ahead log, which keeps them; \
                     hint: free space on the volume, then restart the node"
                );
            }
            replayed?;
            log.attach_wal(Arc::clone(&directory_wal.wal));
            Ok(log)
        });
        match &restored {
            Ok(_) => directory_wal.on_log_opened()?,
            Err(Error::Stopped { .. }) => {}
            Err(_) => self.on_log_open_failed(),
        }
        restored
    }

    /// Stops the WAL after a log has failed to open. The WAL may hold the only copy of that log's
    /// latest records, which must not be overwritten.
    pub(super) fn on_log_open_failed(&self) {
        let Some(directory_wal) =
            self.wal.as_ref().filter(|directory_wal| !directory_wal.replay.is_empty())
        else {
            return;
        };
        tracing::error!(
            directory = %self.path.display(),
            "cannot open a log that may have records in the write-ahead log: writes with \
             ottla.durability=fsync are rejected until that log is repaired or removed and the \
             node is restarted"
        );
        directory_wal.wal.fail();
    }

    /// Returns true if the WAL has records that may be missing from the log's segments.
    pub(super) fn has_wal_records(&self, key: TopicIdPartition) -> bool {
        self.wal.as_ref().is_some_and(|directory_wal| directory_wal.replay.log(key).is_some())
    }

    /// Records that a listed log will not be opened.
    pub(super) fn on_log_skipped(&self) -> Result<()> {
        self.wal.as_ref().map_or(Ok(()), DirectoryWal::on_log_opened)
    }

    /// Attaches the inventory, the checkpoints and the WAL to a new log.
    pub(super) fn attach(&self, log: &mut Log) {
        log.attach_inventory(Arc::clone(&self.inventory));
        log.begin_publishing(
            self.checkpoints.row(log.partition()),
            self.work_requests(log.partition()),
        );
        log.attach_cleaner_checkpoint(Arc::clone(&self.cleaner_checkpoint));
        if let Some(directory_wal) = &self.wal {
            log.attach_wal(Arc::clone(&directory_wal.wal));
        }
    }
}

impl DirectoryWal {
    fn on_log_opened(&self) -> Result<()> {
        let before = self.unopened.fetch_sub(1, Ordering::AcqRel);
        if before == 1 { self.begin() } else { Ok(()) }
    }

    fn begin(&self) -> Result<()> {
        // A WAL with nothing to replay has already been started.
        if self.replay.is_empty() || self.wal.has_failed() {
            return Ok(());
        }
        Ok(self.wal.start(&self.replay)?)
    }
}
