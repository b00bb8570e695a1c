//! Records as documents.
//!
//! # Layout
//! - `task`: the connector, and its task, which writes a batch as few ordered commands
//! - `keys`, `config`: pure: the table of keys; the settings of each topic
//! - `documents`: pure: keys and values as documents
//! - `processors`, `projection`: ids and other changes of a document; fields that are kept or dropped
//! - `writes`, `events`: pure: the writes for a record; those for an event of the source

pub(super) mod config;
mod documents;
mod events;
pub(super) mod keys;
mod processors;
mod projection;
mod task;
pub(super) mod writes;

pub use task::MongoSink;
