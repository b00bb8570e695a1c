//! Source streams and tables, and their records.

use ottla_sim_support::SimRng;

use crate::case::Registry;
use crate::dialect::list;
use crate::random::Choices;
use crate::value::{Row, Type, Value};

/// The lowest timestamp. It is small enough for sums of timestamps to be exact as doubles.
pub(crate) const START_MS: i64 = 3_600_000;
pub(crate) const TIME_COLUMN: &str = "T";
const WINDOW_MS: i64 = 1000;
/// The number of different values in a column of a small source.
pub(crate) const COMMON_VALUES: u64 = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Stream,
    Table,
}

impl Kind {
    /// Returns the keyword for `CREATE` and `DROP`.
    pub fn name(self) -> &'static str {
        match self {
            Self::Stream => "STREAM",
            Self::Table => "TABLE",
        }
    }
}

/// The kind of window in a table's key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Window {
    /// A tumbling or hopping window, which its start identifies.
    Time,
    Session,
}

/// A stream or a table.
#[derive(Clone)]
pub struct Source {
    /// The name of the source and of its topic.
    pub name: String,
    pub kind: Kind,
    pub partitions: i32,
    pub window: Option<Window>,
    /// Whether the last value column, instead of the record's timestamp, has a row's time.
    pub has_time_column: bool,
    pub(crate) key: Vec<(&'static str, Type)>,
    pub(crate) values: Vec<(&'static str, Type)>,
    pub(crate) record_count: usize,
    /// The delay in the `WATERMARK` clause, which is a whole number of seconds.
    watermark_delay_ms: Option<i64>,
    key_count: u64,
    key_format: &'static str,
    value_format: &'static str,
    has_java_partitioner: bool,
    /// The number of partitions that get no random records.
    empty_partitions: i32,
    /// The value column that has the same value in most rows.
    hot_column: Option<usize>,
}

/// A record in a source's topic.
#[derive(Clone, Debug)]
pub struct Record {
    /// An index into the query's sources.
    pub source: usize,
    /// `None` if Java's default partitioner places the record.
    pub partition: Option<i32>,
    /// The row's time.
    pub timestamp: i64,
    pub key: Row,
    /// The start and end of the key's window.
    pub window: Option<(i64, i64)>,
    /// `None` for a tombstone.
    pub value: Option<Row>,
}

impl Source {
    pub(crate) fn new(rng: &SimRng, name: String, kind: Kind, registry: Registry) -> Self {
        let key = match rng.below(7) {
            0 | 1 if kind == Kind::Stream => Vec::new(),
            2 => vec![("ID", Type::Integer), ("TAG", Type::String)],
            3 => vec![("ID", Type::String)],
            4 => vec![("ID", Type::Bigint)],
            _ => vec![("ID", Type::Integer)],
        };
        let other = rng.pick(&[Type::Integer, Type::Double, Type::Decimal, Type::Boolean]);
        let values =
            vec![("A", Type::Integer), ("B", Type::Bigint), ("S", Type::String), ("X", other)];
        let format = || match registry {
            Registry::Available if rng.one_in(5) => rng.pick(&["AVRO", "AVRO", "JSON_SR"]),
            _ => rng.pick(&["JSON", "JSON", "DELIMITED"]),
        };
        let is_large = rng.one_in(16);
        let is_windowed = kind == Kind::Table && rng.one_in(8);
        Self {
            name,
            kind,
            partitions: rng.pick(&[1, 1, 2, 2, 3, 4]),
            window: is_windowed.then(|| rng.pick(&[Window::Time, Window::Session])),
            record_count: if is_large { 200 + rng.index(300) } else { 8 + rng.index(30) },
            key_count: if is_large { 300 } else { 3 + rng.below(8) },
            key_format: if key.len() < 2 && rng.one_in(2) { "KAFKA" } else { format() },
            value_format: format(),
            has_java_partitioner: rng.one_in(2),
            hot_column: (is_large || rng.one_in(4)).then(|| rng.index(values.len())),
            has_time_column: false,
            watermark_delay_ms: None,
            empty_partitions: 0,
            key,
            values,
        }
    }

    /// Adapts a stream to a query with event time.
    pub(crate) fn add_event_time(&mut self, rng: &SimRng, delay_ms: i64) {
        self.watermark_delay_ms = Some(delay_ms);
        // The watermark can only be predicted if each record's partition is known.
        self.has_java_partitioner = false;
        self.has_time_column = !rng.one_in(3);
        if self.has_time_column {
            self.values.push((TIME_COLUMN, rng.pick(&[Type::Bigint, Type::Timestamp])));
        }
        self.empty_partitions = i32::from(self.partitions > 1 && rng.one_in(6));
        if rng.one_in(25) {
            self.record_count = 0;
        }
    }

    /// Adds a timestamp as the last column. Most sources declare it as their time.
    pub(crate) fn for_views(mut self, rng: &SimRng) -> Self {
        self.values.push((TIME_COLUMN, Type::Timestamp));
        self.has_time_column = self.window.is_none() && !rng.one_in(3);
        self
    }

    /// Returns another source whose values start with a further integer, if the format names fields.
    pub fn evolved(&self) -> Option<Self> {
        let mut evolved = Self { name: format!("{}_EVOLVED", self.name), ..self.clone() };
        evolved.values.insert(0, ("ADDED", Type::Integer));
        (self.value_format != "DELIMITED").then_some(evolved)
    }

    /// Returns the statement that creates the source and its topic.
    pub fn create_statement(&self) -> String {
        let Self { name, partitions, key_format, value_format, .. } = self;
        let role = if self.kind == Kind::Table { "PRIMARY KEY" } else { "KEY" };
        let key = self.key.iter().map(|(name, kind)| format!("{name} {} {role}", kind.name()));
        let values = self.values.iter().map(|(name, kind)| format!("{name} {}", kind.name()));
        let watermark = self.watermark_delay_ms.map(|delay_ms| {
            let time = if self.has_time_column { TIME_COLUMN } else { "ROWTIME" };
            format!("WATERMARK FOR {time} AS {time} - INTERVAL '{}' SECOND", delay_ms / 1000)
        });
        let time = match self.window {
            None if self.has_time_column && watermark.is_none() => {
                format!(", TIMESTAMP='{TIME_COLUMN}'")
            }
            None => String::new(),
            Some(Window::Session) => ", WINDOW_TYPE='SESSION'".to_owned(),
            Some(Window::Time) => {
                format!(", WINDOW_TYPE='TUMBLING', WINDOW_SIZE='{WINDOW_MS} MILLISECONDS'")
            }
        };
        format!(
            "CREATE {} {name} ({}) WITH (KAFKA_TOPIC='{name}', PARTITIONS={partitions}, \
             KEY_FORMAT='{key_format}', VALUE_FORMAT='{value_format}'{time});",
            self.kind.name(),
            list(key.chain(values).chain(watermark)),
        )
    }

    /// Returns the key columns, any window bounds, and the value columns.
    pub(crate) fn columns(&self) -> Vec<(&'static str, Type)> {
        let mut columns = self.key.clone();
        if self.window.is_some() {
            columns.extend([("WINDOWSTART", Type::Bigint), ("WINDOWEND", Type::Bigint)]);
        }
        columns.extend(&self.values);
        columns
    }

    /// Returns the number of leading [`columns`](Self::columns) that form the key.
    pub(crate) fn key_width(&self) -> usize {
        match self.window {
            None => self.key.len(),
            Some(Window::Time) => self.key.len() + 1,
            Some(Window::Session) => self.key.len() + 2,
        }
    }

    /// Generates a record for this source, which has the index `source`.
    pub(crate) fn record(&self, rng: &SimRng, source: usize, timestamp: i64) -> Record {
        let counts = [self.key_count, 2];
        let mut key: Row =
            self.key.iter().zip(counts).map(|((_, kind), count)| kind.draw(rng, count)).collect();
        if rng.one_in(25) {
            key.fill(Value::Null);
        }
        let window = self.window.map(|window| {
            let start = START_MS + WINDOW_MS * rng.between(0, 2);
            let length = if window == Window::Time { WINDOW_MS } else { rng.pick(&[0, 300]) };
            (start, start + length)
        });
        let is_tombstone = rng.one_in(if self.kind == Kind::Table { 5 } else { 30 });
        let value = (!is_tombstone).then(|| self.value(rng, timestamp));
        Record { source, partition: self.partition(rng, &key), timestamp, key, window, value }
    }

    fn value(&self, rng: &SimRng, time: i64) -> Row {
        let draw = |(index, (name, kind)): (usize, &(&str, Type))| {
            if *name == TIME_COLUMN {
                time.into()
            } else if self.hot_column == Some(index) && !rng.one_in(5) {
                kind.draw(rng, 1)
            } else if rng.one_in(8) {
                Value::Null
            } else {
                kind.draw(rng, rng.pick(&[COMMON_VALUES, self.key_count]))
            }
        };
        self.values.iter().enumerate().map(draw).collect()
    }

    fn partition(&self, rng: &SimRng, key: &Row) -> Option<i32> {
        let has_key = key.iter().any(|value| *value != Value::Null);
        if has_key && self.has_java_partitioner {
            return None;
        }
        // The changes of a table's key are only ordered within one partition.
        let hash = match self.kind {
            Kind::Table => format!("{key:?}").bytes().map(i32::from).sum(),
            Kind::Stream => rng.below(12) as i32,
        };
        Some(hash % (self.partitions - self.empty_partitions))
    }
}
