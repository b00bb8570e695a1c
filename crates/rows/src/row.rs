//! A row of a result.

use std::borrow::Cow;

use ottla_java::json::Json;

use crate::text::value_text;

/// Marks a deletion in a table or in CSV, as in ksqlDB's shell.
const TOMBSTONE: &str = "<TOMBSTONE>";

/// A row of a result.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    pub values: Vec<Json>,
    /// Whether the row was deleted from a table. Only its key columns have values.
    pub is_deletion: bool,
}

impl Row {
    /// Creates a row that is not a deletion.
    #[must_use]
    pub fn new(values: Vec<Json>) -> Self {
        Self { values, is_deletion: false }
    }

    /// Returns the text of each value. A deletion has `<TOMBSTONE>` in place of each null, or as an
    /// extra cell if it has no nulls.
    #[must_use]
    pub fn cells(&self) -> Vec<Cow<'_, str>> {
        self.format_cells(value_text)
    }

    /// Like [`Self::cells`], with a custom format for the values.
    pub(crate) fn format_cells(&self, format: impl Fn(&Json) -> Cow<'_, str>) -> Vec<Cow<'_, str>> {
        let mut cells = Vec::with_capacity(self.values.len());
        for value in &self.values {
            let is_deleted = self.is_deletion && value.is_null();
            cells.push(if is_deleted { TOMBSTONE.into() } else { format(value) });
        }
        if self.is_deletion && !self.values.iter().any(Json::is_null) {
            cells.push(TOMBSTONE.into());
        }
        cells
    }
}

/// Returns true if a string could be mistaken for the mark of a deletion.
pub(crate) fn is_tombstone_mark(text: &str) -> bool {
    text == TOMBSTONE
}
