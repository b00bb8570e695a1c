//! Reconciles a member with its target assignment. The member first revokes tasks and then receives
//! the target tasks that are free.
//!
//! An active task is free only when no member owns it, and a task pending revocation still counts
//! as owned. In addition, the threads of a process share a state directory, so two of them must
//! never hold the same task in any role. A member that already has a task's state keeps it while
//! the task changes role.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::ErrorCode;

use super::state::{Member, StreamsGroup};
use super::tasks::{OwnedTasks, TaskId, Tasks};
use crate::modern::{GroupEpoch, GroupError, MemberState};

/// The input for reconciling a member.
pub(super) struct Reconciliation<'a> {
    pub(super) group: &'a StreamsGroup,
    pub(super) target: &'a Tasks,
    /// The tasks that the member reports owning, or `None` if the request omits them.
    pub(super) reported: Option<&'a Tasks>,
}

/// The tasks in one role that the member keeps, revokes and receives.
struct Change<Set> {
    kept: Set,
    lost: Set,
    gained: Set,
}

impl Reconciliation<'_> {
    /// Returns the member's next state, which is unchanged if there is nothing to do.
    pub(super) fn reconcile(&self, member: &Member) -> Result<Member, GroupError> {
        match member.state {
            MemberState::Stable if member.epoch == self.group.target_epoch => Ok(member.clone()),
            MemberState::Unrevoked if self.still_has(&member.revoking) => Ok(member.clone()),
            MemberState::Unrevoked => Ok(self.next_step(member, member.epoch.next())),
            MemberState::Stable | MemberState::Unreleased => {
                Ok(self.next_step(member, member.epoch))
            }
            MemberState::Unknown(_) if self.reported.is_some_and(Tasks::is_empty) => {
                Ok(self.next_step(member, self.group.target_epoch))
            }
            MemberState::Unknown(_) => Err(GroupError::new(
                ErrorCode::FencedMemberEpoch,
                "The streams group member is in a unknown state. The member must abandon all its tasks and rejoin.",
            )),
        }
    }

    /// Returns true if the member reports owning any of these tasks, or did not report its tasks.
    fn still_has(&self, owned: &OwnedTasks) -> bool {
        self.reported.is_none_or(|reported| reported.overlaps(owned))
    }

    fn next_step(&self, member: &Member, epoch: GroupEpoch) -> Member {
        let assigned = &member.assigned;
        let mut waits = false;
        let mut is_free = |is_taken: bool| {
            waits |= is_taken;
            !is_taken
        };
        let mut active =
            self.change_active(assigned, |task| is_free(self.is_active_taken(member, task)));
        let mut standby = change(&assigned.standby, &self.target.standby, |task| {
            is_free(self.is_standby_taken(member, task))
        });
        let mut warmup = change(&assigned.warmup, &self.target.warmup, |task| {
            is_free(self.is_warmup_taken(member, task))
        });
        // The member already has the state for these tasks, so they change role immediately.
        for task in assigned.active.keys() {
            standby.keep_gained(task);
        }
        for task in &assigned.standby {
            if warmup.keep_gained(task) {
                standby.lost.remove(task);
            }
        }
        for task in &assigned.warmup {
            if standby.keep_gained(task) {
                warmup.lost.remove(task);
            }
        }
        let is_promoted = |task: &&TaskId| self.target.active.contains(*task);
        for task in assigned.standby.iter().filter(is_promoted) {
            standby.lost.remove(task);
        }
        for task in assigned.warmup.iter().filter(is_promoted) {
            warmup.lost.remove(task);
        }
        let revoking =
            OwnedTasks { active: active.lost, standby: standby.lost, warmup: warmup.lost };
        let must_revoke = !revoking.is_empty() && self.still_has(&revoking);
        // The member keeps its standby or warm-up copy until the active task is granted.
        let waits_for_grant = |task: &&TaskId| {
            is_promoted(task) && (must_revoke || !active.gained.contains_key(*task))
        };
        standby.kept.extend(assigned.standby.iter().filter(waits_for_grant).cloned());
        warmup.kept.extend(assigned.warmup.iter().filter(waits_for_grant).cloned());
        if must_revoke {
            let kept =
                OwnedTasks { active: active.kept, standby: standby.kept, warmup: warmup.kept };
            return Member {
                state: MemberState::Unrevoked,
                previous_epoch: member.epoch,
                epoch,
                assigned: kept,
                revoking,
                ..member.clone()
            };
        }
        active.kept.append(&mut active.gained);
        standby.kept.append(&mut standby.gained);
        warmup.kept.append(&mut warmup.gained);
        Member {
            state: if waits { MemberState::Unreleased } else { MemberState::Stable },
            previous_epoch: member.epoch,
            epoch: self.group.target_epoch,
            assigned: OwnedTasks {
                active: active.kept,
                standby: standby.kept,
                warmup: warmup.kept,
            },
            revoking: OwnedTasks::default(),
            ..member.clone()
        }
    }

    fn change_active(
        &self,
        assigned: &OwnedTasks,
        mut is_free: impl FnMut(&TaskId) -> bool,
    ) -> Change<BTreeMap<TaskId, GroupEpoch>> {
        let target = &self.target.active;
        let (kept, lost): (BTreeMap<_, _>, BTreeMap<_, _>) =
            assigned.active.clone().into_iter().partition(|(task, _)| target.contains(task));
        let missing = target.iter().filter(|task| !kept.contains_key(*task));
        let gained = missing
            .filter(|task| is_free(task))
            .map(|task| (task.clone(), self.group.target_epoch))
            .collect();
        Change { kept, lost, gained }
    }

    fn is_active_taken(&self, member: &Member, task: &TaskId) -> bool {
        self.group.owner_process(task).is_some()
            || self.has_other_standby(member, task)
            || self.has_other_warmup(member, task)
    }

    fn is_standby_taken(&self, member: &Member, task: &TaskId) -> bool {
        let runs_here = self.group.owner_process(task) == Some(member.details.process_id.as_str());
        runs_here && !member.assigned.active.contains_key(task)
            || self.group.has_standby_on(&member.details.process_id, task)
            || self.has_other_warmup(member, task)
    }

    fn is_warmup_taken(&self, member: &Member, task: &TaskId) -> bool {
        self.group.owner_process(task) == Some(member.details.process_id.as_str())
            || self.has_other_standby(member, task)
            || self.group.has_warmup_on(&member.details.process_id, task)
    }

    fn has_other_standby(&self, member: &Member, task: &TaskId) -> bool {
        !member.assigned.standby.contains(task)
            && self.group.has_standby_on(&member.details.process_id, task)
    }

    fn has_other_warmup(&self, member: &Member, task: &TaskId) -> bool {
        !member.assigned.warmup.contains(task)
            && self.group.has_warmup_on(&member.details.process_id, task)
    }
}

fn change(
    assigned: &BTreeSet<TaskId>,
    target: &BTreeSet<TaskId>,
    mut is_free: impl FnMut(&TaskId) -> bool,
) -> Change<BTreeSet<TaskId>> {
    let gained = target.difference(assigned).filter(|task| is_free(task)).cloned().collect();
    Change { kept: assigned & target, lost: assigned - target, gained }
}

impl Change<BTreeSet<TaskId>> {
    /// Moves a task from `gained` to `kept`. Returns false if it was not in `gained`.
    fn keep_gained(&mut self, task: &TaskId) -> bool {
        let is_gained = self.gained.remove(task);
        if is_gained {
            self.kept.insert(task.clone());
        }
        is_gained
    }
}
