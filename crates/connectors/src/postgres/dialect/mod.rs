//! PostgreSQL for the JDBC connectors.
//!
//! # Layout
//! - `session`: the connection and its failures
//! - `sink`: statements and the catalogue; `values`, `semantic`, `literals`: pure: types and texts of values, and of Debezium's
//! - `source`: tables, and columns with Kafka Connect's types

mod literals;
mod semantic;
mod session;
mod sink;
mod source;
mod values;

pub use session::Postgres;
