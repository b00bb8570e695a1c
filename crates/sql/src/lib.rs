//! Pure. Streaming SQL: compiles standard SQL and ksqlDB's dialect to Kafka Streams topologies.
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
//! - [`standard`]: plans standard queries
//! - [`batch`]: weighted rows in typed columns, with their encodings and expression kernels
//! - [`executor`]: runs standard plans a batch at a time, in Streams tasks or in memory
//! - [`plan`]: plans the queries that ksqlDB accepts
//! - `topology`: translates those plans to the operators of Kafka Streams
//! - `environment`: the codecs, limits and error reporting that both kinds of query share
//! - [`processing_errors`]: reporting the records that a query skips
//! - [`limits`]: detecting records that a topic would reject
//! - [`engine`]: executes statements
pub mod batch;
pub mod catalog;
pub mod datum;
pub mod engine;
mod environment;
pub mod error;
pub mod executor;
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
pub mod standard;
pub mod stored;
mod time;
mod topology;
pub mod types;

pub use engine::{Engine, StatementOutcome};
pub use error::{Error, ErrorKind, Result};
pub use time::set_server_zone;
