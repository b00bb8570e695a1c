//! A write-ahead log (WAL) file that is open for writing.
use std::io::IoSlice;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_world::disk::{fill_with_zeros, write_all_at};
use ottla_world::{Disk, File, OpenMode};

use crate::error::{Error, Result};

/// File name prefix, followed by the slot number.
const PREFIX: &str = "ottla-journal-";

/// Returns the path of the WAL file in `slot`.
pub(crate) fn path(directory: &Path, slot: usize) -> PathBuf {
    directory.join(format!("{PREFIX}{slot}"))
}

/// Parses the slot number from a WAL file name.
pub(crate) fn parse_slot(name: &str) -> Option<usize> {
    let digits = name.strip_prefix(PREFIX)?;
    let slot = digits.parse().ok()?;
    // Accept only the canonical form, without leading zeros or a sign.
    (format!("{slot}") == digits).then_some(slot)
}

/// An open WAL file.
#[derive(Debug)]
pub(crate) struct WalFile {
    file: Arc<dyn File>,
    path: PathBuf,
}

impl WalFile {
    /// Durably creates an empty file and preallocates `bytes`. If that fails, the file is removed
    /// again.
    pub(crate) fn create(
        disk: &dyn Disk,
        directory: &Path,
        slot: usize,
        bytes: u64,
    ) -> Result<Self> {
        let path = path(directory, slot);
        let file = disk.open(&path, OpenMode::Create).map_err(Error::io("open", &path))?;
        let created = file
            .set_len(0)
            .and_then(|()| file.allocate(bytes))
            .map_err(Error::io("preallocate", &path))
            .and_then(|()| file.sync_all().map_err(Error::io("sync", &path)))
            .and_then(|()| disk.sync_dir(directory).map_err(Error::io("sync", directory)));
        if created.is_err() {
            // A file that remains has no entries.
            let _ = disk.remove_file(&path);
        }
        created.map(|()| Self { file, path })
    }

    pub(crate) fn write(&self, slices: &mut [IoSlice<'_>], position: u64) -> Result<()> {
        write_all_at(self.file.as_ref(), slices, position).map_err(Error::io("write", &self.path))
    }

    pub(crate) fn fill_with_zeros(&self, range: Range<u64>) -> Result<()> {
        fill_with_zeros(self.file.as_ref(), range).map_err(Error::io("write", &self.path))
    }

    /// Returns once everything written is on disk.
    pub(crate) fn sync(&self) -> Result<()> {
        self.file.sync_data().map_err(Error::io("sync", &self.path))
    }
}
