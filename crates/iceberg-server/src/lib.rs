//! Writes topics to Apache Iceberg tables, and serves a REST catalog for them.
//!
//! This crate is a stateless client of the cluster and of object storage. Each table stores the
//! offsets of its rows, and each commit is a compare-and-set. A writer can therefore crash at any
//! time, and two concurrent writers only waste work.
//!
//! # Layout
//! - `config`: settings
//! - `topics`: the topics that have tables enabled
//! - `writing`: one task for each table that this node writes
//! - `catalog`: the current version of each table, in the built-in or an external catalog
//! - `files`: access to a table's files
//! - `rest`: the read-only REST catalog
//! - `error`: errors and retry backoff

mod catalog;
mod config;
mod error;
mod files;
mod rest;
#[cfg(test)]
mod tests;
mod topics;
mod writing;

pub use config::{CatalogConfig, TablesConfig};
pub use rest::{CatalogServer, TokenKey};
pub use topics::{DesiredTables, LOOKUP_INTERVAL, TableTopic};
pub use writing::TableServer;
