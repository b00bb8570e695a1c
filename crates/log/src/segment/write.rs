//! Appends to, seals and truncates a segment.
use std::io::IoSlice;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use ottla_wire::records::LENGTH_OVERHEAD_BYTES;
use ottla_world::padding::{Padding, ZEROS};

use super::file::LazyFile;
use super::state::{AppendedBatch, Segment, index_bytes};
use super::time_index::TimestampAt;
use super::transaction_index::AbortedRange;
use crate::config::LogConfig;
use crate::error::Result;

impl Segment {
    /// Appends batches and updates the indexes. The batches' bytes are the concatenation of
    /// `pieces`.
    pub(crate) fn append(
        &mut self,
        pieces: [&[u8]; 2],
        batches: &[AppendedBatch],
        index_interval_bytes: u64,
        now_ms: i64,
    ) -> Result<()> {
        if batches.is_empty() {
            return Ok(());
        }
        let bytes: usize = pieces.iter().map(|piece| piece.len()).sum();
        let end = self.bytes + bytes as u64;
        let zeros = &ZEROS[..self.padding.zeros_to_write(end, now_ms)];
        let mut slices = [pieces[0], pieces[1], zeros].map(IoSlice::new);
        let written = self.records.write_at_least(&mut slices, bytes, self.bytes)?;
        self.padding.record_write(self.bytes, end, (written - bytes) as u64, now_ms);
        if self.bytes == 0 {
            self.first_timestamp = Some(batches[0].max_timestamp);
        }
        for batch in batches {
            self.index_batch(batch, index_interval_bytes)?;
        }
        Ok(())
    }

    /// Returns true if zero padding follows the records.
    pub(crate) fn has_padding(&self) -> bool {
        self.padding.extends_past(self.bytes)
    }

    /// Trims the zero padding unless the segment is being written. Returns true if padding remains.
    pub(crate) fn trim_padding(&mut self, now_ms: i64) -> Result<bool> {
        match self.padding.should_trim(self.bytes, now_ms) {
            None => return Ok(true),
            Some(false) => {}
            Some(true) => self.truncate_to_tracked_size()?,
        }
        Ok(false)
    }

    /// Updates the size, timestamps and indexes for the next batch in the file.
    pub(crate) fn index_batch(
        &mut self,
        batch: &AppendedBatch,
        index_interval_bytes: u64,
    ) -> Result<()> {
        let mut largest = self.largest()?;
        if batch.max_timestamp > largest.timestamp {
            largest = TimestampAt { timestamp: batch.max_timestamp, offset: batch.last_offset };
            self.largest = OnceLock::from(largest);
        }
        // The batch is in the file even if an index fails, and a rollback must remove its entries.
        let position = self.bytes;
        self.bytes += batch.bytes;
        if self.bytes_since_index_entry > index_interval_bytes {
            self.offset_index.append(batch.last_offset, position)?;
            self.time_index.append_if_later(largest, false)?;
            self.bytes_since_index_entry = 0;
        }
        self.bytes_since_index_entry += batch.bytes;
        Ok(())
    }

    pub(crate) fn append_aborted(&mut self, aborted: AbortedRange) -> Result<()> {
        self.transaction_index.append(aborted)
    }

    /// Seals the segment by writing the final time index entry and trimming the files.
    pub(crate) fn seal(&mut self) -> Result<()> {
        let largest = self.largest()?;
        self.time_index.append_if_later(largest, true)?;
        self.time_index.entries().trim()?;
        self.offset_index.entries().trim()?;
        if self.records.len()? > self.bytes { self.truncate_to_tracked_size() } else { Ok(()) }
    }

    /// Makes the segment active again by restoring the capacity of its indexes.
    pub(crate) fn unseal(&mut self, config: &LogConfig) -> Result<()> {
        self.identity = Arc::default();
        self.modified_ms = OnceLock::new();
        let bytes_max = index_bytes(config);
        self.offset_index.entries().set_capacity(bytes_max)?;
        self.time_index.entries().set_capacity(bytes_max)
    }

    /// Clears the indexes and in-memory state before the records are rescanned.
    pub(crate) fn reset(&mut self) -> Result<()> {
        self.identity = Arc::default();
        self.offset_index.entries().clear()?;
        self.time_index.clear()?;
        self.transaction_index.clear()?;
        self.largest = OnceLock::from(TimestampAt { timestamp: -1, offset: self.base_offset });
        self.bytes = 0;
        self.bytes_since_index_entry = 0;
        self.first_timestamp = None;
        Ok(())
    }

    /// Truncates the file to the tracked size.
    pub(crate) fn truncate_to_tracked_size(&mut self) -> Result<()> {
        self.padding = Padding::default();
        self.records.set_len(self.bytes)
    }

    /// Removes the batch that contains `offset` and all later batches. `largest` is the result of
    /// [`Segment::largest_below`] if a reader has found it.
    pub(crate) fn truncate_to(
        &mut self,
        offset: i64,
        largest: Option<TimestampAt>,
        now_ms: i64,
    ) -> Result<()> {
        if !self.truncate_in_memory(offset)? {
            return Ok(());
        }
        self.identity = Arc::default();
        self.transaction_index.truncate_to(offset)?;
        self.truncate_to_tracked_size()?;
        self.bytes_since_index_entry = 0;
        self.largest = OnceLock::from(largest.map_or_else(|| self.largest_below(offset), Ok)?);
        if self.bytes == 0 {
            self.created_ms = now_ms;
            self.first_timestamp = None;
        }
        Ok(())
    }

    /// Hides the batch that contains `offset` and all later batches, without changing a file.
    /// Returns false if there are none.
    pub(crate) fn truncate_in_memory(&mut self, offset: i64) -> Result<bool> {
        let Some(location) = self.find_offset(offset)? else { return Ok(false) };
        self.offset_index.truncate_to(offset)?;
        self.time_index.truncate_to(offset)?;
        self.bytes = location.position;
        self.copied_bytes = self.copied_bytes.min(self.bytes);
        Ok(true)
    }

    /// Finds the maximum timestamp after a truncation to `offset`. If its batch was removed, this
    /// needs a scan, because the index is current only up to its last entry.
    pub(crate) fn largest_below(&self, offset: i64) -> Result<TimestampAt> {
        if let Some(largest) = self.largest.get().filter(|largest| largest.offset < offset) {
            return Ok(*largest);
        }
        let mut largest = self.time_index.last()?;
        let mut scan = self.scan_from(largest.offset)?;
        while let Some(located) = scan.next()? {
            let timestamp = located.header.max_timestamp;
            if timestamp > largest.timestamp {
                largest = TimestampAt { timestamp, offset: located.header.last_offset() };
            }
        }
        Ok(largest)
    }

    /// Returns true if a failed append has left a complete batch from `log_end` on.
    pub(crate) fn has_failed_batch(&self, log_end: i64) -> Result<bool> {
        if self.next_offset()? > log_end {
            return Ok(true);
        }
        // A write of several batches may have stopped after the first.
        let mut prefix = [0; LENGTH_OVERHEAD_BYTES];
        let read = self.records.read_up_to(&mut prefix, self.bytes)?;
        let [.., a, b, c, d] = prefix;
        let length = u64::from(u32::from_be_bytes([a, b, c, d]));
        let end = self.bytes + LENGTH_OVERHEAD_BYTES as u64 + length;
        Ok(read == prefix.len() && length > 0 && end <= self.records.len()?)
    }

    /// Rolls back a failed append: removes the batches from `log_end` on and any partial batch, and
    /// unseals the indexes. Needs no free disk space.
    pub(crate) fn roll_back_to(&mut self, log_end: i64, config: &LogConfig) -> Result<()> {
        self.truncate_to(log_end, None, self.created_ms)?;
        self.truncate_to_tracked_size()?;
        self.transaction_index.repeat_truncation()?;
        self.unseal(config)
    }

    /// Returns true if the disk has space for `bytes` more bytes of records.
    pub(crate) fn has_space_for(&mut self, bytes: u64) -> Result<bool> {
        let reserved = self.records.allocate(self.bytes + bytes);
        self.truncate_to_tracked_size()?;
        match reserved {
            Err(error) if error.is_disk_full() => Ok(false),
            reserved => reserved.map(|()| true),
        }
    }

    /// Returns true if both index files pass their sanity checks.
    pub(crate) fn indexes_are_plausible(&self) -> Result<bool> {
        Ok(self.offset_index.is_plausible(self.bytes)? && self.time_index.is_plausible()?)
    }

    /// Returns the files to sync. If `indexes` is set, as for a closed segment whose indexes
    /// recovery will not rebuild, this writes the buffered index entries and includes the index
    /// files.
    pub(crate) fn files_to_sync(&mut self, indexes: bool) -> Result<Vec<&LazyFile>> {
        if !indexes {
            return Ok(vec![&self.records]);
        }
        self.offset_index.entries().write_tail()?;
        self.time_index.entries().write_tail()?;
        let mut files = vec![&self.records, self.offset_index.file(), self.time_index.file()];
        if self.transaction_index.needs_sync()? {
            files.push(self.transaction_index.file());
        }
        Ok(files)
    }

    /// Rewrites the records unchanged so that the next sync writes them to disk. The offset and
    /// time indexes have just been rebuilt.
    pub(crate) fn rewrite(&mut self) -> Result<()> {
        self.records.rewrite(self.bytes)?;
        self.transaction_index.repeat_truncation()
    }

    /// Returns the paths of the segment's files, whether or not they exist.
    pub(crate) fn paths(&self) -> [PathBuf; 4] {
        let files = [&self.records, self.offset_index.file(), self.time_index.file()];
        let [records, offsets, times] = files.map(LazyFile::path);
        [records, offsets, times, self.transaction_index.file().path()]
    }

    /// Releases the file descriptors.
    pub(crate) fn release(&self) {
        self.records.release();
        self.offset_index.file().release();
        self.time_index.file().release();
        self.transaction_index.file().release();
    }
}
