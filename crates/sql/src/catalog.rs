//! The catalog of streams, tables, views and custom types.

mod indexes;
mod views;

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use crate::formats::Format;
use crate::names::{are_similar, shown};
use crate::parser::syntax::{ColumnRule, SourceKind};
use crate::parser::{CustomTypes, Relations};
use crate::types::{Column, ColumnRole, SqlType};
pub use indexes::Index;
pub use views::{MaterializedView, PlainView, ViewKey};

/// Window type of a source with windowed keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "type", content = "size", rename_all = "UPPERCASE")]
pub enum KeyWindow {
    /// Session windows. The serialized key includes the window's start and end.
    Session,
    /// Hopping windows, with the window size in milliseconds.
    Hopping(i64),
    /// Tumbling windows, with the window size in milliseconds.
    Tumbling(i64),
}

impl KeyWindow {
    /// Returns the name of the window type in uppercase.
    pub fn name(self) -> &'static str {
        match self {
            Self::Session => "SESSION",
            Self::Hopping(_) => "HOPPING",
            Self::Tumbling(_) => "TUMBLING",
        }
    }
}

/// The column that supplies a record's timestamp.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TimestampColumn {
    /// Column name.
    pub name: String,
    /// Date and time pattern, if the column is a string.
    pub format: Option<String>,
}

/// A source's topic and serialization formats.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TopicFormat {
    /// Topic name.
    pub topic: String,
    /// Key format.
    pub key: Format,
    /// Value format.
    pub value: Format,
    /// Whether a single key column is unwrapped, that is, serialized without an enclosing object.
    pub is_key_unwrapped: bool,
    /// Whether a single value column is unwrapped.
    pub is_value_unwrapped: bool,
    /// Window type, or `None` if the keys are not windowed.
    pub window: Option<KeyWindow>,
}

/// A stream, a table or a materialized view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Source {
    /// Name of the stream or table.
    pub name: String,
    /// Stream or table.
    pub kind: SourceKind,
    /// All columns, key columns first.
    pub columns: Vec<Column>,
    /// Topic and serialization formats.
    pub format: TopicFormat,
    /// Timestamp column, or `None` to use the record's timestamp.
    pub timestamp: Option<TimestampColumn>,
    /// The delay in a stream's `WATERMARK` clause.
    pub watermark_delay_ms: Option<i64>,
    /// Present for a materialized view. Its value has all selected columns, so a key column that
    /// is selected occurs twice in `columns`.
    pub view: Option<MaterializedView>,
    /// Present for a table that `CREATE TABLE` without `WITH` has created, with a rule for each value
    /// column. It owns its topic, and its columns are laid out as those of a view.
    pub rules: Option<Vec<ColumnRule>>,
    /// Whether PostgreSQL's language has named the columns. Otherwise, it shows uppercase names in
    /// lowercase.
    pub has_exact_names: bool,
    /// Whether only its own query can write to the source, as for `CREATE SOURCE` and for views.
    pub is_read_only: bool,
    /// ID of the query that populates the source, if any.
    pub query: Option<String>,
    /// Number of partitions.
    pub partitions: i32,
    /// Replication factor.
    pub replicas: i16,
}

/// Pseudocolumns, which every row has in addition to its declared columns.
pub const ROW_COLUMNS: [(&str, SqlType); 3] = [
    ("ROWTIME", SqlType::Bigint),
    ("ROWPARTITION", SqlType::Integer),
    ("ROWOFFSET", SqlType::Bigint),
];
/// Columns that hold the bounds of a row's window.
pub const WINDOW_COLUMNS: [&str; 2] = ["WINDOWSTART", "WINDOWEND"];

/// Returns true if `name` is a reserved column name.
pub fn is_reserved(name: &str) -> bool {
    ROW_COLUMNS.iter().any(|(column, _)| *column == name) || WINDOW_COLUMNS.contains(&name)
}

impl Source {
    /// Returns the lowercase name of the source's type for messages.
    pub fn type_name(&self) -> &'static str {
        if self.view.is_some() { "materialized view" } else { self.kind.name() }
    }

    /// Returns true if the value has every column that queries can read.
    pub fn has_whole_values(&self) -> bool {
        self.view.is_some() || self.rules.is_some()
    }

    /// Returns true if dropping the source deletes its topic.
    pub fn owns_topic(&self) -> bool {
        self.rules.is_some() || self.view.as_ref().is_some_and(|view| view.owns_topic)
    }

    /// Returns the name that PostgreSQL's language has for a column or a pseudocolumn.
    pub fn shown_name(&self, name: &str) -> String {
        let has_column = |name: &str| self.columns.iter().any(|column| column.name == name);
        let lowercase = shown(name);
        let is_exact = self.has_exact_names && has_column(name) || has_column(&lowercase);
        if is_exact { name.to_owned() } else { lowercase }
    }

    /// Returns the type that PostgreSQL's language has for a column of this type.
    pub fn shown_type(&self, kind: &SqlType) -> SqlType {
        let kind = kind.with_microseconds();
        if self.has_exact_names { kind } else { kind.with_shown_fields() }
    }

    /// Returns the source with PostgreSQL's types for ksqlDB's times, which read the same records.
    pub(crate) fn with_microseconds(&self) -> Self {
        let mut source = self.clone();
        source.columns.iter_mut().for_each(|column| column.kind = column.kind.with_microseconds());
        source
    }

    /// Returns the columns that queries can read, in the order of `SELECT *`.
    pub fn visible_columns(&self) -> impl Iterator<Item = &Column> + Clone {
        self.columns
            .iter()
            .filter(|column| !self.has_whole_values() || column.role != ColumnRole::Key)
    }

    /// Returns the key columns.
    pub fn key(&self) -> impl Iterator<Item = &Column> {
        self.columns.iter().filter(|column| column.role == ColumnRole::Key)
    }

    /// Returns true if the source has a key column.
    pub(crate) fn has_key(&self) -> bool {
        self.key().next().is_some()
    }

    /// Returns the value columns.
    pub fn value(&self) -> impl Iterator<Item = &Column> {
        self.columns.iter().filter(|column| column.role == ColumnRole::Value)
    }

    /// Returns the index of the first key column in [`row_columns`](Self::row_columns).
    pub(crate) fn first_key_index(&self) -> usize {
        self.columns.len() - self.key().count() + ROW_COLUMNS.len()
    }

    /// Returns the columns of a row inside a query, in this order: value columns, header columns,
    /// pseudocolumns, key columns and window bounds.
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

/// The streams, tables, views and types that statements have created.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    /// Streams, tables and materialized views.
    pub sources: BTreeMap<String, Arc<Source>>,
    /// The views that are not materialized. No source has the same name as one of them.
    pub plain_views: BTreeMap<String, Arc<PlainView>>,
    /// The indexes of materialized views.
    pub indexes: BTreeMap<String, Index>,
    /// Custom types.
    pub types: CustomTypes,
}

impl Relations for Catalog {
    fn similar(&self, name: &str) -> Vec<String> {
        let names = self.sources.keys().chain(self.plain_views.keys());
        names.filter(|other| are_similar(name, other)).cloned().collect()
    }

    fn is_postgresql_table(&self, name: &str) -> bool {
        self.sources.get(name).is_some_and(|source| source.rules.is_some())
    }
}
