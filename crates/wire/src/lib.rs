//! Pure. The Kafka protocol: messages, record batches, ids and error codes.
//!
//! # Layout
//! - `messages`: every request, response, header and internal record, generated
//! - `codec`: reading and writing of messages
//! - `api`: the table of APIs with versions and listeners
//! - `header`, `frame`: headers and lengths around messages on a connection
//! - `records`: record batches, read and built without copies
//! - `additions`: Ottla's own tagged fields; `group_explanation`: the one of described groups
//! - `error_code`, `murmur2`, `uuid`: error codes, the hash behind keys, ids

#![warn(missing_docs)]

pub mod additions;
pub mod api;
pub mod codec;
pub mod error_code;
pub mod frame;
pub mod group_explanation;
pub mod header;
pub mod messages;
pub mod murmur2;
pub mod records;
pub mod uuid;

pub use api::ApiKey;
pub use codec::{Chunk, DecodeError, EncodeError, Message, Reader, Records, Writer};
pub use error_code::ErrorCode;
pub use group_explanation::GroupExplanation;
pub use uuid::Uuid;

/// Compiles the example in the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct ReadmeDoctests;
