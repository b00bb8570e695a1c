//! Source nodes, which convert records to rows.

use std::sync::Arc;

use jiff::tz::TimeZone;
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
use super::used::Used;
use super::{Builder, TableUse, key_of};
use crate::catalog::Source;
use crate::datum::{Datum, Row};
use crate::formats::codec::{CodecRef, Layout, codec};
use crate::limits::QueryLimits;
use crate::problems::{Problem, RecordPlace, Reporter, UNKNOWN};
use crate::row::RowValue;
use crate::stored::SourceRowSerde;
use crate::time::{self, Pattern};
use crate::types::{Column, ColumnRole, SqlType};

/// Converts a format error to a topology error.
pub(super) fn broken(error: &crate::error::Error) -> Error {
    Error::new(ErrorKind::Topology, error.message.clone())
}

fn pairs<'c>(columns: impl Iterator<Item = &'c Column>) -> Vec<(String, SqlType)> {
    columns.map(|column| (column.name.clone(), column.kind.clone())).collect()
}

/// Returns the name of the state store for an input table.
pub(super) fn store_name(source: &Source) -> String {
    format!("KsqlTopic-{}", source.name.replace(|c: char| !c.is_ascii_alphanumeric(), "_"))
}

impl Builder<'_> {
    /// Creates a timestamp extractor for the column at index `place`, or for the record's timestamp
    /// if `None`. The key columns follow the `values` value columns.
    pub(super) fn clock(&self, place: Option<usize>, values: usize, format: Option<&str>) -> Clock {
        Clock {
            place,
            values,
            // Patterns are validated when a stream is created. Patterns from earlier releases must
            // keep working.
            pattern: format.map(Pattern::unchecked),
            zone: self.zone.clone(),
            fails: self.fails_on_invalid_time,
            limits: self.limits.clone(),
            reports: self.reports.clone(),
        }
    }

    /// Builds a table from a source's topic. Unused columns are null.
    pub(super) fn source(
        &self,
        source: &Source,
        used: &Used,
        table_use: TableUse<'_>,
    ) -> Result<Table> {
        let rows = SourceRowSerde::shared(source.value().count(), source.row_columns().len());
        let store = self.table_store(store_name(source), source.format.window, rows, table_use)?;
        self.records(source, used)?.stream()?.to_table(Some(store), None)
    }

    /// Builds a stream of rows from a source's topic. Unused columns are null.
    pub(super) fn records(&self, source: &Source, used: &Used) -> Result<Flow> {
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
            self.own_records(source, used)?
        };
        if !source.has_key() {
            stream = stream.map(Arc::new(|_, value| Ok((None, value.cloned()))), None)?;
        }
        Ok(Flow::of_records(stream, ToRow::new(source, used)))
    }

    /// Reads a topic for its only source, and decodes only the columns that are used.
    fn own_records(&self, source: &Source, used: &Used) -> Result<Stream> {
        let is_used = |(place, column): (usize, &Column)| {
            used.contains(place)
                || source.timestamp.as_ref().is_some_and(|time| time.name == column.name)
        };
        let columns = source.value().enumerate().map(is_used).collect();
        let values = CodecSerde::of_used(self.value_codec(source)?, columns);
        self.streams.stream(&source.format.topic[..], self.consumed(source, &[source], values)?)
    }

    /// Reads a topic for all its `readers`, and selects the columns of one of them.
    fn shared_records(&self, source: &Source, readers: &[&Source]) -> Result<Stream> {
        let mut parts = Vec::new();
        for reader in readers {
            parts.push((CodecSerde::of_values(self.value_codec(reader)?), reader.value().count()));
        }
        let consumed = self.consumed(source, readers, Arc::new(ConcatenatingSerde { parts }))?;
        let stream = self.streams.stream(&source.format.topic[..], consumed)?;
        let earlier = readers.iter().take_while(|reader| reader.name != source.name);
        let start: usize = earlier.map(|reader| reader.value().count()).sum();
        select_columns(&stream, start..start + source.value().count())
    }

    /// Returns the options for the topic of a source. `values` decodes the value columns of all its `readers`.
    fn consumed(&self, source: &Source, readers: &[&Source], values: SerdeRef) -> Result<Consumed> {
        let keyed = readers.iter().find(|reader| reader.has_key());
        let key_serde = match keyed {
            Some(keyed) => self.key_serde(keyed)?,
            None => <bytes::Bytes as ottla_streams_core::serde::Basic>::serde(),
        };
        let value_columns = || readers.iter().flat_map(|reader| reader.value());
        let column = source.timestamp.as_ref().and_then(|timestamp| {
            let mut columns = value_columns().chain(source.key());
            let place = columns.position(|column| column.name == timestamp.name)?;
            Some(self.clock(Some(place), value_columns().count(), timestamp.format.as_deref()))
        });
        let clock = column.or_else(|| self.checks_times.then(|| self.clock(None, 0, None)));
        Ok(Consumed {
            key_serde: Some(key_serde),
            value_serde: Some(values),
            timestamp_extractor: clock.map(|clock| Arc::new(clock) as Arc<dyn TimestampExtractor>),
            offset_reset_policy: Some(self.resets.of(source.kind)),
            ..Consumed::default()
        })
    }

    pub(super) fn value_codec(&self, source: &Source) -> Result<CodecRef> {
        let format = &source.format;
        let subject = format!("{}-value", format.topic);
        let layout = Layout {
            columns: &pairs(source.value()),
            is_bare: format.has_bare_value,
            subject: &subject,
        };
        codec(&format.value, &layout, &self.schemas).map_err(|error| broken(&error))
    }
}

/// Converts a deserialized record to a row by appending the columns that are not part of its value.
#[derive(Clone)]
pub(super) struct ToRow {
    /// Number of value columns.
    values: usize,
    added: Vec<Added>,
    /// Index of the first key column.
    first_key_index: usize,
}

/// A column that is not part of the record's value.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Added {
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

impl ToRow {
    /// Creates a converter that appends the non-value columns of [`Source::row_columns`].
    fn new(source: &Source, used: &Used) -> Self {
        let values = source.value().count();
        let mut added: Vec<_> = source
            .columns
            .iter()
            .filter_map(|column| match &column.role {
                ColumnRole::Header(key) => Some(Added::Header(key.clone())),
                _ => None,
            })
            .collect();
        added.extend([Added::Time, Added::Partition, Added::Offset]);
        let first_key_index = values + added.len();
        added.extend((0..source.key().count()).map(Added::Key));
        if source.format.window.is_some() {
            added.extend([Added::WindowStart, Added::WindowEnd]);
        }
        for (place, column) in added.iter_mut().enumerate() {
            if !used.contains(values + place) {
                *column = Added::Unused;
            }
        }
        Self { values, added, first_key_index }
    }

    /// Omits trailing unused columns.
    pub fn shorten(&mut self) {
        let used = self.added.iter().rposition(|added| *added != Added::Unused);
        self.added.truncate(used.map_or(0, |last| last + 1));
    }

    /// Returns the index of the first key column if only key and value columns are used, in which
    /// case the full row need not be built.
    pub fn key_only_index(&self) -> Option<usize> {
        let is_key = |added: &Added| matches!(added, Added::Unused | Added::Key(_));
        self.added.iter().all(is_key).then_some(self.first_key_index)
    }

    /// Extends a record's value to a full row.
    pub fn fill(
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
            if let Some(row) = value.get_mut::<RowValue>().map(RowValue::list) {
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
        matches!(added, Some(Added::Key(_)))
    }

    /// Returns the row for a record with a null value. Only the key columns are populated.
    pub fn of_key(&self, key: Nullable<'_>) -> Row {
        let key = key_of(key).0;
        let mut row = vec![Datum::Null; self.values];
        row.extend(self.added.iter().map(|added| match added {
            Added::Key(place) => key.get(*place).cloned().unwrap_or_default(),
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
        let has = |wanted: &dyn Fn(&Added) -> bool| self.added.iter().any(wanted);
        let headers = if has(&|added| matches!(added, Added::Header(_))) {
            headers.to_vec()
        } else {
            Vec::new()
        };
        let place = if has(&|added| matches!(added, Added::Partition | Added::Offset)) {
            context.record_metadata()
        } else {
            None
        };
        let (key, window) = key_of(key);
        let end = |end: fn(Window) -> i64| {
            window.map_or(Datum::Null, |window| Datum::Bigint(end(window)))
        };
        row.extend(self.added.iter().map(|added| match added {
            Added::Header(wanted) => header(&headers, wanted.as_deref()),
            Added::Time => Datum::Bigint(timestamp),
            Added::Partition => {
                Datum::Integer(place.as_ref().map_or(UNKNOWN, |place| place.partition))
            }
            Added::Offset => Datum::Bigint(place.as_ref().map_or(-1, |place| place.offset)),
            Added::Key(place) => key.get(*place).cloned().unwrap_or_default(),
            Added::WindowStart => end(|window| window.start),
            Added::WindowEnd => end(|window| window.end),
            Added::Unused => Datum::Null,
        }));
    }
}

/// Returns all headers, or the value of the last header with the given key.
fn header(headers: &[Header], wanted: Option<&str>) -> Datum {
    let bytes = |value: &Option<bytes::Bytes>| value.clone().map_or(Datum::Null, Datum::Bytes);
    if let Some(wanted) = wanted {
        let found = headers.iter().rev().find(|(key, _)| key == wanted);
        return found.map_or(Datum::Null, |(_, value)| bytes(value));
    }
    Datum::array(headers.iter().map(|(key, value)| {
        Datum::Struct([("KEY".into(), Datum::text(key)), ("VALUE".into(), bytes(value))].into())
    }))
}

/// Extracts a timestamp from a column or from the record, and rejects timestamps that are too far
/// in the future.
#[derive(Clone)]
pub(super) struct Clock {
    /// Index of the timestamp column, counting key columns after value columns. `None` uses the
    /// record's timestamp.
    place: Option<usize>,
    /// Number of value columns.
    values: usize,
    pattern: Option<std::result::Result<Pattern, String>>,
    zone: TimeZone,
    fails: bool,
    limits: Option<QueryLimits>,
    reports: Option<(String, Reporter)>,
}

impl Clock {
    /// Reports a row that is dropped for an invalid timestamp. Fails if
    /// `ksql.timestamp.throw.on.invalid` is set.
    pub fn drop_row(&self, error: &str, place: Option<RecordPlace>) -> Result<()> {
        if let Some((query, reporter)) = &self.reports {
            let at = place.as_ref().map_or_else(String::new, RecordPlace::shown);
            let message = format!("Failed to extract timestamp from row{at}: {error}");
            reporter(Problem { query: query.clone(), message, place, unreadable: None });
        }
        if self.fails {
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
        let value = self.place.and_then(|place| match place.checked_sub(self.values) {
            Some(place) => key.get(place),
            None => values.get(place),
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
    fn time_of(&self, record: &ConsumedRecord) -> std::result::Result<i64, String> {
        match RowValue::of(record.value.as_ref()).filter(|_| self.place.is_some()) {
            Some(row) => self.read(row, key_of(record.key.as_ref()).0),
            None if record.timestamp < 0 => Err("the record has no timestamp".to_owned()),
            None => Ok(record.timestamp),
        }
    }
}

impl TimestampExtractor for Clock {
    fn extract(&self, record: &ConsumedRecord, _partition_time: i64) -> Result<i64> {
        // Drop a future-dated record here, because it would advance stream time for all windows.
        let limits = self.limits.as_ref();
        let refusal = |time| limits.and_then(|of| of.refusal_of_time(time, record.wall_clock));
        let time = self.time_of(record).and_then(|time| refusal(time).map_or(Ok(time), Err));
        time.or_else(|error| {
            let topic = Some(record.topic.to_string());
            let place = RecordPlace { topic, partition: UNKNOWN, offset: record.offset };
            self.drop_row(&error, Some(place)).map(|()| -1)
        })
    }
}
