//! Handles members that leave permanently, leave temporarily or time out.

use ottla_state_machine::{Decision, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use super::heartbeat::StreamsHeartbeat;
use super::state::{Draft, Streams, StreamsGroup};
use crate::coordinator::GroupCoordinator;
use crate::group::{CauseKind, REQUESTED};
use crate::modern::{GroupEpoch, GroupError};
use crate::request::Response;

impl GroupCoordinator {
    pub(super) fn leave_streams_group(
        &self,
        token: Token,
        request: &StreamsGroupHeartbeatRequest,
        now: MonotonicMillis,
    ) -> Result<Decision<Self>, GroupError> {
        let group = self.modern_group::<Streams>(&request.group_id)?;
        let member = group.known_member(&request.member_id, request.instance_id.as_deref())?;
        let mut draft = Draft::new(self, now, group.clone());
        if request.shutdown_application {
            draft.group.soft.details.shutdown_by.get_or_insert_with(|| member.id.clone());
        }
        if request.instance_id.is_some()
            && GroupEpoch(request.member_epoch) == GroupEpoch::LEAVE_STATIC
        {
            draft.leave_temporarily(member, member.reserved());
        } else {
            draft.add_member_cause(CauseKind::MemberLeft, member, "");
            draft.fence(&member.id);
        }
        let response = StreamsGroupHeartbeatResponse {
            member_id: request.member_id.clone(),
            member_epoch: request.member_epoch,
            ..StreamsGroupHeartbeatResponse::default()
        };
        let heartbeat = StreamsHeartbeat { response, missing_topics: Vec::new() };
        let response = Response::StreamsGroupHeartbeat(Box::new(heartbeat));
        Ok(draft.into_decision().and_answer(token, response))
    }

    /// Starts a rebalance without a change of membership.
    pub(crate) fn rebalance_streams_group(
        &self,
        group: &StreamsGroup,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let mut draft = Draft::new(self, now, group.clone());
        draft.add_cause(CauseKind::MemberJoined, REQUESTED);
        draft.write_next_epoch_unchanged();
        draft.into_decision()
    }

    /// Handles a group's expired deadlines.
    pub(crate) fn expire_streams_group(
        &self,
        group: &StreamsGroup,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let mut draft = Draft::new(self, now, group.clone());
        for member_id in draft.expire_timers() {
            draft.fence(&member_id);
        }
        let has_delay_ended = draft.group.soft.take_scheduled(now);
        if has_delay_ended
            && !draft.group.is_empty()
            && draft.group.soft.details.configured.is_some()
        {
            draft.update_target();
        }
        draft.group.soft.recompute_deadline();
        draft.into_decision()
    }
}

impl Draft<'_> {
    /// Removes a member. Each removal bumps the group epoch, without checking the topics again.
    fn fence(&mut self, member_id: &str) {
        self.remove_members([member_id], Self::write_next_epoch_unchanged);
    }

    /// Bumps the group epoch, and keeps the topic hash, the topology and the configuration.
    fn write_next_epoch_unchanged(&mut self) {
        let group = &self.group;
        let configs = group.details.assignment_configs.clone();
        self.write_next_epoch(group.metadata_hash, group.details.validated_topology, &configs);
    }
}
