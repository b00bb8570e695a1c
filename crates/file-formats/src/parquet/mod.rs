//! Reads and writes Parquet files row by row. The `parquet` crate encodes the pages and the footer,
//! and this module shreds and assembles the rows.
//!
//! Types are stored as Iceberg requires. Lists and maps use the three-level structure of the
//! Parquet specification.

mod assemble;
mod column;
mod reader;
mod schema;
mod shred;
mod stored;
mod summary;
#[cfg(test)]
mod tests;
mod value;
mod writer;

pub use reader::Reader;
pub use schema::{Field, Primitive, Schema, TimeUnit, Type};
pub use summary::{LeafSummary, Summary};
pub use value::Value;
pub use writer::{Codec, Options, Writer};
