//! A store's ordered rows, held either in memory, or on disk with an in-memory overlay of recent
//! changes.

use std::collections::BTreeMap;
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use smallvec::SmallVec;

use super::changes::Changes;
use super::versioned::SweepCursor;
use crate::error::Result;

/// An encoded store key. Typical keys are stored inline, which saves an allocation per row and a
/// CPU cache miss per lookup.
pub(super) type StoreKey = SmallVec<u8, 48>;

/// The bounds of a key range.
pub type Bounds = (Bound<Bytes>, Bound<Bytes>);

/// An iterator over a range of rows, in key order.
pub type StoredRange<'a> = Box<dyn Iterator<Item = Result<(Bytes, Bytes)>> + 'a>;

/// The rows on disk, as of the last [`Task::take_changes`](crate::task::Task::take_changes).
pub trait StoredRows: Send + Sync {
    /// Returns the value for `key`, or `None` if it is absent.
    fn get(&self, key: &Bytes) -> Result<Option<Bytes>>;

    /// Returns the rows within `bounds`, in key order.
    fn range(&self, bounds: Bounds) -> StoredRange<'_>;

    /// Returns the approximate number of rows.
    fn approximate_len(&self) -> usize;

    /// Returns the current rows, unaffected by later writes, if the storage supports that. Reading
    /// them fails once the task is closed.
    fn snapshot(&self) -> Option<Arc<dyn StoreSnapshot>> {
        None
    }
}

/// A store's rows at one moment. Any thread can read them, without waiting for the task.
pub trait StoreSnapshot: Send + Sync {
    /// Returns the value for `key`, or `None` if it is absent.
    fn get(&self, key: &Bytes) -> Result<Option<Bytes>>;

    /// Returns the first rows within `bounds`, up to the one that reaches `bytes_max`.
    fn read(&self, bounds: Bounds, bytes_max: usize) -> Result<Vec<(Bytes, Bytes)>>;

    /// Returns the last rows within `bounds` in descending order, at least up to the one that reaches
    /// `bytes_max`.
    fn read_backward(&self, bounds: Bounds, bytes_max: usize) -> Result<Vec<(Bytes, Bytes)>>;
}

/// Collects rows up to the one that reaches `bytes_max`.
pub fn collect_rows(
    rows: impl Iterator<Item = Result<(Bytes, Bytes)>>,
    bytes_max: usize,
) -> Result<Vec<(Bytes, Bytes)>> {
    let mut bytes = 0;
    let fits = |row: &Result<(Bytes, Bytes)>| {
        let has_room = bytes < bytes_max;
        bytes += row.as_ref().map_or(0, |(key, value)| key.len() + value.len());
        has_room
    };
    rows.take_while(fits).collect()
}

/// Approximate memory overhead of a row or a buffered change, in addition to its key and value.
const CHANGE_BYTES: usize = 128;

/// A key and value to write to disk. `None` deletes the row.
pub type RowChange = (Bytes, Option<Bytes>);

/// Serialized rows, ordered by key.
#[derive(Default)]
pub(crate) struct Rows {
    /// All rows in an in-memory store. Empty if `disk` is set.
    memory: BTreeMap<Bytes, Bytes>,
    memory_bytes: usize,
    disk: Option<Box<dyn StoredRows>>,
    /// Rows that have changed since the last write to disk.
    pub(super) changed: Changes,
    changed_bytes: usize,
    /// Rows on disk before this key have expired.
    start: Option<Bytes>,
    /// Rows before this key have already been deleted from disk, so expiry scans can skip their
    /// tombstones.
    deleted: Option<Bytes>,
    /// Progress of a versioned store's sweep for expired versions.
    pub(super) sweep_cursor: Option<SweepCursor>,
    /// Highest entry time seen so far, or -1.
    pub observed_time: i64,
    /// The last sequence number used, in stores that retain duplicates.
    pub sequence: i64,
    /// Keys ordered by last access, in LRU stores.
    recent: BTreeMap<u64, Bytes>,
    used: BTreeMap<Bytes, u64>,
    clock: u64,
}

impl Rows {
    pub fn new() -> Self {
        Self { observed_time: -1, ..Self::default() }
    }

    /// Attaches on-disk storage. Rows already in memory become buffered changes.
    pub fn attach_disk(&mut self, disk: Box<dyn StoredRows>) {
        self.disk = Some(disk);
        self.memory_bytes = 0;
        for (key, value) in std::mem::take(&mut self.memory) {
            self.set(&key, Some(value));
        }
    }

    /// Returns the rows that have been written to disk.
    pub fn snapshot(&self) -> Option<Arc<dyn StoreSnapshot>> {
        self.disk.as_ref()?.snapshot()
    }

    pub fn get(&self, key: &[u8]) -> Result<Option<Bytes>> {
        let Some(disk) = &self.disk else { return Ok(self.memory.get(key).cloned()) };
        match self.changed.get(key) {
            Some(value) => Ok(value.clone()),
            None if self.start.as_ref().is_none_or(|start| key >= &start[..]) => {
                disk.get(&Bytes::copy_from_slice(key))
            }
            None => Ok(None),
        }
    }

    /// Sets or deletes a row.
    pub fn set(&mut self, key: &[u8], value: Option<Bytes>) {
        match (&self.disk, value) {
            (None, None) => {
                if let Some(last) = self.memory.remove(key) {
                    self.memory_bytes -= change_bytes(key, Some(&last));
                }
            }
            (None, Some(value)) => {
                self.memory_bytes += change_bytes(key, Some(&value));
                if let Some(last) = self.memory.insert(Bytes::copy_from_slice(key), value) {
                    self.memory_bytes -= change_bytes(key, Some(&last));
                }
            }
            (Some(_), value) => {
                self.changed_bytes += change_bytes(key, value.as_ref());
                if let Some(last) = self.changed.set(key, value) {
                    self.changed_bytes -= change_bytes(key, last.as_ref());
                }
            }
        }
    }

    /// Returns the rows in a range, in key order.
    pub fn range(&self, bounds: Bounds) -> impl Iterator<Item = Result<(Bytes, Bytes)>> {
        let stored = self.disk.as_ref().and_then(|disk| {
            let (from, to) = bounds.clone();
            let from = match (&self.start, from) {
                (Some(start), Bound::Included(from) | Bound::Excluded(from)) if from >= *start => {
                    bounds.0.clone()
                }
                (Some(start), _) => Bound::Included(start.clone()),
                (None, from) => from,
            };
            let live = (from, to);
            (!is_empty(&live)).then(|| disk.range(live))
        });
        let memory = self.memory.range(bounds.clone()).map(|(key, value)| (key, value.clone()));
        // Either `memory` or `changed` is empty, so chaining them preserves the order.
        let changed = memory.chain(self.changed.range(bounds));
        overlay(changed, |key| self.changed.is_deleted(key), stored.into_iter().flatten())
    }

    /// Returns the first row in a range.
    pub fn first(&self, bounds: Bounds) -> Result<Option<(Bytes, Bytes)>> {
        if is_empty(&bounds) { Ok(None) } else { self.range(bounds).next().transpose() }
    }

    /// Drops all rows before a key.
    pub fn drop_before(&mut self, key: &[u8]) {
        if self.memory.first_key_value().is_some_and(|(first, _)| first[..] < *key) {
            let kept = self.memory.split_off(key);
            for (key, value) in std::mem::replace(&mut self.memory, kept) {
                self.memory_bytes -= change_bytes(&key, Some(&value));
            }
        }
        if self.disk.is_some() && self.start.as_ref().is_none_or(|start| start[..] < *key) {
            self.start = Some(Bytes::copy_from_slice(key));
            let dropped = self.changed.take_before(key);
            let sizes = dropped.iter().map(|(key, value)| change_bytes(key, value.as_ref()));
            self.changed_bytes -= sizes.sum::<usize>();
        }
    }

    /// Returns the number of rows, which is approximate for a persistent store.
    pub fn len(&self) -> usize {
        let stored = self.disk.as_ref().map_or(0, |disk| disk.approximate_len());
        stored + self.changed.len() + self.memory.len()
    }

    /// Returns the approximate memory used by the rows of an in-memory store.
    pub fn memory_bytes(&self) -> usize {
        self.memory_bytes
    }

    /// Returns the approximate memory used by buffered changes.
    pub fn unwritten_bytes(&self) -> usize {
        self.changed_bytes
    }

    /// Returns the number of buffered changes, or `None` for an in-memory store.
    pub fn unwritten(&self) -> Option<usize> {
        self.disk.as_ref().map(|_| self.changed.len())
    }

    /// Returns an arbitrary changed key. The choice varies as the observed time advances.
    pub fn some_changed_key(&self) -> Option<Bytes> {
        let number = usize::try_from(self.observed_time).unwrap_or_default();
        match &self.disk {
            Some(_) => self.changed.some_key(number).map(Bytes::copy_from_slice),
            None => self.memory.keys().nth(number % self.memory.len().max(1)).cloned(),
        }
    }

    /// Discards the buffered deletions of rows that never reached the disk. Each would become a
    /// tombstone that scans of the disk have to step over.
    pub fn drop_needless_deletions(&mut self) -> Result<()> {
        let Some(disk) = &self.disk else { return Ok(()) };
        for (key, value) in self.changed.take() {
            if value.is_some() || disk.get(&key)?.is_some() {
                self.changed.set(&key, value);
            } else {
                self.changed_bytes -= change_bytes(&key, None);
            }
        }
        Ok(())
    }

    /// Takes the changes to write to disk: deletions of expired rows, then the buffered changes.
    /// Deletes up to `expired_min` rows or twice the number of buffered changes, whichever is
    /// greater, so that expiry outpaces new writes.
    pub fn take_changes(&mut self, expired_min: usize) -> Result<Vec<RowChange>> {
        let expired_max = expired_min.max(self.changed.len().saturating_mul(2));
        let mut changes = self.take_expired(expired_max)?;
        self.changed_bytes = 0;
        if changes.is_empty() {
            return Ok(self.changed.take());
        }
        changes.append(&mut self.changed.take());
        Ok(changes)
    }

    /// Returns deletions for up to `rows_max` expired rows on disk.
    fn take_expired(&mut self, rows_max: usize) -> Result<Vec<RowChange>> {
        let (Some(disk), Some(start)) = (&self.disk, &self.start) else { return Ok(Vec::new()) };
        let from = self.deleted.clone().map_or(Bound::Unbounded, Bound::Included);
        let bounds = (from, Bound::Excluded(start.clone()));
        if is_empty(&bounds) {
            return Ok(Vec::new());
        }
        let expired = disk
            .range(bounds)
            .take(rows_max)
            .map(|row| Ok((row?.0, None)))
            .collect::<Result<Vec<RowChange>>>()?;
        let last = expired.last().filter(|_| expired.len() == rows_max).map(|(key, _)| key);
        self.deleted = Some(last.unwrap_or(start).clone());
        Ok(expired)
    }

    /// Records an access in an LRU store. If the store exceeds `capacity`, evicts the least
    /// recently used row and returns its key.
    pub fn touch(&mut self, key: &[u8], capacity: usize) -> Option<Bytes> {
        self.clock += 1;
        if let Some(last) = self.used.remove(key) {
            self.recent.remove(&last);
        }
        let (key, _) = self.memory.get_key_value(key)?;
        self.used.insert(key.clone(), self.clock);
        self.recent.insert(self.clock, key.clone());
        if self.memory.len() <= capacity {
            return None;
        }
        let (_, oldest) = self.recent.pop_first()?;
        self.used.remove(&oldest);
        self.set(&oldest, None);
        Some(oldest)
    }
}

/// Returns the approximate memory used by a buffered change.
fn change_bytes(key: &[u8], value: Option<&Bytes>) -> usize {
    CHANGE_BYTES + key.len() + value.map_or(0, Bytes::len)
}

/// Merges two sorted iterators. A changed row shadows the stored row with the same key.
///
/// Deletions are looked up instead of merged. A session that grows deletes one row for each record,
/// and a scan must not step over all of those deletions.
pub(super) fn overlay<'a, V>(
    changed: impl Iterator<Item = (&'a Bytes, V)>,
    is_deleted: impl Fn(&[u8]) -> bool,
    stored: impl Iterator<Item = Result<(Bytes, V)>>,
) -> impl Iterator<Item = Result<(Bytes, V)>> {
    let mut changed = changed.peekable();
    let mut stored = stored.peekable();
    std::iter::from_fn(move || {
        let next = changed.peek().map(|(key, _)| *key);
        let is_before = |stored: &Result<(Bytes, V)>| match (stored, next) {
            (Ok((key, _)), Some(next)) => key < next,
            _ => true,
        };
        while let Some(row) = stored.next_if(is_before) {
            if !row.as_ref().is_ok_and(|(key, _)| is_deleted(key)) {
                return Some(row);
            }
        }
        let (key, value) = changed.next()?;
        stored.next_if(|stored| stored.as_ref().is_ok_and(|(shadowed, _)| shadowed == key));
        Some(Ok((key.clone(), value)))
    })
}

/// Returns true if the range is empty or would make `BTreeMap::range` panic.
pub(super) fn is_empty((from, to): &Bounds) -> bool {
    match (from, to) {
        (Bound::Included(from), Bound::Included(to)) => from > to,
        (
            Bound::Included(from) | Bound::Excluded(from),
            Bound::Excluded(to) | Bound::Included(to),
        ) => from >= to,
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::super::test_disk::Disk;
    use super::*;

    fn bytes(number: u64) -> Bytes {
        Bytes::copy_from_slice(&number.to_be_bytes())
    }

    #[test]
    fn memory_is_counted_once_per_row_until_it_is_removed() {
        let row_bytes = CHANGE_BYTES + 16;
        let mut rows = Rows::new();
        for key in [1, 2, 3, 3] {
            rows.set(&bytes(key), Some(bytes(0)));
        }
        assert_eq!(rows.memory_bytes(), 3 * row_bytes);
        rows.set(&bytes(3), None);
        rows.drop_before(&bytes(2));
        assert_eq!(rows.memory_bytes(), row_bytes);
    }

    #[test]
    fn rows_on_disk_read_like_rows_in_memory() {
        for seed in 0..200_u64 {
            let mut random_state = seed.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1;
            let mut next = |bound: u64| {
                random_state ^= random_state << 13;
                random_state ^= random_state >> 7;
                random_state ^= random_state << 17;
                random_state % bound
            };
            let mut model = BTreeMap::new();
            let mut rows = Rows::new();
            let disk = Disk::default();
            rows.attach_disk(Box::new(disk.clone()));
            let mut first = 0;
            for step in 0..100 {
                let key = bytes(first + next(20));
                match next(10) {
                    0..=5 => {
                        rows.set(&key, Some(bytes(step)));
                        model.insert(key.clone(), bytes(step));
                    }
                    6 | 7 => {
                        rows.set(&key, None);
                        model.remove(&key);
                    }
                    8 => {
                        first += next(2);
                        rows.drop_before(&first.to_be_bytes());
                        model = model.split_off(&bytes(first));
                    }
                    _ => disk.write(rows.take_changes(2).expect("readable")),
                }
                assert_eq!(
                    rows.get(&key).expect("readable").as_ref(),
                    model.get(&key),
                    "seed {seed}"
                );
                let from = bytes(next(10));
                let to = bytes(10 + next(10));
                let bounds = (Bound::Included(from), Bound::Excluded(to));
                let found: Result<Vec<_>> = rows.range(bounds.clone()).collect();
                let expected = model.range(bounds).map(|(key, value)| (key.clone(), value.clone()));
                assert_eq!(found.expect("readable"), expected.collect::<Vec<_>>(), "seed {seed}");
            }
        }
    }
}
