//! The rows of one input of a join, by join key and then by their positions in any band.

use std::ops::RangeInclusive;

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
    /// With a band, the linked rows in order.
    sorted: Vec<SortedRow>,
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct SortedRow {
    /// The slot of the row's key in [`Table::first`].
    slot: usize,
    position: i128,
    row: usize,
}

impl Table {
    pub fn new(layout: &Layout, input: usize, rows: Batch) -> Self {
        let mut first = ByteMap::default();
        let mut next = vec![NO_ROW; rows.len()];
        let mut key = Vec::new();
        let mut sorted = Vec::new();
        for row in (0..rows.len()).rev() {
            if !layout.write_key(input, &rows, row, &mut key) {
                continue;
            }
            let slot = first.find(&key).unwrap_or_else(|| first.insert(&key, NO_ROW));
            if let Some(band) = layout.join.band {
                let position = band.position(input, &rows, row);
                sorted.extend(position.map(|position| SortedRow { slot, position, row }));
            } else {
                next[row] = std::mem::replace(first.value_mut(slot), row);
            }
        }
        sorted.sort_unstable();
        for &SortedRow { slot, row, .. } in sorted.iter().rev() {
            next[row] = std::mem::replace(first.value_mut(slot), row);
        }
        Self {
            input,
            has_match: vec![false; rows.len()],
            row_bytes: copied_row_bytes(&rows),
            rows,
            first,
            next,
            sorted,
        }
    }

    /// Returns the first row with a key.
    pub fn first(&self, key: &[u8]) -> Option<usize> {
        self.first.find(key).map(|slot| *self.first.value(slot))
    }

    /// Returns the first row with a key whose position is in a range, and the number of such rows.
    pub fn first_within(
        &self,
        key: &[u8],
        positions: &RangeInclusive<i128>,
    ) -> Option<(usize, usize)> {
        let slot = self.first.find(key)?;
        let start = self
            .sorted
            .partition_point(|row| (row.slot, row.position) < (slot, *positions.start()));
        let end =
            self.sorted.partition_point(|row| (row.slot, row.position) <= (slot, *positions.end()));
        (start < end).then(|| (self.sorted[start].row, end - start))
    }

    /// Returns the next row that has the same key.
    pub fn next(&self, row: usize) -> Option<usize> {
        Some(self.next[row]).filter(|next| *next != NO_ROW)
    }

    pub fn memory_bytes(&self) -> usize {
        self.rows.memory_bytes()
            + self.first.memory_bytes()
            + size_of_val(&self.next[..])
            + size_of_val(&self.sorted[..])
            + self.has_match.len()
    }
}
