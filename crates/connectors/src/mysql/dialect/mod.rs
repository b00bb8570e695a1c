//! MySQL and MariaDB for the JDBC connectors.
//!
//! # Layout
//! - `session`: the connection and its failures
//! - `sink`: statements and the catalogue; `types`, `literals`: pure: types of new columns, and values in SQL
//! - `source`: tables, and columns with Kafka Connect's types

mod literals;
mod session;
mod sink;
mod source;
mod types;

pub use session::MySql;
