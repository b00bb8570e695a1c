//! Access to a batch's uncompressed records.
use bytes::Bytes;

use super::walk::{SliceSource, Source, walk};
use super::{BatchError, BatchHeader, Record, RecordView};

/// Maximum uncompressed size of a batch's records in bytes. This is the maximum length of a Java
/// array.
pub const RECORDS_BYTES_MAX: usize = 2_147_483_639;

/// Iterates over the records in a slice, stopping after the first error. Like Kafka, it reports any
/// leftover bytes after the last record.
#[derive(Clone, Debug)]
pub struct RecordViews<'a> {
    header: BatchHeader,
    bytes: &'a [u8],
    position: usize,
    left: i32,
}

impl<'a> RecordViews<'a> {
    /// Reads `header.count` records from `bytes`.
    pub(super) fn new(header: &BatchHeader, bytes: &'a [u8]) -> Result<Self, BatchError> {
        if header.count < 0 {
            return Err(BatchError::Count { count: header.count });
        }
        Ok(RecordViews { header: *header, bytes, position: 0, left: header.count })
    }

    /// Ends the iteration with an error.
    fn fail(&mut self, error: BatchError) -> Option<Result<RecordView<'a>, BatchError>> {
        self.left = 0;
        self.position = self.bytes.len();
        Some(Err(error))
    }
}

impl<'a> Iterator for RecordViews<'a> {
    type Item = Result<RecordView<'a>, BatchError>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        if self.left == 0 {
            if self.position == self.bytes.len() {
                return None;
            }
            return self.fail(BatchError::BytesAfterLastRecord { count: self.header.count });
        }
        let mut source = SliceSource::new(self.bytes, self.position);
        let layout = match walk(&mut source, usize::MAX) {
            Ok(layout) => layout,
            Err(error) => return self.fail(error.into()),
        };
        self.position = source.position();
        self.left -= 1;
        let offset = self.header.base_offset.wrapping_add(i64::from(layout.offset_delta));
        let timestamp = self.header.timestamp_of(layout.timestamp_delta);
        Some(Ok(RecordView::new(self.bytes, &layout, offset, timestamp)))
    }
}

/// A batch's records in a shared buffer. Borrow them with [`Records::views`], or iterate to get
/// owned slices.
#[derive(Clone, Debug)]
pub struct Records {
    header: BatchHeader,
    buffer: Bytes,
}

impl Records {
    pub(super) fn new(header: &BatchHeader, buffer: Bytes) -> Result<Self, BatchError> {
        RecordViews::new(header, &buffer)?;
        Ok(Records { header: *header, buffer })
    }

    /// Returns an iterator over borrowed records.
    pub fn views(&self) -> RecordViews<'_> {
        RecordViews {
            header: self.header,
            bytes: &self.buffer,
            position: 0,
            left: self.header.count,
        }
    }

    /// Returns an iterator over records that share the buffer.
    pub fn iter(&self) -> impl Iterator<Item = Result<Record, BatchError>> + '_ {
        self.views().map(|view| view.map(|view| Record::slice(&self.buffer, &view)))
    }

    /// Returns the uncompressed size of the records in bytes.
    pub fn size(&self) -> usize {
        self.buffer.len()
    }
}
