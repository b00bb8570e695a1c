//! The classic group protocol, in which one of the members computes the assignment.
//!
//! A rebalance has two phases. In the join phase, the coordinator holds each JoinGroup request
//! until all members have joined or the rebalance timeout expires. It then bumps the generation,
//! selects a protocol, and sends every member's metadata to the leader. In the sync phase, it holds
//! each SyncGroup request until the leader supplies the assignment.
//!
//! The assignment is committed to the log before any member receives it, so it survives a
//! coordinator failover. Heartbeats, syncs and offset commits carry the generation, which fences
//! members that have missed a rebalance.
mod consistency;
mod describe;
mod expire;
mod group;
mod heartbeat;
mod join;
mod leave;
mod member;
mod offset_access;
mod protocols;
mod rebalance;
mod static_member;
mod subscription;
mod sync;

#[cfg(test)]
mod tests;

pub(crate) use group::ClassicGroup;
pub use group::ClassicGroupState;
use group::JoinDeadline;
pub(crate) use join::{join_error_response, validate_join};
pub(crate) use leave::leave_error_response;
pub(crate) use member::{Member, PendingRequest, Protocol, detached};
pub(crate) use rebalance::Draft;
pub(crate) use sync::{sync_error_response, validate_sync};
