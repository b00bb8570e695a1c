//! Encoding and decoding primitives shared by all schemas. Performs no I/O.
//!
//! The generated code in `messages` consists only of calls into this module.

mod error;
mod message;
mod numbered;
mod reader;
mod records_field;
mod tagged;
mod tree;
mod writer;

pub use error::{DecodeError, EncodeError};
pub use message::Message;
pub(crate) use message::{check_decode, check_encode};
pub use numbered::{NumberedError, decode_numbered, encode_numbered, split_number};
pub use reader::Reader;
pub use records_field::Records;
pub use tagged::{KnownTaggedField, RawTaggedField};
pub use tree::Tree;
pub use writer::{Chunk, Frame, Writer};

#[cfg(test)]
mod tests;
