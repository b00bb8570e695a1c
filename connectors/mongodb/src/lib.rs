//! `MongoSource` and `MongoSink`, with the settings, records and offsets of MongoDB's official
//! connectors.
//!
//! # Layout
//! - `source`: reads change streams and snapshots collections
//! - `sink`: writes records as documents
//! - `client`: sends commands to the replica set primary
//! - `bson`: BSON and Extended JSON; no I/O
//! - `keys`: shared setting helpers; no I/O

// `bson` and `client` are public for fuzzing and for the tests against a real server.
pub mod bson;
pub mod client;
#[cfg(test)]
mod golden;
mod keys;
mod sink;
mod source;

pub use sink::MongoSink;
pub use source::MongoSource;
