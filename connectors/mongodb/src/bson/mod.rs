//! BSON documents (bsonspec.org), and the JSON formats of MongoDB's Java driver. Performs no I/O.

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
