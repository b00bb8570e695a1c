//! The marker without which the write-ahead log (WAL) is not replayed into a log.
//!
//! Apache Kafka ignores the WAL. If it runs on the directory after a crash, it may truncate the log
//! and write other records, which a later replay would replace with the outdated ones. Kafka removes
//! every file that ends in `.deleted` when it opens a log, so the marker has that suffix. It is on
//! disk before any record counts as durable because of the WAL.
use std::io::ErrorKind;

use ottla_world::OpenMode;

use crate::error::{Error, Result};
use crate::log::Log;

/// The marker's file name in the log's directory.
pub const REPLAY_MARKER_FILE: &str = "ottla-replay.deleted";

/// The state of a log's marker, as far as this process knows it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ReplayMarker {
    Unknown,
    /// This process has created the marker, and no flush is known to cover it.
    Created,
    /// The marker is as durable as the log's other files.
    Present,
}

impl Log {
    pub(in crate::log) fn has_replay_marker(&self) -> Result<bool> {
        let path = self.directory.join(REPLAY_MARKER_FILE);
        self.disk.exists(&path).map_err(Error::io("stat", &path))
    }

    /// Removes the marker durably after a replay. The entries then stay void whatever happens to
    /// the log, even if the WAL has to keep them for another one.
    pub(crate) fn remove_replay_marker(&self) -> Result<()> {
        let path = self.directory.join(REPLAY_MARKER_FILE);
        match self.disk.remove_file(&path) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(Error::io("remove", &path)(error))
            }
            _ => self.disk.sync_dir(&self.directory).map_err(Error::io("sync", &self.directory)),
        }
    }

    /// Creates the marker unless it exists, and returns its new state.
    pub(super) fn ensure_replay_marker(&mut self, known: ReplayMarker) -> Result<ReplayMarker> {
        match known {
            ReplayMarker::Unknown if self.has_replay_marker()? => Ok(ReplayMarker::Present),
            ReplayMarker::Unknown => {
                let path = self.directory.join(REPLAY_MARKER_FILE);
                self.disk.open(&path, OpenMode::Create).map_err(Error::io("create", &path))?;
                self.unsynced.names = true;
                Ok(ReplayMarker::Created)
            }
            known => Ok(known),
        }
    }
}
