//! StreamsGroupDescribe (KIP-1071).
//!
//! Version 1 adds the assignor and topology descriptions (KIP-1331). This broker has no plugin to
//! store descriptions.

use ottla_group_coordinator::{Body, Response};
use ottla_security::acl::{Operation, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::messages::streams_group_describe_response::DescribedGroup;
use ottla_wire::messages::{StreamsGroupDescribeRequest, StreamsGroupDescribeResponse};

use super::streams_group_heartbeat::is_enabled;
use crate::broker::Broker;
use crate::request::RequestContext;

/// Kafka's error message for when a group uses a topic the client may not describe.
const UNAUTHORIZED_TOPIC_MESSAGE: &str =
    "The described group uses topics that the client is not authorized to describe.";

pub(crate) async fn streams_group_describe(
    broker: &Broker,
    context: &RequestContext,
    request: StreamsGroupDescribeRequest,
) -> StreamsGroupDescribeResponse {
    let mut response = StreamsGroupDescribeResponse::default();
    let enabled = is_enabled(broker);
    for group_id in &request.group_ids {
        let described = if enabled {
            describe(broker, context, group_id, &request).await
        } else {
            error_result(group_id, ErrorCode::UnsupportedVersion)
        };
        response.groups.push(described);
    }
    response
}

async fn describe(
    broker: &Broker,
    context: &RequestContext,
    group_id: &str,
    request: &StreamsGroupDescribeRequest,
) -> DescribedGroup {
    if !context.is_allowed_on_group(broker, Operation::Describe, group_id) {
        return error_result(group_id, ErrorCode::GroupAuthorizationFailed);
    }
    if group_id.is_empty() {
        return error_result(group_id, ErrorCode::InvalidGroupId);
    }
    let single_request =
        StreamsGroupDescribeRequest { group_ids: vec![group_id.to_owned()], ..request.clone() };
    let response =
        context.call_group(broker, group_id, Body::StreamsGroupDescribe(single_request)).await;
    let mut group = match response {
        Ok(Response::StreamsGroupDescribe(mut partial)) => match partial.groups.pop() {
            Some(group) => group,
            None => error_result(group_id, ErrorCode::GroupIdNotFound),
        },
        Ok(other) => unreachable!("unexpected coordinator response: {other:?}"),
        Err(code) => error_result(group_id, code),
    };
    if request.include_authorized_operations && group.error_code == 0 {
        group.authorized_operations =
            context.authorized_operations(broker, ResourceType::Group, group_id);
    }
    if broker.permissions.has_authorizer() && has_unauthorized_topic(broker, context, &group) {
        return DescribedGroup {
            error_message: Some(UNAUTHORIZED_TOPIC_MESSAGE.to_owned()),
            ..error_result(group_id, ErrorCode::TopicAuthorizationFailed)
        };
    }
    group
}

fn error_result(group_id: &str, code: ErrorCode) -> DescribedGroup {
    DescribedGroup {
        error_code: code.code(),
        group_id: group_id.to_owned(),
        ..DescribedGroup::default()
    }
}

/// Returns true if the topology uses a topic that the client may not describe.
fn has_unauthorized_topic(
    broker: &Broker,
    context: &RequestContext,
    group: &DescribedGroup,
) -> bool {
    let subtopologies = group.topology.iter().flat_map(|topology| &topology.subtopologies);
    let mut topics = subtopologies.flatten().flat_map(|subtopology| {
        let plain = subtopology.source_topics.iter().chain(&subtopology.repartition_sink_topics);
        let repartitioned = subtopology.repartition_source_topics.iter();
        let internal = repartitioned.chain(&subtopology.state_changelog_topics);
        plain.chain(internal.map(|topic| &topic.name))
    });
    topics.any(|topic| !context.is_allowed(broker, Operation::Describe, ResourceType::Topic, topic))
}
