//! The `ottla-assigned` file, which ties a compacted log to the reassignment that created it.
//!
//! The file is not synced. Without it, a replica that is not in sync yet is merely copied again.

use ottla_ids::PartitionEpoch;

use super::Log;
use crate::checkpoint::{Durability, read_lines, write_lines};
use crate::error::{Error, Result};

/// The marker's file name in the log's directory.
const ASSIGNMENT_MARKER_FILE: &str = "ottla-assigned";

impl Log {
    /// Returns the partition epoch in the marker, or `None` if the file is missing or corrupt.
    pub fn read_assignment_marker(&self) -> Result<Option<PartitionEpoch>> {
        let path = self.directory.join(ASSIGNMENT_MARKER_FILE);
        match read_lines(self.disk.as_ref(), &path, |line| line.parse().ok().map(PartitionEpoch)) {
            Ok(mut epochs) => Ok(epochs.pop()),
            Err(Error::Corrupt { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Records that all of this log's records were copied after its replica was added in `epoch`.
    pub fn write_assignment_marker(&self, epoch: PartitionEpoch) -> Result<()> {
        let path = self.directory.join(ASSIGNMENT_MARKER_FILE);
        let lines = std::iter::once(epoch.0.to_string());
        write_lines(self.disk.as_ref(), &path, lines, Durability::Rebuildable)
    }
}
