//! The write-ahead log (WAL) files on disk: their creation, and their removal in a safe order.
use std::collections::VecDeque;
use std::io::ErrorKind;
use std::path::PathBuf;
use std::sync::Arc;

use ottla_world::Disk;
use ottla_world::disk::Space;

use crate::error::{Error, Result};
use crate::file::{WalFile, path};

/// The space that a new file must leave free, in file sizes. The WAL returns its space at half of
/// this, so that it does not alternate between the two.
const FREE_FILES_MIN: u64 = 2;

/// Returns true if a volume has fewer than `bytes` free. Some file systems report no size at all.
pub(crate) fn is_below(space: Space, bytes: u64) -> bool {
    space.total_bytes > 0 && space.free_bytes < bytes
}

/// The files of one WAL.
#[derive(Debug)]
pub(crate) struct WalFiles {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    file_bytes: u64,
    /// The files in use, by slot.
    open: Vec<WalFile>,
    /// The files to remove, oldest first.
    obsolete: VecDeque<PathBuf>,
}

impl WalFiles {
    /// `obsolete` lists the previous process's files, oldest first.
    pub(crate) fn new(
        disk: Arc<dyn Disk>,
        directory: PathBuf,
        file_bytes: u64,
        obsolete: VecDeque<PathBuf>,
    ) -> Self {
        Self { disk, directory, file_bytes, open: Vec::new(), obsolete }
    }

    pub(crate) fn count(&self) -> usize {
        self.open.len()
    }

    pub(crate) fn get(&self, slot: usize) -> &WalFile {
        &self.open[slot]
    }

    /// Creates files until there are `count`, unless that would leave the volume nearly full.
    pub(crate) fn grow_to(&mut self, count: usize) -> Result<()> {
        assert!(self.obsolete.is_empty(), "old entries are removed before new ones are written");
        let missing = count.saturating_sub(self.open.len()) as u64;
        if missing == 0 {
            return Ok(());
        }
        let space = self.disk.space(&self.directory).map_err(Error::io("stat", &self.directory))?;
        if is_below(space, (missing + FREE_FILES_MIN) * self.file_bytes) {
            let cause = ErrorKind::StorageFull.into();
            return Err(Error::io("create", &path(&self.directory, self.open.len()))(cause));
        }
        for slot in self.open.len()..count {
            let file = WalFile::create(self.disk.as_ref(), &self.directory, slot, self.file_bytes)?;
            self.open.push(file);
        }
        Ok(())
    }

    /// Removes all files durably. `newest` is the slot that was written last.
    ///
    /// The oldest file goes first. Recovery then finds either every entry or none that follow a
    /// gap, and never an append without the truncation that followed it.
    pub(crate) fn remove_all(&mut self, newest: usize) -> Result<()> {
        let count = self.open.len();
        self.open.clear();
        let slots = (newest + 1..count).chain(0..count.min(newest + 1));
        self.obsolete.extend(slots.map(|slot| path(&self.directory, slot)));
        while let Some(path) = self.obsolete.front() {
            match self.disk.remove_file(path) {
                Err(error) if error.kind() != ErrorKind::NotFound => {
                    return Err(Error::io("remove", path)(error));
                }
                _ => {}
            }
            self.disk.sync_dir(&self.directory).map_err(Error::io("sync", &self.directory))?;
            self.obsolete.pop_front();
        }
        Ok(())
    }
}
