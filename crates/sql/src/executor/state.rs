//! Implementations of [`State`], and a number that is kept in one.

use std::collections::BTreeMap;
use std::ops::Bound;

use bytes::{Buf, Bytes};
use ottla_streams_core::Result;

use super::entries::malformed_state;
use super::operator::State;

/// Approximate memory overhead of an entry in a [`MemoryState`].
const ENTRY_BYTES: usize = 128;

/// The part of another state whose keys start with a number, as two big-endian bytes.
pub(super) struct Namespace<'a> {
    state: &'a mut dyn State,
    prefix: [u8; 2],
}

impl<'a> Namespace<'a> {
    pub fn new(state: &'a mut dyn State, number: u16) -> Self {
        Self { state, prefix: number.to_be_bytes() }
    }

    fn full_key(&self, key: &[u8]) -> Vec<u8> {
        [&self.prefix[..], key].concat()
    }
}

impl State for Namespace<'_> {
    fn get(&mut self, key: &[u8]) -> Result<Option<Bytes>> {
        self.state.get(&self.full_key(key))
    }

    fn put(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        self.state.put(&self.full_key(key), value)
    }

    fn scan(&mut self, prefix: &[u8], from: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>> {
        let mut entries = self.state.scan(&self.full_key(prefix), &self.full_key(from), limit)?;
        for (key, _) in &mut entries {
            key.advance(self.prefix.len());
        }
        Ok(entries)
    }
}

/// The state of a query that does not survive a restart.
#[derive(Clone, Debug, Default)]
pub(crate) struct MemoryState {
    pub(super) entries: BTreeMap<Bytes, Bytes>,
    bytes: usize,
}

impl MemoryState {
    pub fn memory_bytes(&self) -> usize {
        self.bytes
    }
}

impl State for MemoryState {
    fn get(&mut self, key: &[u8]) -> Result<Option<Bytes>> {
        Ok(self.entries.get(key).cloned())
    }

    fn put(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        let old = match value {
            Some(value) => {
                self.bytes += ENTRY_BYTES + key.len() + value.len();
                self.entries.insert(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value))
            }
            None => self.entries.remove(key),
        };
        self.bytes -= old.map_or(0, |old| ENTRY_BYTES + key.len() + old.len());
        Ok(())
    }

    fn scan(&mut self, prefix: &[u8], from: &[u8], limit: usize) -> Result<Vec<(Bytes, Bytes)>> {
        let entries = self
            .entries
            .range::<[u8], _>((Bound::Included(from.max(prefix)), Bound::Unbounded))
            .take_while(|(key, _)| key.starts_with(prefix))
            .take(limit);
        Ok(entries.map(|(key, value)| (key.clone(), value.clone())).collect())
    }
}

/// A cached number that starts at zero and only grows. It is stored as eight big-endian bytes.
pub(super) struct Counter {
    key: Vec<u8>,
    value: Option<i64>,
    is_changed: bool,
}

impl Counter {
    pub fn new(key: &[u8]) -> Self {
        Self { key: key.to_vec(), value: None, is_changed: false }
    }

    pub fn get(&mut self, state: &mut dyn State) -> Result<i64> {
        if let Some(value) = self.value {
            return Ok(value);
        }
        let value = match state.get(&self.key)? {
            Some(mut bytes) => bytes.try_get_i64().map_err(|_| malformed_state())?,
            None => 0,
        };
        Ok(*self.value.insert(value))
    }

    /// Raises the number to at least `value`, and returns it.
    pub fn raise(&mut self, state: &mut dyn State, value: i64) -> Result<i64> {
        let current = self.get(state)?;
        self.is_changed |= value > current;
        Ok(*self.value.insert(value.max(current)))
    }

    /// Adds one to the number, and returns it.
    pub fn increment(&mut self, state: &mut dyn State) -> Result<i64> {
        let next = self.get(state)? + 1;
        self.raise(state, next)
    }

    pub fn save(&mut self, state: &mut dyn State) -> Result<()> {
        match self.value {
            Some(value) if std::mem::take(&mut self.is_changed) => {
                state.put(&self.key, Some(&value.to_be_bytes()))
            }
            _ => Ok(()),
        }
    }
}
