//! Row representations for record keys and values, and for results.

use std::ops::{Deref, DerefMut};

use ottla_streams_core::functions::Nullable;
use ottla_streams_core::value::Value;

use crate::datum::{Datum, Row};
pub use crate::expression::RowRef;

/// The columns of a key or value inside a topology. A single column, which is typical for keys,
/// needs no vector.
#[derive(Clone, Debug)]
pub enum RowValue {
    /// The only column.
    One([Datum; 1]),
    /// Any number of columns.
    Many(Row),
}

impl RowValue {
    /// Creates a row with a single column.
    pub fn single(column: Datum) -> Self {
        Self::One([column])
    }

    /// Returns a value's columns if it is a row.
    pub fn columns(value: Nullable<'_>) -> Option<&[Datum]> {
        value.and_then(Value::get::<Self>).map(|row| &**row)
    }

    /// Returns the columns as a growable vector.
    pub fn to_mut(&mut self) -> &mut Row {
        if let Self::One([column]) = self {
            *self = Self::Many(vec![std::mem::take(column)]);
        }
        match self {
            Self::Many(row) => row,
            Self::One(_) => unreachable!("the row was converted to `Many` above"),
        }
    }
}

impl Deref for RowValue {
    type Target = [Datum];

    fn deref(&self) -> &[Datum] {
        match self {
            Self::One(column) => column,
            Self::Many(columns) => columns,
        }
    }
}

impl DerefMut for RowValue {
    fn deref_mut(&mut self) -> &mut [Datum] {
        match self {
            Self::One(column) => column,
            Self::Many(columns) => columns,
        }
    }
}

impl PartialEq for RowValue {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl From<Row> for RowValue {
    fn from(row: Row) -> Self {
        Self::Many(row)
    }
}

impl FromIterator<Datum> for RowValue {
    fn from_iter<T: IntoIterator<Item = Datum>>(columns: T) -> Self {
        let mut columns = columns.into_iter();
        let Some(first) = columns.next() else { return Self::Many(Row::new()) };
        match columns.next() {
            None => Self::single(first),
            Some(second) => Self::Many([first, second].into_iter().chain(columns).collect()),
        }
    }
}

/// A row of the result that a client receives.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ResultRow {
    /// Column values.
    pub columns: Row,
    /// Whether the row was deleted. A tombstone has values only in its key columns.
    pub is_tombstone: bool,
}

/// Receives result rows in groups of bounded size. An error stops the query.
pub type RowOutput<'a> = dyn FnMut(Vec<ResultRow>) -> ottla_streams_core::Result<()> + 'a;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn row_equality_ignores_the_representation() {
        let column = Datum::Bigint(1);
        let mut one: RowValue = [column.clone()].into_iter().collect();
        assert!(matches!(one, RowValue::One(_)));
        assert_eq!(one, RowValue::from(vec![column.clone()]));
        one.to_mut().push(Datum::Null);
        assert_eq!(one, [column, Datum::Null].into_iter().collect());
        assert_eq!(RowValue::from(Row::new()), std::iter::empty().collect());
    }
}
