//! The rows of one input of a join, by join key.

use super::Layout;
use crate::batch::Batch;
use crate::executor::byte_map::ByteMap;
use crate::executor::operators::held_rows::copied_row_bytes;

/// Ends a list of rows.
const NO_ROW: usize = usize::MAX;

pub(super) struct Table {
    /// The input that the rows came from.
    pub input: usize,
    pub rows: Batch,
    /// Whether each row has matched a row of the other input.
    pub has_match: Vec<bool>,
    /// See [`copied_row_bytes`].
    pub row_bytes: usize,
    /// The first row of each key.
    first: ByteMap<usize>,
    /// For each row, the next one with the same key.
    next: Vec<usize>,
}

impl Table {
    pub fn new(layout: &Layout, input: usize, rows: Batch) -> Self {
        let mut first = ByteMap::default();
        let mut next = vec![NO_ROW; rows.len()];
        let mut key = Vec::new();
        for row in (0..rows.len()).rev() {
            if layout.write_key(input, &rows, row, &mut key) {
                let slot = first.find(&key).unwrap_or_else(|| first.insert(&key, NO_ROW));
                next[row] = std::mem::replace(first.value_mut(slot), row);
            }
        }
        Self {
            input,
            has_match: vec![false; rows.len()],
            row_bytes: copied_row_bytes(&rows),
            rows,
            first,
            next,
        }
    }

    /// Returns the first row with a key.
    pub fn first(&self, key: &[u8]) -> Option<usize> {
        self.first.find(key).map(|slot| *self.first.value(slot))
    }

    /// Returns the next row that has the same key.
    pub fn next(&self, row: usize) -> Option<usize> {
        Some(self.next[row]).filter(|next| *next != NO_ROW)
    }

    pub fn memory_bytes(&self) -> usize {
        self.rows.memory_bytes()
            + self.first.memory_bytes()
            + size_of_val(&self.next[..])
            + self.has_match.len()
    }
}
