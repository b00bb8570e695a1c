//! A map from each key to its latest offset.
//!
//! As in Kafka, keys are identified by a 128-bit hash. A collision is unlikely with fewer than
//! about 10¹⁸ keys.
use std::collections::HashMap;
use std::hash::{DefaultHasher, Hasher};

use super::CleanerMemory;

/// Size of an entry in Kafka's offset map, used to convert `log.cleaner.dedupe.buffer.size` to a
/// number of entries.
const ENTRY_BYTES: usize = 24;

#[derive(Debug)]
pub(super) struct OffsetMap {
    offsets: HashMap<u128, i64>,
    entries_max: usize,
}

impl OffsetMap {
    pub(super) fn new(memory: &CleanerMemory) -> OffsetMap {
        let slots = (memory.dedupe_bytes / ENTRY_BYTES) as f64;
        let entries_max = (slots * memory.load_factor.clamp(0.0, 1.0)) as usize;
        OffsetMap { offsets: HashMap::new(), entries_max: entries_max.max(1) }
    }

    /// Records `offset` as the latest offset for `key`. Returns false if the map is full.
    pub(super) fn put(&mut self, key: &[u8], offset: i64) -> bool {
        let hash = hash(key);
        if self.offsets.len() >= self.entries_max && !self.offsets.contains_key(&hash) {
            return false;
        }
        self.offsets.insert(hash, offset);
        true
    }

    /// Returns the fraction of the capacity in use, between 0 and 1.
    pub(super) fn utilization(&self) -> f64 {
        self.offsets.len() as f64 / self.entries_max as f64
    }

    /// Returns the latest offset for `key`.
    pub(super) fn get(&self, key: &[u8]) -> Option<i64> {
        self.offsets.get(&hash(key)).copied()
    }
}

fn hash(key: &[u8]) -> u128 {
    let half = |salt: u8| {
        let mut hasher = DefaultHasher::new();
        hasher.write_u8(salt);
        hasher.write(key);
        u128::from(hasher.finish())
    };
    half(1) << 64 | half(2)
}
