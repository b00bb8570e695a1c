//! Avro's object container files: a header with the schema, then compressed blocks of datums.
//!
//! Schemas are text and datums are bytes here; neither is looked into.
//!
//! # Layout
//! - [`binary`]: numbers and byte strings in Avro's encoding
//! - `codec`: compression of a block
//! - `writer`, `reader`: the file

pub mod binary;
mod codec;
mod reader;
#[cfg(test)]
mod tests;
mod writer;

pub use codec::Codec;
pub use reader::{Block, Reader};
pub use writer::Writer;

const MAGIC: &[u8] = b"Obj\x01";
const SCHEMA_KEY: &str = "avro.schema";
const CODEC_KEY: &str = "avro.codec";
