//! Membership with the consumer protocol (KIP-848), where the group coordinator assigns partitions.

mod heartbeats;
mod member;
mod owned;

pub(crate) use super::heartbeat_loop::MembershipEnd;
pub(crate) use heartbeats::{HeartbeatTask, MemberHandle, leave};
pub(crate) use member::TopicSelection;
pub(crate) use owned::{OwnedPartitions, Reconciliation};
