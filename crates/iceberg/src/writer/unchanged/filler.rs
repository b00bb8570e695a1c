//! Completes rows one at a time, so that only one file with previous rows is in memory.

use std::collections::BTreeMap;

use ottla_file_formats::parquet::Value;

use super::FilledRow;
use crate::columns::ERROR;
use crate::data_file::{self, RowIter};
use crate::error::Error;
use crate::files::FileIo;
use crate::metadata::Field;
use crate::writer::placeholder::Placeholder;

pub struct RowFiller {
    placeholder: Placeholder,
    /// Rows that have no previous row.
    without_origin: Vec<UnfilledRow>,
    /// The remaining rows, keyed by the previous row's location and position.
    by_origin: BTreeMap<String, BTreeMap<i64, UnfilledRow>>,
    cursor: Option<FileCursor>,
}

/// One key's rows with placeholders, and the partition and offset of its newest record.
pub(super) struct UnfilledRow {
    pub key: u128,
    pub partition: i32,
    pub offset: i64,
    /// Oldest first.
    pub changes: Vec<Change>,
}

/// A row with placeholders.
pub(super) struct Change {
    pub row: Vec<Value>,
    /// The indexes of the columns that the row's schema writes.
    pub written: Vec<usize>,
}

struct FileCursor {
    location: String,
    rows: RowIter,
    next_position: i64,
    waiting: BTreeMap<i64, UnfilledRow>,
}

impl RowFiller {
    pub(super) fn new(placeholder: Placeholder) -> Self {
        Self { placeholder, without_origin: Vec::new(), by_origin: BTreeMap::new(), cursor: None }
    }

    pub(super) fn add(&mut self, origin: Option<(&String, i64)>, row: UnfilledRow) {
        match origin {
            Some((location, position)) => {
                self.by_origin.entry(location.clone()).or_default().insert(position, row);
            }
            None => self.without_origin.push(row),
        }
    }

    /// Returns the next completed row.
    pub async fn next(
        &mut self,
        files: &dyn FileIo,
        columns: &[Field],
    ) -> Result<Option<FilledRow>, Error> {
        if let Some(unfilled) = self.without_origin.pop() {
            return Ok(Some(self.fill(vec![Value::Null; columns.len()], unfilled, columns)));
        }
        loop {
            if let Some(cursor) = &mut self.cursor
                && let Some((position, unfilled)) = cursor.waiting.pop_first()
            {
                let previous = cursor.row_at(position)?;
                return Ok(Some(self.fill(previous, unfilled, columns)));
            }
            self.cursor = None;
            let Some((location, waiting)) = self.by_origin.pop_first() else { return Ok(None) };
            let bytes = files.read(&location).await?;
            let rows = data_file::rows(&location, bytes, columns)?;
            self.cursor = Some(FileCursor { location, rows, next_position: 0, waiting });
        }
    }

    /// Applies the changes in order, so that the row does not depend on where commits fall between them.
    fn fill(&self, mut row: Vec<Value>, unfilled: UnfilledRow, columns: &[Field]) -> FilledRow {
        let UnfilledRow { key, partition, offset, changes } = unfilled;
        let mut missing = Vec::new();
        for mut change in changes {
            missing = self.overlay(row, &mut change, columns);
            row = change.row;
        }
        FilledRow { key, partition, offset, row, missing }
    }

    /// Replaces the placeholders in a change with values from the previous row. An omitted value is
    /// never null, so columns that are null in the previous row are returned as missing.
    fn overlay(
        &self,
        mut previous: Vec<Value>,
        change: &mut Change,
        columns: &[Field],
    ) -> Vec<String> {
        let mut missing = Vec::new();
        // The first column is `kafka`.
        for (index, column) in columns.iter().enumerate().skip(1) {
            if self.placeholder.matches(&change.row[index]) {
                let value = std::mem::replace(&mut previous[index], Value::Null);
                if value == Value::Null || self.placeholder.matches(&value) {
                    change.row[index] = Value::Null;
                    missing.push(column.name.clone());
                } else {
                    change.row[index] = value;
                }
            }
        }
        // A missing value may be in a column that the change does not write.
        if !missing.is_empty() {
            for (index, value) in previous.into_iter().enumerate() {
                if !change.written.contains(&index) && columns[index].name != ERROR {
                    change.row[index] = value;
                }
            }
        }
        missing
    }
}

impl FileCursor {
    /// Reads forward to a row.
    fn row_at(&mut self, position: i64) -> Result<Vec<Value>, Error> {
        for row in &mut self.rows {
            let row = row?;
            self.next_position += 1;
            if self.next_position > position {
                return Ok(row);
            }
        }
        Err(Error::invalid(&self.location, format!("it has no row {position}")))
    }
}
