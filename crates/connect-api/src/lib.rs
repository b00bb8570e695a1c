//! Pure. Data, converters, transforms and configuration of Kafka Connect, and the traits of connectors.
//!
//! To write a connector, implement [`SourceConnector`] or [`SinkConnector`] and hand it to a worker of `ottla-connect`.
//!
//! # Layout
//! - [`data`]: schemas and values
//! - [`record`]: records with key, value and headers
//! - [`convert`]: bytes of a topic to values and back
//! - [`transform`]: changes of single records, and their predicates
//! - [`config`]: definitions of keys, and the answers about invalid values
//! - [`json`]: JSON that keeps the order of members
//! - [`error`]: failures, with the names that they have in Kafka
//! - `connector`: the traits of sources and sinks
//! - [`names`]: short forms of class names
//! - [`unread`]: settings that a connector does not serve
//! - [`process`]: messages to and from a connector in a process of its own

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
pub mod transform;
pub mod unread;

pub use connector::{
    BoxFuture, Connector, RecordPlace, SinkConnector, SinkOffsets, SinkPartition, SinkTask,
    SourceConnector, SourceOffsets, SourceRecord, SourceTask, TransactionEnd,
};
pub use error::ConnectError;

/// Compiles the example in the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct ReadmeDoctests;
