//! Debezium-compatible change data capture: the code shared by the PostgreSQL and MySQL sources.
//!
//! This crate is independent of any wire protocol or SQL dialect. A table is identified by schema
//! and name; in MySQL, the schema is the database.
//!
//! # Layout
//! - `keys`, `config` (pure): shared settings with Debezium's names, and their values
//! - `metadata`: warnings about optional metadata that is requested but not produced
//! - `filters`, `key_columns`, `masks`, `naming` (pure): captured tables and columns, custom keys,
//!   column masking, topic and schema names
//! - `key_widths` (pure): keeps record keys when their integer columns get another width
//! - `aliases` (pure): the other names under which filters and masks match a column
//! - `events`, `envelope` (pure): change events and their common parts
//! - `representations` (pure): schemas and values for numbers, times, binary data and geometries
//! - `removals` (pure): requests to delete the rows that the log does not list
//! - `signals`: requests to a running source
//! - `incremental` (pure): the incremental snapshots that signals or the source request
//! - `attempts`: retry backoff between a reader's connection attempts

pub mod aliases;
pub mod attempts;
pub mod config;
pub mod envelope;
pub mod events;
pub mod filters;
pub mod incremental;
pub mod key_columns;
mod key_widths;
pub mod keys;
mod masks;
mod metadata;
pub mod naming;
pub mod removals;
pub mod representations;
pub mod signals;
#[cfg(test)]
mod tests;
