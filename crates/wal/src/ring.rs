//! Manages the write-ahead log (WAL) files as a ring. This module performs no I/O.
//!
//! A file is in use while it contains records that a log may not have flushed. Files are written in
//! rotation, and if the oldest file is still in use, the writer waits instead of overwriting it.
use std::collections::HashMap;

use super::layout::{BLOCK_BYTES, FileHeader};
use ottla_wire::{TopicIdPartition, Uuid};

/// State of one file.
#[derive(Debug, Default)]
struct Slot {
    /// The file's generation, or `None` if it has not been used since startup.
    lap: Option<u64>,
    /// The offset up to which each log must flush before the file can be reused.
    needs: HashMap<TopicIdPartition, i64>,
    /// Length of the prefix that has been written at least once.
    zeroed: u64,
    /// True when its logs were asked to flush.
    is_flush_requested: bool,
}

/// The WAL files in their order of use.
#[derive(Debug)]
pub(crate) struct Ring {
    directory_id: Uuid,
    file_bytes: u64,
    slots: Vec<Slot>,
    /// The slot currently being written.
    current: usize,
    /// Position of the next commit in the current file.
    position: u64,
    next_lap: u64,
    next_sequence: u64,
}

impl Ring {
    /// Creates a ring whose first generation is `next_lap`. `zeroed` indicates for each file
    /// whether it has been fully written.
    pub(crate) fn new(
        directory_id: Uuid,
        file_bytes: u64,
        zeroed: &[bool],
        next_lap: u64,
        next_sequence: u64,
    ) -> Ring {
        let slot = |is_zeroed: &bool| Slot {
            zeroed: if *is_zeroed { file_bytes } else { 0 },
            ..Slot::default()
        };
        let slots: Vec<Slot> = zeroed.iter().map(slot).collect();
        // Start with a full last slot, so that the first commit advances to the first file.
        let current = slots.len() - 1;
        Ring {
            directory_id,
            file_bytes,
            slots,
            current,
            position: file_bytes,
            next_lap,
            next_sequence,
        }
    }

    /// Returns the number of bytes left in the current file.
    pub(crate) fn room(&self) -> u64 {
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
        assert!(count >= 2 && self.current == count - 1, "files are used in their order");
        self.slots.truncate(count);
    }

    /// Records that the files have been recreated and are not zero-filled.
    pub(crate) fn forget_zeros(&mut self) {
        self.slots.iter_mut().for_each(|slot| slot.zeroed = 0);
    }

    pub(crate) fn position(&self) -> u64 {
        self.position
    }

    pub(crate) fn lap(&self) -> u64 {
        self.next_lap - 1
    }

    /// Allocates the next commit's sequence number.
    pub(crate) fn take_sequence(&mut self) -> u64 {
        self.next_sequence += 1;
        self.next_sequence - 1
    }

    /// Advances to the next file and returns its header, or `None` if that file is still in use.
    pub(crate) fn advance(&mut self) -> Option<FileHeader> {
        let next = self.next();
        if !self.slots[next].needs.is_empty() {
            return None;
        }
        let lap = self.next_lap;
        let is_zeroed = self.slots[next].zeroed == self.file_bytes;
        self.slots[next] =
            Slot { lap: Some(lap), zeroed: self.slots[next].zeroed, ..Slot::default() };
        self.next_lap += 1;
        self.current = next;
        self.position = BLOCK_BYTES;
        let needed = self.slots.iter().filter(|slot| !slot.needs.is_empty());
        let oldest_lap = needed.filter_map(|slot| slot.lap).min().unwrap_or(lap);
        Some(FileHeader {
            directory_id: self.directory_id,
            lap,
            oldest_lap,
            first_sequence: self.next_sequence,
            is_zeroed,
        })
    }

    /// Returns the range to zero-fill before writing up to `end`. Later writes then overwrite
    /// existing blocks, so a sync does not have to update file system metadata.
    pub(crate) fn zero_before(&mut self, end: u64, step: u64) -> Option<std::ops::Range<u64>> {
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
    pub(crate) fn note(&mut self, len: u64, logs: impl Iterator<Item = (TopicIdPartition, i64)>) {
        self.position += len;
        assert!(self.position <= self.file_bytes, "a commit is never longer than its room");
        let needs = &mut self.slots[self.current].needs;
        for (key, end) in logs {
            let need = needs.entry(key).or_insert(end);
            *need = end.max(*need);
        }
    }

    /// Records that a log has flushed everything below `offset`. Returns true if this freed a file.
    pub(crate) fn flushed(&mut self, key: TopicIdPartition, offset: i64) -> bool {
        let mut is_freed = false;
        for slot in &mut self.slots {
            if slot.needs.get(&key).is_some_and(|need| *need <= offset) {
                slot.needs.remove(&key);
                is_freed |= slot.needs.is_empty();
            }
        }
        is_freed
    }

    /// Records that a log was truncated to `offset`, so later records are no longer needed.
    pub(crate) fn truncated(&mut self, key: TopicIdPartition, offset: i64) {
        for slot in &mut self.slots {
            if let Some(need) = slot.needs.get_mut(&key) {
                *need = offset.min(*need);
            }
        }
    }

    /// Releases a log's entries. Returns true if this freed a file.
    pub(crate) fn released(&mut self, key: TopicIdPartition) -> bool {
        self.flushed(key, i64::MAX)
    }

    /// Returns the logs that prevent full files from being reused, oldest file first. Each file is
    /// reported only once.
    pub(crate) fn pressed(&mut self) -> Vec<TopicIdPartition> {
        let mut pressed = Vec::new();
        for slot in self.full_slots() {
            let slot = &mut self.slots[slot];
            if !std::mem::replace(&mut slot.is_flush_requested, true) {
                pressed.extend(slot.needs.keys().copied());
            }
        }
        pressed
    }

    /// Returns all logs that prevent full files from being reused.
    pub(crate) fn all_logs_to_flush(&self) -> Vec<TopicIdPartition> {
        let needs = self.full_slots().into_iter().flat_map(|slot| self.slots[slot].needs.keys());
        needs.copied().collect()
    }

    fn full_slots(&self) -> Vec<usize> {
        let count = self.slots.len();
        (1..count).map(|step| (self.current + step) % count).collect()
    }

    /// Returns the number of files that are in use.
    pub(crate) fn needed(&self) -> usize {
        self.slots.iter().filter(|slot| !slot.needs.is_empty()).count()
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
        Ring::new(Uuid::ONE, FILE_BYTES, &vec![false; files], 5, 50)
    }

    fn fill(ring: &mut Ring, partition: i32, end: i64) {
        let header = ring.advance().expect("a free file");
        assert_eq!(header.lap, ring.lap());
        ring.note(ring.room(), std::iter::once((key(partition), end)));
    }

    #[test]
    fn journal_file_is_reused_once_all_logs_are_flushed() {
        let mut ring = ring(2);
        fill(&mut ring, 1, 10);
        fill(&mut ring, 2, 20);
        assert!(ring.advance().is_none(), "the first is still needed");
        assert_eq!(ring.pressed(), [key(1)]);
        assert!(ring.pressed().is_empty(), "asked once");
        assert_eq!(ring.all_logs_to_flush(), [key(1)]);
        assert!(!ring.flushed(key(1), 9));
        assert!(ring.flushed(key(1), 10));
        let header = ring.advance().expect("a free file");
        assert_eq!((header.lap, header.oldest_lap), (7, 6));
    }

    #[test]
    fn truncated_records_do_not_keep_journal_files() {
        let mut ring = ring(2);
        fill(&mut ring, 1, 10);
        ring.truncated(key(1), 4);
        assert!(!ring.flushed(key(1), 3));
        assert!(ring.flushed(key(1), 4));
        assert_eq!(ring.needed(), 0);
    }

    #[test]
    fn first_lap_is_zeroed_ahead() {
        let mut ring = ring(2);
        for lap in 0..4 {
            assert_eq!(ring.advance().expect("a free file").is_zeroed, lap >= 2);
            let ahead = ring.zero_before(BLOCK_BYTES, 2 * BLOCK_BYTES);
            assert_eq!(ahead, (lap < 2).then_some(0..2 * BLOCK_BYTES));
            assert_eq!(ring.zero_before(2 * BLOCK_BYTES, 2 * BLOCK_BYTES), None);
            let rest = ring.zero_before(3 * BLOCK_BYTES, 2 * BLOCK_BYTES);
            assert_eq!(rest, (lap < 2).then_some(2 * BLOCK_BYTES..FILE_BYTES));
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
        assert!(ring.advance().is_none(), "the first is still needed");
        assert!(ring.flushed(key(1), 10));
        assert_eq!(ring.advance().expect("a free file").oldest_lap, 6);
    }

    #[test]
    fn sequences_go_on_over_files() {
        let mut ring = ring(3);
        assert_eq!(ring.advance().expect("a free file").first_sequence, 50);
        assert_eq!((ring.take_sequence(), ring.take_sequence()), (50, 51));
        assert_eq!(ring.advance().expect("a free file").first_sequence, 52);
    }
}
