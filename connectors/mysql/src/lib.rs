//! Change data capture for MySQL and MariaDB, and the client that the JDBC connectors also use.
//!
//! # Layout
//! - [`client`]: settings, authentication and queries
//! - [`binlog`]: reads the binary log as a replica
//! - `source`: Debezium-compatible change data capture

pub mod binlog;
pub mod client;
#[doc(hidden)]
pub mod fuzzing;
mod source;

pub use source::BinlogSource;
