//! A disk that draws on a directory's reserve when its volume is full.
//!
//! | Files | Share of the reserve |
//! |---|---|
//! | The metadata log, `quorum-state` and `log-start-offset-checkpoint` | All |
//! | Indexes, snapshots, other checkpoints and markers, which restarts and retention write | Half |
//! | `__remote_log_metadata`, which must record a copy before the segment is deleted | Half |
//! | Other partitions' records and the WAL | None |
//!
//! Files without a share are not wrapped, so appends and fetches do not pass through this module.

use std::io::{self, IoSlice};
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::path::Path;
use std::sync::Arc;

use ottla_metadata::config::tiering::SEGMENTS_TOPIC;
use ottla_world::disk::{DirEntry, Lock, Metadata, Space};
use ottla_world::{Disk, File, OpenMode};

use super::file::{Reserve, Share};
use crate::metadata_log::DIRECTORY as METADATA_LOG;

#[derive(Debug)]
pub(super) struct ReservingDisk {
    pub disk: Arc<dyn Disk>,
    pub reserves: Vec<Arc<Reserve>>,
}

#[derive(Debug)]
struct ReservingFile {
    file: Arc<dyn File>,
    reserve: Arc<Reserve>,
    share: Share,
}

/// Returns how much of the reserve the contents of a file may use.
fn share_of(path: &Path) -> Option<Share> {
    let name = path.file_name()?.to_str()?;
    if path.parent()?.ends_with(METADATA_LOG) {
        let is_snapshot = name.contains(".checkpoint");
        Some(if is_snapshot { Share::Half } else { Share::All })
    } else if name.starts_with("log-start-offset-checkpoint") {
        Some(Share::All)
    } else if name.ends_with(".log") && topic_of(path) == Some(SEGMENTS_TOPIC) {
        Some(Share::Half)
    } else if name.contains(".log") || name.starts_with("ottla-journal-") {
        None
    } else {
        Some(Share::Half)
    }
}

/// Returns the topic of a file in a partition's directory.
fn topic_of(path: &Path) -> Option<&str> {
    let directory = path.parent()?.file_name()?.to_str()?;
    directory.rsplit_once('-').map(|(topic, _)| topic)
}

impl ReservingDisk {
    fn reserve_for(&self, path: &Path) -> Option<&Arc<Reserve>> {
        let containing = self.reserves.iter().filter(|each| path.starts_with(each.directory()));
        containing.max_by_key(|reserve| reserve.directory().as_os_str().len())
    }

    /// Runs an operation that adds a directory entry.
    fn add_entry<T>(
        &self,
        path: &Path,
        share: Share,
        operation: impl Fn() -> io::Result<T>,
    ) -> io::Result<T> {
        match self.reserve_for(path) {
            Some(reserve) => reserve.with_space(share, 0, operation),
            None => operation(),
        }
    }

    /// Gives the reserve the first claim on space that has just been freed.
    fn on_freed(&self, path: &Path) {
        if let Some(reserve) = self.reserve_for(path) {
            // The periodic refill reports errors.
            let _ = reserve.refill();
        }
    }
}

impl Disk for ReservingDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        if mode == OpenMode::Read {
            return self.disk.open(path, mode);
        }
        let share = share_of(path);
        // Retention needs a new, empty segment before it can delete the last one.
        let open = || self.disk.open(path, mode);
        let file = self.add_entry(path, share.unwrap_or(Share::Half), open)?;
        Ok(match share.zip(self.reserve_for(path)) {
            Some((share, reserve)) => {
                Arc::new(ReservingFile { file, reserve: Arc::clone(reserve), share })
            }
            None => file,
        })
    }

    fn metadata(&self, path: &Path) -> io::Result<Metadata> {
        self.disk.metadata(path)
    }

    fn set_modified(&self, path: &Path, modified_ms: i64) -> io::Result<()> {
        self.disk.set_modified(path, modified_ms)
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.add_entry(path, Share::Half, || self.disk.create_dir_all(path))
    }

    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        self.disk.read_dir(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        // Segments and logs are renamed before they are deleted.
        self.add_entry(to, Share::All, || self.disk.rename(from, to)).map(|()| self.on_freed(to))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.disk.remove_file(path).map(|()| self.on_freed(path))
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.disk.remove_dir_all(path).map(|()| self.on_freed(path))
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        self.disk.sync_dir(path)
    }

    fn space(&self, path: &Path) -> io::Result<Space> {
        self.disk.space(path)
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        self.disk.lock(path)
    }
}

impl File for ReservingFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        self.file.read_at(buffer, offset)
    }

    fn read_cached_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<Option<usize>> {
        self.file.read_cached_at(buffer, offset)
    }

    fn write_at(&self, slices: &[IoSlice<'_>], offset: u64) -> io::Result<usize> {
        let bytes = slices.iter().map(|slice| slice.len() as u64).sum();
        self.reserve.with_space(self.share, bytes, || self.file.write_at(slices, offset))
    }

    fn len(&self) -> io::Result<u64> {
        self.file.len()
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.file.set_len(len)
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        self.file.allocate(len)
    }

    // A failed sync cannot be repeated, because the page cache may have dropped the data.
    fn sync_data(&self) -> io::Result<()> {
        self.file.sync_data()
    }

    fn sync_all(&self) -> io::Result<()> {
        self.file.sync_all()
    }

    fn is_in_memory(&self, range: Range<u64>) -> bool {
        self.file.is_in_memory(range)
    }

    fn as_fd(&self) -> Option<BorrowedFd<'_>> {
        self.file.as_fd()
    }
}
