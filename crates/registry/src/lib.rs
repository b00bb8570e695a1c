//! Pure. Schemas for Kafka records, compatible with Confluent Schema Registry.
//!
//! # Layout
//! - [`schema`]: parsing, canonical form and normalization of Avro, JSON Schema and Protobuf
//! - [`model`]: the types of all three formats, with references, unions and logical types resolved
//! - [`decoding`]: the memory limit for decoding a record
//! - [`validation`]: validation of JSON documents against a JSON Schema
//! - [`compatibility`]: compatibility checks between schema versions
//! - [`state`]: subjects, versions and IDs, built from the records of `_schemas`
//! - [`framing`]: the wire format of schema IDs
//! - [`rules`]: data contract rules that clients are expected to run
//! - [`json`]: JSON that preserves member order
pub mod compatibility;
pub mod decoding;
pub mod framing;
pub mod json;
pub mod model;
pub mod rules;
pub mod schema;
pub mod state;
pub mod validation;
