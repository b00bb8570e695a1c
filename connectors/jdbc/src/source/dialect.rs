//! The database-specific behavior that the source needs.

use std::sync::Arc;

use ottla_connect_api::data::{Schema, Value};

use super::config::NumericMapping;
use super::tables::TableType;
use super::window::OpenTransaction;
use crate::{Dialect, Quotes, TableName};

/// A row's values as sent by the server; `None` represents null.
pub type Row = Vec<Option<Vec<u8>>>;

/// A database's catalog queries and types. Local times are sent and received as strings such as
/// `2024-02-29 12:34:56.789`.
pub trait SourceDialect: Dialect {
    /// The format in which the server sends a column's values.
    type Form: Send + Sync;
    /// The SQL value that sorts before all valid times. It cannot be an offset.
    const NO_TIME: &'static str;
    /// Statement that lets the next transaction see uncommitted rows, if the database has one.
    const READ_UNCOMMITTED: Option<&'static str>;

    /// Returns the expression for a row's time: the first non-null value among these columns.
    fn row_time(columns: &[(&str, TimeKind)]) -> RowTime;

    /// Formats a local time as SQL, for comparison with a [`RowTime`]. The time of day is kept even
    /// in a comparison with a date.
    fn local_time(us: i64) -> String;

    /// Formats an instant as SQL, for comparison with a [`RowTime`].
    fn instant(us: i64) -> String;

    /// Parses a [`RowTime`] value that represents an instant.
    fn instant_us(text: &str) -> Option<i64>;

    /// Returns an indexable condition that matches every row from the given instant onward, if
    /// comparing the row's time directly cannot use an index.
    fn index_condition(time: &RowTime, since_us: i64) -> Option<String>;

    /// Queries the server's current time.
    fn clock(&mut self) -> impl Future<Output = Result<Clock, Self::Error>> + Send;

    /// Lists the transactions of other sessions, if the database shows them to every user.
    fn open_transactions(
        &mut self,
        origin: &Origin,
    ) -> impl Future<Output = Result<Vec<OpenTransaction>, Self::Error>> + Send;

    /// Returns the name of the first auto-incremented column.
    fn auto_increment_column(
        &mut self,
        origin: &Origin,
    ) -> impl Future<Output = Result<Option<String>, Self::Error>> + Send;

    /// Parses a value, or returns the reason why its field cannot hold it. The reason must not
    /// contain the value. A documented conversion that changes the value is passed to `report`.
    fn value(
        column: &SourceColumn<Self::Form>,
        raw: &[u8],
        report: impl Fn(&str),
    ) -> Result<Value, String>;

    /// Lists the non-system tables of these types, qualified by schema and sorted by name.
    fn tables(
        &mut self,
        types: &[TableType],
    ) -> impl Future<Output = Result<Vec<TableName>, Self::Error>> + Send;

    /// Lists the tables whose rows do not survive a crash.
    fn unlogged_tables(
        &mut self,
    ) -> impl Future<Output = Result<Vec<TableName>, Self::Error>> + Send;

    /// Returns true if a table has rows, and a rule that was not written for this user may hide them.
    fn hides_rows(
        &mut self,
        table: &TableName,
    ) -> impl Future<Output = Result<bool, Self::Error>> + Send;

    /// Returns true if a base table has this column, and it is neither unique nor auto-incremented.
    fn may_repeat(
        &mut self,
        table: &TableName,
        column: &str,
    ) -> impl Future<Output = Result<bool, Self::Error>> + Send;

    /// Returns the columns of `SELECT *`. Fails if the user may not read all of them.
    /// `keeps_doubles` maps a `numeric` without a scale to a double.
    fn columns(
        &mut self,
        origin: &Origin,
        numbers: NumericMapping,
        keeps_doubles: bool,
    ) -> impl Future<Output = Result<Vec<SourceColumn<Self::Form>>, Self::Error>> + Send;

    /// Starts a query in a transaction, which the caller ends with `COMMIT`.
    fn select(&mut self, sql: &str) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Fetches the next rows of the query. The result is empty when no rows remain.
    fn fetch(
        &mut self,
        rows_max: usize,
    ) -> impl Future<Output = Result<Vec<Row>, Self::Error>> + Send;
}

/// The table or query that rows come from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    Table(TableName),
    /// The connector's query.
    Query(String),
}

impl Origin {
    /// Returns the table expression for the `FROM` clause.
    pub fn sql(&self, quotes: Quotes) -> String {
        match self {
            Origin::Table(table) => quotes.table(table),
            Origin::Query(query) => format!("({query}) AS {}", quotes.name("rows")),
        }
    }
}

/// A column that the source reads.
#[derive(Clone, Debug, PartialEq)]
pub struct SourceColumn<Form> {
    pub name: String,
    /// The expression that selects the column.
    pub selected: String,
    pub schema: Arc<Schema>,
    pub form: Form,
    pub role: ColumnRole,
}

/// How a column can be used to detect new rows.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ColumnRole {
    /// A timestamp or date, stored in multiples of `resolution_us`.
    Time {
        kind: TimeKind,
        resolution_us: i64,
    },
    Integer,
    Other,
}

/// The meaning of a stored time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TimeKind {
    /// A wall-clock time without a zone: MySQL's `DATETIME`, PostgreSQL's `timestamp`, and dates.
    Local,
    /// A point in time: MySQL's `TIMESTAMP` and PostgreSQL's `timestamptz`.
    Instant,
}

/// The SQL expressions for a row's time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowTime {
    /// The expression to select and compare.
    pub value: String,
    /// An expression that sorts in the same order.
    pub order: String,
    pub kind: TimeKind,
}

impl RowTime {
    /// Uses the first non-null expression.
    pub fn first_of(expressions: impl Iterator<Item = String>, kind: TimeKind) -> RowTime {
        let expressions: Vec<String> = expressions.collect();
        let value = match expressions.as_slice() {
            [single] => single.clone(),
            several => format!("COALESCE({})", several.join(", ")),
        };
        RowTime { order: value.clone(), value, kind }
    }
}

/// The server's current time, in microseconds since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Clock {
    pub instant_us: i64,
    /// The same time in the session's zone.
    pub local_us: i64,
}
