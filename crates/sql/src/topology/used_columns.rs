//! Tracks the columns that downstream steps read. Other columns are neither decoded nor stored.

use std::collections::BTreeSet;

use crate::expression::TypedExpr;

/// A set of column indexes.
#[derive(Clone, Debug, Default)]
pub(super) struct UsedColumns(BTreeSet<usize>);

impl UsedColumns {
    /// Returns all columns of a row.
    pub fn all(width: usize) -> Self {
        Self((0..width).collect())
    }

    /// Returns the columns that the expressions read.
    pub fn from_expressions<'t>(expressions: impl IntoIterator<Item = &'t TypedExpr>) -> Self {
        let reads = expressions.into_iter().flat_map(|expression| expression.used_columns.iter());
        Self(reads.copied().collect())
    }

    /// Returns the union with `others`.
    #[must_use]
    pub fn union(&self, others: impl IntoIterator<Item = usize>) -> Self {
        Self(self.0.iter().copied().chain(others).collect())
    }

    pub fn indexes(&self) -> impl Iterator<Item = usize> {
        self.0.iter().copied()
    }

    pub fn contains(&self, index: usize) -> bool {
        self.0.contains(&index)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Splits a joined row's columns into its two sides. The left side has `width` columns.
    pub fn split(&self, width: usize) -> (Self, Self) {
        let (left, right): (BTreeSet<_>, BTreeSet<_>) =
            self.indexes().partition(|index| *index < width);
        (Self(left), Self(right.into_iter().map(|index| index - width).collect()))
    }
}
