//! Decodes a source's records into batches.

use std::sync::Arc;

use bytes::Bytes;
use ottla_streams_core::record::RecordMetadata;
use ottla_streams_core::serde::SerdeRef;
use ottla_streams_core::task::InputRecord;
use ottla_streams_core::value::Value;
use ottla_streams_core::{Error, ErrorKind, Result};

use super::failure::{Failure, shortened};
use crate::batch::{Batch, ValueRef, Vector, write_key_value};
use crate::datum::Datum;
use crate::dropped_rows::DropReason;
use crate::environment::serdes::{CodecSerde, split_key, windowed};
use crate::environment::{
    DefaultTime, ExtraColumn, QueryEnvironment, RecordParts, TimestampReader,
};
use crate::expression::cast::convert_by;
use crate::formats::codec::CodecRef;
use crate::parser::syntax::SourceKind;
use crate::processing_errors::location_of;
use crate::processing_errors::{ProcessingError, RecordLocation};
use crate::row::RowValue;
use crate::row_error::UNREADABLE;
use crate::rules::Rules;
use crate::standard::plan::{Scan, SkippedTimes};
use crate::types::SqlType;

/// Converts the records of a stream or table to the rows of a [`Scan`].
///
/// A stream's rows have the weight 1. A table's rows are upserts with the weight 1, and tombstones
/// with the weight -1 and no value columns. Invalid records are reported and skipped.
///
/// If the query's rows can fail, a table has one more column. A record whose value is unreadable is
/// an upsert that has the cause in this column.
#[derive(Clone)]
pub(crate) struct SourceReader {
    scan: Scan,
    /// The type of each of the source's row columns, or `None` if the column is not needed.
    types: Vec<Option<SqlType>>,
    value_count: usize,
    /// The positions and types of the columns whose fields the query has in lowercase.
    renamed: Vec<(usize, SqlType)>,
    /// The needed columns that are not part of the value, with their indexes.
    extra_columns: Vec<(usize, ExtraColumn)>,
    /// For a table whose value repeats its primary key, the indexes of the needed columns in the key
    /// and in the value.
    repeated_keys: Vec<(usize, usize)>,
    reads_null_values: bool,
    /// `None` if the source has no key column.
    keys: Option<SerdeRef>,
    /// `None` if the source has no key column, or if its keys have windows.
    plain_key_codec: Option<CodecRef>,
    values: SerdeRef,
    value_codec: CodecRef,
    timestamps: TimestampReader,
    skipped_times: SkippedTimes,
    fails_rows: bool,
    /// The highest time read so far, or -1.
    highest_time: i64,
    environment: QueryEnvironment,
}

/// The result of reading a record.
enum Outcome {
    /// A row with this time.
    Row(i64),
    Skipped,
    Unreadable(Error),
}

impl SourceReader {
    pub fn new(scan: &Scan, fails_rows: bool, environment: &QueryEnvironment) -> Result<Self> {
        let skips_unused_columns = environment.skips_unused_columns || fails_rows;
        let environment = &QueryEnvironment { skips_unused_columns, ..environment.clone() };
        let source = &scan.source;
        let value_count = source.value().count();
        let timestamps = environment.column_timestamps(source);
        let timestamps = timestamps.unwrap_or_else(|| environment.timestamp_reader(None, 0, None));
        let time_column = timestamps.index.filter(|index| *index < value_count);
        let is_needed = |index: usize| scan.columns.contains(&index) || time_column == Some(index);
        let columns = source.row_columns().into_iter().enumerate();
        let types: Vec<_> =
            columns.map(|(index, (_, kind))| is_needed(index).then_some(kind)).collect();
        let extra_columns = (value_count..).zip(ExtraColumn::all(source));
        let value_codec = environment.value_codec(source)?;
        let used_values = (0..value_count).map(is_needed).collect();
        let key_codec = source.has_key().then(|| environment.key_codec(source)).transpose()?;
        let window = source.format.window;
        let renamed = scan.columns.iter().enumerate().filter_map(|(position, index)| {
            let kind = types.get(*index)?.as_ref().filter(|_| fails_rows)?;
            Some((position, source.shown_type(kind))).filter(|(_, shown)| shown != kind)
        });
        let keys = source.key().enumerate().filter(|_| source.rules.is_some());
        let repeated_keys = keys.filter_map(|(index, key)| {
            let position = source.value().position(|column| column.name == key.name)?;
            is_needed(position).then_some((index, position))
        });
        Ok(Self {
            scan: scan.clone(),
            repeated_keys: repeated_keys.collect(),
            renamed: renamed.collect(),
            reads_null_values: source.kind == SourceKind::Table || is_needed(types.len()),
            types,
            value_count,
            extra_columns: extra_columns.filter(|(index, _)| is_needed(*index)).collect(),
            keys: key_codec.clone().map(|codec| windowed(CodecSerde::for_keys(codec), window)),
            plain_key_codec: key_codec.filter(|_| window.is_none()),
            values: CodecSerde::for_used_columns(
                Arc::clone(&value_codec),
                used_values,
                None,
                environment,
            ),
            value_codec,
            timestamps,
            skipped_times: SkippedTimes::InvalidAndFuture,
            fails_rows,
            highest_time: -1,
            environment: environment.clone(),
        })
    }

    /// Keeps more rows than a ksqlDB statement does, unless a setting says what to do with them.
    pub fn with_skipped_times(self, skipped_times: SkippedTimes) -> Self {
        let has_setting = self.environment.fails_on_invalid_time
            || self.timestamps.index.is_none()
                && self.environment.default_time != DefaultTime::Checked;
        if has_setting { self } else { Self { skipped_times, ..self } }
    }

    /// Decodes records. `now` is the wall-clock time. The rows' origins are indexes into `records`.
    /// `fail` receives the failures that no later record can retract.
    pub fn read(
        &mut self,
        records: &[InputRecord],
        now: i64,
        fail: &mut dyn FnMut(Failure<'_>),
    ) -> Result<Batch> {
        let is_table = self.scan.source.kind == SourceKind::Table;
        let vector = |kind: &SqlType| Vector::with_capacity(kind, records.len());
        let mut vectors: Vec<_> = self.types.iter().map(|kind| kind.as_ref().map(vector)).collect();
        let mut weights = Vec::with_capacity(records.len());
        let mut times = Vec::with_capacity(records.len());
        let mut origins = Vec::with_capacity(records.len());
        let mut causes = Vector::new(&SqlType::String);
        for (origin, record) in (0..).zip(records) {
            let row = weights.len();
            let mut outcome = self.read_record(record, &mut vectors, row, now)?;
            if let Outcome::Unreadable(error) = &outcome {
                let cause = self.check_unreadable(record, error)?;
                resize(&mut vectors, row);
                let key = InputRecord { value: None, ..record.clone() };
                if is_table
                    && self.fails_rows
                    && let time @ Outcome::Row(_) =
                        self.read_record(&key, &mut vectors, row, now)?
                {
                    causes.resize(row);
                    causes.push(Datum::string(cause));
                    outcome = time;
                } else {
                    self.report_unreadable(record, error);
                    if self.fails_rows {
                        fail(Failure { is_logged: true, ..Failure::lasting(&cause) });
                    }
                }
            }
            let Outcome::Row(time) = outcome else {
                resize(&mut vectors, row);
                continue;
            };
            self.highest_time = self.highest_time.max(time);
            weights.push(if is_table && record.value.is_none() { -1 } else { 1 });
            times.push(time);
            origins.push(origin);
        }
        let vectors: Vec<_> = vectors.into_iter().map(|vector| vector.map(Arc::new)).collect();
        let has_value = |origin: &u32| records[*origin as usize].value.is_some();
        let column = |index: &usize| match vectors.get(*index) {
            Some(vector) => vector.clone().expect("every column of the scan is needed"),
            None => Arc::new(Vector::from_booleans(origins.iter().map(has_value))),
        };
        let mut columns: Vec<_> = self.scan.columns.iter().map(column).collect();
        for (position, kind) in &self.renamed {
            columns[*position] = Arc::new(with_renamed_fields(&columns[*position], kind));
        }
        if is_table && self.fails_rows {
            causes.resize(weights.len());
            columns.push(Arc::new(causes));
        }
        Ok(Batch { columns, weights, times, origins })
    }

    /// Appends a record to the vectors as row number `row`. If it does not become a row, the caller
    /// must remove what was appended.
    fn read_record(
        &self,
        record: &InputRecord,
        vectors: &mut [Option<Vector>],
        row: usize,
        now: i64,
    ) -> Result<Outcome> {
        let values = &mut vectors[..self.value_count];
        let borrowed_key = match (&self.plain_key_codec, &record.key) {
            (Some(codec), Some(bytes)) => codec.borrow_single_column(bytes),
            _ => None,
        };
        let keys = self.keys.as_ref().filter(|_| borrowed_key.is_none());
        let key = match self.deserialize(record, keys, values, row) {
            Ok(key) => key,
            Err(error) => return Ok(Outcome::Unreadable(error)),
        };
        let (key, window) = split_key(key.as_ref());
        let key_column = |index: usize| match borrowed_key {
            Some(value) if index == 0 => Some(value),
            _ => key.get(index).map(ValueRef::from),
        };
        let time_column = self.timestamps.index.filter(|_| record.value.is_some()).map(|index| {
            let value = match index.checked_sub(self.value_count) {
                Some(index) => key_column(index),
                None => values[index].as_ref().map(|vector| vector.value(row)),
            };
            value.unwrap_or(ValueRef::Null)
        });
        let row_time = if self.skipped_times == SkippedTimes::None {
            self.timestamps.any_time(time_column, record.timestamp)
        } else {
            let Some(time) = self.time(record, time_column, now)? else {
                return Ok(Outcome::Skipped);
            };
            Some(time)
        };
        let timestamp = row_time.filter(|time| *time >= 0).unwrap_or(record.timestamp.max(0));
        if record.value.is_none() && !self.reads_null_values {
            return Ok(Outcome::Skipped);
        }
        if self.scan.source.kind == SourceKind::Table
            && borrowed_key.is_none()
            && (key.is_empty() || self.scan.source.view.is_none() && matches!(key, [Datum::Null]))
        {
            self.environment.report_null_table_key(Some(locate(record)));
            return Ok(Outcome::Skipped);
        }
        for (index, position) in self.repeated_keys.iter().filter(|_| record.value.is_some()) {
            let vector = vectors[*position].as_mut().expect("the column is needed");
            if let Err(error) = match_key(vector, row, key_column(*index).unwrap_or(ValueRef::Null))
            {
                return Ok(Outcome::Unreadable(error));
            }
        }
        let InputRecord { partition, offset, ref headers, .. } = *record;
        let parts = RecordParts { key, window, timestamp, partition, offset, headers };
        for (index, column) in &self.extra_columns {
            if let Some(vector) = &mut vectors[*index] {
                match column {
                    ExtraColumn::Key(index) => {
                        vector.push_value(key_column(*index).unwrap_or(ValueRef::Null))
                    }
                    ExtraColumn::Time => vector.push(row_time.map_or(Datum::Null, Datum::Bigint)),
                    _ => vector.push(column.read(&parts)),
                }
            }
        }
        Ok(Outcome::Row(timestamp))
    }

    /// Appends a record's value columns to their vectors, and returns its key as read by `keys`.
    fn deserialize(
        &self,
        record: &InputRecord,
        keys: Option<&SerdeRef>,
        vectors: &mut [Option<Vector>],
        row: usize,
    ) -> Result<Option<Value>> {
        let read = |serde: &SerdeRef, bytes: &Bytes| {
            serde.deserialize_with_headers(&record.topic, &record.headers, bytes)
        };
        let key = match (keys, &record.key) {
            (Some(serde), Some(bytes)) => Some(read(serde, bytes)?),
            _ => None,
        };
        let Some(bytes) = &record.value else {
            resize(vectors, row + 1);
            return Ok(key);
        };
        if let [vector] = vectors
            && let Some(value) = self.value_codec.borrow_single_column(bytes)
        {
            if let Some(vector) = vector {
                vector.push_value(value);
            }
        } else if !self
            .value_codec
            .as_json()
            .is_some_and(|json| json.read_into(bytes, vectors, row))
        {
            let value = read(&self.values, bytes)?;
            let columns = value.cast::<RowValue>()?;
            for (index, vector) in vectors.iter_mut().enumerate() {
                if let Some(vector) = vector {
                    vector.push_value(columns.get(index).map_or(ValueRef::Null, ValueRef::from));
                }
            }
        }
        Ok(key)
    }

    /// Describes a record that cannot be deserialized. Fails if the query must not read past it.
    fn check_unreadable(&self, record: &InputRecord, error: &Error) -> Result<String> {
        // After a timeout, the record may be readable once the schema registry is available again.
        if error.kind() == ErrorKind::Timeout || self.environment.fails_on_unreadable {
            let message = format!("{UNREADABLE}{}: {}", locate(record).describe(), error.message());
            return Err(Error::new(ErrorKind::Streams, message).caused_by(error.clone()));
        }
        let InputRecord { topic, partition, offset, .. } = record;
        Ok(shortened(&format!(
            "{UNREADABLE} in topic {topic}, partition {partition}, at offset {offset}: {}",
            error.message()
        )))
    }

    fn report_unreadable(&self, record: &InputRecord, error: &Error) {
        if let Some((query, reporter)) = &self.environment.reporting {
            let value = record.value.clone();
            reporter(ProcessingError::unreadable(query, error.message(), locate(record), value));
        }
    }

    /// Returns a record's event time, or `None` if the record is skipped.
    fn time(
        &self,
        record: &InputRecord,
        column: Option<ValueRef<'_>>,
        now: i64,
    ) -> Result<Option<i64>> {
        let default_time = &self.environment.default_time;
        if self.timestamps.index.is_some() || matches!(default_time, DefaultTime::Checked) {
            let time = if self.skipped_times == SkippedTimes::Invalid {
                self.timestamps.valid_time(column, record.timestamp)
            } else {
                self.timestamps.record_time(column, record.timestamp, now)
            };
            return match time {
                Ok(time) => Ok(Some(time)),
                Err(error) => self.timestamps.drop_row(&error, Some(locate(record))).map(|()| None),
            };
        }
        let fail = |message: String| Err(Error::new(ErrorKind::Streams, message));
        match default_time {
            DefaultTime::Unknown(class) => fail(format!(
                "The class {class} of default.timestamp.extractor could not be found."
            )),
            DefaultTime::WallClock => Ok(Some(now)),
            _ if record.timestamp >= 0 => Ok(Some(record.timestamp)),
            DefaultTime::SkipInvalid => {
                let location = locate(record);
                let message =
                    format!("Skipped the record{}: it has no timestamp", location.describe());
                self.environment.report_dropped(
                    DropReason::InvalidTimestamp,
                    message,
                    Some(location),
                );
                Ok(None)
            }
            DefaultTime::PartitionTimeOnInvalid if self.highest_time >= 0 => {
                Ok(Some(self.highest_time))
            }
            _ => fail(format!(
                "Input record{} has invalid (negative) timestamp {}.",
                locate(record).describe(),
                record.timestamp
            )),
        }
    }
}

/// Returns a record's topic, partition and offset.
pub(super) fn metadata(record: &InputRecord) -> RecordMetadata {
    let topic = Some(Arc::clone(&record.topic));
    RecordMetadata { topic, partition: record.partition, offset: record.offset }
}

/// Returns a record's location for the processing log.
pub(super) fn locate(record: &InputRecord) -> RecordLocation {
    location_of(&metadata(record))
}

fn with_renamed_fields(values: &Vector, kind: &SqlType) -> Vector {
    let mut renamed = Vector::with_capacity(kind, values.len());
    for row in 0..values.len() {
        let value = convert_by(&values.get(row), kind, Rules::Postgresql);
        renamed.push(value.expect("the types differ only in the case of their fields"));
    }
    renamed
}

/// Gives the last row of a primary key's column the value in the record's key, if it has none. Fails if
/// it has another one, because two rows could then have the same primary key.
fn match_key(column: &mut Vector, row: usize, key: ValueRef<'_>) -> Result<()> {
    let bytes = |value| {
        let mut bytes = Vec::new();
        write_key_value(value, column.kind(), &mut bytes);
        bytes
    };
    if column.is_null(row) {
        column.resize(row);
        column.push_value(key);
    } else if bytes(column.value(row)) != bytes(key) {
        let message = "The primary key in the record's value differs from the record's key";
        return Err(Error::new(ErrorKind::Serialization, message));
    }
    Ok(())
}

fn resize(vectors: &mut [Option<Vector>], rows: usize) {
    for vector in vectors.iter_mut().flatten() {
        vector.resize(rows);
    }
}
