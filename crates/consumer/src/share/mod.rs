//! The share consumer (KIP-932), which acquires records under time-limited locks and acknowledges
//! them individually.
//!
//! Only a poll starts a fetch, because fetched records are locked and unavailable to other members.
//! Acknowledgements and heartbeats continue between polls. Responses are buffered in `sessions`, so
//! canceling a `poll` loses nothing.
//!
//! # Layout
//! - `consumer`: the public API
//! - `config`, `record`: configuration; record and acknowledgement types
//! - `in_flight`: delivered records that await acknowledgement (no I/O)
//! - `acknowledgements`: acknowledgements waiting to be sent (no I/O)
//! - `acquired`: classifies acquired offsets as records, gaps or corrupt data (no I/O)
//! - `sessions`: the share session with each broker and its next request (no I/O)
//! - `buffer`: buffered records and the age of their locks (no I/O)
//! - `messages`: ShareFetch and ShareAcknowledge (no I/O)
//! - `shared`: state shared with background tasks; sending requests
//! - `heartbeats`, `leaders`: the assigned partitions and their leaders

mod acknowledgements;
mod acquired;
mod buffer;
mod config;
mod consumer;
mod heartbeats;
mod in_flight;
mod leaders;
mod messages;
mod record;
mod sessions;
mod shared;

pub use config::{AcknowledgementMode, AcquireMode, ShareConsumerConfig};
pub use consumer::ShareConsumer;
pub use record::{AcknowledgeType, AcknowledgementCommit, ShareRecord};
