//! The `ottla-restoring` marker file, which identifies a replacement log that may still have to be
//! filled from object storage. Without it, a restart would mistake that log for a complete one.

use ottla_world::OpenMode;

use super::Log;
use crate::error::{Error, Result};

/// The marker's file name in the log's directory.
const RESTORE_MARKER_FILE: &str = "ottla-restoring";

impl Log {
    /// Returns true if the restore marker exists.
    pub fn has_restore_marker(&self) -> Result<bool> {
        let path = self.directory.join(RESTORE_MARKER_FILE);
        self.disk.exists(&path).map_err(Error::io("stat", &path))
    }

    /// Creates the restore marker durably.
    pub fn create_restore_marker(&self) -> Result<()> {
        let path = self.directory.join(RESTORE_MARKER_FILE);
        self.disk.open(&path, OpenMode::Create).map_err(Error::io("create", &path))?;
        self.sync_directory_entries()
    }

    /// Removes the restore marker. If a power failure brings it back, the log is only compared with
    /// object storage once more.
    pub fn remove_restore_marker(&self) -> Result<()> {
        self.remove_file(&self.directory.join(RESTORE_MARKER_FILE))
    }
}
