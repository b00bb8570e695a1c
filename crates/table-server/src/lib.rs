//! Writes topics as tables of Apache Iceberg, and serves their catalog.
//!
//! It is a client of the cluster and of the store, and has no state of its own: a table holds the offsets of its rows, and
//! each commit is a compare-and-set. So a writer may end at any moment, and two at once cost only work.
//!
//! # Layout
//! - `config`: settings; `topics`: the topics that ask for tables
//! - `writing`: a task for each table that this node writes
//! - `catalog`: the current version of each table, in the store or in a catalog of others; `files`: its files
//! - `rest`: the REST catalog for readers
//! - `error`: faults, and waiting for their end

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
pub use rest::CatalogServer;
pub use topics::{LOOKUP_INTERVAL, TableTopic, Wanted};
pub use writing::TableServer;
