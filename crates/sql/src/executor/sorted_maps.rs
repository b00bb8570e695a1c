//! A cached family of ordered byte maps over an operator's state.
//!
//! Each map is named by a *group*, and no group may be a prefix of another. A map's lowest entries
//! are its *head*, which is a single state entry, so a small map costs one read and one changelog
//! record. The other entries are its *tail*, and each of them is a state entry of its own, so a
//! change to a large map never rewrites the map.
//!
//! The head records where the tail starts. That key advances as the lowest entries are deleted, so
//! a map that is used as a queue does not scan its deleted entries again.
//!
//! # Stored encoding
//!
//! | State key | Value |
//! |---|---|
//! | prefix, group | length of the tail's start key (4 bytes, big-endian), that key, a [`Page`] |
//! | prefix, group, key | the value of an entry in the tail |
//!
//! The start key is empty if there is no tail. An empty map has no state.

mod tail;
#[cfg(test)]
mod tests;

use std::ops::Bound;

use bytes::{Buf, Bytes};
use ottla_streams_core::Result;

use self::tail::{StoredTail, Tail};
use super::entries::{Entries, Entry};
use super::operator::State;
use super::page::{Page, Pair, encoded_len};

const HEAD_ENTRIES_MAX: usize = 32;
/// A head with a single entry may be larger.
const HEAD_BYTES_MAX: usize = 4096;
/// How much scanned data may enter the cache between two saves. The cache cannot be evicted while
/// an operator reads a map, and the map may be larger than memory.
const SCAN_BUDGET_BYTES: usize = 2 << 20;
/// The size that a [`Cursor`] aims at for each page.
const PAGE_BYTES: usize = 128 << 10;

/// The maps under one prefix. Consecutive accesses to the same group need only one lookup.
pub(crate) struct SortedMaps {
    prefix: u8,
    maps: Entries<Map>,
    scan_budget: usize,
    /// Holds the result of [`first`](Self::first) if it comes from a tail.
    found: Page,
}

impl SortedMaps {
    /// Creates the maps that own all state keys that start with `prefix`.
    pub fn new(prefix: u8) -> Self {
        let maps = Entries::new(prefix);
        Self { prefix, maps, scan_budget: SCAN_BUDGET_BYTES, found: Page::default() }
    }

    /// Returns a copy of a key's value.
    pub fn get(
        &mut self,
        state: &mut dyn State,
        group: &[u8],
        key: &[u8],
    ) -> Result<Option<Bytes>> {
        Ok(self.value(state, group, key)?.map(Bytes::copy_from_slice))
    }

    /// Returns a key's value.
    pub fn value(
        &mut self,
        state: &mut dyn State,
        group: &[u8],
        key: &[u8],
    ) -> Result<Option<&[u8]>> {
        let map = self.maps.get(state, group)?;
        match map.tail.as_mut().filter(|tail| tail.covers(key)) {
            Some(tail) => tail
                .get(&mut StoredTail::new(state, self.prefix, group, &mut self.scan_budget), key),
            None => Ok(map.head.get(key)),
        }
    }

    /// Writes or deletes an entry.
    pub fn put(
        &mut self,
        state: &mut dyn State,
        group: &[u8],
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Result<()> {
        let map = self.maps.change(state, group)?;
        if let Some(tail) = map.tail.as_mut().filter(|tail| tail.covers(key)) {
            tail.put(key, value);
            return Ok(());
        }
        map.is_head_changed = true;
        if let Some(value) = value {
            map.head.insert_sorted(key, value);
            map.spill();
            return Ok(());
        }
        map.head.remove(key);
        map.refill(&mut StoredTail::new(state, self.prefix, group, &mut self.scan_budget))
    }

    /// Returns the first entry whose key is at least `from`.
    pub fn first(
        &mut self,
        state: &mut dyn State,
        group: &[u8],
        from: &[u8],
    ) -> Result<Option<Pair<'_>>> {
        let map = self.maps.get(state, group)?;
        if let Some(pair) = map.head.iter().find(|pair| pair.0 >= from) {
            return Ok(Some(pair));
        }
        let Some(tail) = &mut map.tail else { return Ok(None) };
        let mut stored = StoredTail::new(state, self.prefix, group, &mut self.scan_budget);
        self.found.clear();
        tail.read(&mut stored, Keys::starting_at(from), 1, &mut self.found)?;
        Ok(self.found.iter().next())
    }

    /// Returns the first `limit` entries whose keys are at least `from`.
    pub fn range(
        &mut self,
        state: &mut dyn State,
        group: &[u8],
        from: &[u8],
        limit: usize,
    ) -> Result<Vec<(Bytes, Bytes)>> {
        let mut page = Page::default();
        self.read(state, group, Keys::starting_at(from), limit, &mut page)?;
        let copy = Bytes::copy_from_slice;
        Ok(page.iter().map(|(key, value)| (copy(key), copy(value))).collect())
    }

    /// Writes the changed entries.
    pub fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.scan_budget = SCAN_BUDGET_BYTES;
        self.maps.save(state)
    }

    /// Empties the cache, and discards any unsaved changes.
    pub fn evict(&mut self) {
        self.maps.evict();
        self.found = Page::default();
    }

    pub fn memory_bytes(&self) -> usize {
        self.maps.memory_bytes() + self.found.heap_bytes()
    }

    fn read(
        &mut self,
        state: &mut dyn State,
        group: &[u8],
        keys: Keys<'_>,
        limit: usize,
        page: &mut Page,
    ) -> Result<()> {
        page.clear();
        let map = self.maps.get(state, group)?;
        let pairs = map.head.iter().skip_while(|pair| pair.0 < keys.from);
        for (key, value) in pairs.take_while(|pair| keys.ends_after(pair.0)).take(limit) {
            page.push(key, value);
        }
        let Some(tail) = &mut map.tail else { return Ok(()) };
        let mut stored = StoredTail::new(state, self.prefix, group, &mut self.scan_budget);
        tail.read(&mut stored, keys, limit, page)
    }
}

/// Reads a map in pages of bounded size. The map may be changed between pages.
#[derive(Default)]
pub(crate) struct Cursor {
    from: Vec<u8>,
    /// The exclusive end, or empty for the end of the map.
    until: Vec<u8>,
    /// The number of entries to read next, or 0 at the end.
    limit: usize,
    page: Page,
}

impl Cursor {
    /// Positions the cursor at the first key that is at least `from`.
    pub fn seek(&mut self, from: &[u8]) {
        from.clone_into(&mut self.from);
        self.until.clear();
        self.limit = HEAD_ENTRIES_MAX / 2;
    }

    /// Restricts the cursor to the keys that are greater than `low` and less than `high`, which
    /// must not be empty.
    pub fn seek_between(&mut self, low: &[u8], high: &[u8]) {
        self.seek(low);
        self.from.push(0);
        self.until.extend_from_slice(high);
    }

    /// Returns the next entries, or `None` at the end of the map.
    pub fn next_page(
        &mut self,
        maps: &mut SortedMaps,
        state: &mut dyn State,
        group: &[u8],
    ) -> Result<Option<&Page>> {
        let limit = std::mem::take(&mut self.limit);
        if limit == 0 {
            return Ok(None);
        }
        let until = Some(self.until.as_slice()).filter(|until| !until.is_empty());
        maps.read(state, group, Keys { from: &self.from, until }, limit, &mut self.page)?;
        if let Some((last, _)) = self.page.iter().nth(limit - 1) {
            self.from = successor(last);
            self.limit = (PAGE_BYTES * limit / self.page.as_bytes().len()).clamp(1, 4 * limit);
        }
        Ok(Some(&self.page).filter(|page| !page.is_empty()))
    }
}

/// A range of keys with an exclusive end.
#[derive(Clone, Copy)]
struct Keys<'a> {
    from: &'a [u8],
    until: Option<&'a [u8]>,
}

impl<'a> Keys<'a> {
    fn starting_at(from: &'a [u8]) -> Self {
        Self { from, until: None }
    }

    fn ends_after(self, key: &[u8]) -> bool {
        self.until.is_none_or(|until| key < until)
    }

    /// Returns the part of the range that is below `end`.
    fn below(self, end: Option<&'a [u8]>) -> Self {
        Self { until: self.until.into_iter().chain(end).min(), ..self }
    }

    fn bounds(self) -> (Bound<&'a [u8]>, Bound<&'a [u8]>) {
        (Bound::Included(self.from), self.until.map_or(Bound::Unbounded, Bound::Excluded))
    }
}

/// The head is empty only if the whole map is.
#[derive(Default)]
struct Map {
    head: Page,
    tail: Option<Box<Tail>>,
    is_head_changed: bool,
}

impl Map {
    /// Moves the highest entries of an oversized head to the tail.
    fn spill(&mut self) {
        while self.head.len() > HEAD_ENTRIES_MAX
            || (self.head.len() > 1 && self.head.as_bytes().len() > HEAD_BYTES_MAX)
        {
            let (key, value) = self.head.iter().last().expect("the head has several entries");
            let tail = self.tail.get_or_insert_default();
            tail.push_first(key, value);
            self.head.remove(tail.start());
        }
    }

    /// Moves the lowest entries of the tail to a head that is almost empty.
    fn refill(&mut self, stored: &mut StoredTail<'_>) -> Result<()> {
        let Some(tail) = self.tail.as_mut().filter(|_| self.head.len() <= 1) else { return Ok(()) };
        let mut lowest = Page::default();
        tail.read(stored, Keys::starting_at(&[]), HEAD_ENTRIES_MAX / 2, &mut lowest)?;
        for (key, value) in lowest.iter() {
            let size = self.head.as_bytes().len() + encoded_len((key, value));
            if size > HEAD_BYTES_MAX && !self.head.is_empty() {
                break;
            }
            self.head.push(key, value);
            tail.remove_first(key);
        }
        Ok(())
    }
}

impl Entry for Map {
    fn decode(mut bytes: &[u8]) -> Option<Self> {
        let start_len = bytes.try_get_u32().ok()? as usize;
        let (start, head) = bytes.split_at_checked(start_len)?;
        let tail = (!start.is_empty()).then(|| Box::new(Tail::stored_from(start)));
        Some(Self { head: Page::decode(head)?, tail, is_head_changed: false })
    }

    fn save(&mut self, state: &mut dyn State, key: &[u8]) -> Result<()> {
        if let Some(tail) = &mut self.tail {
            tail.save(state, key)?;
            self.is_head_changed |= tail.advance_start();
        }
        self.is_head_changed |= self.tail.take_if(|tail| tail.is_empty()).is_some();
        if !std::mem::take(&mut self.is_head_changed) {
            return Ok(());
        }
        if self.head.is_empty() {
            return state.put(key, None);
        }
        let start = self.tail.as_ref().map_or(&[][..], |tail| tail.start());
        let start_len = (start.len() as u32).to_be_bytes();
        state.put(key, Some(&[&start_len, start, self.head.as_bytes()].concat()))
    }

    fn is_empty(&self) -> bool {
        self.head.is_empty()
    }

    fn heap_bytes(&self) -> usize {
        self.head.heap_bytes() + self.tail.as_ref().map_or(0, |tail| tail.memory_bytes())
    }
}

/// Returns the lowest key that is greater than `key`.
fn successor(key: &[u8]) -> Vec<u8> {
    [key, &[0]].concat()
}
