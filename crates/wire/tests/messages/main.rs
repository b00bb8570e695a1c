//! Tests every version of every message against an independent interpretation of Kafka's schemas,
//! the `kafka-protocol` crate, bytes written by Kafka's Java code, and malformed input.

mod golden;
mod hostile;
mod oracle;
mod probe;
mod random;
mod records;
mod round_trip;
mod schema;
mod table;
mod value;
