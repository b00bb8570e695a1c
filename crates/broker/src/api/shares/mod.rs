//! The share coordinator APIs.
mod share_group_state;

pub(crate) use share_group_state::share_group_state;
