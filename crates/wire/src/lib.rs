//! Pure. The Kafka wire protocol: messages, record batches, IDs and error codes.
//!
//! # Layout
//! - `messages`: generated types for every request, response, header and internal record
//! - `codec`: message encoding and decoding
//! - `api`: the table of APIs, with their versions and listeners
//! - `header`, `frame`: message headers and length-prefixed framing
//! - `records`: zero-copy reading and building of record batches
//! - `additions`, `group_explanation`: Ottla's protocol extensions in tagged fields
//! - `error_code`, `murmur2`, `uuid`: error codes, the key partitioning hash and IDs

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
mod topic_partition;
pub mod uuid;

pub use api::ApiKey;
pub use codec::{Chunk, DecodeError, EncodeError, Message, Reader, Records, Writer};
pub use error_code::ErrorCode;
pub use group_explanation::GroupExplanation;
pub use topic_partition::{TopicIdPartition, TopicPartition};
pub use uuid::Uuid;

/// Compiles the example in the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct ReadmeDoctests;
