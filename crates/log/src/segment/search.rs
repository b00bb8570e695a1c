//! Lookups by offset and timestamp within a segment.
//!
//! An offset index entry promises only that the batches before its position end before its offset.
//! Ottla indexes the last offset of the batch at that position. Older releases of Apache Kafka wrote
//! one entry for all batches of an append (KAFKA-806), with the position of the first batch and the
//! offset of any record in the append.
//!
//! Neither the index nor a batch's base offset has a checksum. If the two disagree, a search starts
//! one entry earlier, so that the scan checks the batch against its predecessor.
use ottla_ids::LeaderEpoch;
use ottla_wire::records::{BatchHeader, BatchView};

use super::offset_index::OffsetPosition;
use super::time_index::TimestampAt;
use super::{LocatedBatch, Scan, ScanResult, Segment};
use crate::error::{Error, Result};

/// Position and size of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct LogPosition {
    pub(crate) position: u64,
    /// Size of the batch.
    pub(crate) bytes: u64,
}

/// A record found by its timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimestampedRecord {
    pub(crate) timestamp: i64,
    pub(crate) offset: i64,
    pub(crate) leader_epoch: LeaderEpoch,
}

impl Segment {
    /// Finds the first batch whose last offset is at least `offset`. Returns `None` if the segment
    /// ends earlier.
    pub(crate) fn find_offset(&self, offset: i64) -> Result<Option<LogPosition>> {
        self.find_offset_below(offset, i64::MAX)
    }

    /// Like [`Segment::find_offset`], but treats a batch that reaches `end_offset` as corrupt.
    pub(crate) fn find_offset_below(
        &self,
        offset: i64,
        end_offset: i64,
    ) -> Result<Option<LogPosition>> {
        let mut scan = self.scan_from(offset)?.below(end_offset);
        while let Some(located) = scan.next()? {
            if located.header.last_offset() >= offset {
                let bytes = located.header.size() as u64;
                return Ok(Some(LogPosition { position: located.position, bytes }));
            }
        }
        Ok(None)
    }

    /// Returns true if `offset` lies in a gap right before the last batch.
    pub(crate) fn last_batch_skips(&self, offset: i64) -> Result<bool> {
        let mut scan = self.scan_from(offset)?;
        while let Some(LocatedBatch { header, .. }) = scan.next()? {
            if header.last_offset() >= offset {
                return Ok(header.base_offset > offset && scan.next()?.is_none());
            }
        }
        Ok(false)
    }

    /// Returns true if consecutive batches span exactly `base_offset..=last_offset` and the last
    /// batch has `leader_epoch`.
    pub(crate) fn holds_batches(
        &self,
        base_offset: i64,
        last_offset: i64,
        leader_epoch: LeaderEpoch,
    ) -> Result<bool> {
        let mut scan = self.scan_from(base_offset)?;
        let mut has_started = false;
        while let Some(LocatedBatch { header, .. }) = scan.next()? {
            if header.last_offset() < base_offset {
                continue;
            }
            has_started |= header.base_offset == base_offset;
            if !has_started || header.last_offset() >= last_offset {
                let is_last = header.last_offset() == last_offset;
                return Ok(has_started
                    && is_last
                    && LeaderEpoch(header.partition_leader_epoch) == leader_epoch);
            }
        }
        Ok(false)
    }

    /// Starts a header scan at or before the batch that contains `offset`. An invalid index entry
    /// is ignored.
    pub(super) fn scan_from(&self, offset: i64) -> Result<Scan<'_>> {
        let entry = self.offset_index.lookup(offset)?;
        if let Some(scan) = self.scan_at_entry(entry)? {
            return Ok(scan);
        }
        if let Some(scan) = self.scan_before_entry(entry)? {
            return Ok(scan);
        }
        tracing::warn!(
            file = %self.offset_index.file().path().display(),
            entry.offset, entry.position,
            "wrong index entry: searching from the start of the segment"
        );
        Ok(Scan::headers(self.records(), 0, self.bytes))
    }

    /// Starts a header scan at the batch that contains an index entry's offset. Returns `None`
    /// unless the entry or the preceding batch confirms that batch's offsets.
    fn scan_at_entry(&self, entry: OffsetPosition) -> Result<Option<Scan<'_>>> {
        let mut scan = Scan::headers(self.records(), entry.position, self.bytes);
        if entry.position == 0 {
            return Ok(Some(scan));
        }
        while let ScanResult::Batch(LocatedBatch { position, header }) = scan.find()? {
            if header.last_offset() >= entry.offset {
                let is_confirmed = header.last_offset() == entry.offset
                    || (position > entry.position && header.base_offset <= entry.offset);
                scan.seek(position);
                return Ok(is_confirmed.then_some(scan));
            }
        }
        Ok(None)
    }

    /// Starts a header scan at the index entry before `entry`. Returns `None` unless a batch that
    /// ends before the offset of `entry` starts there.
    fn scan_before_entry(&self, entry: OffsetPosition) -> Result<Option<Scan<'_>>> {
        let position = self.offset_index.lookup(entry.offset - 1)?.position;
        let mut scan = Scan::headers(self.records(), position, self.bytes);
        if position == 0 {
            return Ok(Some(scan));
        }
        let ScanResult::Batch(first) = scan.find()? else { return Ok(None) };
        scan.seek(position);
        Ok((first.header.last_offset() < entry.offset).then_some(scan))
    }

    /// Starts a header scan at the last batch in the offset index.
    pub(super) fn scan_tail(&self) -> Result<Scan<'_>> {
        self.scan_from(self.offset_index.last()?.map_or(self.base_offset, |last| last.offset))
    }

    /// Returns true if a time index entry has the timestamp of the batch that it points to. Fails
    /// if they differ because the batch is damaged.
    pub(super) fn matches_batch(&self, entry: TimestampAt) -> Result<bool> {
        let mut scan = self.scan_from(entry.offset)?;
        while let Some(located) = scan.next()? {
            if located.header.last_offset() < entry.offset {
                continue;
            }
            if located.header.max_timestamp == entry.timestamp {
                return Ok(true);
            }
            self.check_batch(&mut scan, &located)?;
            break;
        }
        Ok(false)
    }

    /// Verifies the checksum of a batch that `scan` has found.
    pub(crate) fn check_batch(&self, scan: &mut Scan<'_>, located: &LocatedBatch) -> Result<()> {
        BatchView::first(scan.borrow(located)?)
            .and_then(|batch| batch.check_crc())
            .map_err(|error| self.corrupt(format!("batch at {}: {error}", located.position)))
    }

    /// Fails if the indexes of a closed segment list records between its end and the next segment.
    /// Compaction also leaves such a gap, but writes new indexes.
    pub(crate) fn check_complete(&self, next_base: i64) -> Result<()> {
        let gap = self.next_offset()?..next_base;
        if gap.is_empty() {
            return Ok(());
        }
        // Entries that consist of zeros are preallocated space.
        let by_offset = self.offset_index.last()?.filter(|last| last.position >= self.bytes.max(1));
        let by_time = self.time_index.last()?;
        if by_offset.is_some_and(|last| gap.contains(&last.offset))
            || (by_time.timestamp > 0 && gap.contains(&by_time.offset))
        {
            let detail =
                format!("the records from offset {} to {next_base} are missing", gap.start);
            return Err(self.corrupt(detail));
        }
        Ok(())
    }

    /// Returns the offset after the last record.
    pub(crate) fn next_offset(&self) -> Result<i64> {
        let mut scan = self.scan_tail()?;
        let mut next = self.base_offset;
        while let Some(located) = scan.next()? {
            next = located.header.next_offset();
        }
        Ok(next)
    }

    /// Returns an upper bound for the offsets before `position`, or `None` if the index has no
    /// later entry.
    pub(crate) fn bound_at(&self, position: u64) -> Result<Option<i64>> {
        Ok(self.offset_index.first_from_position(position)?.map(|found| found.offset))
    }

    /// Finds the first record at or after `start_offset` whose timestamp is at least `timestamp`.
    /// `record_bytes_max` limits the size of each decompressed record.
    pub(crate) fn find_timestamp(
        &self,
        timestamp: i64,
        start_offset: i64,
        record_bytes_max: usize,
    ) -> Result<Option<TimestampedRecord>> {
        let hint = self.time_index.lookup(timestamp)?;
        let is_usable =
            hint.timestamp >= 0 && hint.offset > start_offset && self.matches_batch(hint)?;
        let start = self.scan_from(if is_usable { hint.offset } else { start_offset })?;
        self.first_record(
            start,
            record_bytes_max,
            |header| header.max_timestamp >= timestamp,
            |offset, found| found >= timestamp && offset >= start_offset,
        )
    }

    /// Finds the first record with the segment's maximum timestamp. `record_bytes_max` limits the
    /// size of each decompressed record.
    pub(crate) fn find_largest_timestamp(
        &self,
        record_bytes_max: usize,
    ) -> Result<Option<TimestampedRecord>> {
        let largest = self.largest()?;
        if largest.timestamp < 0 {
            return Ok(None);
        }
        let start = self.scan_from(largest.offset)?;
        self.first_record(
            start,
            record_bytes_max,
            |header| header.max_timestamp == largest.timestamp,
            |_, found| found == largest.timestamp,
        )
    }

    fn first_record(
        &self,
        mut scan: Scan<'_>,
        record_bytes_max: usize,
        may_match: impl Fn(&BatchHeader) -> bool,
        is_match: impl Fn(i64, i64) -> bool,
    ) -> Result<Option<TimestampedRecord>> {
        while let Some(located) = scan.next()? {
            if !may_match(&located.header) {
                continue;
            }
            let failed = |error| Error::batch(&self.records().path(), located.position, error);
            let batch = BatchView::first(scan.borrow(&located)?).map_err(failed)?;
            let found = batch.find_record(record_bytes_max, &is_match).map_err(failed)?;
            if let Some((offset, timestamp)) = found {
                let leader_epoch = LeaderEpoch(located.header.partition_leader_epoch);
                return Ok(Some(TimestampedRecord { timestamp, offset, leader_epoch }));
            }
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests;
