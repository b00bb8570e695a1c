//! Builds a batch row by row.

use std::mem;
use std::sync::Arc;

use ottla_streams_core::{Error, ErrorKind, Result};

use super::{Batch, ROWS_MAX, ValueRef, Vector, encoding};
use crate::datum::Datum;
use crate::types::SqlType;

/// The memory at which a batch is full.
const BYTES_MAX: usize = 1 << 20;

/// Collects rows. Each `push` method fills the next columns of the current row.
#[derive(Clone, Debug)]
pub struct BatchBuilder {
    columns: Vec<Vector>,
    next_column: usize,
    weights: Vec<i64>,
    times: Vec<i64>,
}

impl BatchBuilder {
    /// Creates a builder for rows with these columns.
    pub fn new(columns: &[(String, SqlType)]) -> Self {
        let columns = columns.iter().map(|(_, kind)| Vector::new(kind)).collect();
        Self { columns, next_column: 0, weights: Vec::new(), times: Vec::new() }
    }

    /// Appends a value.
    pub fn push(&mut self, value: Datum) {
        self.push_value(ValueRef::from(&value));
    }

    /// Appends a copy of a value.
    #[inline]
    pub fn push_value(&mut self, value: ValueRef<'_>) {
        self.columns[self.next_column].push_value(value);
        self.next_column += 1;
    }

    /// Appends `count` nulls.
    pub fn push_nulls(&mut self, count: usize) {
        for _ in 0..count {
            self.push_value(ValueRef::Null);
        }
    }

    /// Appends all values of another batch's row.
    pub fn push_columns(&mut self, batch: &Batch, row: usize) {
        for column in &batch.columns {
            self.push_value(column.value(row));
        }
    }

    /// Appends all values that [`Batch::write_row`] or [`Batch::write_key`] wrote. If the data is
    /// malformed or has too many values, this discards the current row and fails.
    pub fn push_encoded(&mut self, mut bytes: &[u8]) -> Result<()> {
        while !bytes.is_empty() {
            let column = self.columns.get_mut(self.next_column);
            if column.and_then(|column| encoding::read_into(&mut bytes, column)).is_none() {
                self.end_columns();
                let message = "the data is not a valid internal row";
                return Err(Error::new(ErrorKind::Serialization, message));
            }
            self.next_column += 1;
        }
        Ok(())
    }

    /// Completes the current row. Its remaining columns are null.
    #[inline]
    pub fn end_row(&mut self, weight: i64, time: i64) {
        self.weights.push(weight);
        self.times.push(time);
        if self.next_column < self.columns.len() {
            self.end_columns();
        }
        self.next_column = 0;
    }

    /// Returns the number of complete rows.
    pub fn len(&self) -> usize {
        self.weights.len()
    }

    /// Returns true if there is no complete row.
    pub fn is_empty(&self) -> bool {
        self.weights.is_empty()
    }

    /// Returns true if the batch should be finished before another row is added.
    pub fn is_full(&self) -> bool {
        self.len() >= ROWS_MAX || self.memory_bytes() >= BYTES_MAX
    }

    /// Estimates the heap memory of the values.
    pub fn memory_bytes(&self) -> usize {
        self.columns.iter().map(Vector::memory_bytes).sum()
    }

    /// Returns the rows and starts a new batch.
    pub fn finish(&mut self) -> Batch {
        assert_eq!(self.next_column, 0, "a batch ends after a complete row");
        let finish = |column: &mut Vector| {
            let empty = Vector::new(column.kind());
            Arc::new(mem::replace(column, empty))
        };
        Batch {
            columns: self.columns.iter_mut().map(finish).collect(),
            weights: mem::take(&mut self.weights),
            times: mem::take(&mut self.times),
            origins: Vec::new(),
        }
    }

    /// Gives every column exactly one value for each complete row.
    fn end_columns(&mut self) {
        for column in &mut self.columns {
            column.resize(self.weights.len());
        }
        self.next_column = 0;
    }
}
