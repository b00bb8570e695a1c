//! Iterates over the batches in a file, reading either headers only or whole batches.
//!
//! The checksum does not cover a batch's base offset, so every scan checks that the offsets are in
//! order and within the segment.
use ottla_wire::records::{BatchError, BatchHeader, HEADER_BYTES};

use super::file::LazyFile;
use crate::error::{Error, Result};

/// Read size for header-only scans.
const HEADER_SCAN_BYTES: usize = 8 * 1024;
/// Read size for scans of whole batches.
const BATCH_SCAN_BYTES: usize = 256 * 1024;

/// A batch's header and where the batch starts.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LocatedBatch {
    pub(crate) position: u64,
    pub(crate) header: BatchHeader,
}

impl LocatedBatch {
    /// Returns the position of the next batch.
    pub(crate) fn end(&self) -> u64 {
        self.position + self.header.size() as u64
    }
}

/// The result of reading at a position.
pub(crate) enum ScanResult {
    /// A batch whose length fits within the range.
    Batch(LocatedBatch),
    /// The end of the range.
    End,
    /// No valid batch.
    Invalid(BatchError),
}

/// A buffered reader for a range of a `.log` file.
pub(crate) struct Scan<'a> {
    file: &'a LazyFile,
    /// Position of the next header.
    position: u64,
    end: u64,
    /// Offset after the previous batch, unless the scan has just started in the middle of the file.
    next_offset: Option<i64>,
    /// Exclusive upper bound of the offsets in the file.
    end_offset: i64,
    buffer: Vec<u8>,
    buffer_position: u64,
    chunk_bytes: usize,
}

impl<'a> Scan<'a> {
    /// Creates a scan that reads only headers.
    pub(crate) fn headers(file: &'a LazyFile, start: u64, end: u64) -> Scan<'a> {
        Scan::new(file, start, end, HEADER_SCAN_BYTES)
    }

    /// Creates a scan that reads whole batches.
    pub(crate) fn batches(file: &'a LazyFile, start: u64, end: u64) -> Scan<'a> {
        Scan::new(file, start, end, BATCH_SCAN_BYTES)
    }

    /// Sets the number of bytes to read at a time.
    pub(crate) fn with_chunk_size(self, chunk_bytes: usize) -> Scan<'a> {
        Scan { chunk_bytes, ..self }
    }

    /// Rejects batches that reach `end_offset`, such as the base offset of the next segment.
    pub(crate) fn below(self, end_offset: i64) -> Scan<'a> {
        Scan { end_offset, ..self }
    }

    fn new(file: &'a LazyFile, start: u64, end: u64, chunk_bytes: usize) -> Scan<'a> {
        Scan {
            file,
            position: start,
            end,
            next_offset: (start == 0).then(|| file.base_offset()),
            end_offset: i64::MAX,
            buffer: Vec::new(),
            buffer_position: start,
            chunk_bytes,
        }
    }

    /// Continues at `position`, where the preceding batch is unknown.
    pub(crate) fn seek(&mut self, position: u64) {
        self.position = position;
        self.next_offset = None;
    }

    /// Reads the next header. The scan does not advance after [`ScanResult::Invalid`].
    pub(crate) fn find(&mut self) -> Result<ScanResult> {
        let remaining = self.end.saturating_sub(self.position);
        if remaining == 0 {
            return Ok(ScanResult::End);
        }
        let read_len = HEADER_BYTES.min(usize::try_from(remaining).unwrap_or(usize::MAX));
        let bytes = self.bytes_at(self.position, read_len)?;
        match BatchHeader::read(bytes) {
            Ok(header) if header.size() as u64 > remaining => {
                let needed = header.size();
                let available = remaining as usize;
                Ok(ScanResult::Invalid(BatchError::Truncated { needed, available }))
            }
            Ok(header) => {
                let located = LocatedBatch { position: self.position, header };
                if !self.is_in_order(&located)? {
                    let base_offset = header.base_offset;
                    let last_offset = header.last_offset();
                    let error = BatchError::OffsetRange { base_offset, last_offset };
                    return Ok(ScanResult::Invalid(error));
                }
                self.position = located.end();
                self.next_offset = Some(header.next_offset());
                Ok(ScanResult::Batch(located))
            }
            Err(error) => Ok(ScanResult::Invalid(error)),
        }
    }

    /// Reads the next header in previously validated data, treating an invalid batch as corruption.
    pub(crate) fn next(&mut self) -> Result<Option<LocatedBatch>> {
        match self.find()? {
            ScanResult::Batch(located) => Ok(Some(located)),
            ScanResult::End => Ok(None),
            ScanResult::Invalid(error) => {
                let detail = format!("no batch at position {}: {error}", self.position);
                Err(Error::corrupt(&self.file.path(), detail))
            }
        }
    }

    /// Returns the bytes of a found batch, borrowed until the next call.
    pub(crate) fn borrow(&mut self, located: &LocatedBatch) -> Result<&[u8]> {
        self.bytes_at(located.position, located.header.size())
    }

    /// Returns false if a batch's offsets contradict its segment or its neighbors.
    fn is_in_order(&self, located: &LocatedBatch) -> Result<bool> {
        let header = &located.header;
        let lowest = self.next_offset.unwrap_or_else(|| self.file.base_offset());
        let last_offset = header.last_offset();
        if header.base_offset < lowest
            || !(header.base_offset..self.end_offset).contains(&last_offset)
        {
            return Ok(false);
        }
        if self.next_offset.is_none_or(|next_offset| next_offset == header.base_offset) {
            return Ok(true);
        }
        // Compaction leaves gaps, but then the next batch continues after this one. If it continues
        // where this batch should have ended, this base offset is too high.
        let contradicting = lowest + i64::from(header.last_offset_delta) + 1..=last_offset;
        let following = self.base_offset_at(located.end())?;
        Ok(following.is_none_or(|following| !contradicting.contains(&following)))
    }

    /// Reads the first field of the batch at `position`, leaving the buffer unchanged.
    fn base_offset_at(&self, position: u64) -> Result<Option<i64>> {
        let mut field = [0; size_of::<i64>()];
        if position + field.len() as u64 > self.end {
            return Ok(None);
        }
        let buffered = self.buffer.get((position - self.buffer_position) as usize..);
        match buffered.and_then(<[u8]>::first_chunk) {
            Some(buffered) => field = *buffered,
            None if self.file.read_up_to(&mut field, position)? < field.len() => return Ok(None),
            None => {}
        }
        Ok(Some(i64::from_be_bytes(field)))
    }

    fn bytes_at(&mut self, position: u64, len: usize) -> Result<&[u8]> {
        let within = position.checked_sub(self.buffer_position);
        let holds = within.is_some_and(|start| start + len as u64 <= self.buffer.len() as u64);
        if !holds {
            let remaining = usize::try_from(self.end - position).unwrap_or(usize::MAX);
            self.buffer.resize(self.chunk_bytes.max(len).min(remaining), 0);
            let filled = self.file.read_up_to(&mut self.buffer, position)?;
            self.buffer.truncate(filled);
            self.buffer_position = position;
            if filled < len {
                let detail =
                    format!("it ends at {} instead of {}", position + filled as u64, self.end);
                return Err(Error::corrupt(&self.file.path(), detail));
            }
        }
        let start = (position - self.buffer_position) as usize;
        Ok(&self.buffer[start..start + len])
    }
}
