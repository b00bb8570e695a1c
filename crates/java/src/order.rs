//! The iteration order of Java's `HashMap` and `HashSet`, which is visible in the output of many
//! Kafka tools.

use std::collections::{BTreeSet, VecDeque};

/// The default number of buckets.
pub const TABLE_MIN: usize = 16;

/// Java's `hashCode()`.
pub trait HashCode {
    /// Returns the same hash code as Java.
    fn hash_code(&self) -> i32;
}

impl HashCode for str {
    fn hash_code(&self) -> i32 {
        self.encode_utf16()
            .fold(0, |hash: i32, unit| hash.wrapping_mul(31).wrapping_add(i32::from(unit)))
    }
}

impl HashCode for String {
    fn hash_code(&self) -> i32 {
        self.as_str().hash_code()
    }
}

impl HashCode for i32 {
    fn hash_code(&self) -> i32 {
        *self
    }
}

impl HashCode for i64 {
    fn hash_code(&self) -> i32 {
        (self ^ (self >> 32)) as i32
    }
}

impl<K: HashCode + ?Sized> HashCode for &K {
    fn hash_code(&self) -> i32 {
        (*self).hash_code()
    }
}

/// Returns the bucket count of a map with the given initial capacity after `entries` insertions.
#[must_use]
pub fn table_len(capacity: usize, entries: usize) -> usize {
    let mut table = capacity.max(1).next_power_of_two();
    // The table doubles when it is more than three quarters full.
    while entries * 4 > table * 3 {
        table *= 2;
    }
    table
}

/// Sorts entries into the order in which a `HashMap` would iterate over them if they were inserted
/// one by one. Keys must be distinct.
pub fn sort_as_hash_map<T, K: HashCode + ?Sized>(entries: &mut [T], key: impl Fn(&T) -> &K) {
    sort_as_sized_hash_map(entries, TABLE_MIN, key);
}

/// Like [`sort_as_hash_map`], for a map with the given initial capacity.
pub fn sort_as_sized_hash_map<T, K: HashCode + ?Sized>(
    entries: &mut [T],
    capacity: usize,
    key: impl Fn(&T) -> &K,
) {
    let table = table_len(capacity, entries.len());
    // Entries in the same bucket keep their order, so the sort must be stable.
    entries.sort_by_cached_key(|entry| bucket(key(entry), table));
}

/// Returns the iteration order of a map with the given initial capacity after calling
/// `computeIfAbsent` with each key. Unlike `put`, that method resizes before the lookup and inserts
/// at the front of a bucket.
pub fn computed_keys<K: HashCode + Copy + Ord>(
    keys: impl IntoIterator<Item = K>,
    capacity: usize,
) -> Vec<K> {
    let mut table = capacity.max(1).next_power_of_two();
    let mut known = BTreeSet::new();
    let mut last_first = VecDeque::new();
    for key in keys {
        if last_first.len() > table * 3 / 4 {
            table *= 2;
        }
        if known.insert(key) {
            last_first.push_front(key);
        }
    }
    let mut entries = Vec::from(last_first);
    entries.sort_by_cached_key(|key| bucket(key, table));
    entries
}

/// Like [`sort_as_hash_map`], for a map copied from another map.
pub fn sort_as_copied_hash_map<T, K: HashCode + ?Sized>(entries: &mut [T], key: impl Fn(&T) -> &K) {
    sort_as_sized_hash_map(entries, entries.len() * 4 / 3 + 1, key);
}

/// Like [`sort_as_hash_map`], for a set copied from another collection.
pub fn sort_as_copied_hash_set<T, K: HashCode + ?Sized>(entries: &mut [T], key: impl Fn(&T) -> &K) {
    sort_as_sized_hash_map(entries, TABLE_MIN.max(entries.len() * 4 / 3 + 1), key);
}

fn bucket<K: HashCode + ?Sized>(key: &K, table: usize) -> usize {
    let hash = key.hash_code().cast_unsigned();
    (hash ^ (hash >> 16)) as usize & (table - 1)
}
