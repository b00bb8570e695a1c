//! Pure. Documents of MongoDB (bsonspec.org), with the texts that its driver for Java reads and writes.
//!
//! # Layout
//! - `value`: values and documents
//! - `binary`: their bytes
//! - `decimal`: numbers of the type Decimal128
//! - `reader`, `wrappers`: JSON as the shell writes it; objects such as `{"$oid": …}` in it
//! - `writer`: JSON in four styles

mod binary;
mod decimal;
mod reader;
mod value;
mod wrappers;
mod writer;

pub use decimal::Decimal128;
pub use value::{Bson, Document};
pub use writer::Style;

/// Most documents and arrays around a value. The server takes 200.
const DEPTH_MAX: usize = 220;
