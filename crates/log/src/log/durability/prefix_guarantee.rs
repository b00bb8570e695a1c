//! Guarantees that a power failure leaves a prefix of the log. This is required when the rest is
//! restored by appending from another copy.
//!
//! Recovery truncates a log at a segment whose tail is missing, but it depends on the directory's
//! entries. A missing first segment looks like retention, and without the segment's
//! `.log.unsynced` marker a gap looks like compaction. A log with this guarantee therefore syncs
//! its directory before rolling a new segment.
use crate::error::{Error, Result};
use crate::log::Log;
use crate::log::status::Requirement;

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

    pub(in crate::log) fn sync_for_prefix_guarantee(&mut self) -> Result<()> {
        // A log that has never been compacted does not stall its producers for the marker alone.
        // It would matter only if compaction were enabled before the next flush or startup, on a
        // file system that reorders the new entries of a directory.
        let is_compacted = self.config.cleanup_policy.compact || self.cleaned_to > 0;
        if is_compacted || self.unsynced.has_directory_changes() {
            self.disk.sync_dir(&self.directory).map_err(Error::io("sync", &self.directory))?;
        }
        Ok(())
    }
}
