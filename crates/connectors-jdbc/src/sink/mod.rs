//! Writes records as rows, like Confluent's JDBC sink.
//!
//! # Layout
//! - `connector`: the connectors and their task
//! - `config`: settings with Confluent's names
//! - `debezium` (pure): Debezium's settings and change events
//! - `changes` (pure): each record's operation and table
//! - `offset_keys`, `topic_ids`: protect the rows of `pk.mode=kafka`
//! - `writer`: writes each batch in one transaction
//! - `tables`: looks up tables and columns, and creates them as needed
//! - `table_warnings`: keeps the warnings about tables up to date
//! - `zones` (pure): applies `db.timezone`
//! - `dialect`: database-specific behavior
//! - `fields`, `statements` (pure): a record's columns, and the SQL common to all databases

mod changes;
mod config;
mod connector;
pub mod debezium;
mod dialect;
mod fields;
mod offset_keys;
pub mod statements;
mod table_warnings;
mod tables;
mod topic_ids;
mod writer;
mod zones;

pub use config::{InsertMode, KeyMode, SinkConfig};
pub use connector::{AivenJdbcSink, DebeziumJdbcSink, JdbcSink};
pub use dialect::{Action, ColumnTimes, ExistingColumn, Run, SinkDialect, WriteError};
pub use fields::SinkColumn;
