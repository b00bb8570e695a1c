//! Share group state and how records are applied to it.
//!
//! # Layout
//! - `group`, `member`: hard state, which only `apply` changes
//! - `state_partitions`: which partitions are initializing, initialized or being deleted
//! - `soft_state`: timers and other state that may be lost on restart
mod apply;
mod group;
mod member;
mod soft_state;
mod state_partitions;

pub(crate) use group::ShareGroup;
pub use group::State;
pub(in crate::share) use member::{LEAVE, Member};
pub(crate) use soft_state::SoftState;
pub(in crate::share) use state_partitions::{StatePartitions, TopicState};
