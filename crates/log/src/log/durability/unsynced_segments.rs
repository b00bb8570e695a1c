//! The `.log.unsynced` markers, which let recovery tell a lost tail from compaction.
//!
//! A power failure can lose the last batches of a closed segment and keep the next segment.
//! Compaction leaves the same kind of gap. Neither the cleanup policy nor the checkpoints show
//! which it was, because the policy can change and the checkpoints lag. A segment that is closed
//! before it is synced therefore has an empty marker file until the next flush. The cleaner takes
//! only flushed segments, and syncs the directory before it replaces them.
use std::path::PathBuf;

use ottla_world::OpenMode;

use crate::error::{Error, Result};
use crate::log::Log;
use crate::names::{FileKind, UNSYNCED_SUFFIX, with_suffix};

impl Log {
    /// Marks the active segment if it has unsynced records that end at `next_base`.
    pub(in crate::log) fn mark_unsynced_segment(&mut self, next_base: i64) -> Result<()> {
        if self.recovery_point >= next_base || self.records_end != next_base {
            // A postponed roll has marked the segment in advance.
            return self.unmark_segment(self.active().base_offset());
        }
        self.mark_active_segment()
    }

    pub(super) fn mark_active_segment(&mut self) -> Result<()> {
        let base_offset = self.active().base_offset();
        let path = self.unsynced_marker_path(base_offset);
        self.unsynced_segments.insert(base_offset);
        self.disk.open(&path, OpenMode::Create).map(drop).map_err(Error::io("create", &path))
    }

    /// Removes the markers of all segments except the closed ones that end after `recovery_point`,
    /// and an active segment whose roll is postponed.
    pub(in crate::log) fn unmark_synced_segments(&mut self, recovery_point: i64) -> Result<()> {
        let end = if self.roll_sync.is_some() { i64::MAX } else { self.active().base_offset() };
        let unsynced = self.floor_base(recovery_point)..end;
        while let Some(base_offset) =
            self.unsynced_segments.iter().copied().find(|base| !unsynced.contains(base))
        {
            self.unmark_segment(base_offset)?;
        }
        Ok(())
    }

    /// Removes the marker of a segment that has been synced or durably deleted.
    pub(in crate::log) fn unmark_segment(&mut self, base_offset: i64) -> Result<()> {
        if self.unsynced_segments.contains(&base_offset) {
            self.remove_file(&self.unsynced_marker_path(base_offset))?;
            self.unsynced_segments.remove(&base_offset);
        }
        Ok(())
    }

    fn unsynced_marker_path(&self, base_offset: i64) -> PathBuf {
        with_suffix(&FileKind::Records.path(&self.directory, base_offset), UNSYNCED_SUFFIX)
    }
}
