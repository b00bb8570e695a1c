//! All that the source needs of a kind of database.

use std::sync::Arc;

use ottla_connect_api::data::{Schema, Value};

use super::config::Numbers;
use super::tables::TableType;
use crate::jdbc::{Dialect, Quotes, TableName};

/// Values of a row as the server has sent them; `None` is null.
pub type Row = Vec<Option<Vec<u8>>>;

/// Catalogue and types of a kind of database. Timestamps are texts such as `2024-02-29 12:34:56.789`, in both directions.
pub trait SourceDialect: Dialect {
    /// Form in which the server sends the values of a column.
    type Form: Send + Sync;

    /// Time so many milliseconds ago, in SQL. No row that is written from now on has an earlier one.
    fn time_ago(ms: i64) -> String;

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
}
