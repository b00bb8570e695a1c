//! Streams group state and how records are applied to it.
mod apply;
mod group;
mod member;
mod soft_state;

pub use group::State;
pub(crate) use group::StreamsGroup;
pub(in crate::streams) use member::{LEAVE, LEAVE_STATIC, Member, MemberState};
pub(crate) use soft_state::SoftState;
pub(in crate::streams) use soft_state::TaskOffsets;
