//! Encoding and decoding primitives shared by all schemas. Performs no I/O.
//!
//! The generated code in `messages` consists only of calls into this module.
//!
//! # Layout
//! - `message`: the trait that every schema implements
//! - `reader`: bounds-checked, zero-copy reads from a received buffer
//! - `writer`: chunked output that never copies large byte fields
//! - `error`: decoding and encoding errors
//! - `numbered`: messages prefixed with a type or version, as used in internal topics
//! - `records_field`: record data inside a message
//! - `tagged`: known and unknown tagged fields
//! - `tree`: a message as a tree of names and values, for tools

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
