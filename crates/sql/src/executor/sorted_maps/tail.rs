//! The cache for the entries of a map that are stored under keys of their own.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use ottla_streams_core::Result;

use super::{Keys, successor};
use crate::executor::byte_map::allocated_bytes;
use crate::executor::operator::State;
use crate::executor::page::{Page, Pair};

/// Starting a scan costs much more than reading another entry.
const SCAN_ENTRIES_MIN: usize = 16;
const SCAN_ENTRIES_MAX: usize = 4096;
/// An entry's share of a B-tree whose nodes are half full.
const TREE_ENTRY_BYTES: usize = 80;
/// The size of a B-tree's root node.
const TREE_ROOT_BYTES: usize = 464;

/// Reads one map's tail from the state.
pub(super) struct StoredTail<'a> {
    state: &'a mut dyn State,
    prefix: u8,
    group: &'a [u8],
    /// The number of scanned bytes that may still be cached.
    budget: &'a mut usize,
}

impl<'a> StoredTail<'a> {
    pub fn new(
        state: &'a mut dyn State,
        prefix: u8,
        group: &'a [u8],
        budget: &'a mut usize,
    ) -> Self {
        Self { state, prefix, group, budget }
    }

    fn state_key(&self, key: &[u8]) -> Vec<u8> {
        [&[self.prefix], self.group, key].concat()
    }

    fn scan(&mut self, from: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>> {
        let from = self.state_key(from);
        let prefix = &from[..=self.group.len()];
        let entries = self.state.scan(prefix, &from, limit)?;
        Ok(entries.into_iter().map(|(key, value)| (key.slice(prefix.len()..), value)).collect())
    }
}

/// A key is in at most one of `saved`, `changed` and `deleted`. The default tail is empty.
#[derive(Default)]
pub(super) struct Tail {
    /// Greater than every key of the head, and not greater than any key of the tail.
    start: Vec<u8>,
    /// Every entry below this key is cached. `None` if all entries are.
    uncached_from: Option<Vec<u8>>,
    saved: BTreeMap<Box<[u8]>, Box<[u8]>>,
    changed: BTreeMap<Box<[u8]>, Changed>,
    /// Deleted keys that the state may still have.
    deleted: BTreeSet<Box<[u8]>>,
    entry_bytes: usize,
}

struct Changed {
    value: Box<[u8]>,
    may_be_stored: bool,
}

impl Tail {
    /// Creates an empty cache for a stored tail.
    pub fn stored_from(start: &[u8]) -> Self {
        Self { start: start.to_vec(), uncached_from: Some(start.to_vec()), ..Self::default() }
    }

    pub fn start(&self) -> &[u8] {
        &self.start
    }

    /// Returns true if the tail is known to have no entries.
    pub fn is_empty(&self) -> bool {
        self.uncached_from.is_none() && self.saved.is_empty() && self.changed.is_empty()
    }

    /// Returns true if a key belongs in the tail and not in the head.
    pub fn covers(&self, key: &[u8]) -> bool {
        !self.is_empty() && key >= self.start()
    }

    pub fn get(&mut self, stored: &mut StoredTail<'_>, key: &[u8]) -> Result<Option<&[u8]>> {
        if !self.is_in_cached_range(key)
            && !self.is_modified(key)
            && !self.saved.contains_key(key)
            && let Some(value) = stored.state.get(&stored.state_key(key))?
        {
            self.cache(key, &value);
        }
        let changed = self.changed.get(key).map(|changed| &changed.value);
        Ok(changed.or_else(|| self.saved.get(key)).map(|value| &**value))
    }

    pub fn put(&mut self, key: &[u8], value: Option<&[u8]>) {
        if let Some(value) = value
            && let Some(changed) = self.changed.get_mut(key)
            && changed.value.len() == value.len()
        {
            changed.value.copy_from_slice(value);
            return;
        }
        let may_be_stored = self.forget(key);
        if let Some(value) = value {
            self.entry_bytes += entry_bytes(key, value);
            self.changed.insert(key.into(), Changed { value: value.into(), may_be_stored });
        } else if may_be_stored {
            self.entry_bytes += entry_bytes(key, &[]);
            self.deleted.insert(key.into());
        }
    }

    /// Adds an entry that is lower than all others.
    pub fn push_first(&mut self, key: &[u8], value: &[u8]) {
        key.clone_into(&mut self.start);
        self.put(key, Some(value));
    }

    /// Removes the lowest entry, which has this key.
    pub fn remove_first(&mut self, key: &[u8]) {
        self.put(key, None);
        self.start = successor(key);
        if !self.is_in_cached_range(key) {
            self.uncached_from = Some(self.start.clone());
        }
    }

    /// Appends the entries in a range, until the page has `limit` entries.
    pub fn read(
        &mut self,
        stored: &mut StoredTail<'_>,
        keys: Keys<'_>,
        limit: usize,
        page: &mut Page,
    ) -> Result<()> {
        // Each read beyond the cached range extends that range, so a hot map is soon fully cached.
        if let Some(end) = self.uncached_from.as_deref()
            && end < keys.from
            && *stored.budget > 0
        {
            let end = end.to_vec();
            self.read_stored(stored, Keys::starting_at(&end), 0, &mut Page::default())?;
        }
        let mut next = Some(keys.from.to_vec());
        while let Some(from) = next.filter(|from| page.len() < limit && keys.ends_after(from)) {
            let keys = Keys { from: &from, ..keys };
            next = if self.is_in_cached_range(&from) {
                let keys = keys.below(self.uncached_from.as_deref());
                let saved = self.saved.range::<[u8], _>(keys.bounds());
                self.merge(saved.map(|(key, value)| (&**key, &**value)), keys, limit, page);
                self.uncached_from.clone()
            } else {
                self.read_stored(stored, keys, limit, page)?
            };
        }
        Ok(())
    }

    /// Writes the changes. `prefix` is the state key of the head.
    pub fn save(&mut self, state: &mut dyn State, prefix: &[u8]) -> Result<()> {
        let mut state_key = prefix.to_vec();
        let mut put = |key: &[u8], value: Option<&[u8]>| {
            state_key.truncate(prefix.len());
            state_key.extend_from_slice(key);
            state.put(&state_key, value)
        };
        for key in std::mem::take(&mut self.deleted) {
            put(&key, None)?;
            self.entry_bytes -= entry_bytes(&key, &[]);
        }
        for (key, changed) in std::mem::take(&mut self.changed) {
            put(&key, Some(&changed.value))?;
            self.saved.insert(key, changed.value);
        }
        Ok(())
    }

    /// Moves the start of a saved tail past the keys that are known to be absent. Returns true if
    /// the start has moved.
    pub fn advance_start(&mut self) -> bool {
        let first_cached = self.saved.keys().next().map(|key| &**key);
        let lowest = first_cached.into_iter().chain(self.uncached_from.as_deref()).min();
        let Some(lowest) = lowest.filter(|&lowest| lowest > self.start()) else { return false };
        lowest.clone_into(&mut self.start);
        true
    }

    pub fn memory_bytes(&self) -> usize {
        allocated_bytes(size_of::<Self>())
            + allocated_bytes(self.start.capacity())
            + allocated_bytes(self.uncached_from.as_ref().map_or(0, Vec::capacity))
            + 2 * TREE_ROOT_BYTES
            + self.entry_bytes
    }

    /// Continues a read with one scan. Returns the key after the scanned range, if there is more.
    fn read_stored(
        &mut self,
        stored: &mut StoredTail<'_>,
        keys: Keys<'_>,
        limit: usize,
        page: &mut Page,
    ) -> Result<Option<Vec<u8>>> {
        let count = (limit - page.len()).clamp(SCAN_ENTRIES_MIN, SCAN_ENTRIES_MAX);
        let mut entries = stored.scan(keys.from, count)?;
        let end = entries.get(count - 1).map(|(key, _)| successor(key));
        entries.retain(|(key, _)| !self.is_modified(key));
        let pairs = entries.iter().map(|(key, value)| (&key[..], &value[..]));
        self.merge(pairs, keys.below(end.as_deref()), limit, page);

        if self.uncached_from.as_deref() == Some(keys.from) {
            self.uncached_from.clone_from(&end);
            for (key, value) in &entries {
                if *stored.budget == 0 {
                    self.uncached_from = Some(key.to_vec());
                    break;
                }
                *stored.budget = stored.budget.saturating_sub(entry_bytes(key, value));
                self.cache(key, value);
            }
        }
        Ok(end)
    }

    /// Appends the unchanged and the changed entries in a range to the page, in key order.
    fn merge<'a>(
        &'a self,
        unchanged: impl Iterator<Item = Pair<'a>>,
        keys: Keys<'_>,
        limit: usize,
        page: &mut Page,
    ) {
        let mut unchanged = unchanged.take_while(|pair| keys.ends_after(pair.0)).peekable();
        let changed = self.changed.range::<[u8], _>(keys.bounds());
        let mut changed = changed.map(|(key, changed)| (&**key, &*changed.value)).peekable();
        while page.len() < limit {
            let lower = changed.next_if(|pair| unchanged.peek().is_none_or(|next| pair.0 < next.0));
            let Some((key, value)) = lower.or_else(|| unchanged.next()) else { break };
            page.push(key, value);
        }
    }

    fn is_in_cached_range(&self, key: &[u8]) -> bool {
        self.uncached_from.as_deref().is_none_or(|end| key < end)
    }

    fn is_modified(&self, key: &[u8]) -> bool {
        self.changed.contains_key(key) || self.deleted.contains(key)
    }

    fn cache(&mut self, key: &[u8], value: &[u8]) {
        if self.saved.insert(key.into(), value.into()).is_none() {
            self.entry_bytes += entry_bytes(key, value);
        }
    }

    /// Removes a key from the cache. Returns true if the state may have the key.
    fn forget(&mut self, key: &[u8]) -> bool {
        if let Some(changed) = self.changed.remove(key) {
            self.entry_bytes -= entry_bytes(key, &changed.value);
            changed.may_be_stored
        } else if let Some(value) = self.saved.remove(key) {
            self.entry_bytes -= entry_bytes(key, &value);
            true
        } else if self.deleted.remove(key) {
            self.entry_bytes -= entry_bytes(key, &[]);
            true
        } else {
            !self.is_in_cached_range(key)
        }
    }
}

fn entry_bytes(key: &[u8], value: &[u8]) -> usize {
    TREE_ENTRY_BYTES + allocated_bytes(key.len()) + allocated_bytes(value.len())
}
