//! Pure. Streaming SQL: compiles ksqlDB's language to Kafka Streams topologies.
//!
//! # Layout
//! - [`parser`]: parses text into statements
//! - [`types`], [`datum`]: SQL types and values
//! - [`expression`]: type-checks and compiles expressions
//! - [`functions`]: the built-in functions
//! - [`formats`]: serialization formats such as JSON, DELIMITED, KAFKA, AVRO and PROTOBUF
//! - [`schemas`]: the engine's interface to the schema registry
//! - [`stored`]: the row encoding for state stores, internal topics and requests between servers
//! - [`catalog`]: streams, tables and custom types
//! - [`plan`]: validated, typed query plans
//! - `topology`: translates plans to Kafka Streams topologies
//! - [`processing_errors`]: reporting the records that a query skips
//! - [`limits`]: detecting records that a topic would reject
//! - [`engine`]: executes statements
pub mod catalog;
pub mod datum;
pub mod engine;
pub mod error;
pub mod expression;
pub mod formats;
pub mod functions;
pub mod json;
pub mod limits;
pub mod parser;
pub mod plan;
pub mod processing_errors;
pub mod row;
pub mod schemas;
mod stack;
pub mod stored;
mod time;
mod topology;
pub mod types;

pub use engine::{Engine, StatementOutcome};
pub use error::{Error, ErrorKind, Result};
pub use time::set_server_zone;
