//! PostgreSQL: its changes as records, and records as rows.
//!
//! # Layout
//! - `source`: tables and their changes, as Debezium's connector writes them
//! - `dialect`: types, statements and catalogue for the JDBC connectors
//! - `connection`, `encryption`, `error`, `settings`: the way to a database

mod connection;
pub mod dialect;
mod encryption;
mod error;
pub mod settings;
pub mod source;

pub use source::PostgresSource;
