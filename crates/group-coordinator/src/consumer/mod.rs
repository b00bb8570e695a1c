//! The consumer group protocol (KIP-848), in which the coordinator computes the assignment and each
//! member reconciles independently.
//!
//! Three epochs track a rebalance. A change to the members, their subscriptions or the subscribed
//! topics bumps the group epoch. The coordinator then computes a target assignment, whose
//! assignment epoch is that group epoch. Each member's epoch advances to the assignment epoch once
//! the member has revoked the partitions that are not in its target.
//!
//! A partition is assigned to its new owner only after the previous owner has acknowledged the
//! revocation or has been removed. No partition has two owners, even though the group never
//! synchronizes as a whole. Each step is committed before the member learns of it, so a new
//! coordinator resumes the rebalance after a failover.
//!
//! # Layout
//! - `state`: group state and how records are applied to it
//! - `draft`: the working copy of a group during a decision
//! - `subscribe`, `target_assignment`, `reconcile`: the steps of a decision
//! - `heartbeat`, `leave`, `expire`: group membership
//! - `heartbeat_interval`: the interval returned to members
//! - `mixed`: classic members, and group upgrades and downgrades
//! - `describe`: ConsumerGroupDescribe
//! - `offset_access`: validation of offset requests
//! - `refusal`: error codes with messages
mod describe;
mod draft;
mod expire;
mod heartbeat;
mod heartbeat_interval;
mod leave;
mod mixed;
mod offset_access;
mod reconcile;
mod refusal;
mod state;
mod subscribe;
mod target_assignment;

#[cfg(test)]
mod tests;

pub(crate) use heartbeat::validate_heartbeat;
pub(crate) use heartbeat_interval::interval_ms;
pub(crate) use mixed::Joined;
pub(crate) use offset_access::{Committer, OlderEpoch};
pub(crate) use refusal::Refusal;
pub use state::State;
pub(crate) use state::{Assignment, ConsumerGroup, SoftState};
