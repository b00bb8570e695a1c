//! Pure. Kafka Connect's data model, converters, transforms, configuration and connector traits.
//!
//! To write a connector, implement [`SourceConnector`] or [`SinkConnector`] and register it with an
//! `ottla-connect` worker.
//!
//! # Layout
//! - [`data`]: schemas and values
//! - [`record`]: records with a key, a value and headers
//! - [`removal`]: requests to delete the rows that a database removed without logging them
//! - [`convert`]: serialization and deserialization
//! - [`transform`]: single message transforms and their predicates
//! - [`config`]: setting definitions and validation
//! - [`json`]: JSON that preserves member order
//! - [`error`]: errors with Kafka's exception names
//! - `connector`: the source and sink traits
//! - [`names`]: aliases for class names
//! - [`unread`]: settings that a connector does not support
//! - [`process`]: the protocol for connectors that run in a separate process

#![warn(missing_docs)]

pub mod config;
mod connector;
pub mod convert;
pub mod data;
pub mod error;
pub mod json;
pub mod names;
pub mod process;
pub mod record;
pub mod removal;
pub mod transform;
pub mod unread;

pub use connector::{
    BoxFuture, Connector, RecordPosition, SinkConnector, SinkOffsets, SinkPartition, SinkTask,
    SourceConnector, SourceOffsets, SourceRecord, SourceTask, TransactionEnd,
};
pub use error::ConnectError;

/// Compiles the example in the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct ReadmeDoctests;
