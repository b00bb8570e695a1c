//! BSON documents (bsonspec.org), and the JSON formats of MongoDB's Java driver. Performs no I/O.
//!
//! # Layout
//! - `value`: values and documents
//! - `binary`: the binary encoding
//! - `decimal`: the Decimal128 type
//! - `reader`: parses JSON in MongoDB shell syntax
//! - `wrappers`: Extended JSON objects such as `{"$oid": …}`
//! - `writer`: writes JSON in four styles

mod binary;
mod decimal;
mod reader;
mod value;
mod wrappers;
mod writer;

pub use decimal::Decimal128;
pub use value::{Bson, Document};
pub use writer::Style;

/// The maximum nesting depth. The server allows 200.
pub(crate) const DEPTH_MAX: usize = 220;
