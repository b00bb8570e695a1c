//! A write-back cache of decoded state entries.
//!
//! An entry's state key is the cache's prefix byte, followed by the entry's key. An empty entry is
//! the same as an absent one. It stays in the cache only while its deletion must still be saved, so
//! a query that never saves does not accumulate deleted entries.

use ottla_streams_core::{Error, ErrorKind, Result};

use super::byte_map::{ByteMap, allocated_bytes};
use super::operator::State;

/// Returns the error for a state entry that cannot be decoded.
pub(crate) fn malformed_state() -> Error {
    Error::new(ErrorKind::ProcessorState, "the query's state contains a malformed entry")
}

/// A decoded state entry. The default value is empty.
pub(crate) trait Entry: Default {
    /// Returns `None` if the data is malformed.
    fn decode(bytes: &[u8]) -> Option<Self>;

    /// Writes the entry under its state key, or deletes that key if the entry is empty.
    fn save(&mut self, state: &mut dyn State, key: &[u8]) -> Result<()>;

    fn is_empty(&self) -> bool;

    /// Returns the memory of the entry's allocations, in constant time.
    fn heap_bytes(&self) -> usize;
}

impl Entry for Vec<u8> {
    fn decode(bytes: &[u8]) -> Option<Self> {
        Some(bytes.to_vec())
    }

    fn save(&mut self, state: &mut dyn State, key: &[u8]) -> Result<()> {
        state.put(key, Some(self.as_slice()).filter(|bytes| !bytes.is_empty()))
    }

    fn is_empty(&self) -> bool {
        self.as_slice().is_empty()
    }

    fn heap_bytes(&self) -> usize {
        allocated_bytes(self.capacity())
    }
}

/// The entries under one prefix. Consecutive accesses to the same key need only one lookup.
pub(crate) struct Entries<V> {
    prefix: u8,
    cached: ByteMap<Cached<V>>,
    /// The slots to save.
    changed: Vec<u32>,
    /// The slot that was accessed last. The caller may have resized or emptied its entry.
    current: Option<usize>,
    /// The heap memory of all entries except the current one.
    heap_bytes: usize,
    /// Whether the cache holds every entry, so that a miss needs no read. Unknown until first used.
    is_complete: Option<bool>,
    state_key: Vec<u8>,
}

struct Cached<V> {
    value: V,
    /// The entry's index in [`Entries::changed`], if `is_changed` is set.
    changed_index: u32,
    is_changed: bool,
    is_stored: bool,
}

impl<V: Entry> Entries<V> {
    /// Creates a cache that owns all state keys that start with `prefix`.
    pub fn new(prefix: u8) -> Self {
        Self {
            prefix,
            cached: ByteMap::default(),
            changed: Vec::new(),
            current: None,
            heap_bytes: 0,
            is_complete: None,
            state_key: vec![prefix],
        }
    }

    /// Returns an entry for reading, or for changes that need not be saved.
    pub fn get(&mut self, state: &mut dyn State, key: &[u8]) -> Result<&mut V> {
        let slot = self.load(state, key)?;
        Ok(&mut self.cached.value_mut(slot).value)
    }

    /// Returns an entry, and includes it in the next save.
    pub fn change(&mut self, state: &mut dyn State, key: &[u8]) -> Result<&mut V> {
        let slot = self.load(state, key)?;
        let cached = self.cached.value_mut(slot);
        if !cached.is_changed {
            cached.is_changed = true;
            cached.changed_index = self.changed.len() as u32;
            self.changed.push(slot as u32);
        }
        Ok(&mut cached.value)
    }

    /// Writes the changed entries.
    pub fn save(&mut self, state: &mut dyn State) -> Result<()> {
        self.release_current();
        while let Some(slot) = self.changed.pop() {
            let slot = slot as usize;
            self.state_key.truncate(1);
            self.state_key.extend_from_slice(self.cached.key(slot));
            self.make_current(slot);
            let cached = self.cached.value_mut(slot);
            cached.is_changed = false;
            cached.value.save(state, &self.state_key)?;
            cached.is_stored = !cached.value.is_empty();
            self.release_current();
        }
        Ok(())
    }

    /// Empties the cache, and discards any unsaved changes.
    pub fn evict(&mut self) {
        *self = Self { is_complete: Some(false), ..Self::new(self.prefix) };
    }

    /// Empties the cache and returns its entries. These are all entries if it was never saved.
    pub fn drain(&mut self) -> impl Iterator<Item = V> + use<V> {
        let cached = std::mem::take(&mut self.cached);
        self.evict();
        cached.into_values().map(|cached| cached.value).filter(|value| !value.is_empty())
    }

    pub fn memory_bytes(&self) -> usize {
        self.cached.memory_bytes()
            + self.changed.capacity() * size_of::<u32>()
            + self.heap_bytes
            + self.current.map_or(0, |slot| self.cached.value(slot).value.heap_bytes())
    }

    fn load(&mut self, state: &mut dyn State, key: &[u8]) -> Result<usize> {
        if let Some(slot) = self.current.filter(|&slot| self.cached.key(slot) == key) {
            return Ok(slot);
        }
        self.release_current();
        if let Some(slot) = self.cached.find(key) {
            self.make_current(slot);
            return Ok(slot);
        }
        let stored = self.read(state, key)?;
        let is_stored = stored.is_some();
        let value = stored.unwrap_or_default();
        let cached = Cached { value, changed_index: 0, is_changed: false, is_stored };
        Ok(*self.current.insert(self.cached.insert(key, cached)))
    }

    fn read(&mut self, state: &mut dyn State, key: &[u8]) -> Result<Option<V>> {
        if self.is_complete.is_none() {
            self.is_complete = Some(state.scan(&[self.prefix], &[self.prefix], 1)?.is_empty());
        }
        if self.is_complete == Some(true) {
            return Ok(None);
        }
        self.state_key.truncate(1);
        self.state_key.extend_from_slice(key);
        let stored = state.get(&self.state_key)?;
        stored.map(|bytes| V::decode(&bytes).ok_or_else(malformed_state)).transpose()
    }

    fn make_current(&mut self, slot: usize) {
        self.heap_bytes -= self.cached.value(slot).value.heap_bytes();
        self.current = Some(slot);
    }

    /// Accounts for the current entry's new size, or removes the entry if it is not needed.
    fn release_current(&mut self) {
        let Some(slot) = self.current.take() else { return };
        let cached = self.cached.value(slot);
        if cached.is_stored || !cached.value.is_empty() {
            self.heap_bytes += cached.value.heap_bytes();
            return;
        }
        let removed = self.cached.remove(slot);
        if removed.is_changed {
            self.changed.swap_remove(removed.changed_index as usize);
            if let Some(&moved) = self.changed.get(removed.changed_index as usize) {
                self.cached.value_mut(moved as usize).changed_index = removed.changed_index;
            }
        }
    }
}

/// Replaces the content of a long-lived buffer, and reuses its allocation if the size is similar.
pub(crate) fn overwrite(buffer: &mut Vec<u8>, content: &[u8]) {
    if (content.len()..=2 * content.len()).contains(&buffer.capacity()) {
        content.clone_into(buffer);
    } else {
        *buffer = content.to_vec();
    }
}

/// Splits a stored value into `N` leading big-endian 8-byte integers and the remaining bytes.
pub(crate) fn read_integers<const N: usize>(bytes: &[u8]) -> Result<([i64; N], &[u8])> {
    let (integers, rest) = bytes.split_at_checked(8 * N).ok_or_else(malformed_state)?;
    let (integers, _) = integers.as_chunks();
    Ok((std::array::from_fn(|index| i64::from_be_bytes(integers[index])), rest))
}
