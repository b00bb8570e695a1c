//! Reads a batch's records one at a time, with memory use that is independent of the batch size.
//!
//! A few kilobytes of compressed data can hold gigabytes of records. The reader therefore
//! decompresses one chunk at a time: [`CHUNK_BYTES`], or one record if that is larger. Records are
//! slices of their chunk.
use std::io::{self, Read as _};

use bytes::Bytes;

use super::compression::Codec;
use super::walk::{RecordLayout, SliceSource, Source as _, read_varint, read_varlong, walk};
use super::{
    BatchError, BatchHeader, CompressionError, CompressionType, Record, RecordError, RecordView,
};

/// Number of bytes to decompress at a time.
const CHUNK_BYTES: usize = 1 << 20;
/// The longest encoding of a record's length, attributes, timestamp delta and offset delta.
const RECORD_PREFIX_BYTES: usize = 5 + 1 + 10 + 5;

/// An iterator that decompresses a batch's records as it advances. It stops after the first error.
///
/// ```
/// use ottla_wire::records::{Batch, BatchBuilder, BatchOptions};
/// let mut builder = BatchBuilder::new(BatchOptions::default());
/// builder.append(0, None, Some(b"first"), &[])?;
/// builder.append(0, None, Some(b"second"), &[])?;
/// let batch = Batch::first(&builder.build()?.freeze())?;
/// let records = batch.reader()?.starting_at(1).collect::<Result<Vec<_>, _>>()?;
/// assert_eq!(records[0].value.as_deref(), Some(&b"second"[..]));
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
pub struct RecordReader {
    header: BatchHeader,
    /// `None` for an uncompressed batch, and after the end of the compressed stream.
    codec: Option<Codec<Bytes>>,
    is_compressed: bool,
    chunk: Bytes,
    /// The start of the next record in `chunk`.
    position: usize,
    records_left: i32,
    decompressed_bytes: usize,
    first_offset: i64,
    record_bytes_max: usize,
    batch_bytes_max: usize,
    /// The offset of the record that exceeded `record_bytes_max`, and `records_left` at that record.
    oversized: Option<(i64, i32)>,
}

impl RecordReader {
    pub(super) fn new(header: &BatchHeader, body: Bytes) -> Result<Self, BatchError> {
        let kind = header.attributes.compression()?;
        if header.count < 0 {
            return Err(BatchError::Count { count: header.count });
        }
        let mut reader = Self {
            header: *header,
            codec: None,
            is_compressed: kind != CompressionType::None,
            chunk: body,
            position: 0,
            records_left: header.count,
            decompressed_bytes: 0,
            first_offset: i64::MIN,
            record_bytes_max: usize::MAX,
            batch_bytes_max: usize::MAX,
            oversized: None,
        };
        if reader.is_compressed {
            reader.codec = Some(Codec::new(kind, std::mem::take(&mut reader.chunk))?);
        }
        if header.count == 0 {
            reader.check_end()?;
        }
        Ok(reader)
    }

    /// Skips the records before `offset`, whatever their size.
    #[must_use]
    pub fn starting_at(self, offset: i64) -> Self {
        Self { first_offset: offset, ..self }
    }

    /// Fails with [`RecordError::TooLarge`] on reaching a compressed record larger than `bytes_max`
    /// bytes, without decompressing it.
    #[must_use]
    pub fn with_record_limit(self, bytes_max: usize) -> Self {
        Self { record_bytes_max: bytes_max, ..self }
    }

    /// Fails with [`CompressionError::TooLarge`] once more than `bytes_max` bytes have been decompressed.
    pub(super) fn with_batch_limit(self, bytes_max: usize) -> Self {
        Self { batch_bytes_max: bytes_max, ..self }
    }

    /// After [`RecordError::TooLarge`], returns the offset of that record and lets the reader continue after it.
    /// Returns `None` in every other state.
    pub fn skip_oversized(&mut self) -> Option<i64> {
        let (offset, records_left) = self.oversized.take()?;
        self.records_left = records_left;
        self.first_offset = offset.saturating_add(1);
        Some(offset)
    }

    /// Returns true after the last record or an error.
    pub fn is_finished(&self) -> bool {
        self.records_left == 0
    }

    /// Borrows the next record. Unlike [`Iterator::next`], it allocates nothing for headers.
    pub fn next_view(&mut self) -> Option<Result<RecordView<'_>, BatchError>> {
        let layout = self.next_layout()?;
        Some(layout.map(|layout| self.view(&layout)))
    }

    fn view(&self, layout: &RecordLayout) -> RecordView<'_> {
        let timestamp = self.header.timestamp_of(layout.timestamp_delta);
        RecordView::new(&self.chunk, layout, self.offset_of(layout.offset_delta), timestamp)
    }

    fn offset_of(&self, offset_delta: i32) -> i64 {
        self.header.base_offset.wrapping_add(i64::from(offset_delta))
    }

    fn next_layout(&mut self) -> Option<Result<RecordLayout, BatchError>> {
        while self.records_left > 0 {
            match self.advance() {
                Ok(Some(layout)) => return Some(Ok(layout)),
                Ok(None) => {}
                Err(error) => {
                    self.records_left = 0;
                    return Some(Err(error));
                }
            }
        }
        None
    }

    /// Moves past one record. Returns `None` if it is before the first offset.
    fn advance(&mut self) -> Result<Option<RecordLayout>, BatchError> {
        let mut layout = None;
        if !self.is_compressed || self.load_record()? {
            let mut source = SliceSource::new(&self.chunk, self.position);
            layout = Some(walk(&mut source, usize::MAX)?);
            self.position = source.position();
        }
        self.records_left -= 1;
        // Check before returning the last record, because a caller that has all records may not
        // call again.
        if self.records_left == 0 {
            self.check_end()?;
        }
        Ok(layout.filter(|layout| self.offset_of(layout.offset_delta) >= self.first_offset))
    }

    /// Decompresses the next record into the chunk. Returns false if the record was discarded instead.
    fn load_record(&mut self) -> Result<bool, BatchError> {
        self.fill(RECORD_PREFIX_BYTES)?;
        let mut source = SliceSource::new(&self.chunk, self.position);
        // The parser reports a negative size.
        let Ok(size) = usize::try_from(read_varint(&mut source)?) else { return Ok(true) };
        let length = source.position() - self.position + size;
        if size > self.record_bytes_max.min(CHUNK_BYTES) {
            let _attributes = source.byte()?;
            let _timestamp_delta = read_varlong(&mut source)?;
            let offset = self.offset_of(read_varint(&mut source)?);
            if offset < self.first_offset {
                self.discard(length)?;
                return Ok(false);
            }
            if size > self.record_bytes_max {
                self.oversized = Some((offset, self.records_left));
                return Err(RecordError::TooLarge { size, maximum: self.record_bytes_max }.into());
            }
        }
        self.fill(length)?;
        Ok(true)
    }

    /// Makes `length` bytes available from the current position, unless the stream ends first.
    fn fill(&mut self, length: usize) -> Result<(), BatchError> {
        let rest = &self.chunk[self.position..];
        let Some(codec) = self.codec.as_mut().filter(|_| rest.len() < length) else {
            return Ok(());
        };
        let allowed = (self.batch_bytes_max - self.decompressed_bytes).saturating_add(1);
        let needed = (length - rest.len()).max(CHUNK_BYTES).min(allowed);
        // The declared record size is untrusted, so the buffer grows only as data arrives.
        let expected = self.header.size().saturating_mul(4).max(self.decompressed_bytes);
        let mut chunk = Vec::with_capacity(rest.len() + expected.min(CHUNK_BYTES));
        chunk.extend_from_slice(rest);
        let read =
            codec.take(needed as u64).read_to_end(&mut chunk).map_err(CompressionError::from_io)?;
        if read < needed {
            self.codec = None;
        }
        self.chunk = chunk.into();
        self.position = 0;
        self.count_decompressed(read)
    }

    /// Skips `length` bytes without buffering them.
    fn discard(&mut self, length: usize) -> Result<(), BatchError> {
        let buffered = length.min(self.chunk.len() - self.position);
        self.position += buffered;
        let missing = length - buffered;
        if self.drop_decompressed(missing)? < missing {
            return Err(RecordError::PrematureEnd.into());
        }
        Ok(())
    }

    /// Decompresses and discards up to `length` bytes past the chunk. Returns the number discarded.
    fn drop_decompressed(&mut self, length: usize) -> Result<usize, BatchError> {
        let Some(codec) = &mut self.codec else { return Ok(0) };
        let dropped = io::copy(&mut codec.take(length as u64), &mut io::sink())
            .map_err(CompressionError::from_io)? as usize;
        self.count_decompressed(dropped)?;
        Ok(dropped)
    }

    fn count_decompressed(&mut self, bytes: usize) -> Result<(), BatchError> {
        self.decompressed_bytes += bytes;
        if self.decompressed_bytes > self.batch_bytes_max {
            return Err(CompressionError::TooLarge { bytes_max: self.batch_bytes_max }.into());
        }
        Ok(())
    }

    fn check_end(&mut self) -> Result<(), BatchError> {
        if self.position < self.chunk.len() || self.drop_decompressed(1)? > 0 {
            return Err(BatchError::BytesAfterLastRecord { count: self.header.count });
        }
        self.codec = None;
        Ok(())
    }
}

impl Iterator for RecordReader {
    type Item = Result<Record, BatchError>;

    fn next(&mut self) -> Option<Self::Item> {
        let layout = self.next_layout()?;
        Some(layout.map(|layout| Record::slice(&self.chunk, &self.view(&layout))))
    }
}
