//! Opens a log directory's write-ahead log (WAL) and replays it into the logs.
//!
//! The WAL starts again once no log needs its old entries. The entries of a log that is not
//! opened are moved into that log's directory, where they stay with it until it is repaired or
//! removed.
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use ottla_wal::{Replay, Wal, WalSize};
use ottla_wire::{TopicIdPartition, TopicPartition, Uuid};
use parking_lot::Mutex;

use super::LogDirectory;
use crate::error::{Error, Result};
use crate::log::Log;

/// A log directory's WAL and its recovery state.
#[derive(Debug)]
pub(super) struct DirectoryWal {
    wal: Arc<Wal>,
    directory_id: Uuid,
    /// Records that may be missing from the segments. `None` once the WAL has started.
    replay: Mutex<Option<Arc<Replay>>>,
    /// Number of logs that may still need those records.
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
        let is_empty = replay.is_empty();
        let directory_wal = self.wal.insert(DirectoryWal {
            wal: Arc::clone(&wal),
            directory_id,
            replay: Mutex::new(Some(Arc::new(replay))),
            unopened: AtomicUsize::new(0),
        });
        if is_empty {
            directory_wal.start();
        }
        Ok(wal)
    }

    /// Returns the directory's WAL, if it has been opened.
    pub fn wal(&self) -> Option<&Arc<Wal>> {
        self.wal.as_ref().map(|directory_wal| &directory_wal.wal)
    }

    /// Sets the number of logs to be opened. The WAL starts writing once the last one is open.
    pub(super) fn expect_logs(&self, count: usize) {
        let Some(directory_wal) = self.wal.as_ref() else { return };
        directory_wal.unopened.store(count, Ordering::Release);
        if count == 0 {
            directory_wal.start();
        }
    }

    /// Restores an opened log's missing records from the WAL, and attaches the WAL for future
    /// appends.
    pub(super) fn restore(&self, log: &mut Log, synced_to: i64, now_ms: i64) -> Result<()> {
        let Some(directory_wal) = self.wal.as_ref() else { return Ok(()) };
        let replayed = self.replay_into(log, directory_wal, synced_to, now_ms);
        if replayed.as_ref().is_err_and(Error::is_disk_full) {
            tracing::error!(
                partition = %log.partition(),
                "no space to restore records from the write-ahead log, which keeps them; \
                 hint: free space on the volume, then restart the node"
            );
        }
        replayed?;
        log.attach_wal(Arc::clone(&directory_wal.wal));
        directory_wal.on_log_opened();
        Ok(())
    }

    fn replay_into(
        &self,
        log: &mut Log,
        directory_wal: &DirectoryWal,
        synced_to: i64,
        now_ms: i64,
    ) -> Result<()> {
        let disk = self.disk.as_ref();
        let directory = log.directory().to_owned();
        let has_extracted = Replay::has_extracted(disk, &directory)?;
        let partition = log.partition().partition;
        let topic_id = log.topic_id().or_else(|| self.inventory.topic_id(log.partition()));
        let has_records = |topic_id| self.has_wal_records(TopicIdPartition { topic_id, partition });
        let Some(topic_id) = topic_id.filter(|id| has_extracted || has_records(*id)) else {
            return Ok(());
        };
        // The log's own copy of the ID may have been corrupt.
        log.assign_topic_id(topic_id)?;
        if has_extracted {
            let extracted = Replay::read(disk, &directory, directory_wal.directory_id, false)?;
            log.replay(&extracted, synced_to, now_ms)?;
            extracted.remove_extracted(disk, &directory)?;
        }
        if let Some(replay) = directory_wal.replay() {
            log.replay(&replay, synced_to, now_ms)?;
        }
        log.remove_replay_marker()
    }

    /// Records that a listed log stays closed, and moves its records from the WAL into its
    /// directory. They may be the only copy.
    pub fn skip_log(&self, partition: &TopicPartition) {
        let Some(directory_wal) = self.wal.as_ref() else { return };
        let Some(replay) = directory_wal.replay() else { return };
        let topic_id = self.read_topic_id(partition).ok().flatten();
        let topic_id = topic_id.or_else(|| self.inventory.topic_id(partition));
        let may_belong = |key: &TopicIdPartition| {
            key.partition == partition.partition && topic_id.is_none_or(|id| id == key.topic_id)
        };
        let keys: Vec<TopicIdPartition> = replay.logs().filter(may_belong).collect();
        if !keys.is_empty()
            && let Err(error) = replay.extract(&keys, self.disk.as_ref(), &self.log_path(partition))
        {
            let problem = format!("it has records of {partition}, which cannot be opened: {error}");
            return directory_wal.wal.suspend(&problem);
        }
        drop(replay);
        directory_wal.on_log_opened();
    }

    /// Returns true if the WAL has records that may be missing from the log's segments.
    pub(super) fn has_wal_records(&self, key: TopicIdPartition) -> bool {
        let replay = self.wal.as_ref().and_then(DirectoryWal::replay);
        replay.is_some_and(|replay| replay.log(key).is_some())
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
    fn replay(&self) -> Option<Arc<Replay>> {
        self.replay.lock().clone()
    }

    fn on_log_opened(&self) {
        if self.unopened.fetch_sub(1, Ordering::AcqRel) == 1 {
            self.start();
        }
    }

    fn start(&self) {
        // Removed files keep their space while they are open.
        if self.replay.lock().take().is_some() {
            self.wal.start();
        }
    }
}
