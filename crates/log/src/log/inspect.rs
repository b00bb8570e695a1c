//! Lets the simulator read a log without affecting it.
//!
//! The normal read path loads indexes and caches descriptors, which would hide bugs in that lazy
//! work. This module opens the segment files separately and scans them.
use std::io;

use bytes::{Buf as _, Bytes};
use ottla_wire::records::Batch;
use ottla_world::OpenMode;
use ottla_world::disk::read_exact_at;

use super::Log;
use crate::names::{DELETED_SUFFIX, with_suffix};

impl Log {
    /// Returns the number of truncations and compactions since the log was opened.
    pub fn rewrites(&self) -> u64 {
        self.truncations + self.compactions
    }

    /// Reads the batches from byte `position` of the segment with `base_offset` to the log's end.
    ///
    /// # Errors
    /// A segment cannot be read or parsed.
    pub fn scan_batches(&self, base_offset: i64, position: u64) -> io::Result<Vec<Batch>> {
        let mut batches = Vec::new();
        for (base, segment) in self.segments.range(base_offset..) {
            let start = if *base == base_offset { position } else { 0 };
            if start >= segment.bytes() {
                continue;
            }
            let path = segment.records().path();
            let file = match self.disk.open(&path, OpenMode::Read) {
                Err(error) if error.kind() == io::ErrorKind::NotFound && self.swap.is_some() => {
                    self.disk.open(&with_suffix(&path, DELETED_SUFFIX), OpenMode::Read)?
                }
                opened => opened?,
            };
            let mut bytes = vec![0; (segment.bytes() - start) as usize];
            read_exact_at(file.as_ref(), &mut bytes, start)?;
            let mut bytes = Bytes::from(bytes);
            while !bytes.is_empty() {
                let batch = Batch::first(&bytes).map_err(io::Error::other)?;
                bytes.advance(batch.bytes().len());
                batches.push(batch);
            }
        }
        Ok(batches)
    }

    /// Returns the active segment's base offset and size. A later [`Log::scan_batches`] can resume
    /// there as long as [`Log::rewrites`] is unchanged.
    pub fn end_position(&self) -> (i64, u64) {
        let active = self.active();
        (active.base_offset(), active.bytes())
    }
}
