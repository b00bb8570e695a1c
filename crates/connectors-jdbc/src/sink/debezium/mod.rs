//! The behavior that Debezium's JDBC sink adds to Confluent's. Performs no I/O.
//!
//! # Layout
//! - `config`: Debezium's settings, translated to the sink's
//! - `events`: extracts rows, deletes and truncates from change events
//! - `partitions`: what truncates and tombstones need to know about their partitions
//! - `schemas`: what a field's schema says about its source column

pub(super) mod config;
pub(super) mod events;
pub(super) mod partitions;
pub mod schemas;
