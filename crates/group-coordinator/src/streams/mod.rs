//! Streams groups (KIP-1071). The coordinator assigns a topology's tasks and requests the creation
//! of its internal topics, and each member reconciles independently.
//!
//! See [`crate::modern`] for the epochs that track a rebalance.
mod configuration;
mod describe;
mod endpoints;
mod heartbeat;
mod leave;
mod reconcile;
mod settings;
mod state;
mod status;
mod sticky;
mod target_assignment;
mod tasks;
mod topology;
mod validation;

#[cfg(test)]
mod tests;

pub use heartbeat::StreamsHeartbeat;
pub use state::StreamsGroupState;
pub(crate) use state::{Streams, StreamsDetails, StreamsGroup};
pub(crate) use validation::{error_response, validate_heartbeat};
