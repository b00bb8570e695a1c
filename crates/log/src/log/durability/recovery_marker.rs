//! The `ottla-doubt` marker file, which indicates that the page cache may contain records that are
//! not on disk.
//!
//! After a failed sync, the kernel marks the unwritten pages as clean, so later syncs succeed
//! without writing them. Similarly, a crash can undo an unsynced truncation underneath the records
//! that were written after it. If startup finds the marker, it rewrites and syncs everything after
//! the recovery point. The process could be killed while a sync is failing, so the marker exists
//! for the duration of every sync. A marker that survives a power failure is harmless.
//!
//! After a truncation, the file contains an offset that caps the checkpointed recovery point, which
//! may now be too high. During a full truncation it also contains the new log start offset, so that
//! the next startup can finish the truncation.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_world::{Disk, OpenMode};

use crate::checkpoint::{Durability, read_lines, write_lines};
use crate::error::{Error, Result};

/// The marker's file name in the log's directory. Apache Kafka ignores the file.
pub const RECOVERY_MARKER_FILE: &str = "ottla-doubt";

/// The state of a log's marker.
#[derive(Debug)]
pub(in crate::log) struct RecoveryMarker {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    is_set: bool,
    /// End offset of the records known to be on disk. Overrides a higher checkpoint.
    synced_end: Option<i64>,
    /// The new log start offset while a full truncation is in progress.
    full_truncation_offset: Option<i64>,
    /// The highest recovery point that may have been checkpointed.
    checkpoint_max: i64,
    /// Cloned by every sync in progress.
    syncs: Arc<()>,
}

impl RecoveryMarker {
    /// Reads the marker left by the previous process. `checkpoint_max` is the checkpointed recovery point.
    pub(in crate::log) fn load(
        disk: &Arc<dyn Disk>,
        directory: &Path,
        is_set: bool,
        checkpoint_max: i64,
    ) -> Result<RecoveryMarker> {
        let path = directory.join(RECOVERY_MARKER_FILE);
        let mut offsets = Vec::new();
        if is_set {
            // A file with offsets is synced before it is renamed into place, so a torn file can be
            // treated as empty.
            offsets = match read_lines(disk.as_ref(), &path, |line| line.parse::<i64>().ok()) {
                Ok(offsets) => offsets,
                Err(Error::Corrupt { .. }) => Vec::new(),
                Err(error) => return Err(error),
            };
        }
        let synced_end = offsets.first().copied();
        let full_truncation_offset = offsets.get(1).copied();
        let disk = Arc::clone(disk);
        Ok(RecoveryMarker {
            disk,
            path,
            is_set,
            synced_end,
            full_truncation_offset,
            checkpoint_max,
            syncs: Arc::default(),
        })
    }

    pub(in crate::log) fn is_set(&self) -> bool {
        self.is_set
    }

    /// Caps a checkpointed recovery point at the offset in the marker.
    pub(in crate::log) fn cap_recovery_point(&self, recovery_point: i64) -> i64 {
        self.synced_end.map_or(recovery_point, |synced_end| synced_end.min(recovery_point))
    }

    /// Records that this recovery point may be checkpointed.
    pub(in crate::log) fn on_checkpointable(&mut self, recovery_point: i64) {
        self.checkpoint_max = self.checkpoint_max.max(recovery_point);
    }

    /// Creates the marker before a sync. The sync is considered in progress until the returned
    /// guard is dropped. If the file cannot be created, the sync proceeds without it.
    pub(in crate::log) fn set_for_sync(&mut self) -> Arc<()> {
        self.is_set = self.is_set || create_empty(self.disk.as_ref(), &self.path).is_ok();
        Arc::clone(&self.syncs)
    }

    /// Creates the marker before a truncation that lowers the recovery point to `recovery_point`.
    pub(in crate::log) fn set_for_truncation(&mut self, recovery_point: i64) -> Result<()> {
        let lowest = self.synced_end.unwrap_or(self.checkpoint_max);
        if recovery_point < lowest {
            if let Err(error) = self.write(recovery_point) {
                // An empty marker needs no space, and explains a log that ends below its checkpoint.
                self.is_set = self.is_set || create_empty(self.disk.as_ref(), &self.path).is_ok();
                let _ = self.disk.sync_dir(self.path.parent().unwrap_or(Path::new("/")));
                return Err(error);
            }
        } else if !self.is_set {
            create_empty(self.disk.as_ref(), &self.path)
                .map_err(Error::io("create", &self.path))?;
        }
        self.is_set = true;
        Ok(())
    }

    /// Creates the marker before a full truncation to `offset`. From this point on, crash recovery
    /// completes the truncation.
    pub(in crate::log) fn set_for_full_truncation(&mut self, offset: i64) -> Result<()> {
        let before = self.full_truncation_offset.replace(offset);
        let lowest = self.synced_end.unwrap_or(offset);
        if let Err(error) = self.write(lowest.min(offset)) {
            self.full_truncation_offset = before;
            return Err(error);
        }
        self.is_set = true;
        Ok(())
    }

    /// Returns the new log start offset of an unfinished full truncation.
    pub(in crate::log) fn full_truncation_offset(&self) -> Option<i64> {
        self.full_truncation_offset
    }

    /// Records that the full truncation is complete and the new first segment is synced.
    pub(in crate::log) fn finish_full_truncation(&mut self) -> Result<()> {
        let (Some(offset), Some(synced_end)) =
            (self.full_truncation_offset.take(), self.synced_end)
        else {
            return Ok(());
        };
        let written = self.write(synced_end);
        if written.is_err() {
            // The file still tells the next startup to empty the log.
            self.full_truncation_offset = Some(offset);
        }
        written
    }

    fn write(&mut self, synced_end: i64) -> Result<()> {
        let offsets: Vec<i64> =
            [Some(synced_end), self.full_truncation_offset].into_iter().flatten().collect();
        let lines = offsets.iter().map(i64::to_string);
        write_lines(self.disk.as_ref(), &self.path, lines, Durability::Synced)?;
        self.synced_end = Some(synced_end);
        Ok(())
    }

    /// Records that everything below `recovery_point` is on disk. Removes the marker once no
    /// checkpoint can be higher and no sync or full truncation is in progress.
    pub(in crate::log) fn on_synced(&mut self, recovery_point: i64) -> Result<()> {
        if !self.is_set || self.full_truncation_offset.is_some() {
            return Ok(());
        }
        if recovery_point < self.checkpoint_max {
            // The cleaner may now leave gaps below this offset, and recovery must not mistake them
            // for crash damage.
            let is_outdated = self.synced_end.is_some_and(|synced_end| synced_end < recovery_point);
            return if is_outdated { self.write(recovery_point) } else { Ok(()) };
        }
        if Arc::strong_count(&self.syncs) > 1 {
            return Ok(());
        }
        match self.disk.remove_file(&self.path) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                return Err(Error::io("remove", &self.path)(error));
            }
            _ => {}
        }
        if self.synced_end.is_some() {
            // The marker must not reappear once the cleaner has left gaps after its offset.
            let directory = self.path.parent().unwrap_or(Path::new("/"));
            self.disk.sync_dir(directory).map_err(Error::io("sync", directory))?;
        }
        self.is_set = false;
        self.synced_end = None;
        Ok(())
    }
}

/// Creates the marker after a failed sync. The file is empty so that it can be created on a full
/// disk.
pub(in crate::log) fn set_marker(disk: &dyn Disk, directory: &Path) {
    match create_empty(disk, &directory.join(RECOVERY_MARKER_FILE)) {
        Err(error) if error.kind() != ErrorKind::NotFound => tracing::warn!(
            directory = %directory.display(), %error,
            "cannot create ottla-doubt after a failed sync: the next startup may not detect \
             lost records"
        ),
        _ => {}
    }
}

/// Creates an empty marker, which does not need to survive a power failure.
fn create_empty(disk: &dyn Disk, path: &Path) -> io::Result<()> {
    disk.open(path, OpenMode::Create).map(drop)
}
