//! Handles Heartbeat for all group types.
//!
//! A heartbeat renews the member's session and tells the member when it must rejoin. Version 3 adds
//! static members.

use ottla_state_machine::{Decision, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::messages::{HeartbeatRequest, HeartbeatResponse};

use super::{ClassicGroup, ClassicGroupState};
use crate::coordinator::{GroupCoordinator, SoftStateUpdate};
use crate::group::Group;
use crate::request::Response;

impl GroupCoordinator {
    pub(crate) fn heartbeat(
        &self,
        token: Token,
        request: &HeartbeatRequest,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let result = match self.group(&request.group_id) {
            None | Some(Group::Share(_) | Group::Streams(_)) => Err(ErrorCode::UnknownMemberId),
            Some(Group::Classic(group)) => self.heartbeat_classic_group(group, request, now),
            Some(Group::Consumer(group)) => {
                self.classic_heartbeat_consumer_group(group, request, now)
            }
        };
        let (error, decision) = result.unwrap_or_else(|error| (error, Decision::nothing()));
        let response =
            HeartbeatResponse { error_code: error.code(), ..HeartbeatResponse::default() };
        decision.and_answer(token, Response::Heartbeat(response))
    }

    /// Returns the error code for the response and the decision that renews the member's session.
    fn heartbeat_classic_group(
        &self,
        group: &ClassicGroup,
        request: &HeartbeatRequest,
        now: MonotonicMillis,
    ) -> Result<(ErrorCode, Decision<Self>), ErrorCode> {
        let member =
            group.validate_member(&request.member_id, request.group_instance_id.as_deref())?;
        if request.generation_id != group.generation {
            return Err(ErrorCode::IllegalGeneration);
        }
        let error = match group.state() {
            ClassicGroupState::Empty => return Err(ErrorCode::UnknownMemberId),
            ClassicGroupState::PreparingRebalance => ErrorCode::RebalanceInProgress,
            ClassicGroupState::CompletingRebalance | ClassicGroupState::Stable => ErrorCode::None,
        };
        let mut decision = Decision::nothing();
        decision.touches.push(SoftStateUpdate::renew_session(&group.id, member, now));
        Ok((error, decision))
    }
}
