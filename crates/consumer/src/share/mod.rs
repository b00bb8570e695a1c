//! The share consumer (KIP-932), which acquires records under time-limited locks and acknowledges
//! them individually.
//!
//! Only a poll starts a fetch, because fetched records are locked and unavailable to other members.
//! Acknowledgements and heartbeats continue between polls. Responses are buffered in `sessions`, so
//! canceling a `poll` loses nothing.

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
