//! Tracks the columns that downstream steps read. Other columns are neither decoded nor stored.

use std::collections::BTreeSet;

use crate::expression::TypedExpr;

/// A set of column indexes.
#[derive(Clone, Debug, Default)]
pub(super) struct UsedColumns {
    decoded: BTreeSet<usize>,
    /// The decoded columns that are only stored, so that an invalid value does not skip the record.
    spare: BTreeSet<usize>,
}

impl UsedColumns {
    /// Returns all columns of a row.
    pub fn all(width: usize) -> Self {
        Self::new((0..width).collect())
    }

    fn new(decoded: BTreeSet<usize>) -> Self {
        Self { decoded, spare: BTreeSet::new() }
    }

    /// Adds the other columns of a row as spare ones.
    #[must_use]
    pub fn with_spare_columns(&self, width: usize) -> Self {
        let spare = (0..width).filter(|index| !self.is_required(*index)).collect();
        Self { spare, ..Self::all(width) }
    }

    /// Returns true if a record is unreadable without this column.
    pub fn is_required(&self, index: usize) -> bool {
        self.contains(index) && !self.spare.contains(&index)
    }

    /// Returns the columns that the expressions read.
    pub fn from_expressions<'t>(expressions: impl IntoIterator<Item = &'t TypedExpr>) -> Self {
        let reads = expressions.into_iter().flat_map(|expression| expression.used_columns.iter());
        Self::new(reads.copied().collect())
    }

    /// Returns the union with `others`.
    #[must_use]
    pub fn union(&self, others: impl IntoIterator<Item = usize>) -> Self {
        let others: BTreeSet<_> = others.into_iter().collect();
        Self { decoded: &self.decoded | &others, spare: &self.spare - &others }
    }

    pub fn indexes(&self) -> impl Iterator<Item = usize> {
        self.decoded.iter().copied()
    }

    pub fn contains(&self, index: usize) -> bool {
        self.decoded.contains(&index)
    }

    pub fn is_empty(&self) -> bool {
        self.decoded.is_empty()
    }

    /// Splits a joined row's columns into its two sides. The left side has `width` columns.
    pub fn split(&self, width: usize) -> (Self, Self) {
        let (left, right): (BTreeSet<_>, BTreeSet<_>) =
            self.indexes().partition(|index| *index < width);
        (Self::new(left), Self::new(right.into_iter().map(|index| index - width).collect()))
    }
}
