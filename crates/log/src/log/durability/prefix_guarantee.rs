//! Guarantees that a power failure leaves a prefix of the log. This is required when the rest is
//! restored by appending from another copy.
//!
//! Recovery truncates a log at a segment whose tail is missing, but it cannot detect two kinds of
//! loss. A missing first segment looks like retention, and a gap in a compacted log looks like
//! compaction. A log with this guarantee therefore syncs its directory before rolling a new
//! segment, and a compacted log also syncs its records.
use crate::error::{Error, Result};
use crate::log::Log;
use crate::log::status::Requirement;

/// The number of unsynced bytes that triggers a flush of a compacted log. This bounds how much a
/// roll must sync under the log's lock.
const UNSYNCED_BYTES_MAX: u64 = 16 << 20;

impl Log {
    /// Enables the prefix guarantee for segments rolled from now on, until the log is reopened.
    pub fn enable_prefix_guarantee(&mut self) {
        self.has_prefix_guarantee = true;
    }

    /// Like `enable_prefix_guarantee`, but also syncs earlier segments if necessary.
    pub fn ensure_prefix_guarantee(&mut self) -> Result<()> {
        self.enable_prefix_guarantee();
        if self.recovery_point < self.active().base_offset() {
            self.mutate(Requirement::IntactRecords, Log::sync_for_prefix_guarantee)
        } else {
            Ok(())
        }
    }

    /// Returns true if the next roll would be slow unless the log is flushed first.
    pub fn needs_flush_before_roll(&self) -> bool {
        self.has_prefix_guarantee
            && self.config.cleanup_policy.compact
            && self.unsynced.bytes >= UNSYNCED_BYTES_MAX
    }

    pub(in crate::log) fn sync_for_prefix_guarantee(&mut self) -> Result<()> {
        if self.config.cleanup_policy.compact {
            let flushed = self.sync_everything()?;
            return self.on_flushed(flushed.offset);
        }
        if self.unsynced.has_directory_changes() {
            self.disk.sync_dir(&self.directory).map_err(Error::io("sync", &self.directory))?;
        }
        Ok(())
    }
}
