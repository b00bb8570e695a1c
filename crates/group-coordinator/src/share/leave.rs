//! Removes share group members that leave or whose sessions expire.

use ottla_state_machine::{Decision, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};

use super::state::{Attempt, Draft, Share, ShareGroup};
use crate::coordinator::GroupCoordinator;
use crate::modern::GroupError;
use crate::request::Response;

impl GroupCoordinator {
    pub(super) fn leave_share_group(
        &self,
        token: Token,
        request: &ShareGroupHeartbeatRequest,
        now: MonotonicMillis,
    ) -> Result<Decision<Self>, GroupError> {
        let group = self.modern_group::<Share>(&request.group_id)?;
        let member = group.known_member(&request.member_id, None)?;
        let mut draft = Draft::new(self, now, group.clone());
        draft.remove_members([&member.id], Draft::bump_epoch);
        let response = ShareGroupHeartbeatResponse {
            member_id: Some(request.member_id.clone()),
            member_epoch: request.member_epoch,
            ..ShareGroupHeartbeatResponse::default()
        };
        let response = Response::ShareGroupHeartbeat(response, None);
        Ok(draft.into_decision().and_answer(token, response))
    }

    /// Removes members whose sessions have expired.
    pub(crate) fn expire_share_group(
        &self,
        group: &ShareGroup,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let mut draft = Draft::new(self, now, group.clone());
        let expired = draft.expire_timers();
        if !expired.is_empty() {
            draft.remove_members(expired, Draft::bump_epoch);
        }
        draft.group.soft.recompute_deadline();
        draft.into_decision()
    }

    /// Starts a loaded group's timers. Every member gets a fresh session, and any partition
    /// initialization that the previous coordinator may have started gets time to finish.
    pub(crate) fn start_share_group(
        &self,
        group: &ShareGroup,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let mut draft = Draft::new(self, now, group.clone()).with_timers_started();
        let topics =
            group.details.state_partitions.iter().flat_map(|state| state.initializing.keys());
        let attempt = Attempt { started_at: now, epoch: group.epoch };
        draft.group.soft.details.attempts.extend(topics.map(|topic| (*topic, attempt)));
        draft.into_decision()
    }
}
