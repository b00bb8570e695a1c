//! The behavior that Debezium's JDBC sink adds to Confluent's. Performs no I/O.

pub(super) mod config;
pub(super) mod events;
pub(super) mod partitions;
pub mod schemas;
