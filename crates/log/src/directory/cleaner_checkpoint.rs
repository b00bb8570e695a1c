//! `cleaner-offset-checkpoint`, which the logs of a directory write themselves.
//!
//! An offset that is too low only causes repeated work. An offset that is too high makes the cleaner
//! remove tombstones without the older values of their keys. A log therefore lowers its entry
//! durably before it truncates records below it.
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_wire::TopicPartition;
use ottla_world::Disk;
use parking_lot::Mutex;

use super::checkpoints::{OffsetsByPartition, read_offsets_or_empty};
use crate::checkpoint::write_offsets;
use crate::error::{Error, Result};

const FILE_NAME: &str = "cleaner-offset-checkpoint";

/// The offsets up to which the logs of a directory are compacted.
#[derive(Debug)]
pub(crate) struct CleanerCheckpoint {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    /// Held while the file is written, so that an older state never replaces a newer one.
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    offsets: OffsetsByPartition,
    /// True if the file may have entries that differ from `offsets`.
    is_outdated: bool,
}

impl CleanerCheckpoint {
    pub(super) fn read(disk: Arc<dyn Disk>, directory: &Path) -> Result<Self> {
        let offsets = read_offsets_or_empty(disk.as_ref(), &directory.join(FILE_NAME))?;
        let state = Mutex::new(State { offsets, is_outdated: false });
        Ok(Self { disk, directory: directory.to_owned(), state })
    }

    /// Returns a log's offset, or 0 if it has none.
    pub(crate) fn get(&self, partition: &TopicPartition) -> i64 {
        self.state.lock().offsets.get(partition).copied().unwrap_or(0)
    }

    /// Sets a log's offset. After a successful return, the disk has no higher offset for the log.
    pub(crate) fn set(&self, partition: &TopicPartition, offset: i64) -> Result<()> {
        let mut state = self.state.lock();
        let previous = if offset > 0 {
            state.offsets.insert(partition.clone(), offset)
        } else {
            state.offsets.remove(partition)
        };
        let previous = previous.unwrap_or(0);
        state.is_outdated |= previous != offset;
        if !state.is_outdated {
            return Ok(());
        }
        let path = self.directory.join(FILE_NAME);
        match write_offsets(self.disk.as_ref(), &path, &state.offsets) {
            Ok(()) => {
                state.is_outdated = false;
                Ok(())
            }
            // Removing the file needs no space, and the next write restores its entries.
            Err(error) if error.is_disk_full() && offset <= previous => self.remove_file(&path),
            Err(error) => Err(error),
        }
    }

    /// Drops the entries of logs that are gone. They leave the file with the next write.
    pub(super) fn retain(&self, is_present: impl Fn(&TopicPartition) -> bool) {
        let mut state = self.state.lock();
        let count = state.offsets.len();
        state.offsets.retain(|partition, _| is_present(partition));
        state.is_outdated |= state.offsets.len() < count;
    }

    /// Drops the entry of one log, like [`CleanerCheckpoint::retain`].
    pub(super) fn forget(&self, partition: &TopicPartition) {
        let mut state = self.state.lock();
        state.is_outdated |= state.offsets.remove(partition).is_some();
    }

    fn remove_file(&self, path: &Path) -> Result<()> {
        match self.disk.remove_file(path) {
            Err(error) if error.kind() != ErrorKind::NotFound => {
                Err(Error::io("remove", path)(error))
            }
            _ => self.disk.sync_dir(&self.directory).map_err(Error::io("sync", &self.directory)),
        }
    }
}
