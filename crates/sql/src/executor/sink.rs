//! Encodes result rows as the records of a stream or table.

use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use ottla_registry::framing::{KEY_HEADER, VALUE_HEADER};
use ottla_streams_core::record::Header;
use ottla_streams_core::serde::SerdeRef;
use ottla_streams_core::task::InputRecord;
use ottla_streams_core::task::batch::OutputRecord;
use ottla_streams_core::value::Value;
use ottla_streams_core::windows::{Window, WindowedKey};
use ottla_streams_core::{Error, ErrorKind, Result};

use super::read_back::checked;
use super::source::{locate, metadata};
use crate::batch::{Batch, canonical};
use crate::catalog::Source;
use crate::datum::Row;
use crate::dropped_rows::DropReason;
use crate::environment::serdes::{CodecSerde, serialization_error, windowed};
use crate::environment::{QueryEnvironment, TimestampReader, has_nullable_value};
use crate::formats::FormatKind;
use crate::formats::codec::CodecRef;
use crate::limits::{RecordLimits, RecordOutline};
use crate::parser::syntax::SourceKind;
use crate::row::RowValue;
use crate::row_error::UNWRITABLE;
use crate::types::ColumnRole;

/// The size of the allocations that consecutive keys or values share.
const BUFFER_BYTES: usize = 32 * 1024;
/// A buffer with less free space is replaced.
const FREE_BYTES_MIN: usize = 1024;

/// Converts rows to records. Rows that cannot be written are reported and skipped.
///
/// A row with a negative weight is a tombstone. So is a table's row whose only value column is a
/// null that the format cannot write, because skipping it would leave the key's outdated row.
#[derive(Clone)]
pub(crate) struct SinkEncoder {
    is_table: bool,
    /// Whether the sink is a view whose key format can hold NULL.
    has_nullable_key: bool,
    key: ColumnWriter,
    value: ColumnWriter,
    /// The serde for windowed keys, and the columns with the window's start and end.
    window: Option<(SerdeRef, [usize; 2])>,
    only_null: OnlyNull,
    inherited_nulls: InheritedNulls,
    /// The reader and the column for the sink's `TIMESTAMP` property.
    timestamps: Option<(TimestampReader, usize)>,
    limits: RecordLimits,
    environment: QueryEnvironment,
}

/// The parts of a record that are null if they are null in the row's source record.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum InheritedNulls {
    None,
    Value,
    KeyAndValue,
}

/// A row's value if its only value column is null.
#[derive(Clone, Copy)]
enum OnlyNull {
    /// Whatever the codec writes. The `KAFKA` format fails.
    Serialized,
    NullValue,
    /// A null value that is reported, because standard queries skip such records in a stream.
    ReportedNullValue,
    /// An empty field in quotes, because the `DELIMITED` format cannot read an empty line.
    QuotedField,
}

impl SinkEncoder {
    /// Creates an encoder that takes the sink's key and value columns from these columns of a batch.
    /// For a windowed sink, the last two of `key` are the window's bounds.
    pub fn new(
        sink: &Source,
        mut key: Vec<usize>,
        values: Vec<usize>,
        environment: &QueryEnvironment,
    ) -> Result<Self> {
        let format = &sink.format;
        let is_table = sink.kind == SourceKind::Table;
        let key_codec = environment.sink_key_codec(sink)?;
        let window = format.window.map(|window| {
            let bounds = *key.last_chunk().expect("a windowed key ends with its bounds");
            key.truncate(key.len() - 2);
            (windowed(CodecSerde::for_keys(Arc::clone(&key_codec)), Some(window)), bounds)
        });
        let only_null = if format.value.kind == FormatKind::Delimited {
            OnlyNull::QuotedField
        } else if !is_table && has_nullable_value(sink) {
            OnlyNull::NullValue
        } else {
            OnlyNull::Serialized
        };
        let timestamps = environment.column_timestamps(sink).and_then(|reader| {
            let column = *values.iter().chain(&key).nth(reader.index?)?;
            Some((reader, column))
        });
        Ok(Self {
            is_table,
            has_nullable_key: sink.view.is_some() && !format.is_key_unwrapped,
            key: ColumnWriter::new(&format.topic, key_codec, key),
            value: ColumnWriter::new(&format.topic, environment.sink_value_codec(sink)?, values),
            window,
            only_null,
            inherited_nulls: InheritedNulls::None,
            timestamps,
            limits: environment
                .limits
                .as_ref()
                .map(|all| all.for_topic(&format.topic))
                .unwrap_or_default(),
            environment: environment.clone(),
        })
    }

    /// Passes on the nulls of source records, and writes a `DELIMITED` null without quotes, as
    /// ksqlDB's stateless queries do.
    pub fn with_inherited_nulls(self, inherited_nulls: InheritedNulls) -> Self {
        let only_null = match self.only_null {
            OnlyNull::QuotedField => OnlyNull::Serialized,
            other => other,
        };
        Self { inherited_nulls, only_null, ..self }
    }

    /// Reports the values that the sink's formats read back differently, as standard queries do.
    pub fn with_read_back(mut self, sink: &Source) -> Self {
        self.key.codec = checked(self.key.codec, sink, &ColumnRole::Key, &self.environment);
        self.value.codec = checked(self.value.codec, sink, &ColumnRole::Value, &self.environment);
        if matches!(self.only_null, OnlyNull::NullValue) {
            self.only_null = OnlyNull::ReportedNullValue;
        }
        if let Some((serde, _)) = &mut self.window {
            *serde =
                windowed(CodecSerde::for_keys(Arc::clone(&self.key.codec)), sink.format.window);
        }
        self
    }

    /// Writes 0 for -0 in keys, so that equal keys have the same bytes.
    pub fn with_canonical_key(mut self, sink: &Source) -> Self {
        self.key.is_canonical = sink.key().any(|column| column.kind.has_spellings());
        self
    }

    /// Calls `emit` with each row's index and record. `records` holds the rows' origins, if any.
    pub fn encode(
        &mut self,
        batch: &Batch,
        records: &[InputRecord],
        emit: &mut dyn FnMut(usize, OutputRecord) -> Result<()>,
    ) -> Result<()> {
        for row in 0..batch.len() {
            let source = batch.origin(row).and_then(|origin| records.get(origin as usize));
            match self.encode_row(batch, row, source) {
                Ok(Some(record)) => {
                    for _ in 1..batch.weights[row] {
                        emit(row, record.clone())?;
                    }
                    emit(row, record)?;
                }
                Ok(None) => {}
                Err(error) => {
                    let source = source.map(metadata);
                    if !self.environment.skips_unwritable(&self.key.topic, &error, source.as_ref())
                    {
                        // ksqlDB's message starts with these words.
                        let message = format!("Exception caught in process. {}", error.message());
                        return Err(Error::new(ErrorKind::Streams, message).caused_by(error));
                    }
                }
            }
        }
        Ok(())
    }

    /// Returns the record for a view's row, which is written at the time `now`. The inner error says
    /// why the row cannot be written, and is not reported.
    pub fn encode_checked(
        &mut self,
        batch: &Batch,
        row: usize,
        source: Option<&InputRecord>,
        now: i64,
    ) -> Result<std::result::Result<OutputRecord, String>> {
        if self.is_table && !self.has_key(batch, row, source) {
            return Ok(Err(self.rejection("the key is null, which its format cannot hold")));
        }
        let record = match self.encode_row(batch, row, source) {
            Ok(record) => record.expect("a view's row has no time column"),
            Err(error) if error.kind() == ErrorKind::Serialization => {
                return Ok(Err(self.rejection(error.message())));
            }
            Err(error) => return Err(error),
        };
        let parts = [record.key.as_deref(), record.value.as_deref()];
        let [key_bytes, value_bytes] = parts.map(|part| part.map(<[u8]>::len));
        let headers = &record.headers;
        let outline = RecordOutline { key_bytes, value_bytes, headers, timestamp: now, now };
        let content = || parts.map(Option::unwrap_or_default).concat();
        Ok(match self.limits.rejection(&outline, &content) {
            Some(cause) => Err(self.rejection(&cause)),
            None => Ok(OutputRecord { timestamp: now, ..record }),
        })
    }

    /// Returns the message for a row that cannot be written.
    pub fn rejection(&self, cause: &str) -> String {
        format!("{UNWRITABLE} to {}: {cause}", self.key.topic)
    }

    /// Returns a row's record, or `None` if the row is skipped.
    fn encode_row(
        &mut self,
        batch: &Batch,
        row: usize,
        source: Option<&InputRecord>,
    ) -> Result<Option<OutputRecord>> {
        let has_key = self.has_key(batch, row, source);
        let has_value = self.has_value(batch, row, source);
        if self.is_table && !has_key {
            if has_value {
                let source = source.map(metadata);
                self.environment.report_unwritten(
                    DropReason::NullKey,
                    &self.key.topic,
                    source.as_ref(),
                    "the key is null",
                );
            }
            return Ok(None);
        }
        let mut timestamp = batch.times[row];
        if has_value && let Some((reader, column)) = &self.timestamps {
            match reader.convert(batch.columns[*column].value(row)) {
                Ok(time) => timestamp = time,
                Err(error) => return reader.drop_row(&error, source.map(locate)).map(|()| None),
            }
        }
        let key = if has_key { Some(self.write_key(batch, row)?) } else { None };
        let value = match has_value.then(|| self.write_value(batch, row)).transpose() {
            Err(error)
                if self.is_table
                    && self.value.is_only_null(batch, row)
                    && self.environment.skips_unwritable(&self.key.topic, &error, None) =>
            {
                None
            }
            value => value?,
        };
        if !has_value && matches!(self.only_null, OnlyNull::ReportedNullValue) {
            let message = format!(
                "The only value column of {} is NULL, so the record has a null value, which queries \
                 can skip. Replace NULL in the query, or use a format that wraps the value, such as JSON.",
                self.key.topic
            );
            self.environment.report(message, source.map(locate));
        }
        let partition_by =
            self.window.as_ref().and_then(|(serde, _)| serde.partition_bytes(key.as_ref()?));
        let headers = source.map_or_else(Vec::new, result_headers);
        Ok(Some(OutputRecord { partition: None, partition_by, key, value, timestamp, headers }))
    }

    fn has_key(&self, batch: &Batch, row: usize, source: Option<&InputRecord>) -> bool {
        match source {
            _ if self.key.columns.is_empty() => false,
            Some(source) if self.inherited_nulls == InheritedNulls::KeyAndValue => {
                source.key.is_some()
            }
            _ if self.is_table && self.has_nullable_key => true,
            _ => !self.key.is_only_null(batch, row),
        }
    }

    fn has_value(&self, batch: &Batch, row: usize, source: Option<&InputRecord>) -> bool {
        let inherits_null = self.inherited_nulls != InheritedNulls::None
            && source.is_some_and(|source| source.value.is_none());
        let is_null = matches!(self.only_null, OnlyNull::NullValue | OnlyNull::ReportedNullValue)
            && self.value.is_only_null(batch, row);
        batch.weights[row] > 0 && !inherits_null && !is_null
    }

    fn write_key(&mut self, batch: &Batch, row: usize) -> Result<Bytes> {
        let Some((serde, bounds)) = &self.window else { return self.key.write(batch, row) };
        let get = |column: &usize| batch.columns[*column].get(row);
        let [Some(start), Some(end)] = bounds.map(|column| get(&column).as_i64()) else {
            return Err(serialization_error(&self.key.topic, "a window bound is null"));
        };
        let key = Value::new(self.key.columns.iter().map(get).collect::<RowValue>());
        serde.serialize(
            &self.key.topic,
            &Value::new(WindowedKey { key, window: Window { start, end } }),
        )
    }

    fn write_value(&mut self, batch: &Batch, row: usize) -> Result<Bytes> {
        if matches!(self.only_null, OnlyNull::QuotedField) && self.value.is_only_null(batch, row) {
            return Ok(Bytes::from_static(b"\"\""));
        }
        self.value.write(batch, row)
    }
}

/// Serializes some columns of a batch as a key or a value.
#[derive(Clone)]
struct ColumnWriter {
    topic: String,
    codec: CodecRef,
    columns: Vec<usize>,
    /// Whether equal values are written in the same way.
    is_canonical: bool,
    buffer: BytesMut,
    scratch: Row,
}

impl ColumnWriter {
    fn new(topic: &str, codec: CodecRef, columns: Vec<usize>) -> Self {
        Self {
            topic: topic.to_owned(),
            codec,
            columns,
            is_canonical: false,
            buffer: BytesMut::new(),
            scratch: Row::new(),
        }
    }

    /// Returns true if there is one column, and it is null.
    fn is_only_null(&self, batch: &Batch, row: usize) -> bool {
        self.columns.len() == 1 && batch.has_null(row, &self.columns)
    }

    fn write(&mut self, batch: &Batch, row: usize) -> Result<Bytes> {
        if self.is_canonical {
            let columns = self.columns.iter().map(|column| &batch.columns[*column]);
            let values: Row = columns.map(|all| canonical(&all.get(row), all.kind())).collect();
            return self
                .codec
                .write(&values)
                .map_err(|error| serialization_error(&self.topic, &error));
        }
        // A failed write may have left a part of its row.
        self.buffer.clear();
        if self.buffer.capacity() < FREE_BYTES_MIN {
            self.buffer = BytesMut::with_capacity(BUFFER_BYTES);
        }
        let values = self.columns.iter().map(|column| batch.columns[*column].value(row));
        if let Some(json) = self.codec.as_json() {
            json.write_values(values, &mut self.buffer);
        } else if !matches!(self.columns[..], [only]
            if self.codec.write_single_column(batch.columns[only].value(row), &mut self.buffer))
        {
            self.scratch.clear();
            self.scratch.extend(values.map(|value| value.to_datum()));
            let to_error = |error: String| serialization_error(&self.topic, &error);
            if !self.codec.write_into(&self.scratch, &mut self.buffer).map_err(to_error)? {
                return self.codec.write(&self.scratch).map_err(to_error);
            }
        }
        Ok(self.buffer.split().freeze())
    }
}

/// Returns a source record's headers, except for its schema IDs. Results have their own.
fn result_headers(source: &InputRecord) -> Vec<Header> {
    let is_kept = |(name, _): &&Header| name != KEY_HEADER && name != VALUE_HEADER;
    source.headers.iter().filter(is_kept).cloned().collect()
}
