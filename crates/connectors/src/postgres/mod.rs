//! PostgreSQL support.
//!
//! # Layout
//! - `source`: Debezium-compatible change data capture
//! - `dialect`: types, statements and catalog queries for the JDBC connectors
//! - `connection`, `encryption`, `error`, `settings`: the database client

mod connection;
pub mod dialect;
mod encryption;
mod error;
pub mod settings;
pub mod source;

pub use source::PostgresSource;
