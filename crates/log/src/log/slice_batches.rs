//! Iterates over the batch headers in a file slice.
use ottla_wire::records::{
    BatchHeader, BatchView, CompressionType, HEADER_BYTES, NO_PARTITION_LEADER_EPOCH,
};

use super::FileSlice;
use crate::error::Result;
use crate::page_cache::read_up_to;

/// Read size. One read covers several small batches.
const CHUNK_BYTES: usize = 4 * 1024;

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

/// An iterator over the complete batches in a slice. It fails on I/O errors, and if offsets are
/// out of order.
#[derive(Debug)]
pub struct SliceBatches<'a> {
    slice: &'a FileSlice,
    next: usize,
    next_offset: i64,
    buffer: Vec<u8>,
    buffer_start: usize,
}

impl FileSlice {
    /// Iterates over the complete batches in the slice without reading their records.
    #[must_use]
    pub fn batches(&self) -> SliceBatches<'_> {
        SliceBatches { slice: self, next: 0, next_offset: 0, buffer: Vec::new(), buffer_start: 0 }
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
        if start >= self.slice.len() {
            return Ok(None);
        }
        // A message in an old format can be shorter than a header.
        let header_end = self.slice.len().min(start + HEADER_BYTES);
        if start < self.buffer_start || header_end > self.buffer_start + self.buffer.len() {
            self.read_from(start)?;
        }
        let Ok(mut header) = BatchHeader::read(&self.buffer[start - self.buffer_start..]) else {
            return Ok(None);
        };
        let end = start + header.size();
        if end > self.slice.len() {
            return Ok(None);
        }
        // Only the records of a compressed message in an old format show its first offset.
        if header.partition_leader_epoch == NO_PARTITION_LEADER_EPOCH
            && header.attributes.compression() != Ok(CompressionType::None)
        {
            let bytes = self.slice.clone().truncated(end).after(start).read()?;
            header = BatchView::first(&bytes).map_or(header, |batch| *batch.header());
        }
        if header.base_offset < self.next_offset || header.next_offset() <= header.base_offset {
            let detail = format!("the batch after offset {} is out of order", self.next_offset - 1);
            return Err(self.slice.corrupt(detail));
        }
        self.next = end;
        self.next_offset = header.next_offset();
        Ok(Some(SliceBatch { header, start, end }))
    }

    fn read_from(&mut self, start: usize) -> Result<()> {
        let Some(range) = &self.slice.0 else { return Ok(()) };
        self.buffer.resize(CHUNK_BYTES.min(range.len - start), 0);
        self.buffer_start = start;
        let position = range.position + start as u64;
        let filled = read_up_to(range.file.as_ref(), &range.name, &mut self.buffer, position)?;
        self.buffer.truncate(filled);
        Ok(())
    }
}
