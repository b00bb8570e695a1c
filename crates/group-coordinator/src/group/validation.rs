//! Stateless request validation, which the broker runs before it looks up the coordinator.

use ottla_wire::ErrorCode;
use ottla_wire::messages::{HeartbeatResponse, OffsetDeleteResponse};

use crate::config::Config;
use crate::request::{Body, Request, Response};
use crate::{classic, consumer, share, streams};

impl Request {
    /// Returns an error response if the request is invalid regardless of the group's state.
    #[must_use]
    pub fn reject_invalid(&self, config: &Config) -> Option<Response> {
        let Self { caller, body } = self;
        match body {
            Body::JoinGroup(request) => {
                let error = classic::validate_join(config, request).err()?;
                Some(classic::join_error_response(caller, &request.member_id, error))
            }
            Body::SyncGroup(request) => {
                let error = classic::validate_sync(caller, request).err()?;
                Some(classic::sync_error_response(error))
            }
            Body::Heartbeat(request) => {
                let error_code = require_name(&request.group_id).err()?.code();
                Some(Response::Heartbeat(HeartbeatResponse { error_code, ..Default::default() }))
            }
            Body::LeaveGroup(request) => {
                Some(classic::leave_error_response(require_name(&request.group_id).err()?))
            }
            Body::OffsetDelete(request) => {
                let error_code = require_name(&request.group_id).err()?.code();
                let response = OffsetDeleteResponse { error_code, ..Default::default() };
                Some(Response::OffsetDelete(response))
            }
            Body::ConsumerGroupHeartbeat(request) => {
                let valid =
                    consumer::validate_heartbeat(&config.consumer, caller.api_version, request);
                Some(consumer::error_response(valid.err()?))
            }
            Body::ShareGroupHeartbeat(request) => share::validate_heartbeat(request),
            Body::StreamsGroupHeartbeat(request) => {
                Some(streams::error_response(streams::validate_heartbeat(request).err()?))
            }
            _ => None,
        }
    }
}

fn require_name(group_id: &str) -> Result<(), ErrorCode> {
    if group_id.is_empty() { Err(ErrorCode::InvalidGroupId) } else { Ok(()) }
}
