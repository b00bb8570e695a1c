//! Validates the parts of a StreamsGroupHeartbeat request that do not depend on the group.

use ottla_wire::ErrorCode;
use ottla_wire::messages::streams_group_heartbeat_request::{TaskIds, Topology};
use ottla_wire::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use super::heartbeat::StreamsHeartbeat;
use crate::modern::{GroupEpoch, GroupError};
use crate::request::Response;

/// Validates a request's fields in the same order as Kafka.
///
/// # Errors
/// `INVALID_REQUEST` or `STREAMS_INVALID_TOPOLOGY`.
pub(crate) fn validate_heartbeat(request: &StreamsGroupHeartbeatRequest) -> Result<(), GroupError> {
    let is_blank = |text: Option<&str>| text.is_some_and(|text| text.trim().is_empty());
    let regexes = request.topology.iter().flat_map(|topology| &topology.subtopologies);
    let lists = [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks];
    let epoch = GroupEpoch(request.member_epoch);
    require(
        regexes.clone().all(|subtopology| subtopology.source_topic_regex.is_empty()),
        "Regular expressions for source topics are not supported yet.",
    )?;
    require(!is_blank(Some(&request.member_id)), "MemberId can't be empty.")?;
    require(!is_blank(Some(&request.group_id)), "GroupId can't be empty.")?;
    require(!is_blank(request.instance_id.as_deref()), "InstanceId can't be empty.")?;
    require(!is_blank(request.rack_id.as_deref()), "RackId can't be empty.")?;
    if epoch == GroupEpoch::JOIN {
        validate_join(request)?;
    } else if epoch == GroupEpoch::LEAVE_STATIC {
        require(request.instance_id.is_some(), "InstanceId can't be null.")?;
    } else if epoch < GroupEpoch::LEAVE_STATIC {
        let message = format!("MemberEpoch is {epoch}, but must be greater than or equal to -2.");
        require(false, &message)?;
    }
    let provided = lists.iter().filter(|tasks| tasks.is_some()).count();
    require(
        provided == 0 || provided == lists.len(),
        "If one task-type is non-null, all must be non-null.",
    )?;
    require(
        epoch == GroupEpoch::JOIN || request.topology.is_none(),
        "Topology can only be provided when (re-)joining.",
    )
}

fn require(condition: bool, message: &str) -> Result<(), GroupError> {
    if condition { Ok(()) } else { Err(GroupError::new(ErrorCode::InvalidRequest, message)) }
}

fn validate_join(request: &StreamsGroupHeartbeatRequest) -> Result<(), GroupError> {
    let is_empty = |tasks: &Option<Vec<TaskIds>>| tasks.as_ref().is_some_and(Vec::is_empty);
    require(
        request.rebalance_timeout_ms != -1,
        "RebalanceTimeoutMs must be provided in first request.",
    )?;
    require(is_empty(&request.active_tasks), "ActiveTasks must be empty when (re-)joining.")?;
    require(is_empty(&request.standby_tasks), "StandbyTasks must be empty when (re-)joining.")?;
    require(is_empty(&request.warmup_tasks), "WarmupTasks must be empty when (re-)joining.")?;
    match &request.topology {
        Some(topology) => validate_topology(topology),
        None => require(false, "Topology must be non-null when (re-)joining."),
    }
}

fn validate_topology(topology: &Topology) -> Result<(), GroupError> {
    let subtopologies = topology.subtopologies.iter();
    let mut changelogs = subtopologies.flat_map(|subtopology| &subtopology.state_changelog_topics);
    let Some(topic) = changelogs.find(|topic| topic.partitions != 0) else { return Ok(()) };
    let message = format!(
        "Changelog topic {} must have an undefined partition count, but it is set to {}.",
        topic.name, topic.partitions
    );
    Err(GroupError::new(ErrorCode::StreamsInvalidTopology, message))
}

/// Builds the response to a rejected heartbeat.
pub(crate) fn error_response(error: GroupError) -> Response {
    let response = StreamsGroupHeartbeatResponse {
        error_code: error.code.code(),
        error_message: Some(error.message),
        ..StreamsGroupHeartbeatResponse::default()
    };
    Response::StreamsGroupHeartbeat(Box::new(StreamsHeartbeat {
        response,
        missing_topics: Vec::new(),
    }))
}
