//! Pure. The share coordinator, which stores share group state in `__share_group_state` (KIP-932).
//!
//! There is one [`ShareCoordinator`] per partition of `__share_group_state`. It stores the delivery
//! state that share partition leaders write, as a snapshot followed by updates. It never reads user
//! records.
//!
//! # Layout
//! - [`coordinator`]: the state machine
//! - [`request`]: requests and responses
//! - [`record`]: records and their format
//! - [`state_requests`]: a common interface to Kafka's five share state requests
//! - `partition`: the state of one share partition
//! - `batches`: delivery states by offset range
//! - `writes`, `reads`, `cold_snapshots`: the decision logic
//! - `mirrored`: rewinds the state when a cluster mirror replaces records
//! - [`config`]: Kafka's share coordinator settings
mod batches;
mod cold_snapshots;
pub mod config;
pub mod coordinator;
mod mirrored;
mod partition;
mod reads;
pub mod record;
pub mod request;
pub mod state_requests;
mod writes;

#[cfg(test)]
mod simulation;
#[cfg(test)]
mod tests;

pub use config::Config;
pub use coordinator::ShareCoordinator;
pub use record::{Record, RecordError};
pub use request::{PartitionKey, Request, Response};
pub use state_requests::StateRequest;

/// The internal topic that stores share partition state.
pub const SHARE_STATE_TOPIC: &str = "__share_group_state";
