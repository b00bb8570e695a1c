//! Holds back the changes of a view's table until its inputs are in a consistent state.
//!
//! # Stored encoding
//!
//! The state key is [`PREFIX`] and the row's key. The value is 1 for an upsert or 0 for a deletion,
//! followed by the row.

use ottla_streams_core::Result;

use crate::batch::{Batch, BatchBuilder, ROWS_MAX};
use crate::executor::byte_map::{ByteMap, allocated_bytes};
use crate::executor::entries::malformed_state;
use crate::executor::operator::State;
use crate::types::Columns;

/// In the stage's own namespace.
const PREFIX: [u8; 3] = [0, 0, 6];
/// A larger row may not fit into a state entry. It is not held, because the view's store is about to
/// reject it for the same reason.
const ROW_BYTES_MAX: usize = 7 << 20;
/// The number of stored changes that are read at once.
const SCAN_ROWS: usize = ROWS_MAX / 16;

/// The last change of each key since the last publication.
pub(in crate::executor) struct HeldChanges {
    columns: Columns,
    key: Vec<usize>,
    /// Newer than the stored changes.
    recent: ByteMap<Vec<u8>>,
    recent_bytes: usize,
    /// Set if the state has changes. None of them is before this key.
    stored_from: Option<Vec<u8>>,
}

impl HeldChanges {
    pub fn new(columns: Columns, key: Vec<usize>) -> Self {
        Self { columns, key, recent: ByteMap::default(), recent_bytes: 0, stored_from: None }
    }

    pub fn restore(&mut self, state: &mut dyn State) -> Result<()> {
        self.stored_from = state.scan(&PREFIX, &PREFIX, 1)?.pop().map(|(key, _)| key.to_vec());
        Ok(())
    }

    pub fn add(&mut self, batch: &Batch) {
        let mut key = Vec::new();
        let mut value = Vec::new();
        for row in 0..batch.len() {
            key.clear();
            batch.write_key(row, &self.key, &mut key);
            value.clear();
            value.push((batch.weights[row] > 0).into());
            batch.write_row(row, &mut value);
            self.recent_bytes += allocated_bytes(value.len());
            match self.recent.find(&key) {
                Some(slot) => self.recent.value_mut(slot).clone_from(&value),
                None => drop(self.recent.insert(&key, value.clone())),
            }
        }
    }

    pub fn is_empty(&self) -> bool {
        self.recent.is_empty() && !self.has_stored()
    }

    pub fn has_stored(&self) -> bool {
        self.stored_from.is_some()
    }

    pub fn memory_bytes(&self) -> usize {
        self.recent.memory_bytes() + self.recent_bytes
    }

    /// Moves the changes from memory to the state. Returns those that are too large for it.
    pub fn store(&mut self, state: &mut dyn State) -> Result<Vec<Batch>> {
        let recent = self.take_recent();
        let mut oversized = Vec::new();
        for (key, value) in recent.iter() {
            let fits = key.len() + value.len() <= ROW_BYTES_MAX;
            if key.len() <= ROW_BYTES_MAX {
                state.put(&[&PREFIX[..], key].concat(), fits.then_some(value))?;
            }
            if !fits {
                oversized.push(value);
            }
        }
        if !recent.is_empty() {
            self.stored_from = Some(PREFIX.to_vec());
        }
        self.decode(oversized)
    }

    /// Removes and returns all changes if they are in memory, and otherwise some of them.
    pub fn take(&mut self, state: &mut dyn State) -> Result<Vec<Batch>> {
        if !self.has_stored() {
            let recent = self.take_recent();
            return self.decode(recent.into_values());
        }
        let mut batches = self.store(state)?;
        let from = self.stored_from.take().expect("the state has changes");
        let entries = state.scan(&PREFIX, &from, SCAN_ROWS)?;
        entries.iter().try_for_each(|(key, _)| state.put(key, None))?;
        self.stored_from = entries.get(SCAN_ROWS - 1).map(|(key, _)| key.to_vec());
        batches.extend(self.decode(entries.iter().map(|(_, value)| value))?);
        Ok(batches)
    }

    fn take_recent(&mut self) -> ByteMap<Vec<u8>> {
        self.recent_bytes = 0;
        std::mem::take(&mut self.recent)
    }

    fn decode(&self, values: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Result<Vec<Batch>> {
        let mut batches = Vec::new();
        let mut rows = BatchBuilder::new(&self.columns);
        for value in values {
            let (is_upsert, row) = value.as_ref().split_first().ok_or_else(malformed_state)?;
            rows.push_encoded(row)?;
            rows.end_row(if *is_upsert == 0 { -1 } else { 1 }, 0);
            if rows.is_full() {
                batches.push(rows.finish());
            }
        }
        batches.extend((!rows.is_empty()).then(|| rows.finish()));
        Ok(batches)
    }
}
