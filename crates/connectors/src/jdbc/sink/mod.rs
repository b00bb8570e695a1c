//! Records as rows, like Confluent's JDBC sink.
//!
//! # Layout
//! - `connector`: the connectors and their task
//! - `config`: settings with Confluent's names
//! - `writer`: a batch in one transaction; `tables`: tables and columns, created on the way
//! - `zones`: pure: times in `db.timezone`
//! - `dialect`: all that a kind of database adds
//! - `fields`, `statements`: pure: columns of a record, and the SQL for them that all databases read

mod config;
mod connector;
mod dialect;
mod fields;
pub mod statements;
mod tables;
mod writer;
mod zones;

pub use config::{KeyMode, SinkConfig};
pub use connector::{AivenJdbcSink, PostgresSink};
pub use dialect::{Action, ColumnTimes, Existing, Failure, Run, SinkDialect};
pub use fields::SinkColumn;
