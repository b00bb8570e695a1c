//! Removes share group members that leave or whose sessions expire.

use ottla_state_machine::{Decision, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::messages::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse};

use super::draft::Draft;
use super::state::ShareGroup;
use crate::consumer::Refusal;
use crate::coordinator::GroupCoordinator;
use crate::request::Response;

impl GroupCoordinator {
    pub(super) fn leave_share_group(
        &self,
        token: Token,
        request: &ShareGroupHeartbeatRequest,
        now: MonotonicMillis,
    ) -> Result<Decision<Self>, Refusal> {
        let group = self.share_group(&request.group_id)?;
        if !group.members.contains_key(&request.member_id) {
            return Err(Refusal::unknown_member(&request.group_id, &request.member_id));
        }
        let mut draft = Draft::new(self, now, group.clone());
        draft.fence(std::slice::from_ref(&request.member_id));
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
        let expired: Vec<String> = group.soft.expired(now).cloned().collect();
        if !expired.is_empty() {
            draft.fence(&expired);
        }
        draft.group.soft.find_wake();
        draft.into_decision()
    }

    /// Starts the timers of a loaded group. Every member gets a fresh session, and any partition
    /// initialization that the previous coordinator may have started gets time to finish.
    pub(crate) fn start_share_group(
        &self,
        group: &ShareGroup,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let mut draft = Draft::new(self, now, group.clone());
        let end = draft.session_end();
        for member_id in group.members.keys() {
            draft.group.soft.renew(member_id, end);
        }
        let topics = group.state_partitions.iter().flat_map(|state| state.initializing.keys());
        draft.group.soft.attempts.extend(topics.map(|topic| (*topic, now)));
        draft.into_decision()
    }
}

impl Draft<'_> {
    fn fence(&mut self, leaving: &[String]) {
        for member_id in leaving {
            self.forget_member(member_id);
        }
        let hash = self.metadata.hash_of(&self.group.subscribed_topics());
        self.write_epoch(self.group.epoch.saturating_add(1), hash);
        if self.group.is_empty() {
            // Nothing is left to assign. Use timestamp zero, as in a new group, so that the next
            // member does not wait for the assignment interval.
            self.write_target_epoch(self.group.epoch, 0);
        }
    }
}
