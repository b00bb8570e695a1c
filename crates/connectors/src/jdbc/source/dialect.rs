//! All that the source needs of a kind of database.

use std::sync::Arc;

use ottla_connect_api::data::{Schema, Value};

use super::config::Numbers;
use super::tables::TableType;
use crate::jdbc::{Dialect, Quotes, TableName};

/// Values of a row as the server has sent them; `None` is null.
pub type Row = Vec<Option<Vec<u8>>>;

/// Catalog and types of a kind of database. Local times are strings such as `2024-02-29 12:34:56.789`, in both directions.
pub trait SourceDialect: Dialect {
    /// Form in which the server sends the values of a column.
    type Form: Send + Sync;

    /// The time of a row: the first of these columns that is not null.
    fn row_time(columns: &[(&str, TimeKind)]) -> RowTime;

    /// A local time in SQL, for comparison with a [`RowTime`]. It keeps its time of day when it is compared with a date.
    fn local_time(us: i64) -> String;

    /// An instant in SQL, for comparison with a [`RowTime`].
    fn instant(us: i64) -> String;

    /// Reads the value of a [`RowTime`] that is an instant.
    fn instant_us(text: &str) -> Option<i64>;

    /// A condition that an index can serve and that all rows from an instant on satisfy, if comparing the row's time cannot use one.
    fn index_condition(time: &RowTime, since_us: i64) -> Option<String>;

    /// Asks the server for the time.
    fn clock(&mut self) -> impl Future<Output = Result<Clock, Self::Error>> + Send;

    /// Name of the first column whose numbers the server generates.
    fn auto_increment_column(
        &mut self,
        origin: &Origin,
    ) -> impl Future<Output = Result<Option<String>, Self::Error>> + Send;

    /// Reads a value, or says why it is none.
    fn value(column: &SourceColumn<Self::Form>, sent: &[u8]) -> Result<Value, String>;

    /// Tables of these types but for the server's own, each with its schema, in the order of their names.
    fn tables(
        &mut self,
        types: &[TableType],
    ) -> impl Future<Output = Result<Vec<TableName>, Self::Error>> + Send;

    /// Columns whose types records can have.
    fn columns(
        &mut self,
        origin: &Origin,
        numbers: Numbers,
    ) -> impl Future<Output = Result<Vec<SourceColumn<Self::Form>>, Self::Error>> + Send;

    /// Begins a query, in a transaction that `COMMIT` ends.
    fn select(&mut self, sql: &str) -> impl Future<Output = Result<(), Self::Error>> + Send;

    /// Next rows of the query; none at its end.
    fn fetch(
        &mut self,
        rows_max: usize,
    ) -> impl Future<Output = Result<Vec<Row>, Self::Error>> + Send;
}

/// Origin of rows.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Origin {
    Table(TableName),
    /// The connector's query.
    Query(String),
}

impl Origin {
    /// The rows in SQL, behind `FROM`.
    pub fn sql(&self, quotes: Quotes) -> String {
        match self {
            Origin::Table(table) => quotes.table(table),
            Origin::Query(query) => format!("({query}) AS {}", quotes.name("rows")),
        }
    }
}

/// A column that is read.
#[derive(Clone, Debug, PartialEq)]
pub struct SourceColumn<Form> {
    pub name: String,
    /// The column in a query.
    pub selected: String,
    pub schema: Arc<Schema>,
    pub form: Form,
    pub role: ColumnRole,
}

/// The use that a mode can make of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ColumnRole {
    /// A timestamp or date, which stores multiples of `resolution_us`.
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
    /// A clock reading without a zone: MySQL's `DATETIME`, PostgreSQL's `timestamp`, and dates.
    Local,
    /// A point in time: MySQL's `TIMESTAMP` and PostgreSQL's `timestamptz`.
    Instant,
}

/// The time of a row in SQL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RowTime {
    /// The expression that is selected and compared.
    pub value: String,
    /// An expression with the same order.
    pub order: String,
    pub kind: TimeKind,
}

impl RowTime {
    /// The first of these expressions that is not null.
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
