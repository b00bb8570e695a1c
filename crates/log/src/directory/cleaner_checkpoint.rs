//! `cleaner-offset-checkpoint`, which the logs of a directory write themselves.
//!
//! An offset that is too low only causes repeated work. An offset that is too high makes the cleaner
//! remove tombstones without the older values of their keys. A log therefore lowers its entry
//! durably before it truncates records below it.
use std::collections::BTreeMap;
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
    writing: Mutex<()>,
    /// Never held during a disk call.
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    offsets: OffsetsByPartition,
    /// The logs for which the file may have a higher offset, with the number of the write that will
    /// correct it.
    lowered: BTreeMap<TopicPartition, u64>,
    next_write: u64,
}

impl CleanerCheckpoint {
    pub(super) fn read(disk: Arc<dyn Disk>, directory: &Path) -> Result<Self> {
        let offsets = read_offsets_or_empty(disk.as_ref(), &directory.join(FILE_NAME))?;
        let state = Mutex::new(State { offsets, lowered: BTreeMap::new(), next_write: 0 });
        Ok(Self { disk, directory: directory.to_owned(), writing: Mutex::new(()), state })
    }

    /// Returns a log's offset, or 0 if it has none.
    pub(crate) fn get(&self, partition: &TopicPartition) -> i64 {
        self.state.lock().offsets.get(partition).copied().unwrap_or(0)
    }

    /// Raises a log's offset for the next [`CleanerCheckpoint::write`].
    pub(crate) fn raise(&self, partition: &TopicPartition, offset: i64) {
        if offset > self.get(partition) {
            self.state.lock().offsets.insert(partition.clone(), offset);
        }
    }

    /// Lowers a log's offset. After a successful return, the disk has no higher offset for the log.
    pub(crate) fn lower(&self, partition: &TopicPartition, offset: i64) -> Result<()> {
        let needs_write = {
            let mut state = self.state.lock();
            state.lower(partition, offset);
            state.lowered.contains_key(partition)
        };
        if !needs_write {
            return Ok(());
        }
        match self.write() {
            // Removing the file needs no space, and the next write restores its entries.
            Err(error) if error.is_disk_full() => {
                let _writing = self.writing.lock();
                self.remove_file(&self.directory.join(FILE_NAME))
            }
            outcome => outcome,
        }
    }

    /// Makes the current offsets durable.
    pub(crate) fn write(&self) -> Result<()> {
        let _writing = self.writing.lock();
        let mut state = self.state.lock();
        let number = state.next_write;
        state.next_write += 1;
        let offsets = state.offsets.clone();
        drop(state);
        write_offsets(self.disk.as_ref(), &self.directory.join(FILE_NAME), &offsets)?;
        self.state.lock().lowered.retain(|_, corrected_by| *corrected_by > number);
        Ok(())
    }

    /// Drops the entries of logs that are gone. They leave the file with the next write.
    pub(super) fn retain(&self, is_present: impl Fn(&TopicPartition) -> bool) {
        let mut state = self.state.lock();
        let gone: Vec<_> = state.offsets.keys().filter(|name| !is_present(name)).cloned().collect();
        for partition in &gone {
            state.lower(partition, 0);
        }
    }

    /// Drops the entry of one log, like [`CleanerCheckpoint::retain`].
    pub(super) fn forget(&self, partition: &TopicPartition) {
        self.state.lock().lower(partition, 0);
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

impl State {
    fn lower(&mut self, partition: &TopicPartition, offset: i64) {
        if self.offsets.get(partition).is_none_or(|previous| *previous <= offset) {
            return;
        }
        if offset > 0 {
            self.offsets.insert(partition.clone(), offset);
        } else {
            self.offsets.remove(partition);
        }
        self.lowered.insert(partition.clone(), self.next_write);
    }
}
