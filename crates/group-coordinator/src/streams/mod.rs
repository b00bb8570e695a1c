//! Streams groups (KIP-1071). The coordinator assigns a topology's tasks and requests the creation
//! of its internal topics, and each member reconciles independently.
//!
//! Epochs work as in a consumer group. A change bumps the group epoch, and the target assignment
//! computed for it takes that epoch. A member advances to that epoch once it has revoked the tasks
//! that are not in its target.
//!
//! # Layout
//! - `tasks`: tasks by role
//! - `topology`: subtopologies, their tasks and their internal topics
//! - `state`: group state and how records are applied to it
//! - `draft`: the working copy of a group during a decision
//! - `configuration`, `target_assignment`, `reconcile`: the steps of a decision
//! - `sticky`: the assignor
//! - `heartbeat`, `validation`, `membership`, `leave`, `expire`: group membership
//! - `status`: problems reported to members
//! - `endpoints`: endpoints for interactive queries
//! - `describe`: StreamsGroupDescribe
//! - `offset_access`: validation of offset requests
//! - `settings`: a group's effective configuration
mod configuration;
mod describe;
mod draft;
mod endpoints;
mod expire;
mod heartbeat;
mod leave;
mod membership;
mod offset_access;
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
pub(crate) use offset_access::OlderEpoch;
pub use state::State;
pub(crate) use state::{SoftState, StreamsGroup};
pub(crate) use validation::{refused, validate_heartbeat};
