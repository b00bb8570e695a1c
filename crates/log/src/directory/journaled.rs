//! The journal of a folder, and what its logs still take from it.
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use ottla_journal::{Journal, JournalSize, LogKey, Replay};
use ottla_wire::Uuid;

use super::LogDirectory;
use crate::error::{Error, Result};
use crate::log::Log;

/// The journal of a folder.
#[derive(Debug)]
pub(super) struct FolderJournal {
    journal: Arc<Journal>,
    /// Records that the segments may lack.
    replay: Replay,
    /// Logs that have not been opened since the start.
    unopened: AtomicUsize,
}

impl LogDirectory {
    /// Opens the folder's journal. It comes before the logs, which restore missing records from it. `directory_id`
    /// is that of `meta.properties`. Files are made once a log needs them.
    ///
    /// # Errors
    /// When the disk refuses.
    pub fn open_journal(&mut self, directory_id: Uuid, size: JournalSize) -> Result<Arc<Journal>> {
        let is_settled = self.clean_shutdown.is_some();
        let replay = Replay::read(self.disk.as_ref(), &self.path, directory_id, is_settled)?;
        let disk = Arc::clone(&self.disk);
        let journal = Arc::new(Journal::new(disk, &self.path, directory_id, size, &replay));
        if replay.is_empty() {
            journal.begin(&replay)?;
        }
        let unopened = AtomicUsize::new(0);
        self.journal = Some(FolderJournal { journal: Arc::clone(&journal), replay, unopened });
        Ok(journal)
    }

    /// The folder's journal, if it was opened.
    pub fn journal(&self) -> Option<&Arc<Journal>> {
        self.journal.as_ref().map(|folder| &folder.journal)
    }

    /// Announces the logs that will be opened; the journal begins after the last of them.
    pub(super) fn expect_logs(&self, count: usize) -> Result<()> {
        let Some(folder) = self.journal.as_ref() else { return Ok(()) };
        folder.unopened.store(count, Ordering::Release);
        if count == 0 { folder.begin() } else { Ok(()) }
    }

    /// Restores missing records of an opened log from the journal, and journals its appends from then on.
    pub(super) fn restore(&self, opened: Result<Log>, synced_to: i64, now_ms: i64) -> Result<Log> {
        let Some(folder) = self.journal.as_ref() else { return opened };
        let restored = opened.and_then(|mut log| {
            log.replay(&folder.replay, synced_to, now_ms)?;
            log.attach_journal(Arc::clone(&folder.journal));
            Ok(log)
        });
        match &restored {
            Ok(_) => folder.one_is_open()?,
            Err(Error::Stopped { .. }) => {}
            Err(_) => self.one_failed(),
        }
        restored
    }

    /// Stops the journal after a log could not be opened: it may have the only copy of the log's last records, which must
    /// not be overwritten.
    pub(super) fn one_failed(&self) {
        let Some(folder) = self.journal.as_ref().filter(|folder| !folder.replay.is_empty()) else {
            return;
        };
        tracing::error!(
            directory = %self.path.display(),
            "cannot open a log that may have records in the journal: writes with ottla.durability=fsync are refused \
             until the node starts with that log repaired or removed"
        );
        folder.journal.fail();
    }

    /// True if the journal has records of a log that its segments may lack.
    pub(super) fn is_journaled(&self, key: LogKey) -> bool {
        self.journal.as_ref().is_some_and(|folder| folder.replay.log(key).is_some())
    }

    /// Notes that a listed log is not going to be opened.
    pub(super) fn one_less(&self) -> Result<()> {
        self.journal.as_ref().map_or(Ok(()), FolderJournal::one_is_open)
    }

    /// Connects a new log with the inventory and the journal.
    pub(super) fn attach(&self, log: &mut Log) {
        log.attach_inventory(Arc::clone(&self.inventory));
        if let Some(folder) = &self.journal {
            log.attach_journal(Arc::clone(&folder.journal));
        }
    }
}

impl FolderJournal {
    fn one_is_open(&self) -> Result<()> {
        let before = self.unopened.fetch_sub(1, Ordering::AcqRel);
        if before == 1 { self.begin() } else { Ok(()) }
    }

    fn begin(&self) -> Result<()> {
        // One that had nothing to give has begun already.
        if self.replay.is_empty() || self.journal.has_failed() {
            return Ok(());
        }
        Ok(self.journal.begin(&self.replay)?)
    }
}
