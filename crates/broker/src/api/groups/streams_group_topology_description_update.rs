//! StreamsGroupTopologyDescriptionUpdate (KIP-1331).
//!
//! Topology descriptions are stored by a plugin. This broker has no such plugin, so its heartbeat
//! responses never request a description.

use ottla_security::acl::Operation;
use ottla_wire::ErrorCode;
use ottla_wire::messages::{
    StreamsGroupTopologyDescriptionUpdateRequest, StreamsGroupTopologyDescriptionUpdateResponse,
};

use super::streams_group_heartbeat::is_enabled;
use crate::broker::Broker;
use crate::request::RequestContext;

pub(crate) fn streams_group_topology_description_update(
    broker: &Broker,
    context: &RequestContext,
    request: &StreamsGroupTopologyDescriptionUpdateRequest,
) -> StreamsGroupTopologyDescriptionUpdateResponse {
    let error_response =
        |code: ErrorCode, message: Option<&str>| StreamsGroupTopologyDescriptionUpdateResponse {
            error_code: code.code(),
            error_message: message.map(str::to_owned),
            ..StreamsGroupTopologyDescriptionUpdateResponse::default()
        };
    if !is_enabled(broker) {
        error_response(ErrorCode::UnsupportedVersion, None)
    } else if !context.is_allowed_on_group(broker, Operation::Read, &request.group_id) {
        error_response(ErrorCode::GroupAuthorizationFailed, None)
    } else {
        let message = "The broker has no streams group topology description plugin configured.";
        error_response(ErrorCode::UnsupportedVersion, Some(message))
    }
}
