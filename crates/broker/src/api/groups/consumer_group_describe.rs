//! ConsumerGroupDescribe (KIP-848).
//!
//! Version 1 adds each member's protocol type (KIP-1099).

use std::collections::BTreeSet;

use ottla_group_coordinator::{Body, Response};
use ottla_security::acl::{Operation, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::messages::consumer_group_describe_response::DescribedGroup;
use ottla_wire::messages::{ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse};

use super::consumer_group_heartbeat::is_enabled;
use super::explanations::Explanations;
use crate::broker::Broker;
use crate::request::RequestContext;

/// Kafka's error message for when a group uses a topic the client may not describe.
pub(super) const UNAUTHORIZED_TOPIC_MESSAGE: &str =
    "The group has described topic(s) that the client is not authorized to describe.";

pub(crate) async fn consumer_group_describe(
    broker: &Broker,
    context: &RequestContext,
    request: ConsumerGroupDescribeRequest,
) -> ConsumerGroupDescribeResponse {
    let error_result = |group_id: String, code: ErrorCode| DescribedGroup {
        error_code: code.code(),
        group_id,
        ..DescribedGroup::default()
    };
    let mut response = ConsumerGroupDescribeResponse::default();
    let enabled = is_enabled(broker);
    let mut explanations = Explanations::from_tagged_fields(&request.unknown_tagged_fields);
    for group_id in request.group_ids {
        if !enabled {
            response.groups.push(error_result(group_id, ErrorCode::UnsupportedVersion));
            continue;
        }
        if !context.is_allowed_on_group(broker, Operation::Describe, &group_id) {
            response.groups.push(error_result(group_id, ErrorCode::GroupAuthorizationFailed));
            continue;
        }
        if group_id.is_empty() {
            response.groups.push(error_result(group_id, ErrorCode::InvalidGroupId));
            continue;
        }
        let explained = explanations.explain(broker, context, &group_id).await;
        let single_request = ConsumerGroupDescribeRequest {
            group_ids: vec![group_id.clone()],
            ..ConsumerGroupDescribeRequest::default()
        };
        match context
            .call_group(broker, &group_id, Body::ConsumerGroupDescribe(single_request))
            .await
        {
            Ok(Response::ConsumerGroupDescribe(mut partial)) => {
                partial
                    .groups
                    .iter_mut()
                    .for_each(|group| explained.add_to(&mut group.unknown_tagged_fields));
                response.groups.extend(partial.groups);
            }
            Ok(other) => unreachable!("unexpected coordinator response: {other:?}"),
            Err(code) => response.groups.push(error_result(group_id, code)),
        }
    }
    if request.include_authorized_operations {
        for group in response.groups.iter_mut().filter(|group| group.error_code == 0) {
            group.authorized_operations =
                context.authorized_operations(broker, ResourceType::Group, &group.group_id);
        }
    }
    for group in &mut response.groups {
        if broker.permissions.has_authorizer() && has_unauthorized_topic(broker, context, group) {
            *group = DescribedGroup {
                error_message: Some(UNAUTHORIZED_TOPIC_MESSAGE.to_owned()),
                ..error_result(
                    std::mem::take(&mut group.group_id),
                    ErrorCode::TopicAuthorizationFailed,
                )
            };
        }
    }
    response
}

/// Returns true if any member's current or target assignment includes a topic that the client may
/// not describe.
fn has_unauthorized_topic(
    broker: &Broker,
    context: &RequestContext,
    group: &DescribedGroup,
) -> bool {
    let assignments =
        group.members.iter().flat_map(|member| [&member.assignment, &member.target_assignment]);
    let topics: BTreeSet<&str> = assignments
        .flat_map(|assignment| &assignment.topic_partitions)
        .map(|topic| topic.topic_name.as_str())
        .collect();
    let is_unauthorized =
        |topic: &&str| !context.is_allowed(broker, Operation::Describe, ResourceType::Topic, topic);
    topics.iter().any(is_unauthorized)
}
