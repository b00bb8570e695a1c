//! The `ottla-emptied` file, which records when all of a log's records were last deleted. An empty
//! log has no leader epochs, so nothing else shows whether it is newer than a copy in object
//! storage.
//!
//! The file states a fact about a past leader, so appends and truncations do not invalidate it.

use ottla_ids::LeaderEpoch;

use super::Log;
use crate::checkpoint::{Durability, read_lines, write_lines};
use crate::error::{Error, Result};

/// The marker's file name in the log's directory.
const EMPTIED_MARKER_FILE: &str = "ottla-emptied";

/// Evidence that a leader served the partition without the records below an offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EmptiedMarker {
    /// The leader's epoch.
    pub leader_epoch: LeaderEpoch,
    /// The leader's log start offset.
    pub log_start: i64,
}

impl Log {
    /// Returns true if the log starts after offset 0 and has neither local nor remote records.
    pub fn is_emptied(&self) -> bool {
        self.log_end > 0 && self.retained_start_offset() == self.log_end
    }

    /// Reads the marker. Returns `None` if it is missing or corrupt.
    pub fn read_emptied_marker(&self) -> Result<Option<EmptiedMarker>> {
        let parse = |line: &str| {
            let (epoch, offset) = line.split_once(' ')?;
            Some(EmptiedMarker {
                leader_epoch: epoch.parse().ok()?,
                log_start: offset.parse().ok()?,
            })
        };
        match read_lines(self.disk.as_ref(), &self.directory.join(EMPTIED_MARKER_FILE), parse) {
            Ok(mut markers) => Ok(markers.pop()),
            Err(error @ Error::Corrupt { .. }) => {
                tracing::warn!(%error, "ignoring the corrupt marker of an emptied log");
                Ok(None)
            }
            Err(error) => Err(error),
        }
    }

    /// Replaces the marker atomically and durably.
    pub fn write_emptied_marker(&self, marker: EmptiedMarker) -> Result<()> {
        let path = self.directory.join(EMPTIED_MARKER_FILE);
        let line = format!("{} {}", marker.leader_epoch, marker.log_start);
        write_lines(self.disk.as_ref(), &path, std::iter::once(line), Durability::Synced)
    }
}
