//! Formats records for output.

mod classes;
mod deserializer;
mod internal_topics;
mod plain;
mod schema;
mod windowed;

pub(super) use classes::{DEFAULT_FORMATTER, FormatError, Formatter};
