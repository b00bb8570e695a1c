//! DeleteGroups.
//!
//! Version 3 adds an error message per group (KIP-1331).
//!
//! A share group's state is deleted before the group itself, so that a failed deletion can be
//! retried.

use ottla_group_coordinator::{Body, Response};
use ottla_security::acl::Operation;
use ottla_wire::ErrorCode;
use ottla_wire::messages::delete_groups_response::DeletableGroupResult;
use ottla_wire::messages::{DeleteGroupsRequest, DeleteGroupsResponse};

use super::share_group_state::delete;
use crate::activity::Changes;
use crate::broker::Broker;
use crate::request::RequestContext;

pub(crate) async fn delete_groups(
    broker: &Broker,
    context: &RequestContext,
    request: DeleteGroupsRequest,
) -> DeleteGroupsResponse {
    let mut names = request.groups_names;
    // A duplicate name gets only one result.
    let mut seen = std::collections::HashSet::new();
    names.retain(|name| seen.insert(name.clone()));
    let mut response = DeleteGroupsResponse::default();
    for group_id in names {
        match delete_group(broker, context, &group_id).await {
            Ok(results) => response.results.extend(results),
            Err(code) => response.results.push(DeletableGroupResult {
                group_id,
                error_code: code.code(),
                ..DeletableGroupResult::default()
            }),
        }
    }
    broker.activity.record_changes(context.requester(), Changes::for_deleted_groups(&response));
    response
}

async fn delete_group(
    broker: &Broker,
    context: &RequestContext,
    group_id: &str,
) -> Result<Vec<DeletableGroupResult>, ErrorCode> {
    if !context.is_allowed_on_group(broker, Operation::Delete, group_id) {
        return Err(ErrorCode::GroupAuthorizationFailed);
    }
    let single_request =
        DeleteGroupsRequest { groups_names: vec![group_id.to_owned()], ..Default::default() };
    let mut reply =
        context.call_group(broker, group_id, Body::DeleteGroups(single_request.clone())).await?;
    if let Response::DeleteShareGroupState(state) = reply {
        let deleted = delete(&broker.persister, &broker.groups, state).await;
        let results = deleted.results.iter().flat_map(|topic| &topic.partitions);
        let mut codes = results.map(|result| ErrorCode::from_code(result.error_code));
        if let Some(code) = codes.find(|code| *code != ErrorCode::None) {
            return Err(code);
        }
        reply = context.call_group(broker, group_id, Body::DeleteGroups(single_request)).await?;
    }
    match reply {
        Response::DeleteGroups(response) => Ok(response.results),
        // Offsets were set while the group was being deleted.
        Response::DeleteShareGroupState(_) => Err(ErrorCode::NonEmptyGroup),
        other => unreachable!("unexpected coordinator response: {other:?}"),
    }
}
