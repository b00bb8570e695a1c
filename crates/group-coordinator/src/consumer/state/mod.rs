//! Consumer group state and how records are applied to it.
//!
//! # Layout
//! - [`group`], [`member`]: hard state, which only `apply` changes
//! - [`soft_state`]: timers and other state that may be lost on restart
mod apply;
mod group;
mod member;
mod soft_state;

pub(crate) use group::ConsumerGroup;
pub(in crate::consumer) use group::Resolved;
pub use group::State;
pub(crate) use member::Assignment;
pub(in crate::consumer) use member::{LEAVE, LEAVE_STATIC, Member, MemberState, Owned};
pub(crate) use soft_state::SoftState;
