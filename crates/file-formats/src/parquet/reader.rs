//! Reads rows from a Parquet file.

use bytes::Bytes;
use parquet::column::reader::ColumnReader;
use parquet::errors::ParquetError;
use parquet::file::reader::{FileReader as _, SerializedFileReader};

use super::assemble::assemble;
use super::column::Batch;
use super::schema::{Primitive, Schema};
use super::stored;
use super::value::Value;
use crate::Error;

/// Number of rows to decode at a time.
const BATCH_ROWS: usize = 256;

/// Iterates over the rows of a file that uses only types supported by [`Writer`](super::Writer).
/// Iteration stops after an error.
///
/// In addition to the file, the reader holds one page per leaf column and one batch of rows in
/// memory. Page sizes are not validated, so use it only for files from a trusted writer.
pub struct Reader {
    file: SerializedFileReader<Bytes>,
    schema: Schema,
    primitives: Vec<Primitive>,
    next_row_group: usize,
    columns: Vec<ColumnReader>,
    batches: Vec<Batch>,
    batch_rows_left: usize,
    has_failed: bool,
}

impl Reader {
    pub fn new(file: Bytes) -> Result<Self, Error> {
        let file = SerializedFileReader::new(file).map_err(Error::unreadable)?;
        let schema = stored::schema(file.metadata().file_metadata().schema())?;
        let mut primitives = Vec::new();
        for field in &schema.fields {
            field.for_each_leaf(&mut |_, primitive| primitives.push(primitive));
        }
        Ok(Self {
            file,
            schema,
            primitives,
            next_row_group: 0,
            columns: Vec::new(),
            batches: Vec::new(),
            batch_rows_left: 0,
            has_failed: false,
        })
    }

    pub fn schema(&self) -> &Schema {
        &self.schema
    }

    /// Returns a key-value metadata entry from the footer.
    pub fn metadata(&self, key: &str) -> Option<&str> {
        let entries = self.file.metadata().file_metadata().key_value_metadata()?;
        entries.iter().find(|entry| entry.key == key)?.value.as_deref()
    }

    fn row(&mut self) -> Result<Option<Vec<Value>>, Error> {
        while self.batch_rows_left == 0 {
            self.read_batches()?;
            if self.batch_rows_left == 0 && !self.open_row_group().map_err(Error::unreadable)? {
                return Ok(None);
            }
        }
        self.batch_rows_left -= 1;
        assemble(&self.schema.fields, &mut self.batches).map(Some).ok_or_else(inconsistent_columns)
    }

    fn read_batches(&mut self) -> Result<(), Error> {
        let columns = self.columns.iter_mut().zip(&self.primitives);
        self.batches = columns
            .map(|(column, primitive)| Batch::read(column, *primitive, BATCH_ROWS))
            .collect::<Result<_, _>>()?;
        self.batch_rows_left = self.batches.first().map_or(0, |batch| batch.row_count);
        let agree = self.batches.iter().all(|batch| batch.row_count == self.batch_rows_left);
        if agree { Ok(()) } else { Err(inconsistent_columns()) }
    }

    /// Opens the next row group. Returns false at the end of the file.
    fn open_row_group(&mut self) -> Result<bool, ParquetError> {
        if self.next_row_group == self.file.num_row_groups() {
            return Ok(false);
        }
        let group = self.file.get_row_group(self.next_row_group)?;
        let columns = (0..self.primitives.len()).map(|leaf| group.get_column_reader(leaf));
        self.columns = columns.collect::<Result<_, _>>()?;
        self.next_row_group += 1;
        Ok(true)
    }
}

impl Iterator for Reader {
    type Item = Result<Vec<Value>, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.has_failed {
            return None;
        }
        self.row().inspect_err(|_| self.has_failed = true).transpose()
    }
}

fn inconsistent_columns() -> Error {
    Error::unreadable("its columns do not have the same rows")
}
