//! StreamsGroupDescribe (KIP-1071).
//!
//! Version 1 adds the assignor and topology descriptions (KIP-1331). This broker has no plugin to
//! store descriptions.

use ottla_group_coordinator::{Body, Response};
use ottla_security::acl::{Operation, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::messages::streams_group_describe_response::DescribedGroup;
use ottla_wire::messages::{StreamsGroupDescribeRequest, StreamsGroupDescribeResponse};

use super::streams_group_heartbeat::is_in_use;
use crate::broker::Broker;
use crate::request::RequestContext;

/// Kafka's error message for a group that uses a topic that the client may not describe.
const HIDDEN_TOPIC: &str =
    "The described group uses topics that the client is not authorized to describe.";

pub(crate) async fn streams_group_describe(
    broker: &Broker,
    context: &RequestContext,
    request: StreamsGroupDescribeRequest,
) -> StreamsGroupDescribeResponse {
    let mut response = StreamsGroupDescribeResponse::default();
    let is_in_use = is_in_use(broker);
    for group_id in &request.group_ids {
        let described = if is_in_use {
            describe(broker, context, group_id, &request).await
        } else {
            refused(group_id, ErrorCode::UnsupportedVersion)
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
        return refused(group_id, ErrorCode::GroupAuthorizationFailed);
    }
    if group_id.is_empty() {
        return refused(group_id, ErrorCode::InvalidGroupId);
    }
    let one =
        StreamsGroupDescribeRequest { group_ids: vec![group_id.to_owned()], ..request.clone() };
    let answer = context.ask_group(broker, group_id, Body::StreamsGroupDescribe(one)).await;
    let mut group = match answer {
        Ok(Response::StreamsGroupDescribe(mut part)) => match part.groups.pop() {
            Some(group) => group,
            None => refused(group_id, ErrorCode::GroupIdNotFound),
        },
        Ok(other) => unreachable!("unexpected coordinator response: {other:?}"),
        Err(code) => refused(group_id, code),
    };
    if request.include_authorized_operations && group.error_code == 0 {
        group.authorized_operations =
            context.authorized_operations(broker, ResourceType::Group, group_id);
    }
    if broker.permissions.are_checked() && has_hidden_topic(broker, context, &group) {
        return DescribedGroup {
            error_message: Some(HIDDEN_TOPIC.to_owned()),
            ..refused(group_id, ErrorCode::TopicAuthorizationFailed)
        };
    }
    group
}

fn refused(group_id: &str, code: ErrorCode) -> DescribedGroup {
    DescribedGroup {
        error_code: code.code(),
        group_id: group_id.to_owned(),
        ..DescribedGroup::default()
    }
}

/// Returns true if the topology uses a topic that the client may not describe.
fn has_hidden_topic(broker: &Broker, context: &RequestContext, group: &DescribedGroup) -> bool {
    let subtopologies = group.topology.iter().flat_map(|topology| &topology.subtopologies);
    let mut topics = subtopologies.flatten().flat_map(|subtopology| {
        let plain = subtopology.source_topics.iter().chain(&subtopology.repartition_sink_topics);
        let repartitioned = subtopology.repartition_source_topics.iter();
        let internal = repartitioned.chain(&subtopology.state_changelog_topics);
        plain.chain(internal.map(|topic| &topic.name))
    });
    topics.any(|topic| !context.is_allowed(broker, Operation::Describe, ResourceType::Topic, topic))
}
