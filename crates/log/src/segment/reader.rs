//! Copies of a segment that are read without the log's lock.
use std::sync::Arc;

use ottla_world::padding::Padding;

use super::Segment;
use super::transaction_index::TransactionIndex;
use crate::error::Result;

impl Segment {
    /// Returns a copy that reads the segment's present batches, without accessing the disk. Appends
    /// do not affect the copy. It opens its files by name, so what it has read is valid only if
    /// [`Segment::is_read_by`] is still true afterward.
    pub(crate) fn reader(&self) -> Segment {
        Segment {
            identity: Arc::clone(&self.identity),
            records: self.records.duplicate(),
            padding: Padding::default(),
            offset_index: self.offset_index.reader(),
            time_index: self.time_index.reader(),
            transaction_index: TransactionIndex::open(self.transaction_index.file().duplicate()),
            largest: self.largest.clone(),
            modified_ms: self.modified_ms.clone(),
            ..*self
        }
    }

    /// Returns true if `reader` is a copy of this segment, which has not been truncated since.
    pub(crate) fn is_read_by(&self, reader: &Segment) -> bool {
        Arc::ptr_eq(&self.identity, &reader.identity)
    }

    /// Reads and caches the modification time, which only a closed segment may do.
    pub(crate) fn cache_modified_ms(&self) -> Result<()> {
        let _ = self.modified_ms.set(self.modified_ms()?);
        Ok(())
    }

    /// Caches the timestamps that a reader has found. An append has already cached a newer one.
    pub(crate) fn adopt_times(&self, reader: &Segment) {
        if let Some(largest) = reader.largest.get() {
            let _ = self.largest.set(*largest);
        }
        if let Some(modified_ms) = reader.modified_ms.get() {
            let _ = self.modified_ms.set(*modified_ms);
        }
    }

    /// Returns the maximum timestamp if that needs no disk access.
    pub(crate) fn cached_largest(&self) -> Option<i64> {
        self.largest.get().map(|largest| largest.timestamp)
    }

    /// Returns the modification time if that needs no disk access.
    pub(crate) fn cached_modified_ms(&self) -> Option<i64> {
        self.modified_ms.get().copied()
    }

    /// Returns [`Segment::retention_timestamp`] if that needs no disk access.
    pub(crate) fn cached_retention_timestamp(&self) -> Option<i64> {
        let largest = self.cached_largest()?;
        if largest >= 0 { Some(largest) } else { self.cached_modified_ms() }
    }
}
