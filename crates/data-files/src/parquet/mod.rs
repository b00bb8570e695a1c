//! Parquet files, row by row. The crate `parquet` encodes pages and the footer; rows are taken apart and put together here.
//!
//! Types are stored as Iceberg prescribes, lists and maps in the three levels of Parquet's specification.
//!
//! # Layout
//! - `schema`, `value`: types, and the rows that fit them
//! - `stored`: a schema to Parquet's own and back
//! - `column`: levels and values of one leaf
//! - `shred`, `assemble`: a row to its leaves and back
//! - `summary`: counts and bounds of a file
//! - `writer`, `reader`: the file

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
