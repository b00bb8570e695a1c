//! The status codes reported in heartbeat responses, and topology errors.

use ottla_wire::messages::streams_group_heartbeat_response::Status;

use crate::modern::GroupError;

/// [`Status`] codes.
pub(in crate::streams) const STALE_TOPOLOGY: i8 = 0;
pub(in crate::streams) const MISSING_SOURCE_TOPICS: i8 = 1;
pub(in crate::streams) const INCORRECTLY_PARTITIONED_TOPICS: i8 = 2;
pub(in crate::streams) const MISSING_INTERNAL_TOPICS: i8 = 3;
pub(in crate::streams) const SHUTDOWN_APPLICATION: i8 = 4;
pub(in crate::streams) const ASSIGNMENT_DELAYED: i8 = 5;
pub(in crate::streams) const MISSING_CLIENT_TAGS: i8 = 6;

pub(in crate::streams) fn status(status_code: i8, detail: impl Into<String>) -> Status {
    Status { status_code, status_detail: detail.into(), ..Status::default() }
}

/// Why a topology cannot run.
#[derive(Clone, Debug, PartialEq)]
pub(in crate::streams) enum TopologyError {
    /// Topics are missing or incorrectly partitioned. The group waits until they are fixed.
    Topics(Status),
    /// The topology is invalid, so the member cannot join.
    Invalid(GroupError),
}

impl TopologyError {
    pub(in crate::streams) fn incorrectly_partitioned(detail: impl Into<String>) -> Self {
        Self::Topics(status(INCORRECTLY_PARTITIONED_TOPICS, detail))
    }
}
