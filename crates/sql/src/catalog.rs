//! Streams, tables and types by name.

use std::collections::BTreeMap;
use std::sync::Arc;

use crate::formats::Format;
use crate::parser::NamedTypes;
use crate::parser::syntax::SourceKind;
use crate::types::{Column, ColumnRole, SqlType};

/// Kind of the windows that a source's keys belong to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyWindow {
    /// Sessions: the bytes hold both ends.
    Session,
    /// Hopping windows of a size in milliseconds.
    Hopping(i64),
    /// Tumbling windows of a size in milliseconds.
    Tumbling(i64),
}

impl KeyWindow {
    /// Name in upper case.
    pub fn name(self) -> &'static str {
        match self {
            Self::Session => "SESSION",
            Self::Hopping(_) => "HOPPING",
            Self::Tumbling(_) => "TUMBLING",
        }
    }
}

/// Column that holds the time of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimestampColumn {
    /// Name.
    pub name: String,
    /// Pattern of its texts.
    pub format: Option<String>,
}

/// Where the records of a source are, and how they are written.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicFormat {
    /// Topic.
    pub topic: String,
    /// Format of the keys.
    pub key: Format,
    /// Format of the values.
    pub value: Format,
    /// True if a single key column has no object around it.
    pub has_bare_key: bool,
    /// True if a single value column has no object around it.
    pub has_bare_value: bool,
    /// Windows that the keys belong to.
    pub window: Option<KeyWindow>,
}

/// A stream or a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    /// Name.
    pub name: String,
    /// Stream or table.
    pub kind: SourceKind,
    /// Columns, those of the key first.
    pub columns: Vec<Column>,
    /// Where the records are.
    pub format: TopicFormat,
    /// Column with the time of a record; none for that of the record itself.
    pub timestamp: Option<TimestampColumn>,
    /// True if it was created to be read only.
    pub is_read_only: bool,
    /// Query that writes it.
    pub query: Option<String>,
    /// Number of partitions.
    pub partitions: i32,
    /// Number of replicas.
    pub replicas: i16,
}

/// Columns that every row has besides its own.
pub const ROW_COLUMNS: [(&str, SqlType); 3] = [
    ("ROWTIME", SqlType::Bigint),
    ("ROWPARTITION", SqlType::Integer),
    ("ROWOFFSET", SqlType::Bigint),
];
/// Columns with the ends of a row's window.
pub const WINDOW_COLUMNS: [&str; 2] = ["WINDOWSTART", "WINDOWEND"];

/// True for names that no column may be given.
pub fn is_reserved(name: &str) -> bool {
    ROW_COLUMNS.iter().any(|(column, _)| *column == name) || WINDOW_COLUMNS.contains(&name)
}

impl Source {
    /// Columns of the key.
    pub fn key(&self) -> impl Iterator<Item = &Column> {
        self.columns.iter().filter(|column| column.role == ColumnRole::Key)
    }

    /// Returns true if the source has a key column.
    pub(crate) fn has_key(&self) -> bool {
        self.key().next().is_some()
    }

    /// Columns of the value.
    pub fn value(&self) -> impl Iterator<Item = &Column> {
        self.columns.iter().filter(|column| column.role == ColumnRole::Value)
    }

    /// Columns of a row within a query: the value's, the headers', those of every row, the key's, the window's.
    pub fn row_columns(&self) -> Vec<(String, SqlType)> {
        let pair = |column: &Column| (column.name.clone(), column.kind.clone());
        let headers =
            self.columns.iter().filter(|column| matches!(column.role, ColumnRole::Header(_)));
        let mut columns: Vec<_> = self.value().chain(headers).map(pair).collect();
        columns.extend(ROW_COLUMNS.iter().map(|(name, kind)| ((*name).to_owned(), kind.clone())));
        columns.extend(self.key().map(pair));
        if self.format.window.is_some() {
            columns.extend(WINDOW_COLUMNS.map(|name| (name.to_owned(), SqlType::Bigint)));
        }
        columns
    }
}

/// Everything that statements created.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    /// Streams and tables.
    pub sources: BTreeMap<String, Arc<Source>>,
    /// Types.
    pub types: NamedTypes,
}
