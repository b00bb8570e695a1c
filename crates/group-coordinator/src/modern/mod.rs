//! Membership, epochs and target assignment for consumer, share and streams groups. In these
//! "modern" groups, unlike in classic groups, the coordinator computes the assignment and each
//! member reconciles independently.
//!
//! Three epochs track a rebalance. A change to the members, their subscriptions or the subscribed
//! topics bumps the group epoch. The coordinator then computes a target assignment, whose
//! assignment epoch is that group epoch. Each member's epoch advances to the assignment epoch once
//! the member has revoked everything that is not in its target. Each step is committed before the
//! member learns of it, so a new coordinator resumes the rebalance after a failover.
//!
//! A group type implements [`Protocol`] and [`MemberDetails`] to supply its own state and record
//! schemas. Its request handlers then combine the steps that [`Draft`] provides.
mod draft;
mod epoch;
mod error;
mod group;
mod heartbeat_interval;
mod member;
mod membership;
mod offset_access;
mod protocol;
mod soft_state;
mod target_assignment;
mod timeouts;

pub(crate) use draft::Draft;
pub(crate) use epoch::GroupEpoch;
pub(crate) use error::GroupError;
pub(crate) use group::ModernGroup;
pub(crate) use heartbeat_interval::interval_ms;
pub(crate) use member::{Member, MemberState};
pub(crate) use offset_access::{Committer, OlderEpoch};
pub(crate) use protocol::{MemberDetails, Protocol, TopicProtocol};
pub(crate) use soft_state::SoftState;
pub(crate) use target_assignment::{Assignment, TargetUpdate, read_partitions};
