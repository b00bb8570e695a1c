//! Logs that a loss of power must leave a prefix of what they were, because another copy adds what follows.
//!
//! Recovery ends a log where a segment lacks its end, but is blind to two losses: a first segment without a name looks like
//! retention, and a hole in a compacted log like the cleaner's work. So a log that is kept whole syncs the names of its
//! segments before it begins the next one, and a compacted one their records as well.
use crate::error::{Error, Result};
use crate::log::Log;
use crate::log::condition::Needs;

/// Unsynced bytes of a compacted log from which a flush is due: a roll syncs the rest under the log's lock.
const UNSYNCED_BYTES_MAX: u64 = 16 << 20;

impl Log {
    /// Keeps the segments that are closed from now on whole, until the log is opened again.
    pub fn keep_whole(&mut self) {
        self.is_kept_whole = true;
    }

    /// Does the same, and syncs the earlier segments as far as necessary.
    pub fn make_whole(&mut self) -> Result<()> {
        self.keep_whole();
        match self.recovery_point < self.active().base_offset() {
            true => self.change(Needs::Records, Log::sync_to_stay_whole),
            false => Ok(()),
        }
    }

    /// True when the next roll would take long without a flush.
    pub fn needs_flush_before_roll(&self) -> bool {
        self.is_kept_whole
            && self.config.cleanup_policy.compact
            && self.unsynced.bytes >= UNSYNCED_BYTES_MAX
    }

    pub(in crate::log) fn sync_to_stay_whole(&mut self) -> Result<()> {
        if self.config.cleanup_policy.compact {
            let flushed = self.sync_everything()?;
            return self.flushed_to(flushed.offset);
        }
        if self.unsynced.has_names() {
            self.disk.sync_dir(&self.directory).map_err(Error::io("sync", &self.directory))?;
        }
        Ok(())
    }
}
