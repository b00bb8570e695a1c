//! ShareGroupHeartbeat (KIP-932).
//!
//! The response does not wait for new share partitions to be initialized. The client receives them
//! in a later heartbeat.

use ottla_group_coordinator::{Body, Response};
use ottla_security::acl::{Operation, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};
use tokio::time::Instant;

use super::share_group_state::is_enabled;
use crate::broker::Broker;
use crate::request::RequestContext;

/// Maximum member ID length, in UTF-16 code units as in Java.
const MEMBER_ID_MAX: usize = 36;

pub(crate) async fn share_group_heartbeat(
    broker: &Broker,
    context: &RequestContext,
    request: ShareGroupHeartbeatRequest,
) -> ShareGroupHeartbeatResponse {
    let error_response = |code: ErrorCode| ShareGroupHeartbeatResponse {
        error_code: code.code(),
        ..ShareGroupHeartbeatResponse::default()
    };
    if !is_enabled(broker) {
        return error_response(ErrorCode::UnsupportedVersion);
    }
    if !context.is_allowed_on_group(broker, Operation::Read, &request.group_id) {
        return error_response(ErrorCode::GroupAuthorizationFailed);
    }
    let member_id = &request.member_id;
    if member_id.is_empty() || member_id.encode_utf16().count() > MEMBER_ID_MAX {
        return error_response(ErrorCode::InvalidRequest);
    }
    let names = request.subscribed_topic_names.iter().flatten();
    let unauthorized = names
        .filter(|name| !context.is_allowed(broker, Operation::Describe, ResourceType::Topic, name));
    // Check every topic, so that the audit log records all denials and not just the first.
    if unauthorized.count() > 0 {
        return error_response(ErrorCode::TopicAuthorizationFailed);
    }
    let group_id = request.group_id.clone();
    let received_at = Instant::now();
    match context.call_group(broker, &group_id, Body::ShareGroupHeartbeat(request)).await {
        Ok(Response::ShareGroupHeartbeat(response, state)) => {
            if let Some(state) = state {
                broker.share_initializations.start(broker, state, received_at);
            }
            response
        }
        Ok(other) => unreachable!("unexpected coordinator response: {other:?}"),
        Err(code) => error_response(code),
    }
}
