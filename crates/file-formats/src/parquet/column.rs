//! Buffers a leaf column's levels and values, either for an unwritten row group or for a batch that
//! was read.

use std::collections::VecDeque;
use std::mem;

use bytes::Bytes;
use parquet::column::reader::{ColumnReader, ColumnReaderImpl};
use parquet::column::writer::{ColumnWriter, ColumnWriterImpl};
use parquet::data_type::{ByteArray, DataType};
use parquet::errors::ParquetError;

use super::schema::Primitive;
use super::stored::physical;
use super::value::Value;
use crate::Error;

/// Repetition and definition levels, as defined in the Dremel paper.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Levels {
    /// The nesting depth of the list that this value continues. Zero starts a new row.
    pub repetition: i16,
    /// The number of optional fields and lists on the path to the leaf that are neither null nor
    /// empty.
    pub definition: i16,
}

/// A leaf column being written. Only the vector for its physical type is used.
#[derive(Debug, Default)]
pub(super) struct Column {
    repetitions: Vec<i16>,
    definitions: Vec<i16>,
    booleans: Vec<bool>,
    ints: Vec<i32>,
    longs: Vec<i64>,
    floats: Vec<f32>,
    doubles: Vec<f64>,
    /// The concatenated byte strings, and the length of each.
    bytes: Vec<u8>,
    lengths: Vec<usize>,
}

impl Column {
    /// Appends a null or a validated value. Returns the number of bytes that it occupies.
    pub fn push(&mut self, primitive: Primitive, value: &Value, levels: Levels) -> usize {
        self.repetitions.push(levels.repetition);
        self.definitions.push(levels.definition);
        let value_bytes = match value {
            Value::Boolean(value) => push(&mut self.booleans, *value),
            Value::Int(value) => push(&mut self.ints, *value),
            Value::Long(value) => push(&mut self.longs, *value),
            Value::Float(value) => push(&mut self.floats, *value),
            Value::Double(value) => push(&mut self.doubles, *value),
            Value::String(text) => self.push_bytes(text.as_bytes()),
            Value::Bytes(bytes) => self.push_bytes(bytes),
            Value::Decimal(digits) => self.push_decimal(primitive, *digits),
            Value::Null | Value::Struct(_) | Value::List(_) | Value::Map(_) => 0,
        };
        size_of::<Levels>() + value_bytes
    }

    fn push_bytes(&mut self, bytes: &[u8]) -> usize {
        self.bytes.extend_from_slice(bytes);
        bytes.len() + push(&mut self.lengths, bytes.len())
    }

    fn push_decimal(&mut self, primitive: Primitive, digits: i128) -> usize {
        match physical(primitive) {
            (parquet::basic::Type::INT32, _) => push(&mut self.ints, digits as i32),
            (parquet::basic::Type::INT64, _) => push(&mut self.longs, digits as i64),
            (_, length) => {
                let bits = 129 - digits.leading_zeros().max(digits.leading_ones());
                let length = length.unwrap_or(bits.div_ceil(8)) as usize;
                self.push_bytes(&digits.to_be_bytes()[16 - length..])
            }
        }
    }

    pub fn write(mut self, writer: &mut ColumnWriter<'_>) -> Result<(), ParquetError> {
        let mut rest = Bytes::from(mem::take(&mut self.bytes));
        let strings = self.lengths.iter().map(|length| ByteArray::from(rest.split_to(*length)));
        match writer {
            ColumnWriter::BoolColumnWriter(writer) => self.write_values(writer, &self.booleans),
            ColumnWriter::Int32ColumnWriter(writer) => self.write_values(writer, &self.ints),
            ColumnWriter::Int64ColumnWriter(writer) => self.write_values(writer, &self.longs),
            ColumnWriter::FloatColumnWriter(writer) => self.write_values(writer, &self.floats),
            ColumnWriter::DoubleColumnWriter(writer) => self.write_values(writer, &self.doubles),
            ColumnWriter::ByteArrayColumnWriter(writer) => {
                self.write_values(writer, &strings.collect::<Vec<_>>())
            }
            ColumnWriter::FixedLenByteArrayColumnWriter(writer) => {
                self.write_values(writer, &strings.map(Into::into).collect::<Vec<_>>())
            }
            ColumnWriter::Int96ColumnWriter(_) => unreachable!("no type is stored as INT96"),
        }
    }

    fn write_values<T: DataType>(
        &self,
        writer: &mut ColumnWriterImpl<'_, T>,
        values: &[T::T],
    ) -> Result<(), ParquetError> {
        let leaf = writer.get_descriptor();
        let definitions = (leaf.max_def_level() > 0).then_some(self.definitions.as_slice());
        let repetitions = (leaf.max_rep_level() > 0).then_some(self.repetitions.as_slice());
        writer.write_batch(values, definitions, repetitions).map(drop)
    }
}

fn push<T>(values: &mut Vec<T>, value: T) -> usize {
    values.push(value);
    size_of::<T>()
}

/// A leaf column from a batch of complete rows. A null has levels but no value.
#[derive(Debug)]
pub(super) struct Batch {
    pub row_count: usize,
    pub levels: VecDeque<Levels>,
    pub values: VecDeque<Value>,
}

impl Batch {
    pub fn read(
        reader: &mut ColumnReader,
        primitive: Primitive,
        rows_max: usize,
    ) -> Result<Self, Error> {
        let is_decimal = matches!(primitive, Primitive::Decimal { .. });
        match reader {
            ColumnReader::BoolColumnReader(reader) => {
                read(reader, rows_max, |value| Some(Value::Boolean(value)))
            }
            ColumnReader::Int32ColumnReader(reader) => read(reader, rows_max, |value| {
                Some(if is_decimal { Value::Decimal(value.into()) } else { Value::Int(value) })
            }),
            ColumnReader::Int64ColumnReader(reader) => read(reader, rows_max, |value| {
                Some(if is_decimal { Value::Decimal(value.into()) } else { Value::Long(value) })
            }),
            ColumnReader::FloatColumnReader(reader) => {
                read(reader, rows_max, |value| Some(Value::Float(value)))
            }
            ColumnReader::DoubleColumnReader(reader) => {
                read(reader, rows_max, |value| Some(Value::Double(value)))
            }
            ColumnReader::ByteArrayColumnReader(reader) => {
                read(reader, rows_max, |value| decode_bytes(primitive, value.data()))
            }
            ColumnReader::FixedLenByteArrayColumnReader(reader) => {
                read(reader, rows_max, |value| decode_bytes(primitive, value.data()))
            }
            ColumnReader::Int96ColumnReader(_) => Err(Error::unreadable("INT96 is not supported")),
        }
    }
}

fn read<T: DataType>(
    reader: &mut ColumnReaderImpl<T>,
    rows_max: usize,
    convert: impl Fn(T::T) -> Option<Value>,
) -> Result<Batch, Error> {
    let mut definitions = Vec::new();
    let mut repetitions = Vec::new();
    let mut values = Vec::new();
    let (row_count, _, level_count) = reader
        .read_records(rows_max, Some(&mut definitions), Some(&mut repetitions), &mut values)
        .map_err(Error::unreadable)?;
    // Levels that can only be zero are not stored.
    let level = |levels: &[i16], index: usize| levels.get(index).copied().unwrap_or(0);
    let levels = (0..level_count)
        .map(|index| Levels {
            repetition: level(&repetitions, index),
            definition: level(&definitions, index),
        })
        .collect();
    let values = values
        .into_iter()
        .map(convert)
        .collect::<Option<_>>()
        .ok_or_else(|| Error::unreadable("a value is not of its column's type"))?;
    Ok(Batch { row_count, levels, values })
}

fn decode_bytes(primitive: Primitive, bytes: &[u8]) -> Option<Value> {
    match primitive {
        Primitive::String => Some(Value::String(str::from_utf8(bytes).ok()?.to_owned())),
        Primitive::Decimal { .. } => {
            let mut digits = [if *bytes.first()? < 0x80 { 0 } else { 0xff }; 16];
            digits[16_usize.checked_sub(bytes.len())?..].copy_from_slice(bytes);
            Some(Value::Decimal(i128::from_be_bytes(digits)))
        }
        _ => Some(Value::Bytes(bytes.to_vec())),
    }
}
