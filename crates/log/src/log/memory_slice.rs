//! Wraps in-memory records in a file slice, so that records from remote storage are sent in the
//! same way as local records.
use std::io::{self, ErrorKind, IoSlice};
use std::os::fd::BorrowedFd;
use std::sync::Arc;

use bytes::Bytes;
use ottla_world::File;

use super::{FileSlice, Log};

impl Log {
    /// Wraps this log's in-memory records in a slice. The slice has no file descriptor, and reading
    /// it never fails.
    pub fn slice_of(&self, records: Bytes) -> FileSlice {
        let name = self.active().records().name();
        let len = records.len();
        FileSlice::new(Arc::new(InMemory(records)), name, 0, len).truncated(len)
    }
}

#[derive(Debug)]
struct InMemory(Bytes);

impl File for InMemory {
    fn read_at(&self, buffer: &mut [u8], offset: u64) -> io::Result<usize> {
        let mut rest = self.0.get(offset as usize..).unwrap_or_default();
        io::Read::read(&mut rest, buffer)
    }

    fn write_at(&self, _: &[IoSlice<'_>], _: u64) -> io::Result<usize> {
        Err(ErrorKind::Unsupported.into())
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.0.len() as u64)
    }

    fn set_len(&self, _: u64) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn allocate(&self, _: u64) -> io::Result<()> {
        Err(ErrorKind::Unsupported.into())
    }

    fn sync_data(&self) -> io::Result<()> {
        Ok(())
    }

    fn sync_all(&self) -> io::Result<()> {
        Ok(())
    }

    fn as_fd(&self) -> Option<BorrowedFd<'_>> {
        None
    }
}
