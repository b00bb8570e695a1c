//! A sink and a source that accept the settings of Confluent's, Aiven's and Debezium's JDBC
//! connectors.
//!
//! # Layout
//! - `sink`: writes records as rows
//! - `source`: polls tables for rows
//! - `database`: the configured database, and the settings shared by the sink and the source
//! - `dialect`: connections, errors and SQL identifiers
//! - `postgres`, `mysql`: each database's types, statements and catalog queries
//! - `precision` (pure): finds values that a type would round
//! - `times` (pure): arithmetic for `db.timezone`

mod database;
mod dialect;
mod mysql;
mod postgres;
mod precision;
mod sink;
mod source;
mod times;

use dialect::{DatabaseError, Dialect, Quotes, TableName};
pub use sink::{AivenJdbcSink, DebeziumJdbcSink, JdbcSink};
pub use source::{AivenJdbcSource, JdbcSource};

/// The table in which the sink stores topic IDs. The source does not read it.
const TOPIC_IDS_TABLE: &str = "__ottla_topic_ids";
