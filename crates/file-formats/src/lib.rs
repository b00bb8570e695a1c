//! Pure. Reads and writes Avro container files and Parquet files for use by other systems.
//!
//! Writers return completed bytes incrementally, so a file need not fit in memory. The output is
//! deterministic: it depends only on the input, and not on the clock, on randomness, or on when the
//! bytes are taken.
//!
//! # Layout
//! - [`avro`]: object container files, with datums encoded by the caller
//! - [`parquet`]: Parquet schemas, rows and files
//! - `error`: errors for invalid files, schemas and rows

pub mod avro;
mod error;
pub mod parquet;

pub use error::Error;
