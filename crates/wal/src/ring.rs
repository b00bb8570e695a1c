//! Manages the write-ahead log (WAL) files as a ring. This module performs no I/O.
//!
//! A file is in use while it contains records that a log may not have flushed. Files are written in
//! rotation, and if the oldest file is still in use, the writer waits instead of overwriting it.
use std::collections::HashMap;

use super::WalSize;
use super::layout::{BLOCK_BYTES, FileHeader};
use ottla_wire::{TopicIdPartition, Uuid};

/// Per-file state.
#[derive(Debug, Default)]
struct Slot {
    /// The file's generation, or `None` if it has not been used since startup.
    generation: Option<u64>,
    /// The offset up to which each log must flush before the file can be reused.
    required_offsets: HashMap<TopicIdPartition, i64>,
    /// Length of the prefix that has been written at least once.
    zeroed: u64,
    /// True once this file's logs have been asked to flush.
    is_flush_requested: bool,
}

/// The WAL files, in order of use.
#[derive(Debug)]
pub(crate) struct Ring {
    directory_id: Uuid,
    file_bytes: u64,
    slots: Vec<Slot>,
    /// The slot currently being written.
    current: usize,
    /// Position of the next commit in the current file.
    position: u64,
    next_generation: u64,
    next_sequence: u64,
}

impl Ring {
    /// Creates a ring of new files.
    pub(crate) fn new(directory_id: Uuid, size: WalSize) -> Ring {
        Ring {
            directory_id,
            file_bytes: size.file_bytes,
            slots: std::iter::repeat_with(Slot::default).take(size.files).collect(),
            // Start with a full last slot, so that the first commit advances to the first file.
            current: size.files - 1,
            position: size.file_bytes,
            next_generation: 0,
            next_sequence: 0,
        }
    }

    /// Returns the number of bytes left in the current file.
    pub(crate) fn remaining_bytes(&self) -> u64 {
        self.file_bytes - self.position
    }

    pub(crate) fn directory_id(&self) -> Uuid {
        self.directory_id
    }

    pub(crate) fn current(&self) -> usize {
        self.current
    }

    /// Returns the slot after the current slot.
    pub(crate) fn next(&self) -> usize {
        (self.current + 1) % self.slots.len()
    }

    /// Shrinks the ring to its first `count` files. The current file must be the last of them, and
    /// the rest must be unused since startup.
    pub(crate) fn shrink(&mut self, count: usize) {
        assert!(count >= 2 && self.current == count - 1, "files are used in order");
        self.slots.truncate(count);
    }

    pub(crate) fn position(&self) -> u64 {
        self.position
    }

    pub(crate) fn generation(&self) -> u64 {
        self.next_generation - 1
    }

    /// Allocates the next commit's sequence number.
    pub(crate) fn take_sequence(&mut self) -> u64 {
        self.next_sequence += 1;
        self.next_sequence - 1
    }

    /// Advances to the next file and returns its header, or `None` if that file is still in use.
    pub(crate) fn advance(&mut self) -> Option<FileHeader> {
        let next = self.next();
        if !self.slots[next].required_offsets.is_empty() {
            return None;
        }
        let generation = self.next_generation;
        self.slots[next] = Slot {
            generation: Some(generation),
            zeroed: self.slots[next].zeroed,
            ..Slot::default()
        };
        self.next_generation += 1;
        self.current = next;
        self.position = BLOCK_BYTES;
        let needed = self.slots.iter().filter(|slot| !slot.required_offsets.is_empty());
        let oldest_generation =
            needed.filter_map(|slot| slot.generation).min().unwrap_or(generation);
        Some(FileHeader {
            directory_id: self.directory_id,
            generation,
            oldest_generation,
            first_sequence: self.next_sequence,
            needs_markers: true,
        })
    }

    /// Returns the range to zero-fill before writing up to `end`. Later writes then overwrite
    /// existing blocks, so a sync does not have to update file system metadata.
    pub(crate) fn range_to_zero(&mut self, end: u64, step: u64) -> Option<std::ops::Range<u64>> {
        let file_bytes = self.file_bytes;
        let slot = &mut self.slots[self.current];
        if end <= slot.zeroed {
            return None;
        }
        let start = slot.zeroed;
        slot.zeroed = end.next_multiple_of(step).min(file_bytes);
        Some(start..slot.zeroed)
    }

    /// Records a commit of `len` bytes in the current file. `logs` gives the end offset of each
    /// log's records.
    pub(crate) fn record_commit(
        &mut self,
        len: u64,
        logs: impl Iterator<Item = (TopicIdPartition, i64)>,
    ) {
        self.position += len;
        assert!(
            self.position <= self.file_bytes,
            "a commit never exceeds the space left in its file"
        );
        let required_offsets = &mut self.slots[self.current].required_offsets;
        for (key, end) in logs {
            let required_offset = required_offsets.entry(key).or_insert(end);
            *required_offset = end.max(*required_offset);
        }
    }

    /// Records that a log has flushed everything below `offset`. Returns true if this freed a file.
    pub(crate) fn on_flushed(&mut self, key: TopicIdPartition, offset: i64) -> bool {
        let mut is_freed = false;
        for slot in &mut self.slots {
            if slot
                .required_offsets
                .get(&key)
                .is_some_and(|required_offset| *required_offset <= offset)
            {
                slot.required_offsets.remove(&key);
                is_freed |= slot.required_offsets.is_empty();
            }
        }
        is_freed
    }

    /// Records that a log was truncated to `offset`, so later records are no longer needed.
    pub(crate) fn on_truncated(&mut self, key: TopicIdPartition, offset: i64) {
        for slot in &mut self.slots {
            if let Some(required_offset) = slot.required_offsets.get_mut(&key) {
                *required_offset = offset.min(*required_offset);
            }
        }
    }

    /// Releases a log's entries. Returns true if this freed a file.
    pub(crate) fn release(&mut self, key: TopicIdPartition) -> bool {
        self.on_flushed(key, i64::MAX)
    }

    /// Returns the logs that prevent full files from being reused, oldest file first. Each file is
    /// reported only once.
    pub(crate) fn logs_to_flush(&mut self) -> Vec<TopicIdPartition> {
        let mut logs_to_flush = Vec::new();
        for slot in self.full_slots() {
            let slot = &mut self.slots[slot];
            if !std::mem::replace(&mut slot.is_flush_requested, true) {
                logs_to_flush.extend(slot.required_offsets.keys().copied());
            }
        }
        logs_to_flush
    }

    /// Returns all logs that prevent full files from being reused.
    pub(crate) fn all_logs_to_flush(&self) -> Vec<TopicIdPartition> {
        let required_offsets =
            self.full_slots().into_iter().flat_map(|slot| self.slots[slot].required_offsets.keys());
        required_offsets.copied().collect()
    }

    /// Returns the logs that have unflushed records in any file.
    pub(crate) fn logs_with_entries(&self) -> Vec<TopicIdPartition> {
        self.slots.iter().flat_map(|slot| slot.required_offsets.keys().copied()).collect()
    }

    fn full_slots(&self) -> Vec<usize> {
        let count = self.slots.len();
        (1..count).map(|step| (self.current + step) % count).collect()
    }

    /// Returns the number of files in use.
    pub(crate) fn files_in_use(&self) -> usize {
        self.slots.iter().filter(|slot| !slot.required_offsets.is_empty()).count()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE_BYTES: u64 = 4 * BLOCK_BYTES;

    fn key(partition: i32) -> TopicIdPartition {
        TopicIdPartition { topic_id: Uuid::ONE, partition }
    }

    fn ring(files: usize) -> Ring {
        Ring::new(Uuid::ONE, WalSize { files, file_bytes: FILE_BYTES })
    }

    fn fill(ring: &mut Ring, partition: i32, end: i64) {
        let header = ring.advance().expect("a free file");
        assert_eq!(header.generation, ring.generation());
        ring.record_commit(ring.remaining_bytes(), std::iter::once((key(partition), end)));
    }

    #[test]
    fn wal_file_is_reused_once_all_logs_are_flushed() {
        let mut ring = ring(2);
        fill(&mut ring, 1, 10);
        fill(&mut ring, 2, 20);
        assert!(ring.advance().is_none(), "the first file is still needed");
        assert_eq!(ring.logs_to_flush(), [key(1)]);
        assert!(ring.logs_to_flush().is_empty(), "a flush should be requested only once");
        assert_eq!(ring.all_logs_to_flush(), [key(1)]);
        assert!(!ring.on_flushed(key(1), 9));
        assert!(ring.on_flushed(key(1), 10));
        let header = ring.advance().expect("a free file");
        assert_eq!((header.generation, header.oldest_generation), (2, 1));
    }

    #[test]
    fn truncated_records_do_not_keep_wal_files() {
        let mut ring = ring(2);
        fill(&mut ring, 1, 10);
        ring.on_truncated(key(1), 4);
        assert!(!ring.on_flushed(key(1), 3));
        assert!(ring.on_flushed(key(1), 4));
        assert_eq!(ring.files_in_use(), 0);
    }

    #[test]
    fn first_generation_is_zeroed_ahead() {
        let mut ring = ring(2);
        for generation in 0..4 {
            ring.advance().expect("a free file");
            let ahead = ring.range_to_zero(BLOCK_BYTES, 2 * BLOCK_BYTES);
            assert_eq!(ahead, (generation < 2).then_some(0..2 * BLOCK_BYTES));
            assert_eq!(ring.range_to_zero(2 * BLOCK_BYTES, 2 * BLOCK_BYTES), None);
            let rest = ring.range_to_zero(3 * BLOCK_BYTES, 2 * BLOCK_BYTES);
            assert_eq!(rest, (generation < 2).then_some(2 * BLOCK_BYTES..FILE_BYTES));
        }
    }

    #[test]
    fn shrunk_ring_uses_the_remaining_files() {
        let mut ring = ring(4);
        fill(&mut ring, 1, 10);
        fill(&mut ring, 2, 20);
        assert_eq!(ring.next(), 2);
        ring.shrink(2);
        assert_eq!(ring.next(), 0);
        assert!(ring.advance().is_none(), "the first file is still needed");
        assert!(ring.on_flushed(key(1), 10));
        assert_eq!(ring.advance().expect("a free file").oldest_generation, 1);
    }

    #[test]
    fn sequence_numbers_continue_across_files() {
        let mut ring = ring(3);
        assert_eq!(ring.advance().expect("a free file").first_sequence, 0);
        assert_eq!((ring.take_sequence(), ring.take_sequence()), (0, 1));
        assert_eq!(ring.advance().expect("a free file").first_sequence, 2);
    }
}
