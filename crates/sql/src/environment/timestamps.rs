//! Determines the event time of rows.

use ottla_streams_core::error::{Error, ErrorKind, Result};
use ottla_streams_core::extractor::{ConsumedRecord, TimestampExtractor};

use super::QueryEnvironment;
use super::serdes::split_key;
use crate::batch::ValueRef;
use crate::catalog::Source;
use crate::datum::Datum;
use crate::dropped_rows::DropReason;
use crate::processing_errors::{RecordLocation, UNKNOWN};
use crate::row::RowValue;
use crate::time::{self, Pattern};

/// A timestamp in milliseconds since the Unix epoch, or the reason why a row has none.
type Extracted = std::result::Result<i64, String>;

/// The time that `default.timestamp.extractor` selects for sources without a timestamp column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum DefaultTime {
    /// The record's timestamp. A record is reported if its timestamp is missing or too far ahead.
    Checked,
    FailOnInvalid,
    SkipInvalid,
    PartitionTimeOnInvalid,
    WallClock,
    /// A class that does not exist.
    Unknown(String),
}

impl DefaultTime {
    /// Looks up an extractor by its Java class name.
    pub fn from_class(class: &str) -> Self {
        match class.strip_prefix("org.apache.kafka.streams.processor.") {
            Some("FailOnInvalidTimestamp") => Self::FailOnInvalid,
            Some("LogAndSkipOnInvalidTimestamp") => Self::SkipInvalid,
            Some("UsePartitionTimeOnInvalidTimestamp") => Self::PartitionTimeOnInvalid,
            Some("WallclockTimestampExtractor") => Self::WallClock,
            _ => Self::Unknown(class.to_owned()),
        }
    }
}

impl QueryEnvironment {
    /// Returns the reader for the timestamp column of a stream or table, if it has one.
    pub fn column_timestamps(&self, source: &Source) -> Option<TimestampReader> {
        let timestamp = source.timestamp.as_ref()?;
        let mut columns = source.value().chain(source.key());
        let index = columns.position(|column| column.name == timestamp.name)?;
        Some(self.timestamp_reader(
            Some(index),
            source.value().count(),
            timestamp.format.as_deref(),
        ))
    }

    /// Creates a reader for the column at `index`, or for the record's timestamp if `None`. The key
    /// columns follow the `values` value columns.
    pub fn timestamp_reader(
        &self,
        index: Option<usize>,
        values: usize,
        format: Option<&str>,
    ) -> TimestampReader {
        // Patterns are validated when a stream is created. Patterns from earlier releases must keep
        // working.
        let pattern = format.map(Pattern::unchecked);
        TimestampReader { index, values, pattern, environment: self.clone() }
    }
}

/// Extracts a timestamp from a column or from the record, and rejects timestamps that are too far
/// in the future.
#[derive(Clone)]
pub(crate) struct TimestampReader {
    /// Index of the timestamp column, counting key columns after value columns. `None` uses the
    /// record's timestamp.
    pub index: Option<usize>,
    /// Number of value columns.
    values: usize,
    pattern: Option<std::result::Result<Pattern, String>>,
    environment: QueryEnvironment,
}

impl TimestampReader {
    /// Reads the timestamp column of a row.
    pub fn read(&self, values: &[Datum], key: &[Datum]) -> Extracted {
        self.convert(self.column(values, key))
    }

    /// Converts a value of the timestamp column.
    #[inline]
    pub fn convert(&self, value: ValueRef<'_>) -> Extracted {
        let time = self.parse(value)?;
        if time < 0 { Err(format!("the timestamp {time} is negative")) } else { Ok(time) }
    }

    #[inline]
    fn parse(&self, value: ValueRef<'_>) -> Extracted {
        match (value, &self.pattern) {
            (ValueRef::Integer(kind, time), _) => Ok(kind.to_ms(time)),
            (ValueRef::String(text), Some(pattern)) => {
                time::parse(pattern.as_ref()?, text, &self.environment.zone)
            }
            _ => Err("the column has no timestamp".to_owned()),
        }
    }

    /// Returns the time of a source record if it has one, even a time before the epoch.
    #[inline]
    pub fn any_time(&self, column: Option<ValueRef<'_>>, timestamp: i64) -> Option<i64> {
        match column {
            Some(value) => self.parse(value).ok(),
            None => (timestamp >= 0).then_some(timestamp),
        }
    }

    /// Like [`record_time`](Self::record_time), but accepts any time in the future.
    #[inline]
    pub fn valid_time(&self, column: Option<ValueRef<'_>>, timestamp: i64) -> Extracted {
        match column {
            Some(value) => self.convert(value),
            None if timestamp < 0 => Err("the record has no timestamp".to_owned()),
            None => Ok(timestamp),
        }
    }

    /// Returns the time of a source record. `column` is `None` if the record has no value or the
    /// source has no timestamp column.
    #[inline]
    pub fn record_time(&self, column: Option<ValueRef<'_>>, timestamp: i64, now: i64) -> Extracted {
        let time = self.valid_time(column, timestamp)?;
        // Drop a future-dated record here, because it would advance stream time for all windows.
        let limits = self.environment.limits.as_ref();
        limits.and_then(|limits| limits.timestamp_error(time, now)).map_or(Ok(time), Err)
    }

    /// Reports a row that is dropped for an invalid timestamp. Fails if
    /// `ksql.timestamp.throw.on.invalid` is set.
    pub fn drop_row(&self, error: &str, location: Option<RecordLocation>) -> Result<()> {
        let at = location.as_ref().map_or_else(String::new, RecordLocation::describe);
        let message = format!("Failed to extract timestamp from row{at}: {error}");
        if self.environment.fails_on_invalid_time {
            self.environment.report(message, location);
            let message =
                format!("Fatal user code error in TimestampExtractor callback for record: {error}");
            return Err(Error::new(ErrorKind::Streams, message));
        }
        self.environment.report_dropped(DropReason::InvalidTimestamp, message, location);
        Ok(())
    }

    fn column<'a>(&self, values: &'a [Datum], key: &'a [Datum]) -> ValueRef<'a> {
        let value = self.index.and_then(|index| match index.checked_sub(self.values) {
            Some(index) => key.get(index),
            None => values.get(index),
        });
        value.map_or(ValueRef::Null, ValueRef::from)
    }
}

impl TimestampExtractor for TimestampReader {
    fn extract(&self, record: &ConsumedRecord, _partition_time: i64) -> Result<i64> {
        let row = RowValue::columns(record.value.as_ref()).filter(|_| self.index.is_some());
        let column = row.map(|row| self.column(row, split_key(record.key.as_ref()).0));
        self.record_time(column, record.timestamp, record.wall_clock).or_else(|error| {
            let topic = Some(record.topic.to_string());
            let location = RecordLocation { topic, partition: UNKNOWN, offset: record.offset };
            self.drop_row(&error, Some(location)).map(|()| -1)
        })
    }
}
