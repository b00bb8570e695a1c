//! Heartbeat.
//!
//! Version 3 adds static members.

use ottla_group_coordinator::{Body, Response};
use ottla_security::acl::Operation;
use ottla_wire::ErrorCode;
use ottla_wire::messages::{HeartbeatRequest, HeartbeatResponse};

use crate::broker::Broker;
use crate::request::RequestContext;

pub(crate) async fn heartbeat(
    broker: &Broker,
    context: &RequestContext,
    request: HeartbeatRequest,
) -> HeartbeatResponse {
    let group_id = request.group_id.clone();
    build_response(
        context
            .call_group_if_allowed(broker, Operation::Read, &group_id, Body::Heartbeat(request))
            .await,
    )
}

fn build_response(result: Result<Response, ErrorCode>) -> HeartbeatResponse {
    match result {
        Ok(Response::Heartbeat(response)) => response,
        Ok(other) => unreachable!("unexpected coordinator response: {other:?}"),
        // Members stay in the group while it is loading. Their session timeouts restart once it has
        // loaded.
        Err(ErrorCode::CoordinatorLoadInProgress) => HeartbeatResponse::default(),
        Err(code) => HeartbeatResponse { error_code: code.code(), ..HeartbeatResponse::default() },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heartbeats_succeed_while_the_group_is_loading() {
        for (code, expected) in [
            (ErrorCode::CoordinatorLoadInProgress, ErrorCode::None),
            (ErrorCode::NotCoordinator, ErrorCode::NotCoordinator),
        ] {
            assert_eq!(build_response(Err(code)).error_code, expected.code());
        }
    }
}
