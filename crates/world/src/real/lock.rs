//! Exclusive file locks.
//!
//! A POSIX record lock excludes other processes. Apache Kafka uses the same kind of lock, and NFS
//! and SMB enforce it across machines. However, a record lock provides no exclusion within a
//! process, and closing any descriptor for the file releases it. A table of locked files therefore
//! provides exclusion within this process.
//!
//! `flock` cannot be used for that purpose. NFS and SMB implement it as a record lock with a
//! different owner, so the process would conflict with itself.
use std::collections::BTreeSet;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use parking_lot::Mutex;
use rustix::fs::FlockOperation;
use rustix::io::Errno;

use crate::disk::Lock;

/// A file's device and inode numbers.
type FileId = (u64, u64);

/// Files that this process has locked.
static LOCKED: Mutex<BTreeSet<FileId>> = Mutex::new(BTreeSet::new());

/// A locked file. Its descriptor holds the record lock.
#[derive(Debug)]
pub(super) struct RealLock {
    file: Option<fs::File>,
    id: FileId,
}

impl RealLock {
    /// Takes the lock. Returns `WouldBlock` if this or another process holds it.
    pub(super) fn acquire(path: &Path) -> io::Result<RealLock> {
        let mut locked = LOCKED.lock();
        // Check before opening the file, because closing a second descriptor would release the
        // existing lock.
        if fs::metadata(path).is_ok_and(|metadata| locked.contains(&id_of(&metadata))) {
            return Err(ErrorKind::WouldBlock.into());
        }
        let mut options = fs::OpenOptions::new();
        let file = options.read(true).write(true).create(true).truncate(false).open(path)?;
        match rustix::fs::fcntl_lock(&file, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => {}
            Err(Errno::ACCESS | Errno::AGAIN) => return Err(ErrorKind::WouldBlock.into()),
            Err(error) => return Err(error.into()),
        }
        let id = id_of(&file.metadata()?);
        locked.insert(id);
        Ok(RealLock { file: Some(file), id })
    }
}

impl Lock for RealLock {}

impl Drop for RealLock {
    fn drop(&mut self) {
        let mut locked = LOCKED.lock();
        // Close the file before another caller can open it, because a later close would release
        // that caller's lock.
        drop(self.file.take());
        locked.remove(&self.id);
    }
}

fn id_of(metadata: &fs::Metadata) -> FileId {
    (metadata.dev(), metadata.ino())
}

// Only Linux lets a process inspect its own record locks and keeps them independent of `flock`.
#[cfg(target_os = "linux")]
#[cfg(test)]
mod tests {
    use std::os::fd::AsRawFd as _;

    use super::*;

    /// Reads the locks of one descriptor. `/proc/locks` would not do, because it skips entries when
    /// other processes release their locks while it is read.
    fn has_record_lock(lock: &RealLock) -> bool {
        let descriptor = lock.file.as_ref().unwrap().as_raw_fd();
        let info = fs::read_to_string(format!("/proc/self/fdinfo/{descriptor}")).unwrap();
        info.lines().any(|line| line.starts_with("lock:") && line.contains("POSIX"))
    }

    /// On NFS and SMB, `flock` fails because it conflicts with the process's own record lock. The
    /// test simulates this by holding the `flock` on another descriptor.
    #[test]
    fn lock_succeeds_where_flock_is_rejected() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(".lock");
        let other = fs::File::create(&path).unwrap();
        rustix::fs::flock(&other, FlockOperation::NonBlockingLockExclusive).unwrap();
        let again = fs::File::open(&path).unwrap();
        let rejected = rustix::fs::flock(&again, FlockOperation::NonBlockingLockExclusive);
        assert_eq!(rejected, Err(Errno::WOULDBLOCK));

        let lock = RealLock::acquire(&path).unwrap();
        assert!(has_record_lock(&lock));
        drop(lock);
    }

    #[test]
    fn second_attempt_of_a_process_is_rejected_and_leaves_the_lock() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(".lock");
        let lock = RealLock::acquire(&path).unwrap();
        assert_eq!(RealLock::acquire(&path).unwrap_err().kind(), ErrorKind::WouldBlock);
        assert!(has_record_lock(&lock));
        drop(lock);
        // A record lock ends when its descriptor is closed.
        let file = fs::canonicalize(&path).unwrap();
        let is_open = |entry: fs::DirEntry| fs::read_link(entry.path()).is_ok_and(|to| to == file);
        assert!(!fs::read_dir("/proc/self/fd").unwrap().flatten().any(is_open));
        RealLock::acquire(&path).unwrap();
    }
}
