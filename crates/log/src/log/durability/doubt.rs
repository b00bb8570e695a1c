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
pub const DOUBT_FILE: &str = "ottla-doubt";

/// The state of one log's marker.
#[derive(Debug)]
pub(in crate::log) struct Doubt {
    disk: Arc<dyn Disk>,
    path: PathBuf,
    is_raised: bool,
    /// End offset of the records known to be on disk. Overrides a higher checkpoint.
    cut_at: Option<i64>,
    /// The new log start offset while a full truncation is in progress.
    starts_over_at: Option<i64>,
    /// The highest recovery point that may have been checkpointed.
    may_checkpoint: i64,
    /// Cloned by every sync in progress.
    syncs: Arc<()>,
}

impl Doubt {
    /// Reads the marker left by the previous process. `may_checkpoint` is the checkpointed recovery point.
    pub(in crate::log) fn find(
        disk: &Arc<dyn Disk>,
        directory: &Path,
        is_raised: bool,
        may_checkpoint: i64,
    ) -> Result<Doubt> {
        let path = directory.join(DOUBT_FILE);
        let mut offsets = Vec::new();
        if is_raised {
            // A file with offsets is synced before it is renamed into place, so a torn file can be
            // treated as empty.
            offsets = match read_lines(disk.as_ref(), &path, |line| line.parse::<i64>().ok()) {
                Ok(offsets) => offsets,
                Err(Error::Corrupt { .. }) => Vec::new(),
                Err(error) => return Err(error),
            };
        }
        let cut_at = offsets.first().copied();
        let starts_over_at = offsets.get(1).copied();
        let disk = Arc::clone(disk);
        Ok(Doubt {
            disk,
            path,
            is_raised,
            cut_at,
            starts_over_at,
            may_checkpoint,
            syncs: Arc::default(),
        })
    }

    pub(in crate::log) fn is_raised(&self) -> bool {
        self.is_raised
    }

    /// Caps a checkpointed recovery point at the offset in the marker.
    pub(in crate::log) fn cap_recovery_point(&self, recovery_point: i64) -> i64 {
        self.cut_at.map_or(recovery_point, |cut_at| cut_at.min(recovery_point))
    }

    /// Records that this recovery point may be checkpointed.
    pub(in crate::log) fn may_checkpoint(&mut self, recovery_point: i64) {
        self.may_checkpoint = self.may_checkpoint.max(recovery_point);
    }

    /// Creates the marker before a sync. The sync is considered in progress until the returned
    /// guard is dropped. If the file cannot be created, the sync proceeds without it.
    pub(in crate::log) fn raise_for_sync(&mut self) -> Arc<()> {
        self.is_raised = self.is_raised || mark(self.disk.as_ref(), &self.path).is_ok();
        Arc::clone(&self.syncs)
    }

    /// Creates the marker before a truncation that lowers the recovery point to `recovery_point`.
    pub(in crate::log) fn raise_for_truncation(&mut self, recovery_point: i64) -> Result<()> {
        let lowest = self.cut_at.unwrap_or(self.may_checkpoint);
        if recovery_point < lowest {
            self.write(recovery_point)?;
        } else if !self.is_raised {
            mark(self.disk.as_ref(), &self.path).map_err(Error::io("create", &self.path))?;
        }
        self.is_raised = true;
        Ok(())
    }

    /// Creates the marker before a full truncation to `offset`. From this point on, crash recovery
    /// completes the truncation.
    pub(in crate::log) fn raise_for_start_over(&mut self, offset: i64) -> Result<()> {
        let before = self.starts_over_at.replace(offset);
        let lowest = self.cut_at.unwrap_or(offset);
        if let Err(error) = self.write(lowest.min(offset)) {
            self.starts_over_at = before;
            return Err(error);
        }
        self.is_raised = true;
        Ok(())
    }

    /// Returns the new log start offset of an unfinished full truncation.
    pub(in crate::log) fn starts_over_at(&self) -> Option<i64> {
        self.starts_over_at
    }

    /// Records that the full truncation is complete and the new first segment is synced.
    pub(in crate::log) fn has_started_over(&mut self) -> Result<()> {
        let (Some(offset), Some(cut_at)) = (self.starts_over_at.take(), self.cut_at) else {
            return Ok(());
        };
        let written = self.write(cut_at);
        if written.is_err() {
            // The file still tells the next startup to empty the log.
            self.starts_over_at = Some(offset);
        }
        written
    }

    fn write(&mut self, cut_at: i64) -> Result<()> {
        let offsets: Vec<i64> = [Some(cut_at), self.starts_over_at].into_iter().flatten().collect();
        let lines = offsets.iter().map(i64::to_string);
        write_lines(self.disk.as_ref(), &self.path, lines, Durability::Synced)?;
        self.cut_at = Some(cut_at);
        Ok(())
    }

    /// Records that everything below `recovery_point` is on disk. Removes the marker once no
    /// checkpoint can be higher and no sync is in progress.
    pub(in crate::log) fn settle(&mut self, recovery_point: i64) -> Result<()> {
        if !self.is_raised {
            return Ok(());
        }
        if let Some(cut_at) = self.cut_at.filter(|_| recovery_point < self.may_checkpoint) {
            // The cleaner may now leave gaps below this offset, and recovery must not mistake them
            // for crash damage.
            return if cut_at < recovery_point { self.write(recovery_point) } else { Ok(()) };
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
        if self.cut_at.is_some() {
            // The marker must not reappear once the cleaner has left gaps after its offset.
            let directory = self.path.parent().unwrap_or(Path::new("/"));
            self.disk.sync_dir(directory).map_err(Error::io("sync", directory))?;
        }
        self.is_raised = false;
        self.cut_at = None;
        Ok(())
    }
}

/// Creates the marker after a failed sync. The file is empty so that it can be created on a full
/// disk.
pub(in crate::log) fn raise(disk: &dyn Disk, directory: &Path) {
    match mark(disk, &directory.join(DOUBT_FILE)) {
        Err(error) if error.kind() != ErrorKind::NotFound => tracing::warn!(
            directory = %directory.display(), %error,
            "cannot create ottla-doubt after a failed sync: the next startup may not detect \
             lost records"
        ),
        _ => {}
    }
}

/// Creates an empty marker, which does not need to survive a power failure.
fn mark(disk: &dyn Disk, path: &Path) -> io::Result<()> {
    disk.open(path, OpenMode::Create).map(drop)
}
