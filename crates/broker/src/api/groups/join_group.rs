//! JoinGroup.
//!
//! - v1: rebalance timeout
//! - v4: `MEMBER_ID_REQUIRED`
//! - v5: static members
//! - v8: reason (KIP-800)
//! - v9: the leader may skip the assignment if the group is unchanged

use ottla_group_coordinator::{Body, Response};
use ottla_security::acl::Operation;
use ottla_wire::messages::{JoinGroupRequest, JoinGroupResponse};

use crate::broker::Broker;
use crate::request::RequestContext;

pub(crate) async fn join_group(
    broker: &Broker,
    context: &RequestContext,
    request: JoinGroupRequest,
) -> JoinGroupResponse {
    let group_id = request.group_id.clone();
    match context
        .call_group_if_allowed(broker, Operation::Read, &group_id, Body::JoinGroup(request))
        .await
    {
        Ok(Response::JoinGroup(response)) => response,
        Ok(other) => unreachable!("unexpected coordinator response: {other:?}"),
        Err(code) => JoinGroupResponse {
            error_code: code.code(),
            // From version 7, a missing protocol is null.
            protocol_name: (context.version < 7).then(String::new),
            ..JoinGroupResponse::default()
        },
    }
}
