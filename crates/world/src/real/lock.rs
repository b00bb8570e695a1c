//! Exclusive locks on files.
//!
//! A record lock keeps other processes out: Apache Kafka takes the same kind, and NFS and SMB carry it to
//! other machines. Within one process it holds nothing off, and it ends with the first descriptor of the file
//! that is closed, so a table of locked files does that part. `flock` can't: over NFS and SMB it is a
//! record lock of another owner, and a process would lock itself out.
use std::collections::BTreeSet;
use std::fs;
use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use parking_lot::Mutex;
use rustix::fs::FlockOperation;
use rustix::io::Errno;

use crate::disk::Lock;

/// Device and inode of a file.
type FileId = (u64, u64);

/// Files that this process has locked.
static LOCKED: Mutex<BTreeSet<FileId>> = Mutex::new(BTreeSet::new());

/// A locked file. Its descriptor keeps the record lock.
#[derive(Debug)]
pub(super) struct RealLock {
    file: Option<fs::File>,
    id: FileId,
}

impl RealLock {
    /// Takes the lock; `WouldBlock` when another process has it, or this one.
    pub(super) fn take(path: &Path) -> io::Result<RealLock> {
        let mut locked = LOCKED.lock();
        // Before the file is opened: closing it again would end the lock that is held.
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
        // Closed before the next one may open the file, whose lock would end with it.
        drop(self.file.take());
        locked.remove(&self.id);
    }
}

fn id_of(metadata: &fs::Metadata) -> FileId {
    (metadata.dev(), metadata.ino())
}

// Only Linux shows a process its own record locks, and keeps them apart from `flock`.
#[cfg(target_os = "linux")]
#[cfg(test)]
mod tests {
    use super::*;

    fn has_record_lock(path: &Path) -> bool {
        let inode = format!(":{} ", fs::metadata(path).unwrap().ino());
        let locks = fs::read_to_string("/proc/locks").unwrap();
        locks.lines().any(|line| line.contains("POSIX") && line.contains(&inode))
    }

    /// Over NFS and SMB `flock` meets the record lock of its own process, and is refused. Here another descriptor
    /// holds the `flock`, so that any attempt to take one is refused in the same way.
    #[test]
    fn lock_succeeds_where_flock_is_refused() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(".lock");
        let other = fs::File::create(&path).unwrap();
        rustix::fs::flock(&other, FlockOperation::NonBlockingLockExclusive).unwrap();
        let again = fs::File::open(&path).unwrap();
        let refused = rustix::fs::flock(&again, FlockOperation::NonBlockingLockExclusive);
        assert_eq!(refused, Err(Errno::WOULDBLOCK));

        let lock = RealLock::take(&path).unwrap();
        assert!(has_record_lock(&path));
        drop(lock);
    }

    #[test]
    fn second_attempt_of_a_process_is_refused_and_leaves_the_lock() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join(".lock");
        let lock = RealLock::take(&path).unwrap();
        assert_eq!(RealLock::take(&path).unwrap_err().kind(), ErrorKind::WouldBlock);
        assert!(has_record_lock(&path));
        drop(lock);
        assert!(!has_record_lock(&path));
        RealLock::take(&path).unwrap();
    }
}
