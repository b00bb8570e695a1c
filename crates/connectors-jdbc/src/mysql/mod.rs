//! The MySQL and MariaDB dialect of the JDBC connectors.
//!
//! # Layout
//! - `session`: the connection and its errors
//! - `sink`: statements and catalog queries
//! - `types`, `literals` (pure): types for new columns, and SQL literals
//! - `debezium_types` (pure): the column types of Debezium's sink
//! - `source`: lists tables and maps columns to Kafka Connect types

mod debezium_types;
mod literals;
mod session;
mod sink;
mod source;
mod types;

pub use session::MySql;
