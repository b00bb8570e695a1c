//! Consumer group state and how records are applied to it.
mod group;
mod member;
mod ownership;
mod protocol;

pub use group::ConsumerGroupState;
pub(in crate::consumer) use group::ResolvedRegex;
pub(crate) use group::{Consumer, ConsumerGroup};
pub(crate) use member::ConsumerDetails;
pub(in crate::consumer) use member::{Member, OwnedPartitions};
pub(in crate::consumer) use protocol::Draft;
