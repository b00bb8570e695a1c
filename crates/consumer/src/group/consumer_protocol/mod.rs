//! Membership with the consumer protocol (KIP-848), where the group coordinator assigns partitions.
//!
//! # Layout
//! - `member`: member state and the heartbeats that report it
//! - `heartbeats`: the heartbeat task; leaving
//! - `owned`: owned partitions, and how a target assignment changes them

mod heartbeats;
mod member;
mod owned;

pub(crate) use super::heartbeat_loop::MembershipEnd;
pub(crate) use heartbeats::{HeartbeatTask, MemberHandle, leave};
pub(crate) use member::TopicSelection;
pub(crate) use owned::{OwnedPartitions, Reconciliation};
