//! The real file system, accessed through `pread`, `pwritev` and related calls.
use std::fs;
use std::io::{self, ErrorKind, IoSlice};
use std::ops::Range;
use std::os::fd::{AsFd, BorrowedFd};
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, UNIX_EPOCH};

use rustix::fs::FallocateFlags;
use rustix::io::Errno;

use super::lock::RealLock;
use super::sync::{sync_directory, sync_file, sync_file_data};
use crate::calls::track;
use crate::disk::{DirEntry, Disk, File, Lock, Metadata, OpenMode, Space};
use crate::platform::uses_portable_io;

/// Distance between the positions at which a range is checked for being in the page cache. Its
/// ends alone say little, because the lookup that located the range has often just read them.
const SAMPLE_INTERVAL_BYTES: usize = 256 * 1024;

/// The real file system.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealDisk;

#[derive(Debug)]
struct RealFile {
    file: fs::File,
    path: Arc<Path>,
    /// False once `RWF_NOWAIT` is known to be unavailable.
    detects_cache_misses: AtomicBool,
}

impl File for RealFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        track("read", &self.path, || self.file.read_at(buffer, offset))
    }

    fn read_cached_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<Option<usize>> {
        match self.try_read_at(buffer, offset) {
            Err(Errno::AGAIN) => Ok(None),
            // Linux 5.9 and 5.10 can report the end of the file too early; see BUGS in readv(2).
            Ok(0) | Err(_) => self.read_at(buffer, offset).map(Some),
            Ok(count) => Ok(Some(count)),
        }
    }

    fn write_at(&self, slices: &[IoSlice<'_>], offset: u64) -> io::Result<usize> {
        if let [slice] = slices {
            return track("write", &self.path, || self.file.write_at(slice, offset));
        }
        // Linux and macOS accept at most 1,024 slices per call. The caller writes the rest in its
        // next call.
        let slices = &slices[..slices.len().min(1024)];
        Ok(track("write", &self.path, || rustix::io::pwritev(&self.file, slices, offset))?)
    }

    fn len(&self) -> io::Result<u64> {
        Ok(track("inspect", &self.path, || self.file.metadata())?.len())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        track("resize", &self.path, || self.file.set_len(len))
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        if len == 0 {
            return Ok(());
        }
        if uses_portable_io() {
            self.reserve_if_shorter(len, Self::reserve)
        } else {
            self.reserve(len)
        }
    }

    fn sync_data(&self) -> io::Result<()> {
        track("sync", &self.path, || sync_file_data(&self.file))
    }

    fn sync_all(&self) -> io::Result<()> {
        track("sync", &self.path, || sync_file(&self.file))
    }

    fn is_in_memory(&self, range: Range<u64>) -> bool {
        let is_cached = |position| self.try_read_at(&mut [0], position) != Err(Errno::AGAIN);
        // For a sequential reader, the end is the most likely part to be missing.
        range.is_empty()
            || (is_cached(range.end - 1) && range.step_by(SAMPLE_INTERVAL_BYTES).all(is_cached))
    }

    fn as_fd(&self) -> Option<BorrowedFd<'_>> {
        Some(self.file.as_fd())
    }
}

impl RealFile {
    fn new(file: fs::File, path: Arc<Path>) -> Self {
        Self { file, path, detects_cache_misses: AtomicBool::new(!uses_portable_io()) }
    }

    /// Reads from the page cache. Only `EAGAIN` means that the read would wait for the disk.
    fn try_read_at(&self, buffer: &mut [u8], offset: u64) -> Result<usize, Errno> {
        if !self.detects_cache_misses.load(Ordering::Relaxed) {
            return Err(Errno::OPNOTSUPP);
        }
        let outcome = read_nowait(&self.file, buffer, offset);
        if matches!(outcome, Err(Errno::OPNOTSUPP | Errno::NOSYS)) {
            self.detects_cache_misses.store(false, Ordering::Relaxed);
        }
        outcome
    }

    /// Reserves space only if the file has to grow. On macOS, `fallocate` ends with `ftruncate`,
    /// which would truncate a longer file.
    fn reserve_if_shorter(
        &self,
        len: u64,
        reserve: impl FnOnce(&Self, u64) -> io::Result<()>,
    ) -> io::Result<()> {
        if self.len()? < len { reserve(self, len) } else { Ok(()) }
    }

    fn reserve(&self, len: u64) -> io::Result<()> {
        let allocate = || rustix::fs::fallocate(&self.file, FallocateFlags::empty(), 0, len);
        match track("allocate", &self.path, allocate) {
            // Some file systems cannot reserve space. Fall back to a sparse file, as Kafka does.
            // The two error codes differ on macOS.
            Err(error) if [Errno::OPNOTSUPP, Errno::NOTSUP].contains(&error) => {
                self.reserve_if_shorter(len, Self::set_len)
            }
            reserved => Ok(reserved?),
        }
    }
}

#[cfg(target_os = "linux")]
fn read_nowait(file: &fs::File, buffer: &mut [u8], offset: u64) -> Result<usize, Errno> {
    let flags = rustix::io::ReadWriteFlags::NOWAIT;
    rustix::io::preadv2(file, &mut [io::IoSliceMut::new(buffer)], offset, flags)
}

#[cfg(not(target_os = "linux"))]
fn read_nowait(_: &fs::File, _: &mut [u8], _: u64) -> Result<usize, Errno> {
    Err(Errno::OPNOTSUPP)
}

impl Disk for RealDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let mut options = fs::OpenOptions::new();
        options.read(true);
        match mode {
            OpenMode::Read => &mut options,
            OpenMode::Write => options.write(true),
            OpenMode::Create => options.write(true).create(true),
            OpenMode::CreateNew => options.write(true).create_new(true),
            OpenMode::Truncate => options.write(true).create(true).truncate(true),
        };
        let path: Arc<Path> = path.into();
        let file = track("open", &path, || options.open(&path))?;
        Ok(Arc::new(RealFile::new(file, path)))
    }

    fn metadata(&self, path: &Path) -> io::Result<Metadata> {
        let metadata = track("inspect", &path.into(), || fs::metadata(path))?;
        Ok(Metadata {
            len: metadata.len(),
            is_dir: metadata.is_dir(),
            modified_ms: ottla_clock::milliseconds_since_epoch(metadata.modified()?),
        })
    }

    fn set_modified(&self, path: &Path, modified_ms: i64) -> io::Result<()> {
        let distance = Duration::from_millis(modified_ms.unsigned_abs());
        let time = if modified_ms < 0 { UNIX_EPOCH - distance } else { UNIX_EPOCH + distance };
        track("touch", &path.into(), || {
            fs::OpenOptions::new().write(true).open(path)?.set_modified(time)
        })
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        track("create", &path.into(), || fs::create_dir_all(path))
    }

    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        let mut entries = Vec::new();
        for entry in track("list", &path.into(), || fs::read_dir(path))? {
            let entry = entry?;
            if let Ok(name) = entry.file_name().into_string() {
                let is_dir = match entry.file_type() {
                    Ok(kind) if kind.is_symlink() => {
                        fs::metadata(entry.path()).is_ok_and(|m| m.is_dir())
                    }
                    Ok(kind) => kind.is_dir(),
                    // Removed since it was listed.
                    Err(error) if error.kind() == ErrorKind::NotFound => continue,
                    Err(error) => return Err(error),
                };
                entries.push(DirEntry { name, is_dir });
            }
        }
        entries.sort();
        Ok(entries)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        track("rename", &from.into(), || fs::rename(from, to))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        track("remove", &path.into(), || fs::remove_file(path))
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        // This makes many calls, so its duration says nothing about the disk.
        crate::worker::call_disk(|| fs::remove_dir_all(path))
    }

    fn sync_dir(&self, path: &Path) -> io::Result<()> {
        track("sync", &path.into(), || sync_directory(path))
    }

    fn space(&self, path: &Path) -> io::Result<Space> {
        let found = track("inspect", &path.into(), || rustix::fs::statvfs(path))?;
        Ok(Space {
            total_bytes: found.f_blocks.saturating_mul(found.f_frsize),
            free_bytes: found.f_bavail.saturating_mul(found.f_frsize),
        })
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        Ok(Box::new(RealLock::acquire(path)?))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file_with(contents: &[u8]) -> RealFile {
        let file = tempfile::tempfile().unwrap();
        file.write_all_at(contents, 0).unwrap();
        RealFile::new(file, Path::new("temporary").into())
    }

    #[test]
    fn file_counts_as_cached_where_misses_cannot_be_detected() {
        let file = file_with(b"records");
        file.detects_cache_misses.store(false, Ordering::Relaxed);
        assert!(file.is_in_memory(0..7));
        assert_eq!(file.read_cached_at(&mut [0; 16], 2).unwrap(), Some(5));
    }

    #[test]
    fn allocation_extends_a_file_and_never_shortens_it() {
        let file = file_with(b"records");
        file.allocate(3).unwrap();
        assert_eq!(file.len().unwrap(), 7);
        file.allocate(4096).unwrap();
        assert_eq!(file.len().unwrap(), 4096);
    }

    /// `set_len` stands in for macOS's `fallocate`, which can both grow and shrink a file.
    #[test]
    fn portable_allocation_keeps_the_contents_of_a_longer_file() {
        let file = file_with(b"records");
        file.reserve_if_shorter(3, RealFile::set_len).unwrap();
        file.reserve_if_shorter(9, RealFile::set_len).unwrap();
        let mut contents = [1; 16];
        let read = file.read_at(&mut contents, 0).unwrap();
        assert_eq!(&contents[..read], b"records\0\0");
    }
}
