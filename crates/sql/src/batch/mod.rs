//! Batches of weighted rows, stored by column.
//!
//! This module knows values, their encodings and how to evaluate an expression for a whole batch.
//! It knows nothing about topics, formats or operators.

mod builder;
mod encoding;
mod evaluate;
mod kernels;
mod sort_key;
#[cfg(test)]
mod tests;
mod value;
mod vector;

use std::sync::Arc;

use crate::datum::Row;
use crate::rules::{Collation, canonical_double};

pub use builder::BatchBuilder;
pub(crate) use encoding::{canonical, write_key_value};
pub use evaluate::evaluate;
pub use sort_key::write_sort_value;
pub(crate) use sort_key::{can_read_ordered, read_ordered, write_ordered};
pub use value::{IntegerKind, SmallDecimal, ValueRef};
pub use vector::Vector;

/// The number of rows at which a batch is full.
pub const ROWS_MAX: usize = 4096;

/// A column to sort by.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct SortKey {
    pub column: usize,
    pub is_descending: bool,
    /// Whether NULL is the highest value instead of the lowest.
    pub has_highest_nulls: bool,
    pub collation: Collation,
}

/// Rows with their weights and times. A batch can have rows but no columns.
#[derive(Clone, Debug, Default)]
pub struct Batch {
    pub columns: Vec<Arc<Vector>>,
    /// The number of copies of each row that are added, or retracted if the weight is negative.
    pub weights: Vec<i64>,
    /// Each row's event time, which is never negative and is not part of the row's identity.
    pub times: Vec<i64>,
    /// The index of each row's source record. Empty if the rows have no source records.
    pub origins: Vec<u32>,
}

impl Batch {
    /// Returns one row without columns.
    pub fn single_row() -> Self {
        Self { weights: vec![1], times: vec![0], ..Self::default() }
    }

    /// Returns the number of rows.
    pub fn len(&self) -> usize {
        self.weights.len()
    }

    /// Returns true if there are no rows.
    pub fn is_empty(&self) -> bool {
        self.weights.is_empty()
    }

    /// Returns the given rows, in the given order.
    #[must_use]
    pub fn take(&self, rows: &[usize]) -> Self {
        Self {
            columns: self.columns.iter().map(|column| Arc::new(column.take(rows))).collect(),
            weights: gather(&self.weights, rows),
            times: gather(&self.times, rows),
            origins: if self.origins.is_empty() { Vec::new() } else { gather(&self.origins, rows) },
        }
    }

    /// Returns the given columns, without copying their values.
    #[must_use]
    pub fn select(&self, columns: &[usize]) -> Self {
        Self {
            columns: columns.iter().map(|column| Arc::clone(&self.columns[*column])).collect(),
            weights: self.weights.clone(),
            times: self.times.clone(),
            origins: self.origins.clone(),
        }
    }

    /// Copies a row's values.
    pub fn row(&self, row: usize) -> Row {
        self.columns.iter().map(|column| column.get(row)).collect()
    }

    /// Returns the index of a row's source record, if it has one.
    pub fn origin(&self, row: usize) -> Option<u32> {
        self.origins.get(row).copied()
    }

    /// Estimates the heap memory of the rows.
    pub fn memory_bytes(&self) -> usize {
        self.columns.iter().map(|column| column.memory_bytes()).sum::<usize>()
            + size_of_val(&self.weights[..])
            + size_of_val(&self.times[..])
            + size_of_val(&self.origins[..])
    }

    /// Returns true if a row is null in any of the columns.
    pub fn has_null(&self, row: usize, columns: &[usize]) -> bool {
        columns.iter().any(|column| self.columns[*column].is_null(row))
    }

    /// Appends a row's exact values in the [`stored`](crate::stored) encoding, without a count.
    pub fn write_row(&self, row: usize, out: &mut Vec<u8>) {
        for column in &self.columns {
            encoding::write_value(column.value(row), out);
        }
    }

    /// Appends some columns as [`write_row`](Self::write_row) does.
    pub fn write_columns(&self, row: usize, columns: &[usize], out: &mut Vec<u8>) {
        for column in columns {
            encoding::write_value(self.columns[*column].value(row), out);
        }
    }

    /// Appends some columns as [`write_row`](Self::write_row) does, except that equal values of a
    /// type give equal bytes.
    pub fn write_key(&self, row: usize, columns: &[usize], out: &mut Vec<u8>) {
        for column in columns {
            let column = &self.columns[*column];
            encoding::write_key_value(column.value(row), column.kind(), out);
        }
    }

    /// Appends bytes that sort as the row does. See [`write_sort_value`].
    pub fn write_sort_key(&self, row: usize, keys: &[SortKey], out: &mut Vec<u8>) {
        for key in keys {
            let value = match self.columns[key.column].value(row) {
                // Equal numbers must tie, so that the next key decides.
                ValueRef::Double(number) => ValueRef::Double(canonical_double(number)),
                value => value,
            };
            sort_key::write(value, key.is_descending, key.has_highest_nulls, key.collation, out);
        }
    }
}

fn gather<T: Copy>(values: &[T], rows: &[usize]) -> Vec<T> {
    rows.iter().map(|row| values[*row]).collect()
}
