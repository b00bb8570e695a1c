//! The MongoDB sink, which writes records as documents.
//!
//! # Layout
//! - `task`: the connector and its task, which groups a batch into ordered bulk commands
//! - `keys`, `config`: setting definitions and per-topic settings; no I/O
//! - `documents`: converts keys and values to documents; no I/O
//! - `processors`, `projection`: ID strategies, post-processors and field projections
//! - `writes`, `events`: builds the writes for a record or change event; no I/O

pub(super) mod config;
mod documents;
mod events;
pub(super) mod keys;
mod processors;
mod projection;
mod task;
pub(super) mod writes;

pub use task::MongoSink;
