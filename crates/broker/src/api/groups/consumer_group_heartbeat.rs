//! ConsumerGroupHeartbeat (KIP-848).
//!
//! Version 1 adds regex subscriptions and client-generated member IDs.
//!
//! Both `group.version` and `group.coordinator.rebalance.protocols` must enable the protocol.

use ottla_group_coordinator::{Body, Response};
use ottla_metadata::version::GROUP_VERSION;
use ottla_security::acl::{Operation, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::messages::{ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse};

use crate::broker::Broker;
use crate::request::RequestContext;

pub(crate) async fn consumer_group_heartbeat(
    broker: &Broker,
    context: &RequestContext,
    request: ConsumerGroupHeartbeatRequest,
) -> ConsumerGroupHeartbeatResponse {
    let error_response = |code: ErrorCode| ConsumerGroupHeartbeatResponse {
        error_code: code.code(),
        ..ConsumerGroupHeartbeatResponse::default()
    };
    if !is_enabled(broker) {
        return error_response(ErrorCode::UnsupportedVersion);
    }
    if !context.is_allowed_on_group(broker, Operation::Read, &request.group_id) {
        return error_response(ErrorCode::GroupAuthorizationFailed);
    }
    if !may_describe_topics(broker, context, &request) {
        return error_response(ErrorCode::TopicAuthorizationFailed);
    }
    let group_id = request.group_id.clone();
    match context.call_group(broker, &group_id, Body::ConsumerGroupHeartbeat(request)).await {
        Ok(Response::ConsumerGroupHeartbeat(response)) => response,
        Ok(other) => unreachable!("unexpected coordinator response: {other:?}"),
        Err(code) => error_response(code),
    }
}

/// Returns true if the client may describe every topic that it subscribes to by name.
fn may_describe_topics(
    broker: &Broker,
    context: &RequestContext,
    request: &ConsumerGroupHeartbeatRequest,
) -> bool {
    let names = request.subscribed_topic_names.iter().flatten();
    let error_response = names
        .filter(|name| !context.is_allowed(broker, Operation::Describe, ResourceType::Topic, name));
    // Check every topic, so that the audit log records all denials and not just the first.
    error_response.count() == 0
}

/// Returns true if the consumer rebalance protocol is enabled.
pub(super) fn is_enabled(broker: &Broker) -> bool {
    broker.settings().consumer_protocol && broker.image().feature_level(GROUP_VERSION) > 0
}
