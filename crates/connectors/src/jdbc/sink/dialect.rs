//! All that the sink needs of a kind of database.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::{Schema, Value};

use super::config::SinkConfig;
use super::fields::SinkColumn;
use crate::jdbc::{DatabaseError, Dialect, Quotes, TableName};

/// Types, statements and catalogue of a kind of database.
pub trait SinkDialect: Dialect {
    /// True if tables are created and changed within a transaction. Elsewhere that would commit the rows written so far.
    const DEFINES_IN_TRANSACTIONS: bool;
    /// Statement that checks at once the constraints that are checked at the end of a transaction, if there are such.
    const CHECK_CONSTRAINTS: Option<&'static str>;

    /// Table that a name with points stands for.
    fn table(full: &str) -> TableName;

    /// Type of a new column in a table with `all` columns.
    fn type_of(&self, column: &SinkColumn, all: &[SinkColumn]) -> Option<String>;

    /// Default of a new column of this type, in SQL; `None` is null.
    fn default_of(
        value: &Value,
        schema: &Schema,
        kind: &str,
    ) -> Result<Option<String>, ConnectError>;

    /// The kind of times that a column of this type stores.
    fn times_of(kind: &str) -> ColumnTimes;

    /// A value as a column of this type takes it in a [`Run`]; `None` is null. Times without an offset are in UTC, whatever the
    /// session's zone is.
    fn parameter(
        value: &Value,
        schema: &Schema,
        kind: &str,
    ) -> Result<Option<String>, ConnectError>;

    /// Readies a new connection.
    fn begin_session(
        &mut self,
        config: &SinkConfig,
    ) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Columns of a table by their names; none if it is not there. `table` is its name in SQL, here and below.
    fn existing(
        &mut self,
        table: &str,
    ) -> impl Future<Output = Result<BTreeMap<String, Existing>, Self::Error>> + Send;

    /// Statement that lets a column be null.
    fn relaxation(
        &mut self,
        quotes: Quotes,
        table: &str,
        column: &str,
    ) -> impl Future<Output = Result<String, Self::Error>> + Send;

    /// Sentence about an upsert of these columns that would miss the row of its key, without a failure.
    fn upsert_flaw(
        &mut self,
        table: &str,
        columns: &[SinkColumn],
    ) -> impl Future<Output = Result<Option<String>, Self::Error>> + Send;

    /// Writes rows in their order.
    fn write(
        &mut self,
        quotes: Quotes,
        run: &Run,
    ) -> impl Future<Output = Result<(), Failure>> + Send;
}

/// The kind of times that a column, or the elements of an array column, store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ColumnTimes {
    Instants,
    /// Timestamps, dates or times without a zone.
    Local,
    /// The column has another type.
    Other,
}

/// Effect of a record on its row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Action {
    Insert,
    Upsert,
    Update,
    /// An upsert of some columns of a row, which most often is there. A plain one would ask for the other columns, too, where
    /// they must not be null.
    Change,
    Delete,
}

/// Rows that are written in the same way, one after the other.
#[derive(Debug)]
pub struct Run {
    pub action: Action,
    pub table: TableName,
    /// The key first.
    pub columns: Arc<Vec<SinkColumn>>,
    /// A parameter for each column.
    pub rows: Vec<Vec<Option<String>>>,
}

impl Run {
    /// Columns of the key, and the others.
    pub fn keys_and_others(&self) -> (&[SinkColumn], &[SinkColumn]) {
        super::fields::keys_and_others(&self.columns)
    }
}

/// A column of a table.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Existing {
    /// Its type, in lower case.
    pub kind: String,
    /// Rows have to bring a value.
    pub is_required: bool,
}

/// A batch that was not written.
#[derive(Debug)]
pub struct Failure {
    pub error: ConnectError,
    /// A record is the reason, and not the database or its tables.
    pub is_of_record: bool,
    /// A new row lacks a value that its source was not sent, in a column that takes no null.
    pub lacks_unsent: bool,
}

impl Failure {
    /// A refusal of rows.
    pub fn refused(error: impl DatabaseError, action: &str) -> Failure {
        Failure { is_of_record: error.is_of_row(), ..Failure::broken(error, action) }
    }

    /// A failure that no record is the reason for.
    pub fn broken(error: impl DatabaseError, action: &str) -> Failure {
        Failure::of_task(error.of_task(action))
    }

    /// The same, from the task's error.
    pub fn of_task(error: ConnectError) -> Failure {
        Failure { error, is_of_record: false, lacks_unsent: false }
    }
}

impl From<ConnectError> for Failure {
    fn from(error: ConnectError) -> Failure {
        Failure { is_of_record: !error.is_retriable(), ..Failure::of_task(error) }
    }
}
