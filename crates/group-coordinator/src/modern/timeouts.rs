//! Starts member timers and finds members that have timed out.

use std::collections::BTreeSet;

use ottla_state_machine::Millis;
use ottla_time::MonotonicMillis;

use super::{Draft, Member, MemberState, Protocol};
use crate::group::CauseKind;

impl<P: Protocol> Draft<'_, P> {
    /// Returns the deadline `timeout_ms` from now. A negative timeout expires immediately.
    pub(crate) fn deadline_after(&self, timeout_ms: i32) -> MonotonicMillis {
        self.now.saturating_add(Millis::from(timeout_ms.max(0)))
    }

    /// Starts a loaded group's timers, with a fresh session for every member.
    pub(crate) fn with_timers_started(mut self) -> Self {
        for member in self.group.members.clone().values() {
            self.renew_session(&member.id);
            self.update_revocation_timer(member);
        }
        self
    }

    /// Extends a member's session. Also clears any timers that it had as a classic member.
    pub(crate) fn renew_session(&mut self, member_id: &str) {
        let deadline = self.deadline_after(self.settings().as_ref().session_timeout_ms);
        self.group.soft.set(member_id, |timers| {
            timers.session = Some(deadline);
            timers.join = None;
            timers.sync = None;
        });
    }

    /// Starts or clears the revocation timer. A member must finish revoking within its rebalance
    /// timeout. Classic members have join and sync timers instead.
    pub(super) fn update_revocation_timer(&mut self, member: &Member<P::Details>) {
        if member.uses_classic_protocol() {
            return;
        }
        let deadline = self.deadline_after(member.rebalance_timeout_ms);
        let revocation =
            (member.state == MemberState::Unrevoked).then_some((deadline, member.epoch));
        self.group.soft.set(&member.id, |timers| timers.revocation = revocation);
    }

    /// Returns the members that have timed out, which the caller must remove. Records the causes,
    /// and drops expired deadlines that no longer apply.
    pub(crate) fn expire_timers(&mut self) -> BTreeSet<String> {
        let due: Vec<String> = self.group.soft.due(self.now).map(|(id, _)| id.clone()).collect();
        let mut overdue = BTreeSet::new();
        for member_id in due {
            let Some(member) = self.group.member(&member_id).cloned() else {
                self.group.soft.forget(&member_id);
                continue;
            };
            if let Some((kind, reason)) = self.timeout_cause(&member) {
                self.add_member_cause(kind, &member, &reason);
                overdue.insert(member_id);
            } else {
                self.group.soft.set(&member_id, |timers| timers.revocation = None);
            }
        }
        overdue
    }

    fn timeout_cause(&self, member: &Member<P::Details>) -> Option<(CauseKind, String)> {
        let timers = self.group.soft.timers(&member.id);
        let has_passed = |at| at <= self.now;
        let missed = |action: &str| format!("it did not {action} within its rebalance timeout");
        if timers.session.is_some_and(has_passed) {
            Some((CauseKind::SessionExpired, "no heartbeat within its session timeout".to_owned()))
        } else if timers
            .revocation
            .is_some_and(|(at, epoch)| has_passed(at) && epoch == member.epoch)
        {
            Some((CauseKind::RebalanceTimedOut, missed(&format!("revoke {}", P::RESOURCES))))
        } else if timers.join.is_some_and(has_passed) {
            Some((CauseKind::RebalanceTimedOut, missed("rejoin")))
        } else if timers.sync.is_some_and(has_passed) {
            Some((CauseKind::SyncTimedOut, missed("sync")))
        } else {
            None
        }
    }
}
