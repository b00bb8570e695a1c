//! Source nodes, which convert records to rows.

use std::sync::Arc;

use jiff::tz::TimeZone;
use ottla_registry::framing::{KEY_HEADER, VALUE_HEADER};
use ottla_streams_core::dsl::{Consumed, Stream, Table};
use ottla_streams_core::error::{Error, ErrorKind, Result};
use ottla_streams_core::extractor::{ConsumedRecord, TimestampExtractor};
use ottla_streams_core::functions::Nullable;
use ottla_streams_core::record::{Header, Headers};
use ottla_streams_core::serde::SerdeRef;
use ottla_streams_core::task::ProcessorContext;
use ottla_streams_core::value::Value;
use ottla_streams_core::windows::Window;

use super::flow::Flow;
use super::serdes::CodecSerde;
use super::shared_topic::{ConcatenatingSerde, select_columns};
use super::used_columns::UsedColumns;
use super::{TableUse, TopologyBuilder, split_key};
use crate::catalog::Source;
use crate::datum::{Datum, Row};
use crate::formats::codec::{CodecRef, Layout, codec};
use crate::formats::json_text::JsonCodec;
use crate::formats::{Format, FormatKind};
use crate::limits::QueryLimits;
use crate::processing_errors::{ErrorReporter, ProcessingError, RecordLocation, UNKNOWN};
use crate::row::RowValue;
use crate::stored::SourceRowSerde;
use crate::time::{self, Pattern};
use crate::types::{Column, ColumnRole, SqlType};

/// Converts a format error to a topology error.
pub(super) fn topology_error(error: &crate::error::Error) -> Error {
    Error::new(ErrorKind::Topology, error.message.clone())
}

fn pairs<'c>(columns: impl Iterator<Item = &'c Column>) -> Vec<(String, SqlType)> {
    columns.map(|column| (column.name.clone(), column.kind.clone())).collect()
}

/// Returns the name of the state store for an input table.
pub(super) fn store_name(source: &Source) -> String {
    format!("KsqlTopic-{}", source.name.replace(|c: char| !c.is_ascii_alphanumeric(), "_"))
}

impl TopologyBuilder<'_> {
    /// Creates a timestamp extractor for the column at index `index`, or for the record's timestamp
    /// if `None`. The key columns follow the `values` value columns.
    pub(super) fn timestamp_reader(
        &self,
        index: Option<usize>,
        values: usize,
        format: Option<&str>,
    ) -> TimestampReader {
        TimestampReader {
            index,
            values,
            // Patterns are validated when a stream is created. Patterns from earlier releases must
            // keep working.
            pattern: format.map(Pattern::unchecked),
            zone: self.zone.clone(),
            fails_on_invalid: self.fails_on_invalid_time,
            limits: self.limits.clone(),
            reporting: self.reporting.clone(),
        }
    }

    /// Builds a table from a source's topic. Unused columns are null.
    pub(super) fn source(
        &self,
        source: &Source,
        used: &UsedColumns,
        table_use: TableUse<'_>,
    ) -> Result<Table> {
        let rows = SourceRowSerde::shared(source.value().count(), source.row_columns().len());
        let store = self.table_store(store_name(source), source.format.window, rows, table_use)?;
        self.records(source, used)?.stream()?.to_table(Some(store), None)
    }

    /// Builds a stream of rows from a source's topic. Unused columns are null.
    pub(super) fn records(&self, source: &Source, used: &UsedColumns) -> Result<Flow> {
        let topic = &source.format.topic;
        let readers: Vec<_> = self
            .sources
            .iter()
            .map(Arc::as_ref)
            .filter(|reader| reader.format.topic == *topic)
            .collect();
        let mut stream = if readers.len() > 1 {
            self.shared_records(source, &readers)?
        } else {
            self.exclusive_records(source, used)?
        };
        if !source.has_key() {
            stream = stream.map(Arc::new(|_, value| Ok((None, value.cloned()))), None)?;
        }
        Ok(Flow::from_records(stream, RowConverter::new(source, used)))
    }

    /// Reads a topic that has a single source, decoding only the columns in use.
    fn exclusive_records(&self, source: &Source, used: &UsedColumns) -> Result<Stream> {
        let is_used = |(index, column): (usize, &Column)| {
            used.contains(index)
                || source.timestamp.as_ref().is_some_and(|time| time.name == column.name)
        };
        let columns = source.value().enumerate().map(is_used).collect();
        let values = CodecSerde::for_used_columns(self.value_codec(source)?, columns);
        self.streams.stream(&source.format.topic[..], self.consumed(source, &[source], values)?)
    }

    /// Reads a topic for all its `readers`, and selects the columns of one of them.
    fn shared_records(&self, source: &Source, readers: &[&Source]) -> Result<Stream> {
        let mut parts = Vec::new();
        for reader in readers {
            parts.push((CodecSerde::for_values(self.value_codec(reader)?), reader.value().count()));
        }
        let consumed = self.consumed(source, readers, Arc::new(ConcatenatingSerde { parts }))?;
        let stream = self.streams.stream(&source.format.topic[..], consumed)?;
        let earlier = readers.iter().take_while(|reader| reader.name != source.name);
        let start: usize = earlier.map(|reader| reader.value().count()).sum();
        select_columns(&stream, start..start + source.value().count())
    }

    /// Returns the options for a source's topic. `values` decodes the value columns for all its
    /// `readers`.
    fn consumed(&self, source: &Source, readers: &[&Source], values: SerdeRef) -> Result<Consumed> {
        let keyed = readers.iter().find(|reader| reader.has_key());
        let key_serde = match keyed {
            Some(keyed) => self.key_serde(keyed)?,
            None => <bytes::Bytes as ottla_streams_core::serde::Basic>::serde(),
        };
        let value_columns = || readers.iter().flat_map(|reader| reader.value());
        let column = source.timestamp.as_ref().and_then(|timestamp| {
            let mut columns = value_columns().chain(source.key());
            let index = columns.position(|column| column.name == timestamp.name)?;
            Some(self.timestamp_reader(
                Some(index),
                value_columns().count(),
                timestamp.format.as_deref(),
            ))
        });
        let clock =
            column.or_else(|| self.checks_timestamps.then(|| self.timestamp_reader(None, 0, None)));
        Ok(Consumed {
            key_serde: Some(key_serde),
            value_serde: Some(values),
            timestamp_extractor: clock.map(|clock| Arc::new(clock) as Arc<dyn TimestampExtractor>),
            offset_reset_policy: Some(self.resets.for_kind(source.kind)),
            ..Consumed::default()
        })
    }

    pub(super) fn value_codec(&self, source: &Source) -> Result<CodecRef> {
        let format = &source.format;
        let subject = format!("{}-value", format.topic);
        let layout = Layout {
            columns: &pairs(source.value()),
            is_unwrapped: format.is_value_unwrapped,
            subject: &subject,
        };
        self.codec(&format.value, &layout)
    }

    /// Creates a codec. In the `JSON` format, it reports each number whose fraction it drops.
    pub(super) fn codec(&self, format: &Format, layout: &Layout<'_>) -> Result<CodecRef> {
        let (FormatKind::Json, Some((query, reporter))) = (format.kind, self.reporting.clone())
        else {
            return codec(format, layout, &self.schemas).map_err(|error| topology_error(&error));
        };
        let subject = layout.subject.to_owned();
        let report = move |number: &str| {
            let message = format!(
                "The fraction of the number {number} in {subject} was dropped. Declare its column \
                 as DOUBLE or DECIMAL to keep it."
            );
            let query = query.clone();
            reporter(ProcessingError { query, message, location: None, raw_value: None });
        };
        let json = JsonCodec::new(layout.columns.to_vec(), layout.is_unwrapped);
        Ok(Arc::new(json.with_truncation_listener(Box::new(report))))
    }
}

/// Converts a deserialized record to a row by appending the columns that are not part of its value.
#[derive(Clone)]
pub(super) struct RowConverter {
    /// Number of value columns.
    values: usize,
    added: Vec<ExtraColumn>,
    /// Index of the first key column.
    first_key_index: usize,
}

/// A column that is not part of the record's value.
#[derive(Clone, Debug, PartialEq, Eq)]
enum ExtraColumn {
    /// All headers, or the last header with the given key.
    Header(Option<String>),
    Time,
    Partition,
    Offset,
    Key(usize),
    WindowStart,
    WindowEnd,
    /// A column that stays null, since nothing reads it.
    Unused,
}

impl RowConverter {
    /// Creates a converter that appends the non-value columns of [`Source::row_columns`].
    fn new(source: &Source, used: &UsedColumns) -> Self {
        let values = source.value().count();
        let mut added: Vec<_> = source
            .columns
            .iter()
            .filter_map(|column| match &column.role {
                ColumnRole::Header(key) => Some(ExtraColumn::Header(key.clone())),
                _ => None,
            })
            .collect();
        added.extend([ExtraColumn::Time, ExtraColumn::Partition, ExtraColumn::Offset]);
        let first_key_index = values + added.len();
        added.extend((0..source.key().count()).map(ExtraColumn::Key));
        if source.format.window.is_some() {
            added.extend([ExtraColumn::WindowStart, ExtraColumn::WindowEnd]);
        }
        for (index, column) in added.iter_mut().enumerate() {
            if !used.contains(values + index) {
                *column = ExtraColumn::Unused;
            }
        }
        Self { values, added, first_key_index }
    }

    /// Omits trailing unused columns.
    pub fn trim_unused_columns(&mut self) {
        let used = self.added.iter().rposition(|added| *added != ExtraColumn::Unused);
        self.added.truncate(used.map_or(0, |last| last + 1));
    }

    /// Returns the index of the first key column if only key and value columns are used, in which
    /// case the full row need not be built.
    pub fn key_only_index(&self) -> Option<usize> {
        let is_key =
            |added: &ExtraColumn| matches!(added, ExtraColumn::Unused | ExtraColumn::Key(_));
        self.added.iter().all(is_key).then_some(self.first_key_index)
    }

    /// Admits a source record, a row or a tombstone, into the query. Extends the value to a full row
    /// if `needs_full_row` is true.
    pub fn admit(
        &self,
        context: &ProcessorContext<'_>,
        key: Nullable<'_>,
        value: Option<Value>,
        timestamp: i64,
        headers: &Headers,
        needs_full_row: bool,
    ) -> Result<Option<Value>> {
        let value = match value {
            Some(value) if needs_full_row => {
                Some(self.fill(context, value, key, timestamp, headers)?)
            }
            value => value,
        };
        // Results have their own schema IDs but keep all other headers.
        headers.remove_all(&[KEY_HEADER, VALUE_HEADER]);
        Ok(value)
    }

    /// Extends a record's value to a full row.
    fn fill(
        &self,
        context: &ProcessorContext<'_>,
        mut value: Value,
        key: Nullable<'_>,
        timestamp: i64,
        headers: &Headers,
    ) -> Result<Value> {
        if !self.added.is_empty() {
            if value.get_mut::<RowValue>().is_none() {
                value = Value::new(value.take::<RowValue>()?);
            }
            if let Some(row) = value.get_mut::<RowValue>().map(RowValue::to_mut) {
                row.reserve(self.values + self.added.len() - row.len());
                row.resize(self.values, Datum::Null);
                self.extend(row, context, key, timestamp, headers);
            }
        }
        Ok(value)
    }

    /// Returns true if the column at an index belongs to the key.
    pub fn is_key(&self, index: usize) -> bool {
        let added = index.checked_sub(self.values).and_then(|index| self.added.get(index));
        matches!(added, Some(ExtraColumn::Key(_)))
    }

    /// Returns the row for a record with a null value. Only the key columns are populated.
    pub fn key_only_row(&self, key: Nullable<'_>) -> Row {
        let key = split_key(key).0;
        let mut row = vec![Datum::Null; self.values];
        row.extend(self.added.iter().map(|added| match added {
            ExtraColumn::Key(index) => key.get(*index).cloned().unwrap_or_default(),
            _ => Datum::Null,
        }));
        row
    }

    fn extend(
        &self,
        row: &mut Row,
        context: &ProcessorContext<'_>,
        key: Nullable<'_>,
        timestamp: i64,
        headers: &Headers,
    ) {
        let has = |predicate: &dyn Fn(&ExtraColumn) -> bool| self.added.iter().any(predicate);
        let headers = if has(&|added| matches!(added, ExtraColumn::Header(_))) {
            headers.to_vec()
        } else {
            Vec::new()
        };
        let index = if has(&|added| matches!(added, ExtraColumn::Partition | ExtraColumn::Offset)) {
            context.record_metadata()
        } else {
            None
        };
        let (key, window) = split_key(key);
        let end = |end: fn(Window) -> i64| {
            window.map_or(Datum::Null, |window| Datum::Bigint(end(window)))
        };
        row.extend(self.added.iter().map(|added| match added {
            ExtraColumn::Header(predicate) => header(&headers, predicate.as_deref()),
            ExtraColumn::Time => Datum::Bigint(timestamp),
            ExtraColumn::Partition => {
                Datum::Integer(index.as_ref().map_or(UNKNOWN, |index| index.partition))
            }
            ExtraColumn::Offset => Datum::Bigint(index.as_ref().map_or(-1, |index| index.offset)),
            ExtraColumn::Key(index) => key.get(*index).cloned().unwrap_or_default(),
            ExtraColumn::WindowStart => end(|window| window.start),
            ExtraColumn::WindowEnd => end(|window| window.end),
            ExtraColumn::Unused => Datum::Null,
        }));
    }
}

/// Returns all headers, or the value of the last header with the given key.
fn header(headers: &[Header], name: Option<&str>) -> Datum {
    let bytes = |value: &Option<bytes::Bytes>| value.clone().map_or(Datum::Null, Datum::Bytes);
    if let Some(name) = name {
        let found = headers.iter().rev().find(|(key, _)| key == name);
        return found.map_or(Datum::Null, |(_, value)| bytes(value));
    }
    Datum::array(headers.iter().map(|(key, value)| {
        Datum::Struct([("KEY".into(), Datum::string(key)), ("VALUE".into(), bytes(value))].into())
    }))
}

/// Extracts a timestamp from a column or from the record, and rejects timestamps that are too far
/// in the future.
#[derive(Clone)]
pub(super) struct TimestampReader {
    /// Index of the timestamp column, counting key columns after value columns. `None` uses the
    /// record's timestamp.
    index: Option<usize>,
    /// Number of value columns.
    values: usize,
    pattern: Option<std::result::Result<Pattern, String>>,
    zone: TimeZone,
    fails_on_invalid: bool,
    limits: Option<QueryLimits>,
    reporting: Option<(String, ErrorReporter)>,
}

impl TimestampReader {
    /// Reports a row that is dropped for an invalid timestamp. Fails if
    /// `ksql.timestamp.throw.on.invalid` is set.
    pub fn drop_row(&self, error: &str, location: Option<RecordLocation>) -> Result<()> {
        if let Some((query, reporter)) = &self.reporting {
            let at = location.as_ref().map_or_else(String::new, RecordLocation::describe);
            let message = format!("Failed to extract timestamp from row{at}: {error}");
            reporter(ProcessingError { query: query.clone(), message, location, raw_value: None });
        }
        if self.fails_on_invalid {
            Err(Error::new(
                ErrorKind::Streams,
                format!("Fatal user code error in TimestampExtractor callback for record: {error}"),
            ))
        } else {
            Ok(())
        }
    }

    /// Reads the timestamp column, in milliseconds since the Unix epoch.
    pub fn read(&self, values: &[Datum], key: &[Datum]) -> std::result::Result<i64, String> {
        let value = self.index.and_then(|index| match index.checked_sub(self.values) {
            Some(index) => key.get(index),
            None => values.get(index),
        });
        let time = match (value, &self.pattern) {
            (Some(Datum::String(text)), Some(pattern)) => {
                let pattern = pattern.as_ref().map_err(Clone::clone);
                pattern.and_then(|pattern| time::parse(pattern, text, &self.zone))
            }
            (value, _) => value
                .and_then(Datum::as_i64)
                .ok_or_else(|| "the column has no timestamp".to_owned()),
        }?;
        if time < 0 { Err(format!("the timestamp {time} is negative")) } else { Ok(time) }
    }

    /// Returns the timestamp of a consumed record.
    fn record_timestamp(&self, record: &ConsumedRecord) -> std::result::Result<i64, String> {
        match RowValue::columns(record.value.as_ref()).filter(|_| self.index.is_some()) {
            Some(row) => self.read(row, split_key(record.key.as_ref()).0),
            None if record.timestamp < 0 => Err("the record has no timestamp".to_owned()),
            None => Ok(record.timestamp),
        }
    }
}

impl TimestampExtractor for TimestampReader {
    fn extract(&self, record: &ConsumedRecord, _partition_time: i64) -> Result<i64> {
        // Drop a future-dated record here, because it would advance stream time for all windows.
        let limits = self.limits.as_ref();
        let rejection = |time| {
            limits.and_then(|query_limits| query_limits.timestamp_error(time, record.wall_clock))
        };
        let time =
            self.record_timestamp(record).and_then(|time| rejection(time).map_or(Ok(time), Err));
        time.or_else(|error| {
            let topic = Some(record.topic.to_string());
            let index = RecordLocation { topic, partition: UNKNOWN, offset: record.offset };
            self.drop_row(&error, Some(index)).map(|()| -1)
        })
    }
}
