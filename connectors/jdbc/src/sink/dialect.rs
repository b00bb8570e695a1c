//! The database-specific behavior that the sink needs.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::{Schema, Value};

use super::config::SinkConfig;
use super::fields::SinkColumn;
use super::keys::PendingKey;
use crate::precision::Precision;
use crate::{DatabaseError, Dialect, Quotes, TableName};

/// A database's types, statements and catalog queries.
pub trait SinkDialect: Dialect {
    /// Whether DDL is transactional. If not, creating or altering a table commits the rows written
    /// so far.
    const HAS_TRANSACTIONAL_DDL: bool;
    /// Statement that checks deferred constraints immediately, if the database supports them.
    const CHECK_CONSTRAINTS: Option<&'static str>;

    /// Whether two column names that differ only in case are the same name.
    const IGNORES_COLUMN_CASE: bool;

    /// Whether an upsert finds its row by any unique index, instead of the index that it names.
    const UPSERTS_BY_ANY_INDEX: bool;
    /// Statement that ends [`lock_key_sql`](Self::lock_key_sql), unless the transaction's end does.
    const UNLOCK_KEY: Option<&'static str>;

    /// Resolves a dotted name to the name that the database stores. `folds_case` treats it as
    /// unquoted.
    fn table(full: &str, folds_case: bool) -> TableName;

    /// Returns an identifier as the database stores it.
    fn stored_name(name: &str, folds_case: bool) -> String;

    /// Returns the SQL type that Debezium's sink gives a new column, if it has its own.
    fn debezium_type_of(column: &SinkColumn) -> Option<String>;

    /// Returns the SQL type for a new column. `all` lists every column of the table.
    fn type_of(&self, column: &SinkColumn, all: &[SinkColumn]) -> Option<String>;

    /// Returns the SQL default for a new column of type `kind`; `None` represents null.
    fn default_of(
        value: &Value,
        schema: &Schema,
        kind: &str,
    ) -> Result<Option<String>, ConnectError>;

    /// Returns the kind of time values that a column of this type stores.
    fn times_of(kind: &str) -> ColumnTimes;

    /// Converts a value to a [`Run`] parameter for a column of type `kind`; `None` represents null.
    /// Times without an offset are in UTC, regardless of the session's time zone.
    fn parameter(
        value: &Value,
        schema: &Schema,
        kind: &str,
    ) -> Result<Option<String>, ConnectError>;

    /// Returns true if a column drops the digits of a time that it cannot store, without rounding.
    fn truncates_times(&self) -> bool;

    /// Initializes a new connection.
    fn begin_session(
        &mut self,
        config: &SinkConfig,
    ) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Returns a table's columns by name, or an empty map if the table does not exist. Here and
    /// below, `table` is the name as written in SQL.
    fn existing(
        &mut self,
        table: &str,
    ) -> impl Future<Output = Result<BTreeMap<String, ExistingColumn>, Self::Error>> + Send;

    /// Returns the indexes that cover all rows of a table.
    fn indexes(
        &mut self,
        table: &str,
    ) -> impl Future<Output = Result<Vec<Index>, Self::Error>> + Send;

    /// Returns a text that contains a table's comment. In MySQL, it is the table's whole definition.
    fn description(
        &mut self,
        table: &str,
    ) -> impl Future<Output = Result<String, Self::Error>> + Send;

    /// Extends `CREATE TABLE` to the statements that also set a comment, which needs no escapes.
    fn create_with_comment(create: String, table: &str, comment: &str) -> Vec<String>;

    /// Returns true if a column of this type can be part of a key.
    fn is_indexable(kind: &str) -> bool;

    /// Returns a statement that waits until no other task is changing a table's key.
    fn lock_key_sql(table: &str) -> String;

    /// Returns the clause of `ALTER TABLE` that drops a primary key or a unique constraint.
    fn drop_key_clause(key: &Index) -> String;

    /// Returns a statement that drops an index whose name needs no quotes.
    fn drop_index_sql(quotes: Quotes, table: &TableName, index: &str) -> String;

    /// Returns a statement that changes one property of a column.
    fn alter_column_sql(
        &mut self,
        quotes: Quotes,
        table: &str,
        column: &str,
        change: &ColumnChange,
    ) -> impl Future<Output = Result<String, Self::Error>> + Send;

    /// Returns a warning if a write could silently miss the row with the matching key.
    fn table_warning(
        &mut self,
        config: &SinkConfig,
        table: &str,
        columns: &[SinkColumn],
    ) -> impl Future<Output = Result<Option<String>, Self::Error>> + Send;

    /// Writes the rows in order.
    fn write(
        &mut self,
        quotes: Quotes,
        run: &Run,
    ) -> impl Future<Output = Result<(), WriteError>> + Send;
}

/// The kind of time values stored in a column, or in the elements of an array column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ColumnTimes {
    Instants,
    /// Timestamps, dates or times without a zone.
    Local,
    /// The column does not have a temporal type.
    Other,
}

/// A change that lets a column store more values.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ColumnChange {
    Nullable,
    /// A wider SQL type.
    Type(String),
}

/// A record's effect on its row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Insert,
    Upsert,
    Update,
    /// A partial upsert of a row that usually exists. A plain upsert would also require values for
    /// the other `NOT NULL` columns.
    Change,
    Delete,
}

impl Action {
    /// Returns true if the action can change an existing row's values.
    pub fn updates(self) -> bool {
        matches!(self, Action::Upsert | Action::Update | Action::Change)
    }
}

/// Consecutive rows that are written with the same statement.
#[derive(Debug)]
pub struct Run {
    pub action: Action,
    pub table: TableName,
    /// The columns to write, key columns first.
    pub columns: Arc<Vec<SinkColumn>>,
    /// Each row has one parameter per column.
    pub rows: Vec<Vec<Option<String>>>,
    /// The table's key, if an upsert must first assign it. An update or a delete then applies only to
    /// the rows that lack this key.
    pub pending_key: Option<Arc<PendingKey>>,
}

impl Run {
    /// Splits the columns into key and non-key columns.
    pub fn keys_and_others(&self) -> (&[SinkColumn], &[SinkColumn]) {
        super::fields::keys_and_others(&self.columns)
    }
}

/// A column that exists in the database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExistingColumn {
    /// The SQL type, in lowercase.
    pub kind: String,
    /// Whether the column is part of the primary key.
    pub is_primary: bool,
    /// Whether an insert must supply a value.
    pub is_required: bool,
    /// Whether the column is `NOT NULL`, and neither generated nor part of the primary key.
    pub rejects_null: bool,
    /// Whether different strings can be equal, for example if they differ only in case.
    pub is_loose: bool,
    /// Whether row-level security applies to this user in the column's table.
    pub has_row_security: bool,
    /// Whether the column is `GENERATED ALWAYS AS IDENTITY`.
    pub is_identity: bool,
    /// The precision to which the column rounds values.
    pub precision: Option<Precision>,
    pub filling: Filling,
}

#[cfg(test)]
impl ExistingColumn {
    /// Returns a column of the type `text`.
    pub fn example(is_primary: bool) -> ExistingColumn {
        ExistingColumn {
            kind: "text".to_owned(),
            is_primary,
            is_required: false,
            rejects_null: false,
            is_loose: false,
            has_row_security: false,
            is_identity: false,
            precision: None,
            filling: Filling::Null,
        }
    }
}

/// The value that a column gets if an insert omits it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Filling {
    Null,
    /// A constant, or a function of the row.
    Fixed,
    /// A new value for each row, as from a sequence.
    Generated,
}

/// An index that exists in the database.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Index {
    pub name: String,
    /// An expression has an empty name.
    pub columns: Vec<String>,
    pub is_unique: bool,
    pub is_primary: bool,
}

impl Index {
    /// Joins indexes of one column each into one index per name. They must be in the order of the
    /// columns.
    pub fn join(parts: impl Iterator<Item = Index>) -> Vec<Index> {
        let mut indexes: Vec<Index> = Vec::new();
        for part in parts {
            match indexes.iter_mut().find(|index| index.name == part.name) {
                Some(index) => index.columns.extend(part.columns),
                None => indexes.push(part),
            }
        }
        indexes
    }
}

/// The reason why a batch could not be written.
#[derive(Debug)]
pub struct WriteError {
    pub error: ConnectError,
    /// Whether a record caused the failure, rather than the database or its tables.
    pub is_caused_by_record: bool,
    /// Whether a new row lacks a `NOT NULL` value because the source connector never received it.
    pub lacks_unavailable_value: bool,
    /// Whether a row with another key is in the way of an upsert or update.
    pub is_collision: bool,
}

impl WriteError {
    /// Wraps an error that may have been caused by the rows.
    pub fn from_row_error(error: impl DatabaseError, action: &str) -> WriteError {
        WriteError {
            is_caused_by_record: error.is_row_error(),
            ..WriteError::from_database_error(error, action)
        }
    }

    /// Wraps an error that was not caused by a record.
    pub fn from_database_error(error: impl DatabaseError, action: &str) -> WriteError {
        WriteError::from_task_error(error.into_task_error(action))
    }

    /// Wraps a task error that was not caused by a record.
    pub fn from_task_error(error: ConnectError) -> WriteError {
        WriteError {
            error,
            is_caused_by_record: false,
            lacks_unavailable_value: false,
            is_collision: false,
        }
    }

    /// Creates the error for a record that would overwrite the row of another key.
    pub fn collision(table: &TableName, cause: &str, hint: &str) -> WriteError {
        let message = format!(
            "the record would overwrite a row of {} that has a different key, because {cause}; \
             hint: {hint}",
            table.full_name()
        );
        WriteError { is_collision: true, ..ConnectError::data(message).into() }
    }
}

impl From<ConnectError> for WriteError {
    fn from(error: ConnectError) -> WriteError {
        WriteError {
            is_caused_by_record: !error.is_retriable(),
            ..WriteError::from_task_error(error)
        }
    }
}
