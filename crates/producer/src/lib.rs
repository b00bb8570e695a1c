//! A Kafka producer.
//!
//! The calling task appends records to batches in the accumulator, and a background sender task
//! sends the batches. Their total memory is limited by `buffer.memory`. When the buffer is full,
//! the caller waits for up to `max.block.ms`.
//!
//! # Layout
//! - `producer`: the public API
//! - `accumulator`, `batch`: per-partition batching and send order (no I/O)
//! - `partitioner`, `availability`, `sequences`, `batch_action`: partition choice, sequence numbers and
//!   error handling (no I/O)
//! - `sender`, `broker_channel`, `metrics`: the sender task, the per-broker tasks and their metrics
//! - `transactions`, `transactional`: the transaction state machine and its requests; the public
//!   transaction methods
//! - `config`, `record`, `delivery`: settings, records and delivery futures
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]
#![warn(missing_docs)]

mod accumulator;
mod availability;
mod batch;
mod batch_action;
mod broker_channel;
mod config;
mod delivery;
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
