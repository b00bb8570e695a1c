//! Validates produced records against the schemas in a schema registry.
//!
//! The broker decides which batches are validated and what happens to them. This crate only judges
//! a batch. It never waits while it does so: if a schema is not cached, it says so, and the broker
//! asks for a lookup and then repeats the check.
//!
//! # Layout
//! - `validator`: the entry point, which implements the broker's interface
//! - `request`: the lookups that one produce request has made and still needs
//! - `batch`: the check of each key and value in a batch
//! - `progress`: lets the retry of an expensive batch continue its validation
//! - `common_ids`: a faster check for batches with one schema
//! - `lookups`, `pace`, `failures`: shared lookups, their rate limit, and retries during an outage
//! - `cache`: the results of successful lookups
//! - `source`, `registry`: the interface for lookups, and its implementation over HTTP
//! - `schema`: a schema that is prepared for validation
//! - `content`: validation of Avro, Protobuf and JSON data

mod batch;
mod cache;
mod common_ids;
mod content;
mod failures;
mod lookups;
mod pace;
mod progress;
mod registry;
mod request;
mod schema;
mod source;
#[cfg(test)]
mod tests;
mod validator;

pub use registry::{RegistrySource, configured_client_settings};
pub use source::{SchemaSource, SchemaText, SourceError};
pub use validator::Validator;
