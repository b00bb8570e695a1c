//! Share group state and how records are applied to it.
mod group;
mod member;
mod mirrored_topics;
mod protocol;
mod state_partitions;

pub(in crate::share) use group::Attempt;
pub use group::ShareGroupState;
pub(crate) use group::{Share, ShareGroup};
pub(in crate::share) use member::Member;
pub(in crate::share) use protocol::Draft;
pub(in crate::share) use state_partitions::{StatePartitions, TopicState};
