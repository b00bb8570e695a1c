//! Streams group state and how records are applied to it.
mod group;
mod member;
mod ownership;
mod protocol;

pub use group::StreamsGroupState;
pub(in crate::streams) use group::TaskOffsets;
pub(crate) use group::{Streams, StreamsGroup};
pub(in crate::streams) use member::Member;
pub(crate) use member::StreamsDetails;
pub(in crate::streams) use protocol::Draft;
