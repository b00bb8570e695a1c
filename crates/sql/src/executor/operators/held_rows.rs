//! The input that an operator of a one-time query keeps until it has all rows.

use std::collections::VecDeque;
use std::sync::Arc;

use crate::batch::{Batch, Vector};
use crate::types::Columns;

/// The most memory that the rows of one emitted batch may copy.
const COPIED_BYTES_MAX: usize = 8 << 20;

/// Batches in the order of their arrival.
#[derive(Default)]
pub(super) struct HeldRows {
    batches: VecDeque<Batch>,
    rows: usize,
    bytes: usize,
}

impl HeldRows {
    pub fn push(&mut self, mut batch: Batch) {
        // The source records are gone by the time that these rows are processed.
        batch.origins = Vec::new();
        self.rows += batch.len();
        self.bytes += held_bytes(&batch);
        self.batches.push_back(batch);
    }

    pub fn pop(&mut self) -> Option<Batch> {
        let batch = self.batches.pop_front()?;
        self.rows -= batch.len();
        self.bytes -= held_bytes(&batch);
        Some(batch)
    }

    pub fn batches(&self) -> impl Iterator<Item = &Batch> {
        self.batches.iter()
    }

    pub fn rows(&self) -> usize {
        self.rows
    }

    pub fn memory_bytes(&self) -> usize {
        self.bytes
    }

    /// Moves all rows into one batch, which can be of any size.
    pub fn take_all(&mut self, columns: &Columns) -> Batch {
        let mut vectors: Vec<_> =
            columns.iter().map(|(_, kind)| Vector::with_capacity(kind, self.rows)).collect();
        let mut all = Batch::default();
        while let Some(batch) = self.pop() {
            for (vector, column) in vectors.iter_mut().zip(&batch.columns) {
                for row in 0..batch.len() {
                    vector.push_value(column.value(row));
                }
            }
            all.weights.extend(batch.weights);
            all.times.extend(batch.times);
        }
        all.columns = vectors.into_iter().map(Arc::new).collect();
        all
    }
}

/// Returns a batch's memory with its fixed overhead, which exceeds that of a few rows.
fn held_bytes(batch: &Batch) -> usize {
    batch.memory_bytes() + size_of::<Batch>() + batch.columns.len() * size_of::<Vector>()
}

/// Returns the most memory that a copy of one of the rows allocates for its values' content.
pub(super) fn copied_row_bytes(batch: &Batch) -> usize {
    batch.columns.iter().map(|column| column.copied_bytes_max()).sum()
}

/// Returns the number of rows of this size that one batch can take.
pub(super) fn rows_per_batch(row_bytes: usize) -> usize {
    (COPIED_BYTES_MAX / row_bytes.max(1)).clamp(1, crate::batch::ROWS_MAX)
}
