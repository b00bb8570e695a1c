//! ListGroups: lists the groups that this broker coordinates.
//!
//! - v4: filter by state
//! - v5: filter by type
//!
//! A client without Describe permission on the cluster sees only the groups that it may describe.

use ottla_group_coordinator::{Body, GroupFilter, Response};
use ottla_security::acl::{Operation, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::messages::{ListGroupsRequest, ListGroupsResponse};

use crate::broker::Broker;
use crate::request::RequestContext;

pub(crate) async fn list_groups(
    broker: &Broker,
    context: &RequestContext,
    request: ListGroupsRequest,
) -> ListGroupsResponse {
    let filter = GroupFilter::from(request);
    let make_request = || context.group_request(broker, Body::ListGroups(filter.clone()));
    let mut response = ListGroupsResponse::default();
    for result in broker.groups.call_all(make_request).await {
        match result {
            Ok(Response::ListGroups(partial)) => response.groups.extend(partial.groups),
            Ok(other) => unreachable!("unexpected coordinator response: {other:?}"),
            // Ignore coordinators that have moved. Report any other error, such as a coordinator
            // that is still loading, because the list is then incomplete.
            Err(ErrorCode::NotCoordinator) => {}
            Err(code) => response.error_code = code.code(),
        }
    }
    if !context.is_allowed_on_cluster_quietly(broker, Operation::Describe) {
        response.groups.retain(|group| {
            context.is_allowed_quietly(
                broker,
                Operation::Describe,
                ResourceType::Group,
                &group.group_id,
            )
        });
    }
    response
}
