//! Buffers a store's changes until they are written to disk.

use std::collections::BTreeMap;
use std::hash::BuildHasher;
use std::sync::OnceLock;

use bytes::{Bytes, BytesMut};
use foldhash::fast::RandomState;
use hashbrown::HashTable;

use super::rows::{Bounds, RowChange, StoreKey};

/// The latest change to each row.
#[derive(Default)]
pub(super) struct Changes {
    hasher: RandomState,
    rows: Vec<(StoreKey, Option<Bytes>)>,
    /// Hash table from key to index in `rows`.
    indexes: HashTable<usize>,
    /// The same indexes in key order. Built on the first range scan, since many stores never need
    /// it.
    ordered: OnceLock<BTreeMap<Bytes, usize>>,
}

impl Changes {
    pub fn len(&self) -> usize {
        self.rows.len()
    }

    /// Returns the buffered change for a key, if any. An inner `None` is a deletion.
    pub fn get(&self, key: &[u8]) -> Option<&Option<Bytes>> {
        let is_same = |index: &usize| self.rows[*index].0[..] == *key;
        let index = self.indexes.find(self.hasher.hash_one(key), is_same)?;
        Some(&self.rows[*index].1)
    }

    /// Buffers a write or deletion. Returns the change that it replaces.
    pub fn set(&mut self, key: &[u8], value: Option<Bytes>) -> Option<Option<Bytes>> {
        let hash = self.hasher.hash_one(key);
        let is_same = |index: &usize| self.rows[*index].0[..] == *key;
        if let Some(index) = self.indexes.find(hash, is_same) {
            return Some(std::mem::replace(&mut self.rows[*index].1, value));
        }
        let index = self.rows.len();
        let hasher = &self.hasher;
        if let Some(ordered) = self.ordered.get_mut() {
            ordered.insert(Bytes::copy_from_slice(key), index);
        }
        self.rows.push((StoreKey::from_slice(key), value));
        self.indexes.insert_unique(hash, index, |index| hasher.hash_one(&self.rows[*index].0[..]));
        None
    }

    /// Returns the changes in a range, in key order.
    pub fn range(&self, bounds: Bounds) -> impl Iterator<Item = (&Bytes, Option<Bytes>)> {
        let by_key =
            || (0..).zip(&self.rows).map(|(index, (key, _))| (Bytes::copy_from_slice(key), index));
        let rows = self.ordered.get_or_init(|| by_key().collect()).range(bounds);
        rows.map(|(key, index)| (key, self.rows[*index].1.clone()))
    }

    /// Returns the key at index `number`, modulo the number of changes.
    pub fn some_key(&self, number: usize) -> Option<&[u8]> {
        self.rows.get(number % self.rows.len().max(1)).map(|(key, _)| &key[..])
    }

    /// Removes and returns the changes whose keys sort before `key`.
    pub fn take_before(&mut self, key: &[u8]) -> Vec<RowChange> {
        if self.rows.iter().all(|(row, _)| row[..] >= *key) {
            return Vec::new();
        }
        let rows = self.take().into_iter();
        let (live, dropped): (Vec<_>, _) = rows.partition(|(row, _)| row[..] >= *key);
        for (row, value) in live {
            self.set(&row, value);
        }
        dropped
    }

    /// Removes and returns all changes, in key order.
    pub fn take(&mut self) -> Vec<RowChange> {
        self.indexes.clear();
        self.ordered.take();
        let mut keys = BytesMut::with_capacity(self.rows.iter().map(|(key, _)| key.len()).sum());
        let mut changes = Vec::with_capacity(self.rows.len());
        for (key, value) in self.rows.drain(..) {
            keys.extend_from_slice(&key);
            changes.push((keys.split().freeze(), value));
        }
        // The next batch is likely to be of similar size.
        self.rows.shrink_to(changes.len());
        changes.sort_unstable_by(|(one, _), (other, _)| one[..].cmp(&other[..]));
        changes
    }
}
