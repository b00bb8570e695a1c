//! Pure. Files of rows for other systems: Avro's container and Parquet.
//!
//! A writer hands out the bytes that are finished as it goes, so a file need not fit in memory. Those bytes follow from the
//! input alone: not from the time, from chance, or from the moments at which they are taken.
//!
//! # Layout
//! - [`avro`]: object container files of datums that the caller encodes
//! - [`parquet`]: schemas, rows, and files of them
//! - `error`: why a file, a schema or a row is refused

pub mod avro;
mod error;
pub mod parquet;

pub use error::Error;
