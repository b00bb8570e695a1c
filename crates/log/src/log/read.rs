//! The read path, which only locates records. Their bytes are read later, without the log's lock.
use std::sync::Arc;

use bytes::Bytes;
use ottla_world::File;

use super::{Log, Offsets};
use crate::error::{Error, ReadError, Result};
use crate::page_cache::read_up_to;
use crate::segment::{AbortedRange, FileName, LogPosition, Segment};

/// Upper bound of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Isolation {
    /// Up to the log end offset, for followers.
    LogEnd,
    /// Up to the high watermark (`read_uncommitted`).
    HighWatermark,
    /// Up to the last stable offset (`read_committed`). Also returns the aborted transactions.
    TransactionCommitted,
}

/// Options for a read.
#[derive(Clone, Copy, Debug)]
pub struct ReadOptions {
    /// The first offset to read. The slice starts with the batch that contains it.
    pub start_offset: i64,
    /// Size limit. The last batch may be partial, but a first batch that does not fit is omitted.
    pub max_bytes: usize,
    /// Whether to return at least one complete batch, even if it exceeds `max_bytes`.
    pub min_one_batch: bool,
    /// The upper bound of the read.
    pub isolation: Isolation,
}

/// The result of a read, which covers at most one segment.
#[derive(Debug)]
pub struct LogRead {
    /// The records; `len` is 0 when there are none yet.
    pub slice: FileSlice,
    /// The log's offsets at the time of the read.
    pub offsets: Offsets,
    /// Aborted transactions in the range, for [`Isolation::TransactionCommitted`] only.
    pub aborted_transactions: Option<Vec<AbortedTransaction>>,
    /// True if later segments have readable offsets, which this read cannot include.
    pub has_later_segments: bool,
}

/// A transaction that a reader must skip.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AbortedTransaction {
    /// Producer ID.
    pub producer_id: i64,
    /// First offset of the transaction.
    pub first_offset: i64,
}

impl AbortedTransaction {
    /// Adds the transaction index entries that overlap `read`. Returns true if no later entry can
    /// overlap it.
    pub(crate) fn collect(
        ranges: &[AbortedRange],
        read: std::ops::Range<i64>,
        aborted: &mut Vec<AbortedTransaction>,
    ) -> bool {
        ranges.iter().any(|range| {
            if range.last_offset >= read.start && range.first_offset < read.end {
                let producer_id = range.producer_id;
                let first_offset = range.first_offset;
                aborted.push(AbortedTransaction { producer_id, first_offset });
            }
            // All later entries belong to transactions that began after the range.
            range.last_stable_offset >= read.end
        })
    }
}

/// A range of a file. Holding it keeps the file open, even when its segment is deleted.
#[derive(Clone, Debug)]
pub struct FileSlice(pub(super) Option<Range>);

#[derive(Clone, Debug)]
pub(super) struct Range {
    pub(super) file: Arc<dyn File>,
    pub(super) name: FileName,
    pub(super) position: u64,
    pub(super) len: usize,
    /// The log's truncation count when the range was located.
    truncations: u64,
}

impl FileSlice {
    /// An empty slice.
    pub const EMPTY: FileSlice = FileSlice(None);

    pub(super) fn new(
        file: Arc<dyn File>,
        name: &FileName,
        position: u64,
        len: usize,
    ) -> FileSlice {
        let truncations = name.truncations();
        FileSlice(Some(Range { file, name: name.clone(), position, len, truncations }))
    }

    /// Returns true if the log has been truncated since the slice was located, so that other records
    /// may have taken its place.
    pub fn is_stale(&self) -> bool {
        self.0.as_ref().is_some_and(|range| range.name.truncations() != range.truncations)
    }

    /// Returns the file for `sendfile`, or `None` if the slice is empty.
    pub fn file(&self) -> Option<&Arc<dyn File>> {
        self.0.as_ref().map(|range| &range.file)
    }

    /// Returns the position of the slice in the file.
    pub fn position(&self) -> u64 {
        self.0.as_ref().map_or(0, |range| range.position)
    }

    /// Returns the length in bytes.
    pub fn len(&self) -> usize {
        self.0.as_ref().map_or(0, |range| range.len)
    }

    /// Returns true if the slice is empty.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns the first `len` bytes of the slice.
    #[must_use]
    pub fn truncated(mut self, len: usize) -> FileSlice {
        match &mut self.0 {
            Some(range) if len > 0 => range.len = range.len.min(len),
            range => *range = None,
        }
        self
    }

    /// Returns the slice without its first `bytes` bytes.
    #[must_use]
    pub fn after(mut self, bytes: usize) -> FileSlice {
        match &mut self.0 {
            Some(range) if bytes < range.len => {
                range.position += bytes as u64;
                range.len -= bytes;
            }
            range => *range = None,
        }
        self
    }

    /// Builds the error for invalid bytes in this slice, which names the segment file.
    pub fn corrupt(&self, detail: String) -> Error {
        let path = self.0.as_ref().map(|range| range.name.path()).unwrap_or_default();
        Error::Corrupt { path, detail }
    }

    /// Reads the bytes. The result is shorter than [`FileSlice::len`] only if the log has been
    /// truncated in the meantime.
    pub fn read(&self) -> Result<Bytes> {
        let Some(range) = &self.0 else { return Ok(Bytes::new()) };
        let mut bytes = vec![0; range.len];
        let filled = read_up_to(range.file.as_ref(), &range.name, &mut bytes, range.position)?;
        bytes.truncate(filled);
        Ok(bytes.into())
    }
}

impl Log {
    /// Finds records. Their bytes can be read without the lock. Offsets before [`Log::local_log_start_offset`] are
    /// out of range.
    pub fn read(&self, options: ReadOptions) -> std::result::Result<LogRead, ReadError> {
        let offsets = self.offsets();
        let start = options.start_offset;
        if start < self.log_start || start > offsets.log_end {
            return Err(ReadError::OutOfRange {
                offset: start,
                log_start_offset: offsets.log_start,
                log_end_offset: offsets.log_end,
            });
        }
        let committed_only = options.isolation == Isolation::TransactionCommitted;
        let bound = match options.isolation {
            Isolation::LogEnd => offsets.log_end,
            Isolation::HighWatermark => offsets.high_watermark,
            Isolation::TransactionCommitted => offsets.last_stable,
        };
        let (slice, next_base) = self.find_slice(&options, bound)?;
        let aborted_transactions =
            if committed_only { Some(self.aborted_in(start, &slice, next_base)?) } else { None };
        let has_later_segments = !slice.is_empty()
            && next_base < self.active().base_offset()
            && self.segments.range(next_base + 1..).next().is_some_and(|(base, _)| *base < bound);
        Ok(LogRead { slice, offsets, aborted_transactions, has_later_segments })
    }

    /// Returns one slice per segment, from the local batch that contains `offsets.start` up to but
    /// excluding the batch that contains `offsets.end`. Retention and compaction do not affect the
    /// contents of the slices.
    pub fn slices(&self, offsets: std::ops::Range<i64>) -> Result<Vec<FileSlice>> {
        let mut slices = Vec::new();
        if offsets.is_empty() {
            return Ok(slices);
        }
        let segments = self.segments.range(self.floor_base(offsets.start)..);
        for (_, segment) in segments.take_while(|(base_offset, _)| **base_offset < offsets.end) {
            let Some(LogPosition { position, .. }) = self.find_in(segment, offsets.start)? else {
                continue;
            };
            let len = self.position_of(segment, offsets.end)?.saturating_sub(position) as usize;
            if len > 0 {
                let records = segment.records();
                slices.push(FileSlice::new(records.handle()?, records.name(), position, len));
            }
        }
        Ok(slices)
    }

    /// Returns the records from the start offset up to `bound`, and the base offset of their
    /// segment.
    fn find_slice(&self, options: &ReadOptions, bound: i64) -> Result<(FileSlice, i64)> {
        let start = options.start_offset;
        let first = self.floor_base(start);
        if start >= bound || (options.max_bytes == 0 && !options.min_one_batch) {
            return Ok((FileSlice::EMPTY, first));
        }
        // A fetch that already has records gets the rest next time, as if its response were full.
        if !options.min_one_batch && self.location.descriptors.is_congested() {
            return Ok((FileSlice::EMPTY, first));
        }
        for (base_offset, segment) in self.segments.range(first..) {
            let Some(location) = self.find_in(segment, start)? else { continue };
            // A partial first batch would be useless.
            if !options.min_one_batch && options.max_bytes < location.bytes as usize {
                return Ok((FileSlice::EMPTY, *base_offset));
            }
            let end = self.position_of(segment, bound)?;
            let max_bytes = if options.min_one_batch {
                options.max_bytes.max(location.bytes as usize)
            } else {
                options.max_bytes
            };
            let len = (end.saturating_sub(location.position) as usize).min(max_bytes);
            if len == 0 {
                return Ok((FileSlice::EMPTY, *base_offset));
            }
            let records = segment.records();
            let slice = FileSlice::new(records.handle()?, records.name(), location.position, len);
            return Ok((slice, *base_offset));
        }
        Ok((FileSlice::EMPTY, first))
    }

    fn find_in(&self, segment: &Segment, offset: i64) -> Result<Option<LogPosition>> {
        if segment.base_offset() == self.active().base_offset()
            && let Some(location) = self.recent.find(offset)
        {
            return Ok(Some(location));
        }
        let next = self.segments.range(segment.base_offset() + 1..).next();
        let next_base = next.map(|(next_base, _)| *next_base);
        let found = segment.find_offset_below(offset, next_base.unwrap_or(self.log_end))?;
        if let (None, Some(next_base)) = (found, next_base) {
            segment.check_complete(next_base)?;
        }
        Ok(found)
    }

    /// Returns the position in the segment at which the records below `bound` end.
    fn position_of(&self, segment: &Segment, bound: i64) -> Result<u64> {
        let is_active = segment.base_offset() == self.active().base_offset();
        if is_active && bound >= self.log_end {
            return Ok(segment.bytes());
        }
        if !is_active {
            let next = self.segments.range(segment.base_offset() + 1..).next();
            if next.is_some_and(|(base_offset, _)| *base_offset <= bound) {
                return Ok(segment.bytes());
            }
        }
        let location = self.find_in(segment, bound)?;
        Ok(location.map_or(segment.bytes(), |location| location.position))
    }

    fn aborted_in(
        &self,
        start: i64,
        slice: &FileSlice,
        base_offset: i64,
    ) -> Result<Vec<AbortedTransaction>> {
        if slice.is_empty() {
            return Ok(Vec::new());
        }
        let bound = match self.segments.get(&base_offset) {
            Some(segment) => segment.bound_at(slice.position() + slice.len() as u64)?,
            None => None,
        };
        let next = self.segments.range(base_offset + 1..).next().map(|(next, _)| *next);
        let bound = bound.or(next).unwrap_or(self.log_end);
        self.aborted_transactions(start.max(base_offset), bound)
    }
}
