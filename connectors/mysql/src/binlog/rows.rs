//! Rows events. Values are decoded lazily, so a table that is not captured costs little and cannot
//! cause an error.

use std::sync::Arc;

use bytes::Bytes;

use super::table::{COMPRESSED_BLOB, COMPRESSED_VARCHAR, has_bit};
use super::{TableMap, Value};
use crate::client::cursor::{Cursor, Malformed};
use crate::client::{ColumnType, MySqlError};

/// After-image option indicating that JSON values may be partial updates.
const PARTIAL_JSON: u64 = 1;

/// The kind of row change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    Insert,
    Update,
    Delete,
}

/// The rows that a statement changed in a single table.
#[derive(Clone, Debug)]
pub struct Rows {
    /// The same `Arc` is reused as long as the server sends an identical table map.
    pub table: Arc<TableMap>,
    pub change: Change,
    /// True for the last rows event of a statement.
    pub ends_statement: bool,
    /// False if the session had `foreign_key_checks=0`, which also disables cascades.
    pub checks_foreign_keys: bool,
    /// True for an update that may contain JSON diffs instead of whole documents.
    pub(super) is_partial: bool,
    /// Bitmap of the columns in an image; an update has two.
    pub(super) present: Bytes,
    pub(super) images: Bytes,
}

/// Reads row images. An update has a before image and an after image per row; inserts and deletes
/// have a single image.
#[derive(Clone, Debug)]
pub struct Images<'a> {
    rows: &'a Rows,
    cursor: Cursor<'a>,
    /// Column bitmap and column count for each of the next two images.
    shapes: [(&'a [u8], usize); 2],
    is_within_update: bool,
    /// The before image of the current row, if the after image may refer to it.
    before: Vec<Value<'a>>,
}

impl Rows {
    pub fn images(&self) -> Images<'_> {
        self.images_from(0)
    }

    /// Resumes from an [`offset`](Images::offset) taken at a row boundary.
    pub fn images_from(&self, offset: usize) -> Images<'_> {
        let count = self.table.columns.len();
        let (first, second) = match self.change {
            Change::Update => self.present.split_at(self.present.len() / 2),
            _ => (&self.present[..], &self.present[..]),
        };
        let shapes = [first, second]
            .map(|bitmap| (bitmap, (0..count).filter(|index| has_bit(bitmap, *index)).count()));
        let cursor = Cursor(self.images.get(offset..).unwrap_or_default());
        Images { rows: self, cursor, shapes, is_within_update: false, before: Vec::new() }
    }

    /// Returns the size of the rows in bytes, after decompression.
    pub fn size(&self) -> usize {
        self.images.len()
    }

    /// Returns a copy that does not keep the connection's read buffer alive.
    pub fn detached(&self) -> Rows {
        Rows {
            table: Arc::clone(&self.table),
            present: Bytes::copy_from_slice(&self.present),
            images: Bytes::copy_from_slice(&self.images),
            ..*self
        }
    }

    #[cold]
    fn failure(&self) -> MySqlError {
        let TableMap { database, table, columns, .. } = &*self.table;
        let unknown = columns.iter().find_map(|column| match column.kind {
            ColumnType::Other(code) => Some(code),
            _ => None,
        });
        let reason = match unknown {
            Some(COMPRESSED_BLOB | COMPRESSED_VARCHAR) => {
                "COMPRESSED columns are not supported".to_owned()
            }
            Some(code) => format!("columns of type {code} are not supported"),
            None if columns.iter().any(|column| column.is_old) => {
                "temporal columns use the format from before MySQL 5.6; hint: upgrade them \
                 with ALTER TABLE … FORCE"
                    .to_owned()
            }
            None => "they do not match the table's columns".to_owned(),
        };
        MySqlError::protocol(format!(
            "cannot read rows of {database}.{table} in the binary log: {reason}"
        ))
    }
}

impl<'a> Images<'a> {
    /// Reads the next image into `values`, one value per table column. Returns false if no images
    /// remain.
    ///
    /// # Errors
    /// The rows are malformed or contain unsupported values.
    pub fn read(&mut self, values: &mut Vec<Value<'a>>) -> Result<bool, MySqlError> {
        values.clear();
        if self.cursor.is_empty() && !self.is_within_update {
            return Ok(false);
        }
        // Rows without columns consume no bytes, so reading would never end.
        if self.shapes[0].1 + self.shapes[1].1 == 0 {
            return Err(self.rows.failure());
        }
        let read = if self.rows.is_partial && self.is_within_update {
            self.read_partial_image(values)
        } else {
            self.read_image(values)
        };
        read.map_err(|_| self.rows.failure())?;
        if self.rows.is_partial && !self.is_within_update {
            self.before.clone_from(values);
        }
        self.shapes.swap(0, 1);
        self.is_within_update = self.rows.change == Change::Update && !self.is_within_update;
        Ok(true)
    }

    /// Returns the number of bytes read so far.
    pub fn offset(&self) -> usize {
        self.rows.images.len() - self.cursor.0.len()
    }

    /// Reads an after image that starts with options and a bitmap with one bit per JSON column in
    /// the table.
    fn read_partial_image(&mut self, values: &mut Vec<Value<'a>>) -> Result<(), Malformed> {
        if self.cursor.packed()? & PARTIAL_JSON == 0 {
            return self.read_image(values);
        }
        let columns = &self.rows.table.columns;
        let json_columns =
            (0..columns.len()).filter(|index| columns[*index].kind == ColumnType::Json);
        let partial = self.cursor.take(json_columns.clone().count().div_ceil(8))?;
        self.read_image(values)?;
        for (bit, index) in json_columns.enumerate() {
            if has_bit(partial, bit)
                && let Value::Json(diff) = values[index]
            {
                values[index] = match self.before.get(index) {
                    Some(Value::Json(before)) => Value::JsonDiff { before, diff },
                    _ => Value::Absent,
                };
            }
        }
        Ok(())
    }

    fn read_image(&mut self, values: &mut Vec<Value<'a>>) -> Result<(), Malformed> {
        let (present, count) = self.shapes[0];
        let nulls = self.cursor.take(count.div_ceil(8))?;
        let mut null_index = 0;
        for (index, column) in self.rows.table.columns.iter().enumerate() {
            if !has_bit(present, index) {
                values.push(Value::Absent);
                continue;
            }
            let is_null = has_bit(nulls, null_index);
            values.push(if is_null { Value::Null } else { Value::read(&mut self.cursor, column)? });
            null_index += 1;
        }
        Ok(())
    }
}
