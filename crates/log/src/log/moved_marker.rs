//! The `ottla-moved` file, which lists the log directories that may still have an older copy of a
//! log that was moved.
//!
//! A moved log accepts writes before the original is durably deleted, and before the metadata names
//! its new directory. If both logs exist at startup, only this file shows which one is current.

use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::path::Path;

use ottla_wire::Uuid;
use ottla_world::Disk;

use super::Log;
use crate::checkpoint::{Durability, read_lines, write_lines};
use crate::error::{Error, Result};

/// The marker's file name in the log's directory.
const MOVED_MARKER_FILE: &str = "ottla-moved";

impl Log {
    /// Returns the IDs of the log directories that may have an older copy of this log.
    pub fn read_moved_marker(&self) -> Result<BTreeSet<Uuid>> {
        read_moved_marker_in(self.disk.as_ref(), &self.directory)
    }

    /// Replaces the marker durably, or removes it if `origins` is empty.
    pub fn write_moved_marker(&self, origins: &BTreeSet<Uuid>) -> Result<()> {
        write_moved_marker_in(self.disk.as_ref(), &self.directory, origins)
    }
}

/// Reads the marker in a log's directory. A missing or corrupt marker lists nothing.
pub(crate) fn read_moved_marker_in(disk: &dyn Disk, directory: &Path) -> Result<BTreeSet<Uuid>> {
    match read_lines(disk, &directory.join(MOVED_MARKER_FILE), |line| line.parse().ok()) {
        Ok(origins) => Ok(origins.into_iter().collect()),
        Err(error @ Error::Corrupt { .. }) => {
            tracing::warn!(%error, "ignoring the corrupt marker of a moved log");
            Ok(BTreeSet::new())
        }
        Err(error) => Err(error),
    }
}

/// Replaces the marker in a log's directory durably, or removes it if `origins` is empty.
pub(crate) fn write_moved_marker_in(
    disk: &dyn Disk,
    directory: &Path,
    origins: &BTreeSet<Uuid>,
) -> Result<()> {
    let path = directory.join(MOVED_MARKER_FILE);
    if !origins.is_empty() {
        return write_lines(disk, &path, origins.iter().map(Uuid::to_string), Durability::Synced);
    }
    match disk.remove_file(&path) {
        Ok(()) => disk.sync_dir(directory).map_err(Error::io("sync", directory)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(Error::io("remove", &path)(error)),
    }
}
