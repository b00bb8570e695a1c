//! DescribeGroups.
//!
//! - v3: authorized operations
//! - v4: static members
//! - v6: `GROUP_ID_NOT_FOUND` instead of a group in the `Dead` state

use ottla_group_coordinator::{Body, Response};
use ottla_security::acl::{Operation, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::messages::describe_groups_response::DescribedGroup;
use ottla_wire::messages::{DescribeGroupsRequest, DescribeGroupsResponse};

use super::explanations::Explanations;
use crate::broker::Broker;
use crate::request::RequestContext;

pub(crate) async fn describe_groups(
    broker: &Broker,
    context: &RequestContext,
    request: DescribeGroupsRequest,
) -> DescribeGroupsResponse {
    let mut response = DescribeGroupsResponse::default();
    let mut explanations = Explanations::from_tagged_fields(&request.unknown_tagged_fields);
    for group_id in request.groups {
        if !context.is_allowed_on_group(broker, Operation::Describe, &group_id) {
            response.groups.push(error_result(group_id, ErrorCode::GroupAuthorizationFailed));
            continue;
        }
        let explained = explanations.explain(broker, context, &group_id).await;
        let single_request =
            DescribeGroupsRequest { groups: vec![group_id.clone()], ..Default::default() };
        match context.call_group(broker, &group_id, Body::DescribeGroups(single_request)).await {
            Ok(Response::DescribeGroups(mut partial)) => {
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
    response
}

fn error_result(group_id: String, code: ErrorCode) -> DescribedGroup {
    DescribedGroup { error_code: code.code(), group_id, ..DescribedGroup::default() }
}
