//! A map from each key to its latest offset.
//!
//! As in Kafka, keys are identified by a 128-bit hash. A collision is unlikely with fewer than
//! about 10¹⁸ keys.
//!
//! The table uses linear probing and never grows. It exists only during a compaction, and is no
//! larger than that compaction's records require.
use std::hash::{DefaultHasher, Hasher};

use super::CleanerMemory;

/// The two halves of a key's hash, and its offset plus one. An empty slot is all zeros, so the
/// operating system provides a page of the table only when it is first written.
type Slot = [u64; 3];

/// One slot in this many stays empty regardless of the load factor, which keeps probes short.
const EMPTY_ONE_IN: usize = 20;

#[derive(Debug)]
pub(super) struct OffsetMap {
    slots: Vec<Slot>,
    entries: usize,
    /// The number of entries that the whole buffer may hold.
    entries_max: usize,
}

impl OffsetMap {
    /// Creates a map for the keys of at most `records_max` records.
    pub(super) fn new(memory: &CleanerMemory, records_max: usize) -> OffsetMap {
        let slots_max = (memory.dedupe_bytes / size_of::<Slot>()).max(1);
        let entries_max = (slots_max as f64 * memory.load_factor) as usize;
        OffsetMap {
            slots: vec![[0; 3]; records_max.saturating_mul(2).clamp(1, slots_max)],
            entries: 0,
            entries_max: entries_max.clamp(1, slots_max - slots_max / EMPTY_ONE_IN),
        }
    }

    /// Records `offset` as the latest offset for `key`. Returns false if the map is full.
    pub(super) fn put(&mut self, key: &[u8], offset: i64) -> bool {
        let hash = hash(key);
        let Some(index) = self.find(hash) else { return false };
        if offset_in(self.slots[index]).is_none() {
            if self.entries == self.entries_max {
                return false;
            }
            self.entries += 1;
        }
        self.slots[index] = [hash[0], hash[1], offset.cast_unsigned() + 1];
        true
    }

    /// Returns the fraction of the buffer's capacity in use, between 0 and 1.
    pub(super) fn utilization(&self) -> f64 {
        self.entries as f64 / self.entries_max as f64
    }

    /// Returns the latest offset for `key`.
    pub(super) fn get(&self, key: &[u8]) -> Option<i64> {
        offset_in(self.slots[self.find(hash(key))?])
    }

    /// Returns the slot that has `hash`, or else the empty slot in which it belongs.
    fn find(&self, hash: [u64; 2]) -> Option<usize> {
        let start = (hash[0] % self.slots.len() as u64) as usize;
        (start..self.slots.len()).chain(0..start).find(|index| {
            let [high, low, offset] = self.slots[*index];
            offset == 0 || (high == hash[0] && low == hash[1])
        })
    }
}

fn offset_in([.., offset]: Slot) -> Option<i64> {
    offset.checked_sub(1).map(u64::cast_signed)
}

fn hash(key: &[u8]) -> [u64; 2] {
    [1, 2].map(|salt| {
        let mut hasher = DefaultHasher::new();
        hasher.write_u8(salt);
        hasher.write(key);
        hasher.finish()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_map_stays_within_its_buffer_and_still_updates_its_keys() {
        let memory = CleanerMemory { dedupe_bytes: 24_000, ..CleanerMemory::default() };
        let mut map = OffsetMap::new(&memory, usize::MAX);
        let added = (0..i64::MAX).take_while(|key| map.put(&key.to_be_bytes(), *key)).count();
        assert_eq!(added, 900);
        assert!(map.slots.capacity() * size_of::<Slot>() <= memory.dedupe_bytes);
        for key in 0..1000_i64 {
            assert_eq!(map.get(&key.to_be_bytes()), (key < 900).then_some(key));
            assert_eq!(map.put(&key.to_be_bytes(), 1000), key < 900);
        }
    }

    #[test]
    fn small_compaction_does_not_allocate_the_whole_buffer() {
        assert_eq!(OffsetMap::new(&CleanerMemory::default(), 10).slots.capacity(), 20);
    }
}
