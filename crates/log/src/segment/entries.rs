//! A sorted file of fixed-size entries, used for the offset index and the time index.
//!
//! New entries are buffered and written in bulk. An index is only a hint that recovery can rebuild,
//! so the file only has to be current up to the recovery point. All disk access is lazy, so startup
//! does not read the indexes of closed segments. As in Kafka, an active segment's index is
//! preallocated (here on the first write) and trimmed when the segment is closed.
use std::io::IoSlice;
use std::ops::Range;
use std::sync::OnceLock;
use std::sync::atomic::{AtomicUsize, Ordering};

use super::file::LazyFile;
use crate::error::Result;

/// Number of entries buffered before they are written.
const TAIL_ENTRIES_MAX: usize = 512;
/// Number of entries read as a single block in the final step of a search.
const BLOCK_ENTRIES: usize = 256;

/// A file of `N`-byte entries.
#[derive(Debug)]
pub(super) struct EntryFile<const N: usize> {
    pub(super) file: LazyFile,
    /// Number of entries in the file, initialized lazily from its size.
    written: OnceLock<usize>,
    /// Buffered entries that follow the entries in the file.
    tail: Vec<[u8; N]>,
    /// Capacity in entries.
    capacity: usize,
    /// True if the next write should preallocate the file.
    is_growing: bool,
    /// Index of the last entry found in the file. Most readers continue from there.
    last_hit: AtomicUsize,
}

impl<const N: usize> EntryFile<N> {
    /// Opens an existing file. The number of entries is derived from its size.
    pub(super) fn open(file: LazyFile, bytes_max: usize) -> EntryFile<N> {
        let capacity = bytes_max / N;
        let written = OnceLock::new();
        EntryFile {
            file,
            written,
            tail: Vec::new(),
            capacity,
            is_growing: false,
            last_hit: AtomicUsize::new(0),
        }
    }

    /// Creates an empty file that is preallocated on the first write.
    pub(super) fn create(file: LazyFile, bytes_max: usize) -> Result<EntryFile<N>> {
        file.create()?;
        // The first write may be a long time away.
        file.release();
        let capacity = bytes_max / N;
        let written = OnceLock::from(0);
        let last_hit = AtomicUsize::new(0);
        Ok(EntryFile { file, written, tail: Vec::new(), capacity, is_growing: true, last_hit })
    }

    /// Returns an independent copy for searching the present entries.
    pub(super) fn reader(&self) -> EntryFile<N> {
        EntryFile {
            file: self.file.duplicate(),
            written: self.written.clone(),
            tail: self.tail.clone(),
            last_hit: AtomicUsize::new(0),
            ..*self
        }
    }

    fn written(&self) -> Result<usize> {
        if let Some(written) = self.written.get() {
            return Ok(*written);
        }
        let written = usize::try_from(self.file.len()?).unwrap_or(usize::MAX) / N;
        Ok(*self.written.get_or_init(|| written))
    }

    fn set_written(&mut self, written: usize) {
        self.written = OnceLock::from(written);
    }

    pub(super) fn len(&self) -> Result<usize> {
        Ok(self.written()? + self.tail.len())
    }

    pub(super) fn capacity(&self) -> usize {
        self.capacity
    }

    /// Restores the capacity when the segment becomes active again.
    pub(super) fn set_capacity(&mut self, bytes_max: usize) -> Result<()> {
        self.capacity = (bytes_max / N).max(self.len()?);
        self.is_growing = true;
        Ok(())
    }

    /// Returns true if the file size is not a multiple of the entry size. Also caches the number of
    /// entries.
    pub(super) fn has_partial_entry(&self) -> Result<bool> {
        let bytes = self.file.len()?;
        let _ = self.written.set(usize::try_from(bytes).unwrap_or(usize::MAX) / N);
        Ok(bytes % N as u64 != 0)
    }

    pub(super) fn get(&self, index: usize) -> Result<[u8; N]> {
        if let Some(in_tail) = index.checked_sub(self.written()?) {
            return Ok(self.tail[in_tail]);
        }
        let mut entry = [0; N];
        self.file.read_exact(&mut entry, (index * N) as u64)?;
        Ok(entry)
    }

    pub(super) fn last(&self) -> Result<Option<[u8; N]>> {
        self.len()?.checked_sub(1).map(|index| self.get(index)).transpose()
    }

    pub(super) fn push(&mut self, entry: [u8; N]) -> Result<()> {
        self.tail.push(entry);
        if self.tail.len() < TAIL_ENTRIES_MAX {
            return Ok(());
        }
        match self.write_tail() {
            // The entries stay buffered until the segment is closed.
            Err(error) if error.is_disk_full() => Ok(()),
            written => written,
        }
    }

    /// Writes the buffered entries.
    pub(super) fn write_tail(&mut self) -> Result<()> {
        if self.tail.is_empty() {
            return Ok(());
        }
        let written = self.written()?;
        if std::mem::take(&mut self.is_growing) {
            // Later entries overwrite the zeros.
            self.file.set_len((self.capacity.max(written + self.tail.len()) * N) as u64)?;
        }
        let bytes = self.tail.as_flattened();
        self.file.write(&mut [IoSlice::new(bytes)], (written * N) as u64)?;
        self.set_written(written + self.tail.len());
        self.tail.clear();
        Ok(())
    }

    /// Keeps the first `len` entries.
    pub(super) fn truncate(&mut self, len: usize) -> Result<()> {
        let written = self.written()?;
        if len <= written {
            self.tail.clear();
            self.set_written(len);
        } else {
            self.tail.truncate(len - written);
        }
        Ok(())
    }

    /// Removes all entries and empties the file.
    pub(super) fn clear(&mut self) -> Result<()> {
        self.tail.clear();
        self.set_written(0);
        self.is_growing = false;
        self.file.create()
    }

    /// Writes the buffered entries and trims the preallocated space.
    pub(super) fn trim(&mut self) -> Result<()> {
        self.is_growing = false;
        self.write_tail()?;
        self.tail.shrink_to_fit();
        let bytes = (self.written()? * N) as u64;
        if self.file.len()? == bytes { Ok(()) } else { self.file.set_len(bytes) }
    }

    /// Returns the index and contents of the last entry that satisfies `at_or_before`, which must
    /// be true for a prefix of the entries.
    pub(super) fn floor(
        &self,
        at_or_before: impl Fn(&[u8; N]) -> bool,
    ) -> Result<Option<(usize, [u8; N])>> {
        let in_tail = self.tail.partition_point(&at_or_before);
        if let Some(index) = in_tail.checked_sub(1) {
            return Ok(Some((self.written()? + index, self.tail[index])));
        }
        let mut low = 0;
        let mut high = self.written()?;
        let near = self.last_hit.load(Ordering::Relaxed);
        if near < high && high > BLOCK_ENTRIES {
            let end = high.min(near + BLOCK_ENTRIES);
            match self.floor_within(near..end, &at_or_before)? {
                None => high = near,
                Some((index, _)) if index + 1 == end && end < high => low = index,
                last_hit => return Ok(last_hit),
            }
        }
        while high - low > BLOCK_ENTRIES {
            let middle = low + (high - low) / 2;
            if at_or_before(&self.get(middle)?) {
                low = middle;
            } else {
                high = middle;
            }
        }
        self.floor_within(low..high, &at_or_before)
    }

    /// Like [`EntryFile::floor`], but searches only `range` of the file.
    fn floor_within(
        &self,
        range: Range<usize>,
        at_or_before: impl Fn(&[u8; N]) -> bool,
    ) -> Result<Option<(usize, [u8; N])>> {
        if range.is_empty() {
            return Ok(None);
        }
        let mut block = vec![[0; N]; range.len()];
        self.file.read_exact(block.as_flattened_mut(), (range.start * N) as u64)?;
        let Some(index) = block.partition_point(at_or_before).checked_sub(1) else {
            return Ok(None);
        };
        self.last_hit.store(range.start + index, Ordering::Relaxed);
        Ok(Some((range.start + index, block[index])))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_world::DescriptorCache;
    use ottla_world::memory::MemoryDisk;

    use super::super::file::SegmentLocation;
    use super::*;
    use crate::names::FileKind;

    fn entries(capacity: usize) -> EntryFile<8> {
        let location = Arc::new(SegmentLocation {
            disk: Arc::new(MemoryDisk::new(1)),
            descriptors: Arc::new(DescriptorCache::new(1)),
            directory: "/".into(),
            suffix: "",
            truncations: 0.into(),
        });
        EntryFile::create(LazyFile::new(&location, 0, FileKind::OffsetIndex), capacity).unwrap()
    }

    #[test]
    fn floor_finds_across_file_and_tail() {
        let mut entries = entries(100_000);
        for number in 0..2000u64 {
            entries.push((number * 10).to_be_bytes()).unwrap();
        }
        assert!(entries.written().unwrap() > 1000 && !entries.tail.is_empty());
        let targets =
            [(0, 0), (9, 0), (10, 1), (2_560, 256), (10_235, 1023), (99_999, 1999), (5_119, 511)];
        // Each search starts where the previous one ended.
        for before in targets {
            for (target, expected) in [before].into_iter().chain(targets) {
                let last_hit = entries.floor(|entry| u64::from_be_bytes(*entry) <= target).unwrap();
                assert_eq!(last_hit.map(|(index, _)| index), Some(expected), "{target} {before:?}");
            }
        }
        assert_eq!(entries.floor(|_| false).unwrap(), None);
        entries.truncate(5).unwrap();
        assert_eq!(entries.last().unwrap(), Some(40u64.to_be_bytes()));
        entries.push(77u64.to_be_bytes()).unwrap();
        entries.trim().unwrap();
        assert_eq!(entries.file.len().unwrap(), 48);
        assert_eq!(entries.get(5).unwrap(), 77u64.to_be_bytes());
    }

    #[test]
    fn space_is_reserved_from_the_first_entry_until_trimmed() {
        let mut entries = entries(100);
        assert_eq!((entries.capacity(), entries.file.len().unwrap()), (12, 0));
        entries.push([1; 8]).unwrap();
        entries.write_tail().unwrap();
        assert_eq!(entries.file.len().unwrap(), 96);
        entries.trim().unwrap();
        assert_eq!(entries.file.len().unwrap(), 8);
        assert!(!entries.has_partial_entry().unwrap());
        entries.set_capacity(100).unwrap();
        entries.push([2; 8]).unwrap();
        entries.write_tail().unwrap();
        assert_eq!(entries.file.len().unwrap(), 96);
        entries.file.set_len(9).unwrap();
        assert!(entries.has_partial_entry().unwrap());
    }
}
