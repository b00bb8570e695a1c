//! MySQL and MariaDB support.
//!
//! # Layout
//! - [`client`]: settings, authentication and queries
//! - [`binlog`]: reads the binary log as a replica
//! - `source`: Debezium-compatible change data capture
//! - `dialect`: types, statements and catalog queries for the JDBC connectors

pub mod binlog;
pub mod client;
pub(crate) mod dialect;
pub(crate) mod source;
