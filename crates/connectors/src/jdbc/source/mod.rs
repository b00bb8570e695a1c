//! Rows of tables by repeated queries, with the modes of Confluent's JDBC source.
//!
//! Deletions and what lies between two changes of a row are not seen: the sources that read a database's log see them.
//!
//! # Layout
//! - `connector`: the connectors and their task
//! - `config`: settings with Confluent's names; `tables`: pure: the tables that they choose
//! - `reader`: queries, and rows as records
//! - `place`: pure: offsets, and the condition for the rows behind one
//! - `dialect`: all that a kind of database adds

mod config;
mod connector;
mod dialect;
mod place;
mod reader;
mod tables;

pub use config::Numbers;
pub use connector::{AivenJdbcSource, JdbcSource};
pub use dialect::{Origin, Row, SourceColumn, SourceDialect};
pub use tables::TableType;
