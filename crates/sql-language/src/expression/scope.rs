//! The context in which an expression is evaluated.

use std::cell::Cell;

use crate::datum::Datum;

/// An optional callback that locates the source record of a row.
pub type RecordLocator<'a> = Option<&'a dyn Fn() -> Option<RecordLocation>>;

/// The evaluation context: a row and the variables of the enclosing lambdas.
#[derive(Clone, Copy)]
pub struct Scope<'a> {
    /// The row's columns.
    pub row: RowRef<'a>,
    /// Lambda variables, outermost first.
    pub variables: &'a [Datum],
    /// Locates the row's source record. If `None`, only the row's own columns can identify the
    /// record.
    pub locator: RecordLocator<'a>,
    /// Callback for a subexpression that failed and evaluated to null.
    pub on_error: Option<&'a dyn Fn(&str)>,
    /// The size of the computed values that may still be in use. It starts at 0.
    pub held_bytes: &'a Cell<usize>,
    /// The operand of the innermost `BETWEEN` or simple `CASE`, unless it is a column or a constant.
    pub shared: Option<&'a Datum>,
}

impl<'a> Scope<'a> {
    /// Creates the scope of a whole expression, whose errors are not reported.
    pub fn new(row: RowRef<'a>, held_bytes: &'a Cell<usize>) -> Self {
        Self { row, variables: &[], locator: None, on_error: None, held_bytes, shared: None }
    }
}

/// A borrowed row for expression evaluation. A joined row consists of two slices.
#[derive(Clone, Copy, Debug)]
pub struct RowRef<'a> {
    left: &'a [Datum],
    /// Index of the first column in `right`.
    width: usize,
    right: &'a [Datum],
}

impl<'a> RowRef<'a> {
    /// Combines two rows. The left row occupies the first `width` columns.
    pub fn joined(left: &'a [Datum], width: usize, right: &'a [Datum]) -> Self {
        Self { left, width, right }
    }

    /// Returns the column at an index, or `None` if the index is out of range.
    pub fn get(self, index: usize) -> Option<&'a Datum> {
        match index.checked_sub(self.width) {
            None => self.left.get(index),
            Some(index) => self.right.get(index),
        }
    }
}

impl<'a> From<&'a [Datum]> for RowRef<'a> {
    fn from(row: &'a [Datum]) -> Self {
        Self { left: row, width: usize::MAX, right: &[] }
    }
}

/// Placeholder for an unknown partition.
pub const UNKNOWN: i32 = -1;

/// Location of the record that caused an error.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct RecordLocation {
    /// Topic, if known.
    pub topic: Option<String>,
    /// Partition, or [`UNKNOWN`] if only the offset is known.
    pub partition: i32,
    /// Offset in the partition.
    pub offset: i64,
}

impl RecordLocation {
    /// Formats the location for use in a message. Returns an empty string if the topic is unknown.
    pub fn describe(&self) -> String {
        let at = |topic: &String| format!(" at offset {} of {topic}", self.offset);
        self.topic.as_ref().map(at).unwrap_or_default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn right_indexes_are_unaffected_by_a_short_left_side() {
        let [one, two] = [1, 2].map(Datum::Bigint);
        let left = [one.clone()];
        let right = [two.clone()];
        let row = RowRef::joined(&left, 3, &right);
        assert_eq!([0, 2, 3, 4].map(|place| row.get(place)), [Some(&one), None, Some(&two), None]);
    }
}
