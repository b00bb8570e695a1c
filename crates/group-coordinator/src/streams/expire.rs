//! Starts the timers of streams groups and handles their timeouts.

use ottla_state_machine::Decision;
use ottla_time::MonotonicMillis;

use super::draft::Draft;
use super::state::{MemberState, StreamsGroup};
use crate::coordinator::GroupCoordinator;
use crate::group::CauseKind;

impl GroupCoordinator {
    /// Handles a group's expired deadlines.
    pub(crate) fn expire_streams_group(
        &self,
        group: &StreamsGroup,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let mut draft = Draft::new(self, now, group.clone());
        let due: Vec<String> = group.soft.due(now).map(|(id, _)| id.clone()).collect();
        for member_id in due {
            draft.expire_member(&member_id);
        }
        if draft.group.soft.first_assignment_at.is_some_and(|at| at <= now) {
            draft.group.soft.first_assignment_at = None;
            if !draft.group.is_empty() && draft.group.soft.configured.is_some() {
                draft.update_target();
            }
        }
        draft.group.soft.find_wake();
        draft.into_decision()
    }

    /// Starts the timers of a loaded group, with a fresh session for every member.
    pub(crate) fn start_streams_group(
        &self,
        group: &StreamsGroup,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let mut draft = Draft::new(self, now, group.clone());
        let deadline = draft.after(draft.settings.session_timeout_ms);
        for member in group.members.values() {
            let revocation = (member.state == MemberState::Unrevoked)
                .then(|| (draft.after(member.rebalance_timeout_ms), member.epoch));
            draft.group.soft.set(&member.id, |timers| {
                timers.session = Some(deadline);
                timers.revocation = revocation;
            });
        }
        draft.into_decision()
    }
}

impl Draft<'_> {
    /// Removes a member that has timed out, or clears its deadline if it no longer applies.
    fn expire_member(&mut self, member_id: &str) {
        let Some(member) = self.member(member_id) else {
            self.group.soft.forget(member_id);
            return;
        };
        let timers = self.group.soft.timers(member_id);
        let (kind, reason) = if timers.session.is_some_and(|at| at <= self.now) {
            (CauseKind::SessionExpired, "no heartbeat within its session timeout")
        } else if timers.revocation.is_some_and(|(_, epoch)| epoch == member.epoch) {
            let reason = "it did not revoke tasks within its rebalance timeout";
            (CauseKind::RebalanceTimedOut, reason)
        } else {
            self.group.soft.set(member_id, |timers| timers.revocation = None);
            return;
        };
        self.note_member(kind, &member, reason);
        self.fence(member_id);
    }
}
