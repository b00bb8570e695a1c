//! The PostgreSQL dialect of the JDBC connectors.
//!
//! # Layout
//! - `session`: the connection and its errors
//! - `sink`: statements and catalog queries
//! - `values`, `semantic`, `literals` (pure): column types and text formats for Connect's and
//!   Debezium's types
//! - `debezium_types` (pure): the column types of Debezium's sink
//! - `source`: lists tables and maps columns to Kafka Connect types

mod debezium_types;
mod literals;
mod semantic;
mod session;
mod sink;
mod source;
mod values;

pub use session::Postgres;
