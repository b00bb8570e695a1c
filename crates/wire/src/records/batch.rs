//! Zero-copy access to a record batch.
use std::ops::{ControlFlow, Deref};

use bytes::Bytes;

use super::contents::{RecordViews, Records};
use super::header::{ATTRIBUTES_AT, HEADER_BYTES, MAGIC, MAGIC_AT};
use super::walk::walk_batch;
use super::{BatchError, BatchHeader, CompressionType, RecordReader, compression, legacy};

/// A borrowed, complete batch. Derefs to its [`BatchHeader`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BatchView<'a> {
    header: BatchHeader,
    bytes: &'a [u8],
}

impl<'a> BatchView<'a> {
    /// Parses the batch at the start of `bytes`, ignoring anything after it. A message in format 0
    /// or 1 is presented as a batch.
    ///
    /// # Errors
    /// The same as [`BatchHeader::read`], and `Truncated` if the batch is incomplete. The checksum
    /// is not verified; see [`BatchView::check_crc`].
    pub fn first(bytes: &'a [u8]) -> Result<Self, BatchError> {
        let bytes = complete_batch(bytes)?;
        let mut view = BatchView { header: BatchHeader::read(bytes)?, bytes };
        if view.is_legacy() {
            view.header = legacy::deep_header(view.header, bytes);
        }
        Ok(view)
    }

    /// Like [`BatchView::first`], but returns `OldMagic` for a message in format 0 or 1.
    pub(super) fn first_in_current_format(bytes: &'a [u8]) -> Result<Self, BatchError> {
        let bytes = complete_batch(bytes)?;
        match bytes[MAGIC_AT] as i8 {
            MAGIC => Ok(BatchView { header: BatchHeader::read(bytes)?, bytes }),
            magic => Err(BatchError::OldMagic { magic }),
        }
    }

    /// Returns the message format: 0, 1 or 2.
    pub fn magic(&self) -> i8 {
        self.bytes[MAGIC_AT] as i8
    }

    /// Returns the stored checksum of each record, and whether it is correct. Only records in
    /// formats 0 and 1 have checksums.
    ///
    /// # Errors
    /// The same as [`BatchView::records`].
    pub fn record_checksums(&self) -> Result<Vec<(u32, bool)>, BatchError> {
        if self.is_legacy() { legacy::checksums(self.bytes) } else { Ok(Vec::new()) }
    }

    pub(super) fn is_legacy(&self) -> bool {
        self.magic() != MAGIC
    }

    /// Converts a message in format 0 or 1 to an uncompressed batch.
    fn upgrade(&self, bytes_max: usize) -> Result<Batch, BatchError> {
        legacy::upgrade(&self.header, self.bytes, bytes_max.min(legacy::DECOMPRESSED_BYTES_MAX))
    }

    /// Returns the decoded header.
    pub fn header(&self) -> &BatchHeader {
        &self.header
    }

    /// Returns the bytes of the whole batch.
    pub fn bytes(&self) -> &'a [u8] {
        self.bytes
    }

    /// Returns the bytes after the header, which hold the possibly compressed records. A message in
    /// format 0 or 1 has no separate header, and is returned whole.
    pub fn body(&self) -> &'a [u8] {
        if self.is_legacy() { self.bytes } else { &self.bytes[HEADER_BYTES..] }
    }

    /// Computes the checksum: CRC32C, or CRC32 in formats 0 and 1.
    pub fn compute_crc(&self) -> u32 {
        if self.is_legacy() {
            return legacy::compute_crc(self.bytes);
        }
        crc32c(&self.bytes[ATTRIBUTES_AT..])
    }

    /// Verifies the checksum.
    ///
    /// # Errors
    /// Returns `Crc` on a mismatch.
    pub fn check_crc(&self) -> Result<(), BatchError> {
        let stored = self.header.crc;
        let computed = self.compute_crc();
        if stored == computed { Ok(()) } else { Err(BatchError::Crc { stored, computed }) }
    }

    /// Borrows the records of an uncompressed batch. Returns `None` if the batch is compressed or
    /// in format 0 or 1.
    ///
    /// # Errors
    /// `UnknownCompression`, `Count`.
    pub fn plain_records(&self) -> Result<Option<RecordViews<'a>>, BatchError> {
        if self.header.attributes.compression()? != CompressionType::None || self.is_legacy() {
            return Ok(None);
        }
        RecordViews::new(&self.header, self.body()).map(Some)
    }

    /// Returns the records, decompressing them if necessary. `bytes_max` limits their decompressed
    /// size.
    ///
    /// # Errors
    /// `UnknownCompression`, `Count`, `Compression`.
    pub fn records(&self, bytes_max: usize) -> Result<Records, BatchError> {
        if self.is_legacy() {
            return self.upgrade(bytes_max)?.records(bytes_max);
        }
        Records::new(&self.header, self.decompress(bytes_max)?)
    }

    /// Returns a reader that decompresses the records as it advances. It copies the batch's body.
    ///
    /// # Errors
    /// `UnknownCompression`, `Count`, `Compression`, `BytesAfterLastRecord`.
    pub fn reader(&self) -> Result<RecordReader, BatchError> {
        if self.is_legacy() {
            return self.upgrade(usize::MAX)?.reader();
        }
        RecordReader::new(&self.header, Bytes::copy_from_slice(self.body()))
    }

    /// Returns the offset and timestamp of the first record that satisfies `predicate`, if any. A
    /// compressed batch is streamed only as far as that record, and the search fails if it reaches
    /// a record larger than `record_bytes_max` bytes.
    ///
    /// # Errors
    /// `UnknownCompression`, `Count`, `Compression`, `Record`, `BytesAfterLastRecord`.
    pub fn find_record(
        &self,
        record_bytes_max: usize,
        mut predicate: impl FnMut(i64, i64) -> bool,
    ) -> Result<Option<(i64, i64)>, BatchError> {
        if self.is_legacy() {
            return self.upgrade(usize::MAX)?.view().find_record(record_bytes_max, predicate);
        }
        let walked = walk_batch(self, record_bytes_max, |_, layout| {
            let offset = self.base_offset.wrapping_add(i64::from(layout.offset_delta));
            let timestamp = self.timestamp_of(layout.timestamp_delta);
            if predicate(offset, timestamp) {
                ControlFlow::Break((offset, timestamp))
            } else {
                ControlFlow::Continue(())
            }
        })?;
        Ok(walked.break_value())
    }

    fn decompress(&self, bytes_max: usize) -> Result<Bytes, BatchError> {
        let kind = self.header.attributes.compression()?;
        Ok(match kind {
            CompressionType::None => Bytes::copy_from_slice(self.body()),
            _ => compression::decompress(kind, self.body(), bytes_max)?.into(),
        })
    }

    /// Returns the sequence number of the record at `offset_delta`, or [`super::NO_SEQUENCE`].
    pub fn sequence_of(&self, offset_delta: i32) -> i32 {
        if self.header.base_sequence == super::NO_SEQUENCE {
            return super::NO_SEQUENCE;
        }
        super::increment_sequence(self.header.base_sequence, offset_delta)
    }
}

impl Deref for BatchView<'_> {
    type Target = BatchHeader;

    fn deref(&self) -> &BatchHeader {
        &self.header
    }
}

/// A complete batch that owns its slice of a buffer. Derefs to its [`BatchHeader`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    header: BatchHeader,
    bytes: Bytes,
}

impl Batch {
    /// Parses the batch at the start of `bytes` without copying, ignoring anything after it.
    ///
    /// # Errors
    /// The same as [`BatchView::first`].
    pub fn first(bytes: &Bytes) -> Result<Self, BatchError> {
        let view = BatchView::first(bytes)?;
        Ok(Batch { header: view.header, bytes: bytes.slice(..view.bytes.len()) })
    }

    /// Returns a borrowed view of the batch.
    pub fn view(&self) -> BatchView<'_> {
        BatchView { header: self.header, bytes: &self.bytes }
    }

    /// Returns the bytes of the whole batch.
    pub fn bytes(&self) -> &Bytes {
        &self.bytes
    }

    /// Verifies the checksum.
    ///
    /// # Errors
    /// Returns `Crc` on a mismatch.
    pub fn check_crc(&self) -> Result<(), BatchError> {
        self.view().check_crc()
    }

    /// Returns a reader that decompresses the records as it advances.
    ///
    /// # Errors
    /// `UnknownCompression`, `Count`, `Compression`, `BytesAfterLastRecord`.
    pub fn reader(&self) -> Result<RecordReader, BatchError> {
        if self.view().is_legacy() {
            return self.view().reader();
        }
        RecordReader::new(&self.header, self.bytes.slice(HEADER_BYTES..))
    }

    /// Returns the records as slices of this batch, or of one decompressed buffer of at most
    /// `bytes_max` bytes.
    ///
    /// # Errors
    /// `UnknownCompression`, `Count`, `Compression`.
    pub fn records(&self, bytes_max: usize) -> Result<Records, BatchError> {
        match self.header.attributes.compression()? {
            CompressionType::None if !self.view().is_legacy() => {
                Records::new(&self.header, self.bytes.slice(HEADER_BYTES..))
            }
            _ => self.view().records(bytes_max),
        }
    }
}

impl Deref for Batch {
    type Target = BatchHeader;

    fn deref(&self) -> &BatchHeader {
        &self.header
    }
}

/// Returns the bytes of the batch at the start of `bytes`.
fn complete_batch(bytes: &[u8]) -> Result<&[u8], BatchError> {
    let needed = BatchHeader::batch_bytes(bytes)?.unwrap_or(HEADER_BYTES);
    bytes.get(..needed).ok_or(BatchError::Truncated { needed, available: bytes.len() })
}

/// Returns whether `bytes` starts with a complete message in format 0 or 1. Verifies the message's
/// checksum, because an old magic byte could also come from a partially written batch that a crash
/// left padded with zeros.
pub fn is_old_message(bytes: &[u8]) -> bool {
    const SIZE_AT: usize = 8;
    const CRC_AT: usize = 12;
    let Some(size) = bytes.get(SIZE_AT..).and_then(<[u8]>::first_chunk) else { return false };
    let end = usize::try_from(i32::from_be_bytes(*size)).map(|size| CRC_AT + size);
    let Some(message) = end.ok().and_then(|end| bytes.get(CRC_AT..end)) else { return false };
    let (Some(crc), Some(rest)) = (message.first_chunk(), message.get(MAGIC_AT - CRC_AT..)) else {
        return false;
    };
    matches!(rest.first(), Some(0 | 1))
        && u32::from_be_bytes(*crc) == crc_fast::crc32_iso_hdlc(rest)
}

/// Computes CRC32C (Castagnoli), the batch checksum.
pub fn crc32c(bytes: &[u8]) -> u32 {
    crc_fast::crc32_iscsi(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Builds a format 1 message with a null key, a null value and timestamp 0.
    fn old_message() -> Vec<u8> {
        let mut message = vec![0; 8];
        message.extend(22i32.to_be_bytes());
        message.extend(0xcc2f_79d9_u32.to_be_bytes());
        message.extend([1, 0, 0, 0, 0, 0, 0, 0, 0, 0]);
        message.extend([0xff; 8]);
        message
    }

    #[test]
    fn old_messages_are_recognized_when_they_are_complete() {
        let message = old_message();
        assert!(is_old_message(&message));
        assert!(is_old_message(&[&message[..], &[7; 9]].concat()), "trailing bytes are allowed");
        for len in 0..message.len() {
            assert!(!is_old_message(&message[..len]), "{len} bytes");
        }
        for at in 8..message.len() {
            let mut damaged = message.clone();
            damaged[at] ^= 0x10;
            assert!(!is_old_message(&damaged), "byte {at}");
        }
        assert!(!is_old_message(&[0; 100]), "a partially written batch is not a legacy message");
    }
}
