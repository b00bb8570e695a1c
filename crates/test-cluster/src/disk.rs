//! The file system as one run of a node sees it.
//!
//! When a node is killed, its threads and destructors may still try to write. Revoking its disk
//! leaves the files exactly as a killed process would, and closes them. Syncs do nothing, because
//! the data does not outlive the process.

use std::collections::HashMap;
use std::io::{self, IoSlice};
use std::os::fd::BorrowedFd;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ottla_world::disk::{DirEntry, Lock, Metadata, Space};
use ottla_world::{Disk, File, OpenMode, RealDisk};
use parking_lot::RwLock;

/// The open files by ID, or `None` once the disk is revoked. Every operation holds the lock, so
/// none is in progress after the revocation.
type OpenFiles = RwLock<Option<HashMap<u64, Arc<dyn File>>>>;

/// The real file system, until it is revoked.
#[derive(Debug)]
pub(crate) struct RevocableDisk {
    files: Arc<OpenFiles>,
    next_id: AtomicU64,
}

impl RevocableDisk {
    pub(crate) fn new() -> Self {
        Self { files: Arc::new(RwLock::new(Some(HashMap::new()))), next_id: AtomicU64::new(0) }
    }

    /// Closes all files, and fails all further operations.
    pub(crate) fn revoke(&self) {
        *self.files.write() = None;
    }

    fn access<T>(&self, operation: impl FnOnce(RealDisk) -> io::Result<T>) -> io::Result<T> {
        let files = self.files.read();
        files.as_ref().ok_or_else(revoked)?;
        operation(RealDisk)
    }
}

impl Disk for RevocableDisk {
    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        let file = self.access(|disk| disk.open(path, mode))?;
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        self.files.write().as_mut().ok_or_else(revoked)?.insert(id, file);
        Ok(Arc::new(RevocableFile { files: Arc::clone(&self.files), id }))
    }

    fn metadata(&self, path: &Path) -> io::Result<Metadata> {
        self.access(|disk| disk.metadata(path))
    }

    fn set_modified(&self, path: &Path, modified_ms: i64) -> io::Result<()> {
        self.access(|disk| disk.set_modified(path, modified_ms))
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        self.access(|disk| disk.create_dir_all(path))
    }

    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        self.access(|disk| disk.read_dir(path))
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.access(|disk| disk.rename(from, to))
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        self.access(|disk| disk.remove_file(path))
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        self.access(|disk| disk.remove_dir_all(path))
    }

    fn sync_dir(&self, _path: &Path) -> io::Result<()> {
        self.access(|_| Ok(()))
    }

    fn space(&self, path: &Path) -> io::Result<Space> {
        self.access(|disk| disk.space(path))
    }

    /// Takes no lock. The directory is private, and a killed node might never release a lock.
    fn lock(&self, _path: &Path) -> io::Result<Box<dyn Lock>> {
        self.access(|_| Ok(Box::new(NoLock) as _))
    }
}

#[derive(Debug)]
struct NoLock;

impl Lock for NoLock {}

#[derive(Debug)]
struct RevocableFile {
    files: Arc<OpenFiles>,
    id: u64,
}

impl RevocableFile {
    fn access<T>(&self, operation: impl FnOnce(&dyn File) -> io::Result<T>) -> io::Result<T> {
        let files = self.files.read();
        operation(files.as_ref().ok_or_else(revoked)?[&self.id].as_ref())
    }
}

impl File for RevocableFile {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        self.access(|file| file.read_at(buffer, offset))
    }

    fn write_at(&self, slices: &[IoSlice<'_>], offset: u64) -> io::Result<usize> {
        self.access(|file| file.write_at(slices, offset))
    }

    fn len(&self) -> io::Result<u64> {
        self.access(|file| file.len())
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.access(|file| file.set_len(len))
    }

    fn allocate(&self, len: u64) -> io::Result<()> {
        self.access(|file| file.allocate(len))
    }

    fn sync_data(&self) -> io::Result<()> {
        self.access(|_| Ok(()))
    }

    fn sync_all(&self) -> io::Result<()> {
        self.access(|_| Ok(()))
    }

    /// A descriptor could be closed while it is borrowed, so records are copied to sockets.
    fn as_fd(&self) -> Option<BorrowedFd<'_>> {
        None
    }
}

impl Drop for RevocableFile {
    fn drop(&mut self) {
        if let Some(files) = self.files.write().as_mut() {
            files.remove(&self.id);
        }
    }
}

fn revoked() -> io::Error {
    io::Error::other("the node was killed")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn revoked_disk_keeps_earlier_writes_and_rejects_later_ones() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("log");
        let disk = RevocableDisk::new();
        let file = disk.open(&path, OpenMode::Create).unwrap();
        file.write_at(&[IoSlice::new(b"before")], 0).unwrap();

        disk.revoke();

        assert!(file.write_at(&[IoSlice::new(b"after")], 0).is_err());
        assert!(file.sync_data().is_err());
        assert!(disk.remove_file(&path).is_err());
        assert_eq!(std::fs::read(&path).unwrap(), b"before");
    }
}
