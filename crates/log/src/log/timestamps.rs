//! Lookups by timestamp, which read the segments without the log's lock.
use super::{Log, TimestampOffset};
use crate::error::Result;
use crate::segment::{Segment, TimestampedRecord};

/// The record that a lookup finds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimestampTarget {
    /// The first record whose timestamp is at least this one.
    AtLeast(i64),
    /// The first record with the maximum timestamp.
    Max,
}

/// A prepared lookup. Create it under the log's lock, run it without the lock, and pass it to
/// [`Log::finish_search`].
#[derive(Debug)]
pub struct TimestampSearch {
    target: TimestampTarget,
    readers: Vec<Segment>,
    /// Number of readers that the result depends on.
    visited: usize,
    log_start: i64,
    record_bytes_max: usize,
    found: Option<TimestampOffset>,
}

impl Log {
    /// Prepares a lookup among the local records, without accessing the disk.
    pub fn prepare_search(&self, target: TimestampTarget) -> TimestampSearch {
        let segments = self.segments.range(self.floor_base(self.log_start)..);
        let segments = segments.map(|(_, segment)| &**segment);
        let lowest = match target {
            TimestampTarget::AtLeast(timestamp) => Some(timestamp),
            TimestampTarget::Max => segments.clone().filter_map(Segment::cached_largest).max(),
        };
        let may_match = |segment: &&Segment| {
            segment.cached_retention_timestamp().is_none_or(|largest| Some(largest) >= lowest)
        };
        TimestampSearch {
            target,
            readers: segments.filter(may_match).map(Segment::reader).collect(),
            visited: 0,
            log_start: self.log_start,
            record_bytes_max: self.config.record_bytes_max(),
            found: None,
        }
    }

    /// Returns true if the result or error of [`TimestampSearch::run`] is valid. Otherwise, records
    /// have been removed in the meantime, and the caller must prepare another search.
    pub fn finish_search(&self, search: &TimestampSearch) -> bool {
        let deleted = search.log_start..self.log_start;
        self.adopt_times(&search.readers[..search.visited])
            && search.found.is_none_or(|found| !deleted.contains(&found.offset))
    }

    /// Finds the first local record whose timestamp is at least `timestamp`.
    ///
    /// # Errors
    /// The same as for [`TimestampSearch::run`].
    pub fn offset_for_timestamp(&self, timestamp: i64) -> Result<Option<TimestampOffset>> {
        self.search(TimestampTarget::AtLeast(timestamp))
    }

    /// Finds the first local record with the maximum timestamp.
    ///
    /// # Errors
    /// The same as for [`TimestampSearch::run`].
    pub fn max_timestamp_offset(&self) -> Result<Option<TimestampOffset>> {
        self.search(TimestampTarget::Max)
    }

    fn search(&self, target: TimestampTarget) -> Result<Option<TimestampOffset>> {
        let mut search = self.prepare_search(target);
        let found = search.run();
        self.finish_search(&search);
        found
    }
}

impl TimestampSearch {
    /// Reads the segments.
    ///
    /// # Errors
    /// Returns [`crate::Error::RecordTooLarge`] if the search reads a record that exceeds a lowered
    /// `max.decompressed.message.bytes`.
    pub fn run(&mut self) -> Result<Option<TimestampOffset>> {
        self.visited = 0;
        let found = match self.target {
            TimestampTarget::AtLeast(timestamp) => self.find_first(timestamp)?,
            TimestampTarget::Max => self.find_max()?,
        };
        self.found = found.map(TimestampOffset::from);
        Ok(self.found)
    }

    fn find_first(&mut self, timestamp: i64) -> Result<Option<TimestampedRecord>> {
        for reader in &self.readers {
            self.visited += 1;
            if reader.retention_timestamp()? >= timestamp
                && let Some(found) =
                    reader.find_timestamp(timestamp, self.log_start, self.record_bytes_max)?
            {
                return Ok(Some(found));
            }
            reader.release();
        }
        Ok(None)
    }

    fn find_max(&mut self) -> Result<Option<TimestampedRecord>> {
        let mut latest = None;
        for reader in &self.readers {
            self.visited += 1;
            let timestamp = reader.largest()?.timestamp;
            reader.release();
            if latest.is_none_or(|(known, _)| timestamp > known) {
                latest = Some((timestamp, reader));
            }
        }
        latest.map_or(Ok(None), |(_, reader)| reader.find_largest_timestamp(self.record_bytes_max))
    }
}
