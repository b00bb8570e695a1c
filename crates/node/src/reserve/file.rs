//! The file `ottla-reserve` in one directory. Its contents have no meaning, and it is never synced.

use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ottla_world::disk::is_disk_full;
use ottla_world::{Disk, OpenMode};
use parking_lot::Mutex;

const FILE_NAME: &str = "ottla-reserve";

/// A reserve takes at most one part in this many of its volume.
const VOLUME_PARTS: u64 = 64;

/// The usual unit in which file systems allocate space.
const BLOCK_BYTES: u64 = 4096;

/// The space released for each attempt, to cover the file system's own structures.
const STEP_BYTES: u64 = 4 * BLOCK_BYTES;

/// How much of the reserve an operation may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Share {
    Half,
    All,
}

/// The space set aside in a directory.
#[derive(Debug)]
pub struct Reserve {
    disk: Arc<dyn Disk>,
    directory: PathBuf,
    /// The size of the file when it is complete.
    target_bytes: AtomicU64,
    /// The size of the file as last seen.
    bytes: AtomicU64,
    /// Held while the file is resized, and while released space is being used.
    resizing: Mutex<()>,
}

impl Reserve {
    pub(super) fn new(disk: Arc<dyn Disk>, directory: PathBuf) -> Self {
        Self {
            disk,
            directory,
            target_bytes: AtomicU64::new(0),
            bytes: AtomicU64::new(0),
            resizing: Mutex::new(()),
        }
    }

    pub(super) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns true if part of the reserve is missing, which means that the volume is full.
    pub(crate) fn is_in_use(&self) -> bool {
        self.bytes() < self.target_bytes()
    }

    /// Returns true if less than half is left. That half is for the changes that free space.
    pub(crate) fn is_low(&self) -> bool {
        self.bytes() < self.target_bytes() / 2
    }

    pub(super) fn describe(&self) -> String {
        format!("{} of {} reserved bytes are left", self.bytes(), self.target_bytes())
    }

    /// Sets the size of the reserve, and allocates as much of it as the volume allows.
    pub(super) fn allocate(&self, bytes_max: u64) -> io::Result<()> {
        let _resizing = self.resizing.lock();
        let total_bytes = self.disk.space(&self.directory)?.total_bytes;
        let target_bytes = whole_blocks(bytes_max.min(total_bytes / VOLUME_PARTS));
        if target_bytes == 0 {
            return match self.disk.remove_file(&self.path()) {
                Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
                removed => removed,
            };
        }
        self.target_bytes.store(target_bytes, Ordering::Relaxed);
        let file = self.disk.open(&self.path(), OpenMode::Create)?;
        let bytes = file.len()?.min(target_bytes);
        file.set_len(bytes)?;
        self.grow()?;
        // A copy of the directory may have made the file sparse.
        file.allocate(bytes)
    }

    /// Takes back as much of the missing space as is free.
    pub(super) fn refill(&self) -> io::Result<()> {
        if !self.is_in_use() {
            return Ok(());
        }
        let _resizing = self.resizing.lock();
        self.grow()
    }

    /// Runs an operation that writes about `needed_bytes`. If the volume is full, releases space
    /// step by step and repeats the operation.
    pub(super) fn with_space<T>(
        &self,
        share: Share,
        needed_bytes: u64,
        operation: impl Fn() -> io::Result<T>,
    ) -> io::Result<T> {
        let lacks_space = |outcome: &io::Result<T>| {
            // Free space does not help a file that has reached its size limit.
            let is_curable =
                |error: &io::Error| is_disk_full(error) && error.kind() != ErrorKind::FileTooLarge;
            outcome.as_ref().is_err_and(is_curable)
        };
        let mut outcome = operation();
        if !lacks_space(&outcome) {
            return outcome;
        }
        let _resizing = self.resizing.lock();
        let floor = match share {
            Share::Half => self.target_bytes() / 2,
            Share::All => 0,
        };
        let mut step = needed_bytes.next_multiple_of(BLOCK_BYTES) + STEP_BYTES;
        while lacks_space(&outcome) && self.release(step, floor).unwrap_or(false) {
            outcome = operation();
            step = STEP_BYTES;
        }
        // The periodic refill reports errors.
        let _ = self.grow();
        outcome
    }

    /// Shortens the file by `step` bytes, but not below `floor`. Returns false if nothing is left.
    fn release(&self, step: u64, floor: u64) -> io::Result<bool> {
        let file = self.disk.open(&self.path(), OpenMode::Write)?;
        let before = file.len()?;
        let after = before.saturating_sub(step).max(floor);
        if after < before {
            file.set_len(after)?;
        }
        Ok(after < before)
    }

    fn grow(&self) -> io::Result<()> {
        if self.target_bytes() == 0 {
            return Ok(());
        }
        let file = self.disk.open(&self.path(), OpenMode::Create)?;
        let bytes = file.len()?;
        let free_bytes = self.disk.space(&self.directory)?.free_bytes;
        let mut step = self.target_bytes().saturating_sub(bytes).min(whole_blocks(free_bytes));
        // Quotas do not show in the free space, and some free space cannot be allocated.
        while step > 0
            && let Err(error) = file.allocate(bytes + step)
        {
            step = whole_blocks(step / 2);
            if error.kind() == ErrorKind::FileTooLarge {
                self.target_bytes.store(bytes + step, Ordering::Relaxed);
            } else if !is_disk_full(&error) {
                self.bytes.store(bytes, Ordering::Relaxed);
                return Err(error);
            }
        }
        self.bytes.store(file.len()?, Ordering::Relaxed);
        Ok(())
    }

    fn path(&self) -> PathBuf {
        self.directory.join(FILE_NAME)
    }

    fn bytes(&self) -> u64 {
        self.bytes.load(Ordering::Relaxed)
    }

    fn target_bytes(&self) -> u64 {
        self.target_bytes.load(Ordering::Relaxed)
    }
}

fn whole_blocks(bytes: u64) -> u64 {
    bytes - bytes % BLOCK_BYTES
}
