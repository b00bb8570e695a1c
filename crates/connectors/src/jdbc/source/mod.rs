//! Rows of tables by repeated queries, with the modes of Confluent's JDBC source.
//!
//! Deletions and what lies between two changes of a row are not seen: the sources that read a database's log see them.
//!
//! # Layout
//! - `connector`: the connectors and their task
//! - `config`: settings with Confluent's names; `tables`: pure: the tables that they choose
//! - `reader`: runs the queries; `rows`: pure: the query for a table, and its rows as records
//! - `mode`: pure: the columns by which new rows are found, and the condition for them
//! - `place`: pure: offsets
//! - `dialect`: all that a kind of database adds

mod config;
mod connector;
mod dialect;
mod mode;
mod place;
mod reader;
mod rows;
mod tables;

pub use config::Numbers;
pub use connector::{AivenJdbcSource, JdbcSource};
pub use dialect::{Clock, ColumnRole, Origin, Row, RowTime, SourceColumn, SourceDialect, TimeKind};
pub use tables::TableType;
