//! Pure. Schemas of Kafka's records, behaving as Confluent's Schema Registry.
//!
//! # Layout
//! - [`schema`]: Avro, JSON Schema and Protobuf: parsed, canonical, normalized
//! - [`model`]: the types of all three formats, with references, unions and logical types resolved
//! - [`decoding`]: the limit on the memory that decoding a record takes
//! - [`compatibility`]: whether a schema may follow another, and why not
//! - [`state`]: subjects, versions and ids over the records of `_schemas`
//! - [`framing`]: ids of schemas beside data
//! - [`rules`]: rules of schemas that clients would run
//! - [`json`]: JSON that keeps the order of its members
pub mod compatibility;
pub mod decoding;
pub mod framing;
pub mod json;
pub mod model;
pub mod rules;
pub mod schema;
pub mod state;
