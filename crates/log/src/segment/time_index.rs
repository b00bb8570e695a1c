//! The time index (`.timeindex`), which maps the maximum timestamp so far to the last offset of its
//! batch.
//!
//! An entry consists of an 8-byte timestamp and a 4-byte offset relative to the base offset.
//! Timestamps are strictly increasing, and a closed segment's last entry has its maximum timestamp.
use std::sync::OnceLock;

use super::entries::EntryFile;
use super::file::LazyFile;
use crate::error::Result;

const ENTRY_BYTES: usize = 12;

/// A timestamp and the last offset of the batch that contains it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TimestampAt {
    pub(crate) timestamp: i64,
    pub(crate) offset: i64,
}

#[derive(Debug)]
pub(super) struct TimeIndex {
    base_offset: i64,
    entries: EntryFile<ENTRY_BYTES>,
    /// The last entry, cached because every append compares against it.
    last: Option<TimestampAt>,
    /// The result of the sanity check, computed lazily.
    is_plausible: OnceLock<bool>,
}

impl TimeIndex {
    pub(super) fn open(file: LazyFile, base_offset: i64, bytes_max: usize) -> TimeIndex {
        let entries = EntryFile::open(file, bytes_max);
        TimeIndex { base_offset, entries, last: None, is_plausible: OnceLock::new() }
    }

    pub(super) fn create(file: LazyFile, base_offset: i64, bytes_max: usize) -> Result<TimeIndex> {
        let entries = EntryFile::create(file, bytes_max)?;
        Ok(TimeIndex { base_offset, entries, last: None, is_plausible: OnceLock::from(true) })
    }

    pub(super) fn reader(&self) -> TimeIndex {
        TimeIndex {
            entries: self.entries.reader(),
            is_plausible: self.is_plausible.clone(),
            ..*self
        }
    }

    /// Returns the entries for bulk modification, and invalidates the cached last entry.
    pub(super) fn entries(&mut self) -> &mut EntryFile<ENTRY_BYTES> {
        self.last = None;
        &mut self.entries
    }

    /// Empties the index.
    pub(super) fn clear(&mut self) -> Result<()> {
        self.is_plausible = OnceLock::from(true);
        self.entries().clear()
    }

    pub(super) fn bytes(&self) -> Result<u64> {
        Ok((self.entries.len()? * ENTRY_BYTES) as u64)
    }

    pub(super) fn file(&self) -> &LazyFile {
        &self.entries.file
    }

    /// Returns true if only the slot reserved for the final entry is left.
    pub(super) fn is_full(&self) -> Result<bool> {
        Ok(self.entries.len()? + 1 >= self.entries.capacity())
    }

    /// Appends an entry if its timestamp is greater than the last entry's. If `closing` is set, it
    /// may use the reserved slot.
    pub(super) fn append_if_later(&mut self, at: TimestampAt, closing: bool) -> Result<()> {
        let last = match self.last {
            Some(last) => last,
            None => self.last()?,
        };
        self.last = Some(last);
        if at.timestamp <= last.timestamp || (self.is_full()? && !closing) {
            return Ok(());
        }
        let mut entry = [0; ENTRY_BYTES];
        entry[..8].copy_from_slice(&at.timestamp.to_be_bytes());
        entry[8..].copy_from_slice(&((at.offset - self.base_offset) as u32).to_be_bytes());
        self.entries.push(entry)?;
        self.last = Some(at);
        Ok(())
    }

    /// Returns the last entry, or timestamp -1 at the base offset if the index is empty or invalid.
    pub(super) fn last(&self) -> Result<TimestampAt> {
        let none = TimestampAt { timestamp: -1, offset: self.base_offset };
        if !self.is_plausible()? {
            return Ok(none);
        }
        Ok(self.entries.last()?.map_or(none, |entry| self.decode(&entry)))
    }

    /// Returns the last entry at or before `timestamp`, or the base offset if there is none.
    pub(super) fn lookup(&self, timestamp: i64) -> Result<TimestampAt> {
        let start = TimestampAt { timestamp: -1, offset: self.base_offset };
        if !self.is_plausible()? {
            return Ok(start);
        }
        let found = self.entries.floor(|entry| self.decode(entry).timestamp <= timestamp)?;
        Ok(found.map_or(start, |(_, entry)| self.decode(&entry)))
    }

    /// Drops entries at `offset` and later.
    pub(super) fn truncate_to(&mut self, offset: i64) -> Result<()> {
        let kept = self.entries.floor(|entry| self.decode(entry).offset < offset)?;
        self.last = None;
        self.entries.truncate(kept.map_or(0, |(index, _)| index + 1))
    }

    /// Returns true if the file passed its sanity check, which runs only once.
    pub(super) fn is_plausible(&self) -> Result<bool> {
        if let Some(known) = self.is_plausible.get() {
            return Ok(*known);
        }
        let found = self.looks_plausible()?;
        if !found {
            let file = self.file().path();
            tracing::warn!(file = %file.display(), "invalid time index ignored");
        }
        Ok(*self.is_plausible.get_or_init(|| found))
    }

    fn looks_plausible(&self) -> Result<bool> {
        if self.entries.has_partial_entry()? {
            return Ok(false);
        }
        let Some(last) = self.entries.last()?.map(|entry| self.decode(&entry)) else {
            return Ok(true);
        };
        let first = self.decode(&self.entries.get(0)?);
        // Timestamps are strictly increasing, which rules out a zero-filled file.
        let ascends = self.entries.len()? == 1 || last.timestamp > first.timestamp;
        Ok(ascends && last.offset >= self.base_offset && first.timestamp >= 0)
    }

    fn decode(&self, entry: &[u8; ENTRY_BYTES]) -> TimestampAt {
        decode(self.base_offset, entry)
    }
}

pub(super) fn decode(base_offset: i64, entry: &[u8; ENTRY_BYTES]) -> TimestampAt {
    let (timestamp, relative) = entry.split_at(8);
    let timestamp: [u8; 8] = timestamp.try_into().expect("the timestamp field is 8 bytes");
    let relative: [u8; 4] = relative.try_into().expect("the offset field is 4 bytes");
    TimestampAt {
        timestamp: i64::from_be_bytes(timestamp),
        offset: base_offset.saturating_add(i64::from(u32::from_be_bytes(relative))),
    }
}
