//! Iterates over the batch headers in a file slice.
use ottla_wire::records::{BatchHeader, HEADER_BYTES};
use ottla_world::disk::read_up_to;

use super::FileSlice;
use crate::error::Result;

/// Read size. One read covers several small batches.
const PIECE_BYTES: usize = 4 * 1024;

/// A batch's header and its byte range in a slice.
#[derive(Clone, Copy, Debug)]
pub struct SliceBatch {
    /// The batch's header.
    pub header: BatchHeader,
    /// Position of its first byte.
    pub start: usize,
    /// Position after its last byte.
    pub end: usize,
}

/// An iterator over the complete batches in a slice. It fails only on I/O errors.
#[derive(Debug)]
pub struct SliceBatches<'a> {
    slice: &'a FileSlice,
    next: usize,
    piece: Vec<u8>,
    piece_start: usize,
}

impl FileSlice {
    /// Iterates over the complete batches in the slice without reading their records.
    #[must_use]
    pub fn batches(&self) -> SliceBatches<'_> {
        SliceBatches { slice: self, next: 0, piece: Vec::new(), piece_start: 0 }
    }
}

impl Iterator for SliceBatches<'_> {
    type Item = Result<SliceBatch>;

    fn next(&mut self) -> Option<Self::Item> {
        self.find().transpose()
    }
}

impl SliceBatches<'_> {
    /// Returns the next batch, or `None` at the end of the slice, at a partial batch, or if the log
    /// has been truncated.
    fn find(&mut self) -> Result<Option<SliceBatch>> {
        let start = self.next;
        if start + HEADER_BYTES > self.slice.len() {
            return Ok(None);
        }
        let piece_end = self.piece_start + self.piece.len();
        if start < self.piece_start || start + HEADER_BYTES > piece_end {
            self.read_from(start)?;
        }
        let Ok(header) = BatchHeader::read(&self.piece[start - self.piece_start..]) else {
            return Ok(None);
        };
        let end = start + header.size();
        if end > self.slice.len() {
            return Ok(None);
        }
        self.next = end;
        Ok(Some(SliceBatch { header, start, end }))
    }

    fn read_from(&mut self, start: usize) -> Result<()> {
        let Some(range) = &self.slice.0 else { return Ok(()) };
        self.piece.resize(PIECE_BYTES.min(range.len - start), 0);
        self.piece_start = start;
        let position = range.position + start as u64;
        let filled = read_up_to(range.file.as_ref(), &mut self.piece, position)
            .map_err(range.name.fault("read"))?;
        self.piece.truncate(filled);
        Ok(())
    }
}
