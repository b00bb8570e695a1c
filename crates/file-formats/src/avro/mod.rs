//! Avro object container files, which consist of a header with the schema, followed by compressed
//! blocks of datums.
//!
//! This module treats schemas as opaque strings and datums as opaque bytes.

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
