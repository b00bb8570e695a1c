//! ShareGroupDescribe (KIP-932).

use std::collections::BTreeSet;

use ottla_group_coordinator::{Body, Response};
use ottla_security::acl::{Operation, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::messages::share_group_describe_response::DescribedGroup;
use ottla_wire::messages::{ShareGroupDescribeRequest, ShareGroupDescribeResponse};

use super::consumer_group_describe::UNAUTHORIZED_TOPIC_MESSAGE;
use super::share_group_state::is_enabled;
use crate::broker::Broker;
use crate::request::RequestContext;

pub(crate) async fn share_group_describe(
    broker: &Broker,
    context: &RequestContext,
    request: ShareGroupDescribeRequest,
) -> ShareGroupDescribeResponse {
    let mut response = ShareGroupDescribeResponse::default();
    let enabled = is_enabled(broker);
    for group_id in request.group_ids {
        let group = if enabled {
            describe(broker, context, group_id).await
        } else {
            error_result(group_id, ErrorCode::UnsupportedVersion)
        };
        response.groups.push(group);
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

async fn describe(broker: &Broker, context: &RequestContext, group_id: String) -> DescribedGroup {
    if !context.is_allowed_on_group(broker, Operation::Describe, &group_id) {
        return error_result(group_id, ErrorCode::GroupAuthorizationFailed);
    }
    if group_id.is_empty() {
        return error_result(group_id, ErrorCode::InvalidGroupId);
    }
    let single_request = ShareGroupDescribeRequest {
        group_ids: vec![group_id.clone()],
        ..ShareGroupDescribeRequest::default()
    };
    match context.call_group(broker, &group_id, Body::ShareGroupDescribe(single_request)).await {
        Ok(Response::ShareGroupDescribe(mut partial)) => {
            partial.groups.pop().expect("a result for the requested group")
        }
        Ok(other) => unreachable!("unexpected coordinator response: {other:?}"),
        Err(code) => error_result(group_id, code),
    }
}

fn error_result(group_id: String, code: ErrorCode) -> DescribedGroup {
    DescribedGroup { error_code: code.code(), group_id, ..DescribedGroup::default() }
}

/// Returns true if any member is assigned a topic that the client may not describe.
fn has_unauthorized_topic(
    broker: &Broker,
    context: &RequestContext,
    group: &DescribedGroup,
) -> bool {
    let topics: BTreeSet<&str> = group
        .members
        .iter()
        .flat_map(|member| &member.assignment.topic_partitions)
        .map(|topic| topic.topic_name.as_str())
        .collect();
    let is_unauthorized =
        |topic: &&str| !context.is_allowed(broker, Operation::Describe, ResourceType::Topic, topic);
    topics.iter().any(is_unauthorized)
}
