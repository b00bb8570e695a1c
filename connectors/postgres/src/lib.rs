//! Change data capture for PostgreSQL, and the client and types that the JDBC connectors also use.
//!
//! # Layout
//! - `source`: Debezium-compatible change data capture
//! - `connection`, `encryption`, `error`, `settings`: the database client

pub mod connection;
mod encryption;
pub mod error;
#[doc(hidden)]
pub mod fuzzing;
pub mod settings;
pub mod source;

pub use source::PostgresSource;
