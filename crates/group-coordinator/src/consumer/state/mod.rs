//! Consumer group state and how records are applied to it.
mod group;
mod member;
mod protocol;

pub(in crate::consumer) use group::Resolved;
pub use group::State;
pub(crate) use group::{Consumer, ConsumerGroup};
pub(crate) use member::ConsumerDetails;
pub(in crate::consumer) use member::{Member, Owned};
pub(in crate::consumer) use protocol::Draft;
