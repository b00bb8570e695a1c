//! Administers the cluster mirrors of a destination cluster. The client never contacts the source.
//!
//! # Layout
//! - `client`: sends requests to one broker or to all brokers
//! - `describe`: combines the brokers' views of mirrors and partitions
//! - `changes`: creates and deletes mirrors, and starts, pauses and stops topics
//! - `promote`: stops topics after checking that their copy is complete
//! - `verify`: compares the clusters

#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod changes;
mod client;
mod describe;
mod error;
mod promote;
mod verify;

pub use client::MirrorClient;
pub use describe::{error_message, is_rejected, notices, topic_names};
pub use error::Error;
pub use promote::Promotion;
pub use verify::Verification;
