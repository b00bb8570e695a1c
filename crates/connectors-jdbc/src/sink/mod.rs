//! Writes records as rows, like Confluent's JDBC sink.
//!
//! # Layout
//! - `connector`: the connectors and their task
//! - `config`: settings with Confluent's names
//! - `writer`: writes each batch in one transaction
//! - `tables`: looks up tables and columns, and creates them as needed
//! - `zones` (pure): applies `db.timezone`
//! - `dialect`: database-specific behavior
//! - `fields`, `statements` (pure): a record's columns, and the SQL common to all databases

mod config;
mod connector;
mod dialect;
mod fields;
pub mod statements;
mod tables;
mod writer;
mod zones;

pub use config::{KeyMode, SinkConfig};
pub use connector::{AivenJdbcSink, JdbcSink};
pub use dialect::{Action, ColumnTimes, ExistingColumn, Run, SinkDialect, WriteError};
pub use fields::SinkColumn;
