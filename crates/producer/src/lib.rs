//! Kafka producer.
//!
//! The caller's task adds records to batches in the accumulator, and the sender task sends them. Their memory is
//! bounded by `buffer.memory`: without room a caller waits, at most `max.block.ms`.
//!
//! # Layout
//! - `producer`: the public type
//! - `accumulator`, `batch`: records by partition, and the order in which batches go (pure)
//! - `partitioner`, `availability`, `sequences`, `judge`: choosing partitions, sequence numbers, error handling (pure)
//! - `sender`, `link`: the sender task, and a task for each broker; `metrics`: its measurements
//! - `transactions`: the state machine of transactions, and its requests; `transactional`: the methods for them
//! - `config`, `record`, `delivery`: settings, records, and results to await

#![warn(missing_docs)]

mod accumulator;
mod availability;
mod batch;
mod config;
mod delivery;
mod judge;
mod link;
mod metrics;
mod partitioner;
mod producer;
mod record;
mod sender;
mod sequences;
mod transactional;
mod transactions;

pub use config::{Acks, Partitioning, ProducerConfig};
pub use delivery::Delivery;
pub use producer::Producer;
pub use record::{ProducerRecord, RecordMetadata, RecordRef};
