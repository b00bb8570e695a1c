//! The file system abstraction: positional file I/O, directories and locks.
//!
//! A write is durable only once [`File::sync_data`] or [`File::sync_all`] returns. Creating,
//! renaming or removing a file is durable only once [`Disk::sync_dir`] on its parent returns.
use std::fmt::Debug;
use std::io::{self, ErrorKind, IoSlice};
use std::ops::Range;
use std::os::fd::BorrowedFd;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use crate::padding::ZEROS;

/// The mode for [`Disk::open`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OpenMode {
    /// Opens an existing file for reading.
    Read,
    /// Opens an existing file for reading and writing.
    Write,
    /// Opens a file for reading and writing, creating it if necessary.
    Create,
    /// Creates a file for reading and writing, and fails if it already exists.
    CreateNew,
    /// Creates or truncates a file for reading and writing.
    Truncate,
}

/// A directory entry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DirEntry {
    /// The name, without its directory. Non-UTF-8 names are not listed.
    pub name: String,
    /// Whether the entry is a directory.
    pub is_dir: bool,
}

/// File or directory metadata.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Metadata {
    /// Size in bytes.
    pub len: u64,
    /// Whether the path is a directory.
    pub is_dir: bool,
    /// Last modification time, in milliseconds since the Unix epoch.
    pub modified_ms: i64,
}

/// An open file. Cloned handles share the file, and every read and write specifies its offset.
pub trait File: Debug + Send + Sync {
    /// Reads at `offset`, possibly fewer bytes than requested. Returns zero at the end of the file.
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize>;

    /// Like [`File::read_at`], but returns `None` instead of waiting for the disk. If the system
    /// cannot tell whether the bytes are in the page cache, this is an ordinary read.
    fn read_cached_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<Option<usize>> {
        self.read_at(buffer, offset).map(Some)
    }

    /// Writes the slices consecutively at `offset`. The write may be short.
    fn write_at(&self, slices: &[IoSlice<'_>], offset: u64) -> io::Result<usize>;

    /// Returns the current size in bytes.
    fn len(&self) -> io::Result<u64>;

    /// Returns true if the file is empty.
    fn is_empty(&self) -> io::Result<bool> {
        Ok(self.len()? == 0)
    }

    /// Truncates the file or extends it sparsely with zeros.
    fn set_len(&self, len: u64) -> io::Result<()>;

    /// Reserves space for `len` bytes and sets the size to at least `len`. It never shortens the
    /// file, and must not run concurrently with a write that extends the file.
    fn allocate(&self, len: u64) -> io::Result<()>;

    /// Makes the written bytes and the size durable.
    fn sync_data(&self) -> io::Result<()>;

    /// Makes bytes and all metadata durable.
    fn sync_all(&self) -> io::Result<()>;

    /// Returns true if this range is probably in the page cache, judging by a few samples. Also
    /// returns true if the system cannot tell.
    fn is_in_memory(&self, range: Range<u64>) -> bool {
        let _ = range;
        true
    }

    /// Returns the file descriptor for `sendfile`, if there is one.
    fn as_fd(&self) -> Option<BorrowedFd<'_>>;
}

/// An exclusive lock that is released on drop.
pub trait Lock: Debug + Send + Sync {}

/// A file system.
pub trait Disk: Debug + Send + Sync {
    /// Opens a file.
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>>;

    /// Returns the metadata for `path`, or `NotFound` if it does not exist.
    fn metadata(&self, path: &Path) -> io::Result<Metadata>;

    /// Sets the modification time (milliseconds since the Unix epoch).
    fn set_modified(&self, path: &Path, modified_ms: i64) -> io::Result<()>;

    /// Creates a directory and its parents. Succeeds if it already exists.
    fn create_dir_all(&self, path: &Path) -> io::Result<()>;

    /// Lists a directory's entries, sorted by name.
    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>>;

    /// Renames a file or directory, replacing any file at the destination.
    fn rename(&self, from: &Path, to: &Path) -> io::Result<()>;

    /// Removes a file.
    fn remove_file(&self, path: &Path) -> io::Result<()>;

    /// Removes a directory and its contents.
    fn remove_dir_all(&self, path: &Path) -> io::Result<()>;

    /// Makes a directory's entries durable.
    fn sync_dir(&self, path: &Path) -> io::Result<()>;

    /// Returns the total and free space of the file system that contains `path`.
    fn space(&self, path: &Path) -> io::Result<Space>;

    /// Takes an exclusive lock on `path`, creating the file if necessary. Returns `WouldBlock` if
    /// this or another process holds the lock.
    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>>;

    /// Returns true if `path` exists.
    fn exists(&self, path: &Path) -> io::Result<bool> {
        match self.metadata(path) {
            Ok(_) => Ok(true),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(false),
            Err(error) => Err(error),
        }
    }
}

/// Returns true if a file cannot grow because the disk is full or a quota or file size limit was
/// reached.
pub fn is_disk_full(error: &io::Error) -> bool {
    use ErrorKind::{FileTooLarge, QuotaExceeded, StorageFull};
    matches!(error.kind(), StorageFull | QuotaExceeded | FileTooLarge)
}

/// Returns true for `EMFILE` and `ENFILE`, which mean that the process or system is out of file
/// descriptors.
pub fn is_out_of_descriptors(error: &io::Error) -> bool {
    const ENFILE: i32 = 23;
    const EMFILE: i32 = 24;
    matches!(error.raw_os_error(), Some(ENFILE | EMFILE))
}

/// Formats an error, with a hint if an operating system limit caused it.
pub fn describe_error(error: &io::Error) -> String {
    if is_out_of_descriptors(error) {
        format!("{error}; hint: raise the limit on open files (ulimit -n)")
    } else {
        error.to_string()
    }
}

/// The capacity and free space of a file system.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Space {
    /// Total capacity in bytes.
    pub total_bytes: u64,
    /// Bytes that this process may still use.
    pub free_bytes: u64,
}

/// Fills `buffer` from `offset`. Returns `UnexpectedEof` if the file is too short.
pub fn read_exact_at(file: &dyn File, buffer: &mut [u8], offset: u64) -> io::Result<()> {
    let filled = read_up_to(file, buffer, offset)?;
    if filled < buffer.len() {
        return Err(io::Error::from(ErrorKind::UnexpectedEof));
    }
    Ok(())
}

/// Reads until `buffer` is full or the file ends; returns how much was read.
pub fn read_up_to(file: &dyn File, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
    let mut filled = 0;
    while filled < buffer.len() {
        match file.read_at(&mut buffer[filled..], offset + filled as u64) {
            Ok(0) => break,
            Ok(count) => filled += count,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(filled)
}

/// Writes all the slices at `offset`.
pub fn write_all_at(
    file: &dyn File,
    mut slices: &mut [IoSlice<'_>],
    mut offset: u64,
) -> io::Result<()> {
    IoSlice::advance_slices(&mut slices, 0);
    while !slices.is_empty() {
        match file.write_at(slices, offset) {
            Ok(0) => return Err(io::Error::from(ErrorKind::WriteZero)),
            Ok(count) => {
                offset += count as u64;
                IoSlice::advance_slices(&mut slices, count);
            }
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

/// Writes at least the first `needed` bytes of `slices` and returns the number written. The
/// remaining bytes are optional and may be omitted if the disk is full.
pub fn write_at_least(
    file: &dyn File,
    mut slices: &mut [IoSlice<'_>],
    needed: usize,
    offset: u64,
) -> io::Result<usize> {
    let mut written = 0;
    IoSlice::advance_slices(&mut slices, 0);
    while written < needed {
        match file.write_at(slices, offset + written as u64) {
            Ok(0) => return Err(io::Error::from(ErrorKind::WriteZero)),
            Ok(count) => {
                written += count;
                IoSlice::advance_slices(&mut slices, count);
            }
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
    Ok(written)
}

/// Rewrites the first `len` bytes unchanged, which marks them dirty so that the next sync flushes
/// them.
pub fn rewrite(file: &dyn File, len: u64) -> io::Result<()> {
    const CHUNK_BYTES: u64 = 1 << 20;
    let mut block = vec![0; len.min(CHUNK_BYTES) as usize];
    let mut position = 0;
    while position < len {
        let bytes = &mut block[..(len - position).min(CHUNK_BYTES) as usize];
        read_exact_at(file, bytes, position)?;
        write_all_at(file, &mut [IoSlice::new(bytes)], position)?;
        position += bytes.len() as u64;
    }
    Ok(())
}

/// Writes zeros.
pub fn fill_with_zeros(file: &dyn File, range: Range<u64>) -> io::Result<()> {
    let mut position = range.start;
    while position < range.end {
        let len = ZEROS.len().min((range.end - position) as usize);
        write_all_at(file, &mut [IoSlice::new(&ZEROS[..len])], position)?;
        position += len as u64;
    }
    Ok(())
}

/// Reads a whole file. Fails if it is larger than `len_max` bytes.
pub fn read_file(disk: &dyn Disk, path: &Path, len_max: u64) -> io::Result<Vec<u8>> {
    let file = disk.open(path, OpenMode::Read)?;
    let len = file.len()?;
    if len > len_max {
        return Err(io::Error::new(
            ErrorKind::FileTooLarge,
            format!("the file has {} bytes, which exceeds the limit of {len_max}", len),
        ));
    }
    let mut contents = vec![0; len as usize];
    let filled = read_up_to(file.as_ref(), &mut contents, 0)?;
    contents.truncate(filled);
    Ok(contents)
}

/// Atomically replaces `path` with `contents`, so that a crash leaves either the old file or the
/// new file. Writes and syncs a temporary file, renames it, and syncs the directory.
pub fn replace_file(disk: &dyn Disk, path: &Path, contents: &[u8]) -> io::Result<()> {
    write_and_rename(disk, path, contents, true)?;
    match path.parent() {
        Some(parent) => disk.sync_dir(parent),
        None => Ok(()),
    }
}

/// Like [`replace_file`], but without syncing. Readers see either the old or the new file, but a
/// crash may also leave an empty file. Use it only for data that can be rebuilt.
pub fn replace_file_unsynced(disk: &dyn Disk, path: &Path, contents: &[u8]) -> io::Result<()> {
    write_and_rename(disk, path, contents, false)
}

fn write_and_rename(disk: &dyn Disk, path: &Path, contents: &[u8], sync: bool) -> io::Result<()> {
    let temporary = temporary_path(path);
    let file = disk.open(&temporary, OpenMode::Truncate)?;
    let written = write_all_at(file.as_ref(), &mut [IoSlice::new(contents)], 0);
    if written.as_ref().is_err_and(is_disk_full) {
        // Free the space that the partial file uses. The write error is the one to report.
        let _ = disk.remove_file(&temporary);
    }
    written?;
    if sync {
        file.sync_all()?;
    }
    disk.rename(&temporary, path)
}

/// Returns the temporary name that Kafka uses for a file before renaming it into place.
fn temporary_path(path: &Path) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_os_string();
    name.push(".tmp");
    path.with_file_name(name)
}
