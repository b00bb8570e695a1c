//! LeaveGroup.
//!
//! - v3: multiple members per request
//! - v5: reason (KIP-800)

use ottla_group_coordinator::{Body, Response};
use ottla_security::acl::Operation;
use ottla_wire::messages::{LeaveGroupRequest, LeaveGroupResponse};

use crate::broker::Broker;
use crate::request::RequestContext;

pub(crate) async fn leave_group(
    broker: &Broker,
    context: &RequestContext,
    request: LeaveGroupRequest,
) -> LeaveGroupResponse {
    let group_id = request.group_id.clone();
    match context
        .call_group_if_allowed(broker, Operation::Read, &group_id, Body::LeaveGroup(request))
        .await
    {
        Ok(Response::LeaveGroup(response)) => response,
        Ok(other) => unreachable!("unexpected coordinator response: {other:?}"),
        Err(code) => {
            LeaveGroupResponse { error_code: code.code(), ..LeaveGroupResponse::default() }
        }
    }
}
