//! A store's write-back record cache. It coalesces updates to the same key, so that only the latest
//! is written and forwarded.
//!
//! Eviction is a segmented LRU. New entries start on probation, and entries in the protected
//! ("settled") segment are only displaced by entries that are used more often. If the input cycles
//! through slightly more keys than fit, the same few keys miss each time and the rest hit. With
//! plain LRU, every access would miss.

use std::collections::BTreeMap;
use std::hash::BuildHasher;
use std::ops::RangeBounds;
use std::sync::OnceLock;

use bytes::Bytes;
use foldhash::fast::RandomState;
use hashbrown::HashTable;

use super::changes::update_order;
use super::row_value::RowValue;
use super::rows::StoreKey;
use crate::record::RecordContext;

/// Per-entry overhead in bytes that Kafka charges for list pointers.
const LINK_BYTES: usize = 24;
/// Sentinel index that marks the end of a list.
const NIL: usize = usize::MAX;
/// The probation segment gets `1 / PROBATION_PART` of a full cache. A smaller segment would evict
/// dirty entries more often, and each such eviction flushes all dirty entries.
const PROBATION_PART: usize = 8;

/// Number of slots per set in `EvictionHistory`.
const SET_SLOTS: usize = 8;

/// Recently read or written rows. A written row is dirty until it is flushed.
#[derive(Default)]
pub(crate) struct Cache {
    hasher: RandomState,
    /// Hash table from key to index in `entries`.
    indexes: HashTable<usize>,
    /// The indexes of the rows that have a value, in key order. Built on the first range scan, since
    /// many stores never need it.
    ordered: OnceLock<BTreeMap<Bytes, usize>>,
    /// Entry slots. Unused slots are listed in `free`.
    entries: Vec<Entry>,
    free: Vec<usize>,
    /// LRU lists for the settled and probation segments.
    protected: List,
    probation: List,
    /// Dirty entries, ordered by last write.
    dirty: List,
    size: usize,
    protected_size: usize,
    /// Logical clock that advances on each access.
    clock: u64,
    /// The most recently used entry. Reading a row and writing it back counts as one access.
    latest: Option<usize>,
    evicted: EvictionHistory,
}

#[derive(Default)]
struct Entry {
    key: StoreKey,
    hash: u64,
    value: Option<RowValue>,
    /// Context of the record that caused the pending write. `None` if the entry is clean.
    write: Option<RecordContext>,
    size: usize,
    /// Logical time of the last access.
    last_used: u64,
    is_protected: bool,
    /// Links in the LRU list and in the dirty list.
    links: [Link; 2],
}

/// The previous and next entry in a list.
#[derive(Clone, Copy)]
struct Link {
    previous: usize,
    next: usize,
}

impl Default for Link {
    fn default() -> Self {
        Self { previous: NIL, next: NIL }
    }
}

/// The head and tail of an intrusive doubly linked list.
#[derive(Clone, Copy)]
struct List {
    first: usize,
    last: usize,
}

impl Default for List {
    fn default() -> Self {
        Self { first: NIL, last: NIL }
    }
}

/// Indexes into `Entry::links`.
const LRU: usize = 0;
const DIRTY: usize = 1;

impl List {
    /// Adds an entry at the end.
    fn push(&mut self, entries: &mut [Entry], list: usize, index: usize) {
        entries[index].links[list] = Link { previous: self.last, next: NIL };
        match entries.get_mut(self.last) {
            Some(last) => last.links[list].next = index,
            None => self.first = index,
        }
        self.last = index;
    }

    fn remove(&mut self, entries: &mut [Entry], list: usize, index: usize) {
        let Link { previous, next } = std::mem::take(&mut entries[index].links[list]);
        match entries.get_mut(previous) {
            Some(previous) => previous.links[list].next = next,
            None => self.first = next,
        }
        match entries.get_mut(next) {
            Some(next) => next.links[list].previous = previous,
            None => self.last = previous,
        }
    }
}

/// Fingerprints and last access times of evicted entries, so that a key that returns soon is
/// settled immediately. The table is set-associative: each set is the size of a CPU cache line and
/// replaces its oldest slot first.
#[derive(Default)]
struct EvictionHistory(Vec<[(u32, u32); SET_SLOTS]>);

impl EvictionHistory {
    /// Returns the set index and fingerprint for a hash.
    fn locate(&self, hash: u64) -> (usize, u32) {
        (hash as usize & (self.0.len() - 1), (hash >> 32) as u32)
    }

    /// Records an uncached key. Grows the table to at least twice `rows`, the number of cached
    /// entries.
    fn record(&mut self, hash: u64, last_used: u64, rows: usize, clock: u64) {
        let sets = (2 * rows).div_ceil(SET_SLOTS).next_power_of_two();
        if self.0.len() < sets {
            self.0 = vec![[(0, 0); SET_SLOTS]; sets];
        }
        let (set, fingerprint) = self.locate(hash);
        let set = &mut self.0[set];
        let age = |(_, used): &(u32, u32)| (clock as u32).wrapping_sub(*used);
        let known = set.iter().position(|(known, _)| *known == fingerprint);
        let oldest = (0..SET_SLOTS).max_by_key(|index| age(&set[*index]));
        set[known.or(oldest).unwrap_or_default()] = (fingerprint, last_used as u32);
    }

    /// Returns the number of accesses since an evicted key was last used, or `None` if it is not
    /// remembered.
    fn age(&self, hash: u64, clock: u64) -> Option<u64> {
        if self.0.is_empty() {
            return None;
        }
        let (set, fingerprint) = self.locate(hash);
        let (_, used) = self.0[set].iter().find(|(known, _)| *known == fingerprint)?;
        Some(u64::from((clock as u32).wrapping_sub(*used)))
    }
}

/// A dirty row to be written to the underlying store.
pub(crate) struct DirtyRow {
    pub key: StoreKey,
    pub value: Option<RowValue>,
    pub write: Option<RecordContext>,
}

impl Cache {
    pub fn size(&self) -> usize {
        self.size
    }

    fn find(&self, hash: u64, key: &[u8]) -> Option<usize> {
        self.indexes.find(hash, |index| self.entries[*index].key[..] == *key).copied()
    }

    /// Looks up a row. Returns `None` on a miss and `Some(None)` for a cached tombstone.
    pub fn get(&mut self, key: &[u8]) -> Option<Option<RowValue>> {
        let index = self.find(self.hasher.hash_one(key), key)?;
        self.touch(index);
        Some(self.entries[index].value.clone())
    }

    /// Decides whether a row that was read after a miss should displace an entry of a full cache.
    ///
    /// A row that would only pass through probation is rejected. The access is remembered, so the
    /// row is accepted if it is read again soon. A cache with dirty entries accepts every row,
    /// because its reads are usually followed by writes.
    pub fn accepts_read(&mut self, key: &[u8]) -> bool {
        let hash = self.hasher.hash_one(key);
        if self.dirty.first != NIL || self.deserves_protection(self.uncached_age(hash)) {
            return true;
        }
        self.clock += 1;
        self.evicted.record(hash, self.clock, self.indexes.len(), self.clock);
        false
    }

    /// Returns the size that an entry counts toward the cache's limit.
    pub fn entry_size(key: &[u8], value_size: usize, write: Option<&RecordContext>) -> usize {
        key.len() + LINK_BYTES + 1 + value_size + write.map_or(20, RecordContext::size)
    }

    /// Caches a row. The entry is dirty if `write` is set, and clean otherwise.
    pub fn put(&mut self, key: &[u8], value: Option<RowValue>, write: Option<RecordContext>) {
        let size = Self::entry_size(key, value.as_ref().map_or(0, RowValue::len), write.as_ref());
        let hash = self.hasher.hash_one(key);
        let index = match self.find(hash, key) {
            Some(index) => {
                self.touch(index);
                self.mark_clean(index);
                index
            }
            None => self.add(key, hash),
        };
        let entry = &mut self.entries[index];
        let last = std::mem::replace(&mut entry.size, size);
        self.size = self.size - last + size;
        if entry.is_protected {
            self.protected_size = self.protected_size - last + size;
        }
        let is_dirty = write.is_some();
        update_order(&mut self.ordered, key, index, entry.value.is_some(), value.is_some());
        entry.value = value;
        entry.write = write;
        if is_dirty {
            self.dirty.push(&mut self.entries, DIRTY, index);
        }
    }

    /// Adds an entry without a value.
    fn add(&mut self, key: &[u8], hash: u64) -> usize {
        let index = self.free.pop().unwrap_or_else(|| {
            self.entries.push(Entry::default());
            self.entries.len() - 1
        });
        self.clock += 1;
        self.latest = Some(index);
        let entry = &mut self.entries[index];
        entry.key = StoreKey::from(key);
        entry.hash = hash;
        entry.last_used = self.clock;
        self.indexes.insert_unique(hash, index, |index| self.entries[*index].hash);
        self.admit(index, self.uncached_age(hash));
        index
    }

    /// Returns the number of accesses since an uncached key was last used.
    fn uncached_age(&self, hash: u64) -> u64 {
        // Unknown keys get a finite age, so they can displace settled entries that have gone cold,
        // for example when a new window starts.
        self.evicted.age(hash, self.clock).unwrap_or(2 * self.indexes.len() as u64)
    }

    /// Records an access to an entry.
    fn touch(&mut self, index: usize) {
        if self.latest.replace(index) == Some(index) {
            return;
        }
        self.clock += 1;
        self.unlink(index);
        let last = std::mem::replace(&mut self.entries[index].last_used, self.clock);
        if self.entries[index].is_protected {
            self.protect(index);
        } else {
            self.admit(index, self.clock - last);
        }
    }

    /// Places an entry whose previous access was `age` accesses ago. It is settled if there is room
    /// or the oldest settled entry has been idle for longer. Otherwise it goes on probation.
    fn admit(&mut self, index: usize, age: u64) {
        if !self.deserves_protection(age) {
            self.put_on_probation(index);
            return;
        }
        self.protect(index);
        while self.protected.first != index && self.is_protected_full() {
            let oldest = self.protected.first;
            self.unlink(oldest);
            self.put_on_probation(oldest);
        }
    }

    fn deserves_protection(&self, age: u64) -> bool {
        let oldest = self.entries.get(self.protected.first);
        !self.is_protected_full()
            || oldest.is_some_and(|oldest| age < self.clock - oldest.last_used)
    }

    /// Returns true if the settled segment exceeds its share of the cache.
    fn is_protected_full(&self) -> bool {
        self.protected_size * PROBATION_PART > self.size * (PROBATION_PART - 1)
    }

    fn protect(&mut self, index: usize) {
        self.entries[index].is_protected = true;
        self.protected_size += self.entries[index].size;
        self.protected.push(&mut self.entries, LRU, index);
    }

    /// Puts an entry on probation.
    fn put_on_probation(&mut self, index: usize) {
        self.entries[index].is_protected = false;
        self.probation.push(&mut self.entries, LRU, index);
    }

    /// Unlinks an entry from its LRU list.
    fn unlink(&mut self, index: usize) {
        if self.entries[index].is_protected {
            self.protected_size -= self.entries[index].size;
            self.protected.remove(&mut self.entries, LRU, index);
        } else {
            self.probation.remove(&mut self.entries, LRU, index);
        }
    }

    /// Marks an entry clean and returns its pending write.
    fn mark_clean(&mut self, index: usize) -> Option<RecordContext> {
        let write = self.entries[index].write.take()?;
        self.dirty.remove(&mut self.entries, DIRTY, index);
        Some(write)
    }

    /// Removes a row.
    pub fn delete(&mut self, key: &[u8]) {
        if let Some(index) = self.find(self.hasher.hash_one(key), key) {
            self.remove(index);
        }
    }

    fn remove(&mut self, index: usize) {
        self.mark_clean(index);
        self.unlink(index);
        self.latest = self.latest.filter(|latest| *latest != index);
        let Entry { key, hash, size, .. } = std::mem::take(&mut self.entries[index]);
        if let Some(ordered) = self.ordered.get_mut() {
            ordered.remove(&key[..]);
        }
        if let Ok(found) = self.indexes.find_entry(hash, |found| *found == index) {
            found.remove();
        }
        self.size -= size;
        self.free.push(index);
    }

    /// Returns the dirty rows in write order and marks them clean. They remain cached.
    pub fn take_dirty(&mut self) -> Vec<DirtyRow> {
        let mut rows = Vec::new();
        while self.dirty.first != NIL {
            let index = self.dirty.first;
            let write = self.mark_clean(index);
            let Entry { key, value, .. } = &self.entries[index];
            rows.push(DirtyRow { key: key.clone(), value: value.clone(), write });
        }
        rows
    }

    /// Returns the index of the next entry to evict, sparing a just-used probation entry if there
    /// are settled entries.
    fn next_victim(&self) -> usize {
        let first = self.probation.first;
        let oldest = self.protected.first;
        let is_candidate = first != NIL && self.latest != Some(first);
        if is_candidate || oldest == NIL { first } else { oldest }
    }

    /// Returns true if the next entry to evict is dirty. The caller then flushes before evicting,
    /// because forwarding one row may trigger a lookup of another row that is not in the underlying
    /// store yet.
    pub fn is_next_dirty(&self) -> bool {
        self.entries.get(self.next_victim()).is_some_and(|entry| entry.write.is_some())
    }

    /// Evicts one entry and returns the rows to write, or `None` if the cache is empty. Evicting a
    /// dirty entry flushes all dirty entries, so that an extended session's tombstone never reaches
    /// the changelog without its replacement.
    pub fn evict(&mut self) -> Option<Vec<DirtyRow>> {
        let index = self.next_victim();
        self.entries.get(index)?;
        let mut rows = Vec::new();
        if let Some(write) = self.mark_clean(index) {
            let Entry { key, value, .. } = &self.entries[index];
            rows.push(DirtyRow { key: key.clone(), value: value.clone(), write: Some(write) });
            rows.append(&mut self.take_dirty());
        }
        let Entry { hash, last_used, .. } = self.entries[index];
        self.evicted.record(hash, last_used, self.indexes.len(), self.clock);
        self.remove(index);
        Some(rows)
    }

    /// Returns true if the cache has a tombstone for a row.
    pub fn is_deleted(&self, key: &[u8]) -> bool {
        let has_tombstones = self.ordered.get().is_none_or(|live| live.len() < self.indexes.len());
        let is_tombstone = |index: usize| self.entries[index].value.is_none();
        has_tombstones && self.find(self.hasher.hash_one(key), key).is_some_and(is_tombstone)
    }

    /// Returns the cached rows in a key range, without tombstones.
    pub fn range(
        &self,
        range: impl RangeBounds<Bytes>,
    ) -> impl DoubleEndedIterator<Item = (&Bytes, &RowValue)> {
        let copied = || {
            let key = |index: usize| Bytes::copy_from_slice(&self.entries[index].key);
            let live = self.indexes.iter().filter(|index| self.entries[**index].value.is_some());
            live.map(|index| (key(*index), *index)).collect()
        };
        let rows = self.ordered.get_or_init(copied).range(range);
        rows.map(|(key, index)| {
            (key, self.entries[*index].value.as_ref().expect("ordered rows have values"))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(number: u32) -> Bytes {
        Bytes::copy_from_slice(&number.to_be_bytes())
    }

    fn number(key: &[u8]) -> u32 {
        u32::from_be_bytes(key.try_into().expect("four bytes"))
    }

    fn value(number: u32) -> Option<RowValue> {
        Some(RowValue::Bytes(key(number)))
    }

    fn write(cache: &mut Cache, number: u32) {
        let write = RecordContext::for_punctuation(0);
        cache.put(&key(number), value(number), Some(write));
    }

    fn numbers(rows: &[DirtyRow]) -> Vec<u32> {
        rows.iter().map(|row| number(&row.key)).collect()
    }

    /// Reads a row and inserts it on a miss, keeping at most `rows_max` rows. Returns true on a
    /// hit.
    fn visit(cache: &mut Cache, number: u32, rows_max: usize) -> bool {
        let is_hit = cache.get(&key(number)).is_some();
        if !is_hit {
            cache.put(&key(number), value(number), None);
        }
        while cache.indexes.len() > rows_max {
            cache.evict();
        }
        is_hit
    }

    #[test]
    fn rows_are_flushed_in_write_order() {
        let mut cache = Cache::default();
        (1..=4).for_each(|number| write(&mut cache, number));
        write(&mut cache, 2);
        assert_eq!(cache.get(&key(1)), Some(value(1)));
        cache.put(&key(5), None, None);
        assert_eq!(numbers(&cache.take_dirty()), [1, 3, 4, 2]);
        assert!(cache.take_dirty().is_empty());
        cache.delete(&key(4));
        write(&mut cache, 6);
        assert_eq!(cache.range(key(5)..).count(), 1);
        assert!(cache.is_deleted(&key(5)));
        cache.delete(&key(5));
        let left: Vec<_> = cache.range(key(0)..).map(|(key, _)| number(key)).collect();
        assert_eq!(left, [1, 2, 3, 6]);
        while cache.evict().is_some() {}
        assert_eq!((cache.size(), cache.protected_size), (0, 0));
    }

    #[test]
    fn cyclic_scans_near_capacity_mostly_hit() {
        for (rows, least) in [(1_000, 1_000), (1_020, 850), (1_200, 850), (1_600, 850)] {
            let mut cache = Cache::default();
            (0..5 * rows).for_each(|visited| {
                visit(&mut cache, visited % rows, 1_000);
            });
            let found = (0..rows).filter(|number| visit(&mut cache, *number, 1_000)).count();
            assert!(found >= least, "{found} of {rows}");
        }
    }

    #[test]
    fn new_rows_evict_idle_rows() {
        let mut cache = Cache::default();
        for first in [0, 10_000, 20_000] {
            let mut found = 0;
            for _ in 0..3 {
                found = (0..800).filter(|row| visit(&mut cache, first + row, 1_000)).count();
            }
            assert!(found > 700, "{found} hits starting at {first}");
        }
    }

    #[test]
    fn each_write_is_flushed_once_in_order() {
        for seed in 1..100_u64 {
            let mut random_state = seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1;
            let mut next = |bound: u64| {
                random_state ^= random_state << 13;
                random_state ^= random_state >> 7;
                random_state ^= random_state << 17;
                (random_state % bound) as u32
            };
            let mut cache = Cache::default();
            let mut written = Vec::new();
            for _ in 0..2_000 {
                let row = next(40);
                match next(10) {
                    0..4 => {
                        written.retain(|other| *other != row);
                        written.push(row);
                        write(&mut cache, row);
                    }
                    4..8 => {
                        visit(&mut cache, row, usize::MAX);
                    }
                    _ => {
                        if cache.is_next_dirty() {
                            let rows = numbers(&cache.take_dirty());
                            assert_eq!(rows, std::mem::take(&mut written), "seed {seed}");
                        }
                        assert!(cache.evict().unwrap_or_default().is_empty(), "seed {seed}");
                    }
                }
                let sizes = cache.entries.iter().map(|entry| entry.size).sum::<usize>();
                assert_eq!(cache.size(), sizes, "seed {seed}");
            }
            assert_eq!(numbers(&cache.take_dirty()), written, "seed {seed}");
        }
    }

    #[test]
    fn full_cache_accepts_only_repeated_reads() {
        let mut cache = Cache::default();
        for number in 0..100 {
            visit(&mut cache, number, 100);
        }
        while !cache.is_protected_full() {
            cache.evict();
        }
        assert!(!cache.accepts_read(&key(100)));
        assert!(cache.accepts_read(&key(100)));
        assert!(!cache.accepts_read(&key(101)));
        write(&mut cache, 0);
        assert!(cache.accepts_read(&key(102)));
    }
}
