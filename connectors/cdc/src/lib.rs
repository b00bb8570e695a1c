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
//! - `events`, `envelope` (pure): change events and their common parts
//! - `representations` (pure): schemas and values for numbers, times, binary data and geometries
//! - `signals`: requests to a running source
//! - `incremental` (pure): the incremental snapshots that signals request
//! - `attempts`: retry backoff between a reader's connection attempts

pub mod attempts;
pub mod config;
pub mod envelope;
pub mod events;
pub mod filters;
pub mod incremental;
pub mod key_columns;
pub mod keys;
mod masks;
mod metadata;
pub mod naming;
pub mod representations;
pub mod signals;
#[cfg(test)]
mod tests;
