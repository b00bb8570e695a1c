//! A partition's file.

use anyhow::{Context, Result};
use rustix::fs::{FallocateFlags, fallocate};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Disk blocks are allocated in steps of this size.
const ALLOCATION_BYTES: u64 = 16 << 20;
/// Zeros are written in steps of this size.
const PADDING_BYTES: usize = 256 << 10;
/// Larger batches get large folios without padding.
const PADDED_BATCH_BYTES_MAX: usize = 64 << 10;

static ZEROS: [u8; PADDING_BYTES] = [0; PADDING_BYTES];

/// An append-only file.
pub struct Log {
    file: File,
    preallocates: bool,
    end: u64,
    padded_end: u64,
    allocated_end: u64,
}

impl Log {
    /// Creates the file, which must not exist.
    pub fn create(path: &Path, preallocates: bool) -> Result<Log> {
        let file =
            File::create_new(path).with_context(|| format!("cannot create {}", path.display()))?;
        Ok(Log { file, preallocates, end: 0, padded_end: 0, allocated_end: 0 })
    }

    /// Writes a batch to the page cache.
    pub fn append(&mut self, batch: &[u8]) -> io::Result<()> {
        if self.preallocates {
            self.preallocate(batch.len())?;
        }
        self.file.write_all_at(batch, self.end)?;
        self.end += batch.len() as u64;
        Ok(())
    }

    /// Linux sizes a page cache folio by the write that creates it, and much of a write's cost is
    /// per folio. One large write of zeros can therefore save more on the small writes that follow
    /// than it costs.
    fn preallocate(&mut self, batch_bytes: usize) -> io::Result<()> {
        let new_end = self.end + batch_bytes as u64;
        while self.allocated_end < new_end {
            fallocate(&self.file, FallocateFlags::empty(), self.allocated_end, ALLOCATION_BYTES)?;
            self.allocated_end += ALLOCATION_BYTES;
        }
        if batch_bytes <= PADDED_BATCH_BYTES_MAX && self.padded_end < new_end {
            let start = self.end.next_multiple_of(PADDING_BYTES as u64);
            self.file.write_all_at(&ZEROS, start)?;
            self.padded_end = start + PADDING_BYTES as u64;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn padding_never_overwrites_a_batch() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("0.log");
        let mut log = Log::create(&path, true).unwrap();
        let mut expected = Vec::new();
        for (byte, length) in (1..).zip([1000, 250_000, 60_000, 600_000, 1000, 60_000]) {
            let batch = vec![byte; length];
            log.append(&batch).unwrap();
            expected.extend(batch);
        }
        assert!(std::fs::read(path).unwrap().starts_with(&expected));
    }
}
