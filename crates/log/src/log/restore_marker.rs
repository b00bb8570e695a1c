//! The `ottla-restoring` marker file, which identifies a replacement log that may still have to be
//! filled from object storage. Without it, a restart would mistake that log for a complete one.

use std::path::Path;

use ottla_world::{Disk, OpenMode};

use super::Log;
use super::status::Requirement;
use crate::error::{Error, Result};

/// The marker's file name in the log's directory.
const RESTORE_MARKER_FILE: &str = "ottla-restoring";

impl Log {
    /// Returns true if the restore marker exists.
    pub fn has_restore_marker(&self) -> Result<bool> {
        let path = self.directory.join(RESTORE_MARKER_FILE);
        self.disk.exists(&path).map_err(Error::io("stat", &path))
    }

    /// Creates the restore marker durably. A failure takes the log offline.
    pub fn create_restore_marker(&mut self) -> Result<()> {
        self.mutate(Requirement::DirectoryEntries, |log| {
            create_restore_marker_in(log.disk.as_ref(), &log.directory)
        })
    }

    /// Removes the restore marker. If a power failure brings it back, the log is only compared with
    /// object storage once more.
    pub fn remove_restore_marker(&self) -> Result<()> {
        self.remove_file(&self.directory.join(RESTORE_MARKER_FILE))
    }
}

/// Creates the restore marker durably in a log's directory.
pub(crate) fn create_restore_marker_in(disk: &dyn Disk, directory: &Path) -> Result<()> {
    let path = directory.join(RESTORE_MARKER_FILE);
    disk.open(&path, OpenMode::Create).map_err(Error::io("create", &path))?;
    disk.sync_dir(directory).map_err(Error::io("sync", directory))
}
