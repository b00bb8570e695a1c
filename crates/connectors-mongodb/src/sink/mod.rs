//! The MongoDB sink, which writes records as documents.
//!
//! # Layout
//! - `task`: the connector and its task, which groups a batch into ordered bulk commands
//! - `keys`, `config`: setting definitions and per-topic settings; no I/O
//! - `documents`: converts keys and values to documents; no I/O
//! - `processors`, `projection`: ID strategies, post-processors and field projections
//! - `writes`, `events`: builds the writes for a record or change event; no I/O
//! - `literal_names`: updates fields whose names contain a dot or start with `$`; no I/O
//! - `offset_ids`: keeps the IDs of merged and recreated topics apart

pub(super) mod config;
mod documents;
mod events;
pub(super) mod keys;
mod literal_names;
mod offset_ids;
mod processors;
mod projection;
mod task;
pub(super) mod writes;

pub use task::MongoSink;
