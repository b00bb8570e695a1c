//! Classic group timeouts: member sessions, and the join and sync phases of a rebalance.

use ottla_state_machine::Decision;
use ottla_time::MonotonicMillis;

use super::{ClassicGroup, ClassicGroupState, Draft, JoinDeadline};
use crate::coordinator::GroupCoordinator;
use crate::group::{CauseKind, REQUESTED};

/// A deadline that has passed.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Timeout {
    /// A client was issued a member ID but has not joined with it.
    PendingJoin(String),
    Session(String),
    JoinPhase,
    SyncPhase,
}

impl GroupCoordinator {
    /// Handles a group's expired deadlines.
    pub(crate) fn expire_classic_group(
        &self,
        group: &ClassicGroup,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let mut draft = self.draft(group.clone(), now);
        for (_, due) in group.due(now) {
            draft.expire(&due);
        }
        draft.group.recompute_deadline();
        draft.into_decision()
    }

    /// Starts a rebalance without a change of membership.
    pub(crate) fn rebalance_classic_group(
        &self,
        group: &ClassicGroup,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let mut draft = self.draft(group.clone(), now);
        draft.add_cause(CauseKind::MemberJoined.without_member(REQUESTED));
        draft.rebalance();
        draft.into_decision()
    }

    /// Removes all members, including those that are waiting for a response.
    pub(crate) fn expire_classic_members(
        &self,
        group: &ClassicGroup,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let mut draft = self.draft(group.clone(), now);
        for member_id in group.members.keys() {
            draft.add_member_cause(CauseKind::SessionExpired, member_id, REQUESTED);
            draft.remove_member(member_id);
        }
        draft.rebalance();
        draft.into_decision()
    }

    /// Starts a loaded group's timers, with a fresh session for every member. A group that exceeds
    /// `group.max.size` rebalances, and the last members to rejoin are rejected. A group that had a
    /// rebalance pending also rebalances.
    pub(crate) fn start_classic_group(
        &self,
        group: &ClassicGroup,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let mut draft = self.draft(group.clone(), now);
        for member_id in group.members.keys() {
            if let Some(deadline) = draft.session_deadline(member_id) {
                draft.group.renew_session(member_id, deadline);
            }
        }
        if draft.group.members.len() > self.config().members_max() {
            draft.add_cause(
                CauseKind::GroupTooLarge.without_member("group.max.size is lower than before"),
            );
            draft.prepare_rebalance();
        } else if draft.group.state == ClassicGroupState::PreparingRebalance {
            let reason = "the coordinator changed before the group had rebalanced";
            draft.add_cause(CauseKind::Downgraded.without_member(reason));
            draft.prepare_rebalance();
        }
        draft.into_decision()
    }
}

impl ClassicGroup {
    /// Returns the expired deadlines, earliest first.
    fn due(&self, now: MonotonicMillis) -> Vec<(MonotonicMillis, Timeout)> {
        let pending = self
            .pending_joins
            .iter()
            .map(|(member_id, until)| (*until, Timeout::PendingJoin(member_id.clone())));
        let sessions = self.members.values().filter_map(|member| {
            member.session_deadline.map(|until| (until, Timeout::Session(member.id.clone())))
        });
        let join = self.join_deadline.map(|deadline| (deadline.at(), Timeout::JoinPhase));
        let sync = self.sync_deadline.map(|until| (until, Timeout::SyncPhase));
        let mut due: Vec<(MonotonicMillis, Timeout)> =
            pending.chain(sessions).chain(join).chain(sync).filter(|(at, _)| *at <= now).collect();
        due.sort();
        due
    }

    /// Computes the group's next deadline.
    fn recompute_deadline(&mut self) {
        let pending = self.pending_joins.values().copied();
        let sessions = self.members.values().filter_map(|member| member.session_deadline);
        let phases = self.join_deadline.map(JoinDeadline::at).into_iter().chain(self.sync_deadline);
        self.wake_at = pending.chain(sessions).chain(phases).min();
    }
}

impl Draft<'_> {
    /// Handles one deadline. Earlier deadlines may have changed the group, so each case rechecks
    /// its condition.
    fn expire(&mut self, due: &Timeout) {
        match due {
            Timeout::PendingJoin(member_id) => {
                self.group.pending_joins.remove(member_id);
                self.complete_join_without_missing();
            }
            Timeout::Session(member_id) => self.end_session(member_id),
            Timeout::JoinPhase => self.end_join_phase(),
            Timeout::SyncPhase => self.end_sync_phase(),
        }
    }

    fn end_session(&mut self, member_id: &str) {
        let Some(member) = self.group.member(member_id) else { return };
        if member.session_deadline.is_none_or(|until| until > self.now) {
            return;
        }
        if member.is_kept_alive() {
            // The session restarts when the pending request completes.
            self.group.update(member_id, |member| member.session_deadline = None);
            return;
        }
        self.add_member_cause(
            CauseKind::SessionExpired,
            member_id,
            "no heartbeat within its session timeout",
        );
        self.remove_member(member_id);
        match self.group.state {
            ClassicGroupState::Stable | ClassicGroupState::CompletingRebalance => self.rebalance(),
            ClassicGroupState::PreparingRebalance | ClassicGroupState::Empty => {
                self.complete_join_without_missing()
            }
        }
    }

    fn complete_join_without_missing(&mut self) {
        if self.group.state == ClassicGroupState::PreparingRebalance
            && self.group.has_everyone_joined()
        {
            self.complete_join();
        }
    }

    fn end_join_phase(&mut self) {
        match self.group.join_deadline {
            Some(JoinDeadline::Initial { at, delay_ms, remaining_ms }) if at <= self.now => {
                self.end_initial_delay(delay_ms, remaining_ms);
            }
            Some(JoinDeadline::Rejoin { at }) if at <= self.now => self.complete_join(),
            _ => {}
        }
    }

    /// Removes members that have not synced, because they may be unaware of the new generation.
    fn end_sync_phase(&mut self) {
        if self.group.sync_deadline.is_none_or(|until| until > self.now) {
            return;
        }
        self.group.sync_deadline = None;
        let missing: Vec<String> = self.group.pending_syncs.iter().cloned().collect();
        for member_id in &missing {
            let reason = "it did not sync within its rebalance timeout";
            self.add_member_cause(CauseKind::SyncTimedOut, member_id, reason);
            self.remove_member(member_id);
        }
        if !missing.is_empty() {
            self.prepare_rebalance();
        }
    }
}
