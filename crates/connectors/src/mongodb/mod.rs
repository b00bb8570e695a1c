//! `MongoSource` and `MongoSink`, with the settings, records and offsets of MongoDB's own connectors.
//!
//! # Layout
//! - `source`: events of a change stream, and copies of collections
//! - `sink`: records as documents
//! - `client`: commands to the primary of a replica set
//! - `bson`: pure: documents as bytes and as extended JSON
//! - `keys`: pure: kinds of keys that both connectors have

pub mod bson;
pub mod client;
#[cfg(test)]
mod golden;
mod keys;
mod sink;
mod source;

pub use sink::MongoSink;
pub use source::MongoSource;
