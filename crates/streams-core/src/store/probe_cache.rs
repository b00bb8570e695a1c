//! Caches the results of recent range lookups ("probes") in a stream-stream join's window store.
//!
//! In a one-to-many join, many records probe the same few rows, and each range scan of a persistent
//! store is expensive. A result stays valid until its key is written. The caller excludes expired
//! entries by narrowing the time range.

use std::collections::HashMap;

use foldhash::fast::RandomState;

use super::row_value::RowValue;

/// The cache is cleared when it would exceed this size.
const CACHE_BYTES_MAX: usize = 256 * 1024;
/// Larger results are not cached.
const PROBE_BYTES_MAX: usize = CACHE_BYTES_MAX / 16;
/// Approximate memory overhead of a result, and of each of its entries.
const OVERHEAD_BYTES: usize = 96;

/// The latest result for each recently probed key.
#[derive(Default)]
pub(super) struct ProbeCache {
    probes: HashMap<Box<[u8]>, Probe, RandomState>,
    size: usize,
}

/// All entries of a key with a time in `from..=to`, in store order.
struct Probe {
    from: i64,
    to: i64,
    entries: Vec<(i64, RowValue)>,
    size: usize,
}

impl ProbeCache {
    /// Returns a key's entries in `from..=to`, or `None` unless the whole range is cached.
    pub fn get(&self, key: &[u8], from: i64, to: i64) -> Option<Vec<(i64, RowValue)>> {
        let probe = self.probes.get(key).filter(|probe| probe.from <= from && to <= probe.to)?;
        Some(probe.entries.iter().filter(|(time, _)| (from..=to).contains(time)).cloned().collect())
    }

    /// Caches the result of scanning `from..=to` for a key.
    pub fn insert(&mut self, key: &[u8], from: i64, to: i64, entries: &[(i64, RowValue)]) {
        self.invalidate(key);
        let sizes = entries.iter().map(|(_, value)| OVERHEAD_BYTES + value.len());
        let size = OVERHEAD_BYTES + key.len() + sizes.sum::<usize>();
        if size > PROBE_BYTES_MAX {
            return;
        }
        if self.size + size > CACHE_BYTES_MAX {
            self.probes.clear();
            self.size = 0;
        }
        self.size += size;
        self.probes.insert(key.into(), Probe { from, to, entries: entries.to_vec(), size });
    }

    /// Discards the result for a key.
    pub fn invalidate(&mut self, key: &[u8]) {
        if let Some(probe) = self.probes.remove(key) {
            self.size -= probe.size;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn size_is_limited() {
        let mut cache = ProbeCache::default();
        for key in (0..10_000_u32).map(u32::to_be_bytes) {
            cache.insert(&key, 0, 9, &[]);
            assert_eq!(cache.get(&key, 1, 9), Some(Vec::new()));
            assert!(cache.probes.len() <= CACHE_BYTES_MAX / OVERHEAD_BYTES);
        }
        cache.insert(b"large", 0, 9, &[(1, RowValue::Bytes(vec![0; PROBE_BYTES_MAX].into()))]);
        assert_eq!(cache.get(b"large", 0, 9), None);
    }
}
