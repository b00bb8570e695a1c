//! APIs for groups, their members and their offsets, handled by the group coordinators.
//!
//! Each API has a file named after it.
//! - `explanations`: a protocol extension to the describe APIs
//! - `share_group_state`: calls the share coordinators on behalf of the group coordinator
//! - `share_initializations`: initializes share partitions in the background
//! - `end_offsets`: looks up the ends of logs, for share group lag and for mirrors
mod alter_share_group_offsets;
mod consumer_group_describe;
mod consumer_group_heartbeat;
#[cfg(test)]
mod coordinator_tests;
mod delete_groups;
mod delete_share_group_offsets;
mod describe_groups;
mod describe_share_group_offsets;
pub(crate) mod end_offsets;
mod explanations;
mod heartbeat;
mod join_group;
mod leave_group;
mod list_groups;
mod offset_commit;
pub(super) mod offset_delete;
mod offset_fetch;
mod share_group_describe;
mod share_group_heartbeat;
pub(crate) mod share_group_state;
#[cfg(test)]
mod share_group_tests;
mod share_initializations;
mod streams_group_describe;
mod streams_group_heartbeat;
mod streams_group_topology_description_update;
mod sync_group;

pub(crate) use alter_share_group_offsets::alter_share_group_offsets;
pub(crate) use consumer_group_describe::consumer_group_describe;
pub(crate) use consumer_group_heartbeat::consumer_group_heartbeat;
pub(crate) use delete_groups::delete_groups;
pub(crate) use delete_share_group_offsets::delete_share_group_offsets;
pub(crate) use describe_groups::describe_groups;
pub(crate) use describe_share_group_offsets::describe_share_group_offsets;
pub(crate) use heartbeat::heartbeat;
pub(crate) use join_group::join_group;
pub(crate) use leave_group::leave_group;
pub(crate) use list_groups::list_groups;
pub(crate) use offset_commit::offset_commit;
pub(crate) use offset_delete::offset_delete;
pub(crate) use offset_fetch::{check_offset_fetch_duplicates, offset_fetch};
pub(crate) use share_group_describe::share_group_describe;
pub(crate) use share_group_heartbeat::share_group_heartbeat;
pub(crate) use share_initializations::ShareInitializations;
pub(crate) use streams_group_describe::streams_group_describe;
pub(crate) use streams_group_heartbeat::streams_group_heartbeat;
pub(crate) use streams_group_topology_description_update::streams_group_topology_description_update;
pub(crate) use sync_group::sync_group;
