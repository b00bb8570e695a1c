//! SyncGroup.
//!
//! - v3: static members
//! - v5: the protocol type and name are validated

use ottla_group_coordinator::{Body, Response};
use ottla_security::acl::Operation;
use ottla_wire::ErrorCode;
use ottla_wire::messages::{SyncGroupRequest, SyncGroupResponse};

use crate::broker::Broker;
use crate::request::RequestContext;

const FIRST_VERSION_WITH_PROTOCOL: i16 = 5;

pub(crate) async fn sync_group(
    broker: &Broker,
    context: &RequestContext,
    request: SyncGroupRequest,
) -> SyncGroupResponse {
    let error_response = |code: ErrorCode| SyncGroupResponse {
        error_code: code.code(),
        ..SyncGroupResponse::default()
    };
    let has_protocol = request.protocol_type.is_some() && request.protocol_name.is_some();
    if context.version >= FIRST_VERSION_WITH_PROTOCOL && !has_protocol {
        return error_response(ErrorCode::InconsistentGroupProtocol);
    }
    let group_id = request.group_id.clone();
    let body = Body::SyncGroup(request);
    match context.call_group_if_allowed(broker, Operation::Read, &group_id, body).await {
        Ok(Response::SyncGroup(response)) => response,
        Ok(other) => unreachable!("unexpected coordinator response: {other:?}"),
        Err(code) => error_response(code),
    }
}
