//! The consumer group protocol (KIP-848), in which the coordinator computes the assignment and each
//! member reconciles independently. See [`crate::modern`] for the epochs that track a rebalance.
//!
//! A partition is assigned to its new owner only after the previous owner has acknowledged the
//! revocation or has been removed. No partition has two owners, even though the group never
//! synchronizes as a whole.
mod describe;
mod heartbeat;
mod leave;
mod mixed;
mod reconcile;
mod state;
mod subscribe;
mod target_assignment;

#[cfg(test)]
mod tests;

pub(crate) use heartbeat::{error_response, validate_heartbeat};
pub(crate) use mixed::JoinOutcome;
pub use state::ConsumerGroupState;
pub(crate) use state::{Consumer, ConsumerDetails, ConsumerGroup};
