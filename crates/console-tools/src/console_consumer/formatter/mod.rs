//! Formats records for output.
//!
//! # Layout
//! - `classes`: selects a formatter by its Kafka class name
//! - `plain`: the default formatter, which prints selected fields with separators
//! - `deserializer`: Kafka's deserializer classes
//! - `schema`: data with schemas in a schema registry
//! - `windowed`: keys of windowed aggregates
//! - `internal_topics`: coordinator records as JSON

mod classes;
mod deserializer;
mod internal_topics;
mod plain;
mod schema;
mod windowed;

pub(super) use classes::{DEFAULT_FORMATTER, FormatError, Formatter};
