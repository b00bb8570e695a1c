//! How rows are distributed among a query's stateful tasks.

use twox_hash::XxHash3_64;

use crate::batch::BatchBuilder;
use crate::datum::Datum;
use crate::standard::plan::Scalar;
use crate::types::Columns;

/// Returns the task for a key that `Batch::write_key` encoded. Stored state depends on this hash.
pub(super) fn partition_for(key: &[u8], partitions: i32) -> i32 {
    let partition = XxHash3_64::oneshot(key) % u64::from(partitions.unsigned_abs());
    i32::try_from(partition).expect("the remainder is below the partition count")
}

/// A list of values that a relation's rows may hold, each in any number of columns.
#[derive(Clone, Debug)]
pub(super) struct TrackedKey(Vec<Vec<usize>>);

impl TrackedKey {
    pub fn new(columns: impl IntoIterator<Item = usize>) -> Self {
        Self(columns.into_iter().map(|column| vec![column]).collect())
    }

    /// Returns a key with a value that no column holds.
    pub fn unknown() -> Self {
        Self(vec![Vec::new()])
    }

    /// Returns a key whose values are in both lists of columns.
    pub fn in_both(left: &[usize], right: impl IntoIterator<Item = usize>) -> Self {
        Self(left.iter().zip(right).map(|(left, right)| vec![*left, right]).collect())
    }

    /// Returns each value's position in `columns`, or `None` if one is missing.
    pub fn positions_in(&self, columns: &[usize]) -> Option<Vec<usize>> {
        let position = |holders: &Vec<usize>| columns.iter().position(|one| holders.contains(one));
        self.0.iter().map(position).collect()
    }

    /// Returns true if rows that agree in `columns` have the same key.
    pub fn is_within(&self, columns: &[usize]) -> bool {
        self.positions_in(columns).is_some()
    }

    /// Returns true if `columns` hold exactly the key's values, in order.
    pub fn equals(&self, columns: &[usize]) -> bool {
        self.0.len() == columns.len()
            && self.0.iter().zip(columns).all(|(holders, column)| holders.contains(column))
    }

    /// Returns the same key in the output of a projection.
    pub fn project(&self, expressions: &[Scalar]) -> Self {
        let copies = |holders: &Vec<usize>| {
            let is_copy = |index: &usize| {
                expressions[*index].typed.as_column().is_some_and(|one| holders.contains(&one))
            };
            (0..expressions.len()).filter(is_copy).collect()
        };
        Self(self.0.iter().map(copies).collect())
    }
}

/// Finds the task that has a row of a query's result table.
#[derive(Clone, Debug)]
pub struct ResultPartitioner {
    pub(super) partitions: i32,
    /// The positions in the table's key that decide the task.
    pub(super) positions: Vec<usize>,
    /// The columns at those positions.
    pub(super) columns: Columns,
}

impl ResultPartitioner {
    /// Returns the task's partition for a key, which does not include window bounds.
    pub fn partition(&self, key: &[Datum]) -> i32 {
        let mut builder = BatchBuilder::new(&self.columns);
        for position in &self.positions {
            builder.push(key[*position].clone());
        }
        builder.end_row(1, 0);
        let all: Vec<_> = (0..self.columns.len()).collect();
        let mut bytes = Vec::new();
        builder.finish().write_key(0, &all, &mut bytes);
        partition_for(&bytes, self.partitions)
    }
}
