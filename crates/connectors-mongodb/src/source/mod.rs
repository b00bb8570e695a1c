//! The MongoDB source, which publishes change stream events after an optional initial snapshot.
//!
//! # Layout
//! - `task`: the connector and its task
//! - `reader`, `stream`, `copy`: read the change stream and the initial snapshot
//! - `keys`, `config`: settings and the commands built from them; no I/O
//! - `records`, `topics`: build the record and topic name for an event; no I/O
//! - `schemas`, `values`: configured or inferred schemas, and conversion to them; no I/O
//! - `fragments`: reassembles events larger than 16 MiB; no I/O

pub(super) mod config;
mod copy;
mod fragments;
pub(super) mod keys;
mod reader;
pub(super) mod records;
mod schemas;
mod stream;
mod task;
mod topics;
mod values;

pub use task::MongoSource;
