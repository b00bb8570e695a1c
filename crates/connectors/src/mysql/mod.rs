//! MySQL and MariaDB.
//!
//! # Layout
//! - [`client`]: settings, login, queries
//! - [`binlog`]: the binary log as a replica reads it
//! - `source`: tables and their changes, as Debezium's connectors write them
//! - `dialect`: types, statements and catalogue for the JDBC connectors

pub mod binlog;
pub mod client;
pub(crate) mod dialect;
pub(crate) mod source;
