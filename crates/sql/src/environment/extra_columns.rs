//! The columns of a source's rows that do not come from the record's value.

use ottla_streams_core::record::Header;
use ottla_streams_core::windows::Window;

use crate::catalog::Source;
use crate::datum::Datum;
use crate::types::ColumnRole;

/// A column that is not part of the record's value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ExtraColumn {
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

/// Everything in a record except its value.
pub(crate) struct RecordParts<'a> {
    pub key: &'a [Datum],
    pub window: Option<Window>,
    pub timestamp: i64,
    pub partition: i32,
    pub offset: i64,
    pub headers: &'a [Header],
}

impl ExtraColumn {
    /// Returns the columns that follow the value columns in [`Source::row_columns`].
    pub fn all(source: &Source) -> Vec<Self> {
        let headers = source.columns.iter().filter_map(|column| match &column.role {
            ColumnRole::Header(key) => Some(Self::Header(key.clone())),
            _ => None,
        });
        let mut columns: Vec<_> = headers.collect();
        columns.extend([Self::Time, Self::Partition, Self::Offset]);
        columns.extend((0..source.key().count()).map(Self::Key));
        if source.format.window.is_some() {
            columns.extend([Self::WindowStart, Self::WindowEnd]);
        }
        columns
    }

    /// Returns the column's value for a record.
    pub fn read(&self, record: &RecordParts<'_>) -> Datum {
        let window = record.window;
        match self {
            Self::Header(name) => header(record.headers, name.as_deref()),
            Self::Time => Datum::Bigint(record.timestamp),
            Self::Partition => Datum::Integer(record.partition),
            Self::Offset => Datum::Bigint(record.offset),
            Self::Key(index) => record.key.get(*index).cloned().unwrap_or_default(),
            Self::WindowStart => window.map_or(Datum::Null, |window| Datum::Bigint(window.start)),
            Self::WindowEnd => window.map_or(Datum::Null, |window| Datum::Bigint(window.end)),
            Self::Unused => Datum::Null,
        }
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
