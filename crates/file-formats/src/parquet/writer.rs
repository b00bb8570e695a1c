//! Writes rows to a Parquet file.

use std::mem;
use std::sync::Arc;

use parquet::basic::{Compression, GzipLevel, ZstdLevel};
use parquet::errors::ParquetError;
use parquet::file::metadata::KeyValue;
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;

use super::column::Column;
use super::schema::Schema;
use super::shred::shred;
use super::stored;
use super::summary::{LeafSummary, Summary};
use super::value::Value;
use crate::Error;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Codec {
    None,
    Snappy,
    Gzip,
    Zstd,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Options {
    pub codec: Codec,
    /// The in-memory size at which buffered rows are written as a row group.
    pub row_group_bytes: usize,
    /// Key-value metadata for the footer.
    pub metadata: Vec<(String, String)>,
}

impl Default for Options {
    fn default() -> Self {
        Self { codec: Codec::Snappy, row_group_bytes: 16 << 20, metadata: Vec::new() }
    }
}

/// A streaming writer. The file consists of all output of [`Writer::take`], followed by the output
/// of [`Writer::finish`].
#[derive(Debug)]
pub struct Writer {
    schema: Schema,
    file: SerializedFileWriter<Vec<u8>>,
    row_group_bytes: usize,
    /// The open row group, and its size in memory.
    columns: Vec<Column>,
    column_bytes: usize,
    row_count: u64,
    leaves: Vec<LeafSummary>,
}

impl Writer {
    /// Starts a file. Fails if [`Schema::check`] rejects the schema.
    pub fn new(schema: Schema, options: &Options) -> Result<Self, Error> {
        schema.check()?;
        let message = stored::message(&schema).map_err(Error::unwritable)?;
        let file = SerializedFileWriter::new(Vec::new(), message, Arc::new(properties(options)))
            .map_err(Error::unwritable)?;
        let mut leaves = Vec::new();
        for field in &schema.fields {
            field.for_each_leaf(&mut |leaf, primitive| {
                let is_repeated = file.schema_descr().column(leaves.len()).max_rep_level() > 0;
                leaves.push(LeafSummary::new(leaf.id, primitive, is_repeated));
            });
        }
        let columns = leaves.iter().map(|_| Column::default()).collect();
        let row_group_bytes = options.row_group_bytes;
        Ok(Self { schema, file, row_group_bytes, columns, column_bytes: 0, row_count: 0, leaves })
    }

    pub fn schema(&self) -> &Schema {
        &self.schema
    }

    /// Appends a row. After an [`Error::Row`], the file is unchanged. After any other error, it
    /// must be discarded.
    pub fn append(&mut self, row: &[Value]) -> Result<(), Error> {
        self.schema.check_row(row)?;
        self.column_bytes += shred(&self.schema.fields, row, &mut self.columns, &mut self.leaves);
        self.row_count += 1;
        if self.column_bytes >= self.row_group_bytes {
            self.end_row_group().map_err(Error::unwritable)?;
        }
        Ok(())
    }

    /// Returns the bytes completed since the last call.
    pub fn take(&mut self) -> Vec<u8> {
        mem::take(self.file.inner_mut())
    }

    pub fn leaf_count(&self) -> usize {
        self.leaves.len()
    }

    pub fn row_count(&self) -> u64 {
        self.row_count
    }

    /// Returns the size of the open row group plus the completed bytes that have not been taken.
    pub fn buffered_bytes(&self) -> usize {
        self.column_bytes + self.file.inner().len()
    }

    /// Returns the size of the completed row groups, whether or not they have been taken.
    pub fn written_bytes(&self) -> u64 {
        self.file.bytes_written() as u64
    }

    /// Finishes the file, and returns its remaining bytes and its statistics.
    pub fn finish(mut self) -> Result<(Vec<u8>, Summary), Error> {
        if self.column_bytes > 0 {
            self.end_row_group().map_err(Error::unwritable)?;
        }
        self.file.finish().map_err(Error::unwritable)?;
        let rest = self.take();
        let bytes = self.written_bytes();
        Ok((rest, Summary { row_count: self.row_count, bytes, leaves: self.leaves }))
    }

    fn end_row_group(&mut self) -> Result<(), ParquetError> {
        let mut group = self.file.next_row_group()?;
        for column in &mut self.columns {
            let mut writer = group.next_column()?.expect("the file has a column for each leaf");
            mem::take(column).write(writer.untyped())?;
            writer.close()?;
        }
        for (leaf, chunk) in self.leaves.iter_mut().zip(group.close()?.columns()) {
            leaf.bytes += chunk.compressed_size() as u64;
        }
        self.column_bytes = 0;
        Ok(self.file.flush()?)
    }
}

fn properties(options: &Options) -> WriterProperties {
    let compression = match options.codec {
        Codec::None => Compression::UNCOMPRESSED,
        Codec::Snappy => Compression::SNAPPY,
        Codec::Gzip => Compression::GZIP(GzipLevel::default()),
        Codec::Zstd => Compression::ZSTD(ZstdLevel::default()),
    };
    let metadata = options.metadata.iter().cloned().map(|(key, value)| KeyValue::new(key, value));
    WriterProperties::builder()
        .set_compression(compression)
        .set_key_value_metadata(Some(metadata.collect()))
        .build()
}
