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
    /// The indexes of the rows that have a value, in key order. Built on the first range scan, since
    /// many stores never need it.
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
            update_order(
                &mut self.ordered,
                key,
                *index,
                self.rows[*index].1.is_some(),
                value.is_some(),
            );
            return Some(std::mem::replace(&mut self.rows[*index].1, value));
        }
        let index = self.rows.len();
        let hasher = &self.hasher;
        update_order(&mut self.ordered, key, index, false, value.is_some());
        self.rows.push((StoreKey::from(key), value));
        self.indexes.insert_unique(hash, index, |index| hasher.hash_one(&self.rows[*index].0[..]));
        None
    }

    /// Returns true if a row's latest change is a deletion.
    pub fn is_deleted(&self, key: &[u8]) -> bool {
        let has_deletions = self.ordered.get().is_none_or(|live| live.len() < self.rows.len());
        has_deletions && self.get(key).is_some_and(Option::is_none)
    }

    /// Returns the written rows in a range, in key order, without deletions.
    pub fn range(&self, bounds: Bounds) -> impl Iterator<Item = (&Bytes, Bytes)> {
        let by_key = || {
            let live = self.rows.iter().enumerate().filter(|(_, (_, value))| value.is_some());
            live.map(|(index, (key, _))| (Bytes::copy_from_slice(key), index)).collect()
        };
        let rows = self.ordered.get_or_init(by_key).range(bounds);
        rows.map(|(key, index)| {
            (key, self.rows[*index].1.clone().expect("ordered rows have values"))
        })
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

/// Updates an ordered index of the rows that have a value, if the index has been built.
pub(super) fn update_order(
    ordered: &mut OnceLock<BTreeMap<Bytes, usize>>,
    key: &[u8],
    index: usize,
    had_value: bool,
    has_value: bool,
) {
    let Some(ordered) = ordered.get_mut() else { return };
    if has_value && !had_value {
        ordered.insert(Bytes::copy_from_slice(key), index);
    } else if had_value && !has_value {
        ordered.remove(key);
    }
}
