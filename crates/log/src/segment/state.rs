//! The `Segment` struct and its accessors.
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use ottla_world::padding::Padding;

use super::file::{LazyFile, SegmentLocation};
use super::offset_index::OffsetIndex;
use super::scan::{LocatedBatch, Scan};
use super::time_index::{TimeIndex, TimestampAt};
use super::transaction_index::{AbortedRange, TransactionIndex};
use crate::config::LogConfig;
use crate::error::{Error, Result};
use crate::names::FileKind;

/// Metadata for a batch appended to a segment.
#[derive(Clone, Copy, Debug)]
pub(crate) struct AppendedBatch {
    pub(crate) last_offset: i64,
    pub(crate) max_timestamp: i64,
    pub(crate) bytes: u64,
}

/// A `.log` file and its indexes.
#[derive(Debug)]
pub(crate) struct Segment {
    pub(super) base_offset: i64,
    /// Shared with the readers, and replaced when batches are removed or rescanned.
    pub(super) identity: Arc<()>,
    pub(super) records: LazyFile,
    pub(super) bytes: u64,
    /// How many of the bytes this process has copied from another log.
    pub(super) copied_bytes: u64,
    pub(super) padding: Padding,
    pub(super) offset_index: OffsetIndex,
    pub(super) time_index: TimeIndex,
    pub(super) transaction_index: TransactionIndex,
    pub(super) bytes_since_index_entry: u64,
    /// Largest timestamp and the last offset of its batch, read from the time index on demand.
    pub(super) largest: OnceLock<TimestampAt>,
    /// Modification time of a closed segment, if retention has needed it.
    pub(super) modified_ms: OnceLock<i64>,
    /// Maximum timestamp of the first batch, from which the segment's age is measured.
    pub(super) first_timestamp: Option<i64>,
    pub(super) created_ms: i64,
    /// Jitter subtracted from `segment.ms` for this segment.
    pub(super) jitter_ms: i64,
}

impl Segment {
    /// Opens an existing segment, reading only its size.
    pub(crate) fn open(
        location: &Arc<SegmentLocation>,
        base_offset: i64,
        config: &LogConfig,
        now_ms: i64,
    ) -> Result<Segment> {
        let mut segment = Segment::without_files(location, base_offset, config, now_ms);
        segment.bytes = segment.records.len()?;
        Ok(segment)
    }

    /// Constructs a segment without accessing or creating its files.
    pub(crate) fn without_files(
        location: &Arc<SegmentLocation>,
        base_offset: i64,
        config: &LogConfig,
        now_ms: i64,
    ) -> Segment {
        let file = |kind| LazyFile::new(location, base_offset, kind);
        let base = base_offset;
        let index_bytes = index_bytes(config);
        let records = file(FileKind::Records);
        Segment {
            base_offset,
            identity: Arc::default(),
            bytes: 0,
            copied_bytes: 0,
            padding: Padding::default(),
            records,
            offset_index: OffsetIndex::open(file(FileKind::OffsetIndex), base, index_bytes),
            time_index: TimeIndex::open(file(FileKind::TimeIndex), base, index_bytes),
            transaction_index: TransactionIndex::open(file(FileKind::TransactionIndex)),
            bytes_since_index_entry: 0,
            largest: OnceLock::new(),
            modified_ms: OnceLock::new(),
            first_timestamp: None,
            created_ms: now_ms,
            jitter_ms: 0,
        }
    }

    /// Creates an empty segment, truncating any leftover files with the same names.
    pub(crate) fn create(
        location: &Arc<SegmentLocation>,
        base_offset: i64,
        config: &LogConfig,
        now_ms: i64,
    ) -> Result<Segment> {
        let file = |kind| LazyFile::new(location, base_offset, kind);
        let base = base_offset;
        let index_bytes = index_bytes(config);
        let records = file(FileKind::Records);
        records.create()?;
        let mut padding = Padding::default();
        if config.preallocate {
            let bytes = u64::try_from(config.segment_bytes).unwrap_or(0);
            match records.allocate(bytes) {
                // Without space to preallocate, the file grows as it is written.
                Err(error) if error.is_disk_full() => records.set_len(0)?,
                reserved => {
                    reserved?;
                    padding = Padding::preallocated(bytes);
                }
            }
        }
        let mut transaction_index = TransactionIndex::open(file(FileKind::TransactionIndex));
        transaction_index.clear()?;
        Ok(Segment {
            base_offset,
            identity: Arc::default(),
            bytes: 0,
            copied_bytes: 0,
            padding,
            records,
            offset_index: OffsetIndex::create(file(FileKind::OffsetIndex), base, index_bytes)?,
            time_index: TimeIndex::create(file(FileKind::TimeIndex), base, index_bytes)?,
            transaction_index,
            bytes_since_index_entry: 0,
            largest: OnceLock::from(TimestampAt { timestamp: -1, offset: base }),
            modified_ms: OnceLock::new(),
            first_timestamp: None,
            created_ms: now_ms,
            jitter_ms: 0,
        })
    }

    /// Returns an independent handle to a closed segment, for reading without the log's lock.
    pub(crate) fn duplicate(&self, location: &Arc<SegmentLocation>, config: &LogConfig) -> Segment {
        let mut duplicate =
            Segment::without_files(location, self.base_offset, config, self.created_ms);
        duplicate.bytes = self.bytes;
        duplicate
    }

    /// Returns this sealed segment as it is found after its directory was renamed.
    pub(crate) fn relocated(&self, location: &Arc<SegmentLocation>, config: &LogConfig) -> Segment {
        let mut relocated = self.duplicate(location, config);
        if self.transaction_index.is_known_empty() {
            relocated.mark_no_aborts();
        }
        relocated
    }

    /// Reads the offset index and time index of a closed segment. Both are only hints, so an index
    /// that fails its sanity check is returned empty.
    pub(crate) fn search_index_bytes(&self) -> Result<(Bytes, Bytes)> {
        let read = |file: &LazyFile, is_plausible: bool| -> Result<Bytes> {
            let mut bytes = vec![0; if is_plausible { file.len()? as usize } else { 0 }];
            if !bytes.is_empty() {
                file.read_exact(&mut bytes, 0)?;
            }
            Ok(bytes.into())
        };
        let offset = read(self.offset_index.file(), self.offset_index.is_plausible(self.bytes)?)?;
        Ok((offset, read(self.time_index.file(), self.time_index.is_plausible()?)?))
    }

    /// Reads the raw transaction index.
    pub(crate) fn transaction_index_bytes(&self) -> Result<Bytes> {
        self.transaction_index.read_bytes()
    }

    /// Records that the segment has no aborted transactions.
    pub(crate) fn mark_no_aborts(&mut self) {
        self.transaction_index.mark_absent();
    }

    /// Returns true if the transaction index cannot be decoded or its markers are out of order.
    pub(crate) fn transaction_index_is_corrupt(&self) -> Result<bool> {
        let aborted = self.aborted();
        self.transaction_index.file().release();
        match aborted {
            Ok(aborted) => Ok(!aborted
                .is_sorted_by(|one, next| one.last_offset < next.last_offset)
                || !aborted.iter().all(|range| {
                    range.last_offset >= self.base_offset && self.can_hold(range.last_offset)
                })),
            Err(Error::Corrupt { .. }) => Ok(true),
            Err(error) => Err(error),
        }
    }

    pub(crate) fn base_offset(&self) -> i64 {
        self.base_offset
    }

    /// Returns the size of the records in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    pub(crate) fn records(&self) -> &LazyFile {
        &self.records
    }

    pub(crate) fn set_jitter(&mut self, jitter_ms: i64) {
        self.jitter_ms = jitter_ms;
    }

    /// Returns true if `offset` can be stored in the indexes as a relative offset.
    pub(crate) fn can_hold(&self, offset: i64) -> bool {
        (0..=i64::from(i32::MAX)).contains(&(offset - self.base_offset))
    }

    /// Returns the size of the offset index or the time index, whichever is larger.
    pub(crate) fn index_bytes(&self) -> Result<u64> {
        Ok(self.offset_index.bytes()?.max(self.time_index.bytes()?))
    }

    /// Returns the aborted transactions whose markers are in this segment.
    pub(crate) fn aborted(&self) -> Result<Vec<AbortedRange>> {
        self.transaction_index.read()
    }

    /// Returns the maximum timestamp and the last offset of its batch, or -1 and the base offset if
    /// there is no timestamp.
    pub(crate) fn largest(&self) -> Result<TimestampAt> {
        if let Some(largest) = self.largest.get() {
            return Ok(*largest);
        }
        let last = self.time_index.last()?;
        // A closed segment's time index ends with the maximum timestamp.
        let largest = match self.confirm_largest(last) {
            // Retention must still be able to delete a segment whose records are damaged.
            Err(Error::Corrupt { .. }) if last.timestamp >= 0 => last,
            confirmed => confirmed?,
        };
        Ok(*self.largest.get_or_init(|| largest))
    }

    /// Returns the time index's last entry, unless its own batch or the last batches contradict it.
    /// The index has no checksum, and retention deletes the segment based on this timestamp.
    fn confirm_largest(&self, entry: TimestampAt) -> Result<TimestampAt> {
        if entry.timestamp < 0 || !self.matches_batch(entry)? {
            return self.scan_for_largest();
        }
        let mut scan = self.scan_tail()?;
        while let Some(located) = scan.next()? {
            if located.header.max_timestamp > entry.timestamp {
                self.check_batch(&mut scan, &located)?;
                return self.scan_for_largest();
            }
        }
        Ok(entry)
    }

    fn scan_for_largest(&self) -> Result<TimestampAt> {
        let mut largest = TimestampAt { timestamp: -1, offset: self.base_offset };
        let mut scan = Scan::headers(&self.records, 0, self.bytes);
        while let Some(LocatedBatch { header, .. }) = scan.next()? {
            if header.max_timestamp > largest.timestamp {
                let timestamp = header.max_timestamp;
                let offset = header.last_offset();
                largest = TimestampAt { timestamp, offset };
            }
        }
        Ok(largest)
    }

    /// Returns the time used for retention: the maximum timestamp, or else the file's modification
    /// time.
    pub(crate) fn retention_timestamp(&self) -> Result<i64> {
        let largest = self.largest()?;
        if largest.timestamp >= 0 { Ok(largest.timestamp) } else { self.modified_ms() }
    }

    /// Returns the time of the last write.
    pub(crate) fn modified_ms(&self) -> Result<i64> {
        self.cached_modified_ms().map_or_else(|| self.records.modified_ms(), Ok)
    }

    /// Returns true if `bytes` more bytes do not fit, an index is full, or `last_offset` is too
    /// large to index.
    pub(crate) fn is_full_for(
        &self,
        bytes: u64,
        last_offset: i64,
        config: &LogConfig,
    ) -> Result<bool> {
        Ok(self.bytes + bytes > u64::try_from(config.segment_bytes).unwrap_or(0)
            || !self.can_index(bytes, last_offset)?)
    }

    /// Returns true if the indexes can take `bytes` more bytes of batches that end at `last_offset`.
    pub(crate) fn can_index(&self, bytes: u64, last_offset: i64) -> Result<bool> {
        Ok(i32::try_from(self.bytes + bytes).is_ok()
            && !self.offset_index.is_full()?
            && !self.time_index.is_full()?
            && self.can_hold(last_offset))
    }

    /// Returns the first batch's maximum timestamp, or else the file's modification time.
    pub(crate) fn first_timestamp(&self) -> Result<i64> {
        let first = match self.first_timestamp {
            Some(first) => Some(first),
            None => {
                let first = Scan::headers(&self.records, 0, self.bytes).next()?;
                first.map(|located| located.header.max_timestamp)
            }
        };
        match first {
            Some(first) if first >= 0 => Ok(first),
            _ => self.records.modified_ms(),
        }
    }

    /// Returns the segment's age for rolling, measured to `timestamp` if its first batch has a
    /// timestamp and to `now_ms` otherwise.
    pub(crate) fn age_ms(&mut self, now_ms: i64, timestamp: i64) -> Result<i64> {
        if self.first_timestamp.is_none() && self.bytes > 0 {
            let first = Scan::headers(&self.records, 0, self.bytes).next()?;
            self.first_timestamp = first.map(|located| located.header.max_timestamp);
        }
        Ok(match self.first_timestamp {
            Some(first) if first >= 0 => timestamp.saturating_sub(first),
            _ => now_ms.saturating_sub(self.created_ms),
        })
    }

    /// Returns true if the segment is not empty and is older than `segment.ms`.
    pub(crate) fn is_roll_due(
        &mut self,
        now_ms: i64,
        timestamp: i64,
        config: &LogConfig,
    ) -> Result<bool> {
        if self.bytes == 0 {
            return Ok(false);
        }
        Ok(self.age_ms(now_ms, timestamp)? > config.roll_ms().saturating_sub(self.jitter_ms))
    }

    pub(crate) fn corrupt(&self, detail: impl Into<String>) -> Error {
        Error::corrupt(&self.records.path(), detail)
    }
}

pub(super) fn index_bytes(config: &LogConfig) -> usize {
    usize::try_from(config.segment_index_bytes).unwrap_or(0)
}
