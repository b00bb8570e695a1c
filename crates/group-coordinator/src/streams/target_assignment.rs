//! Computes the target assignment after each group epoch bump and moves members toward it
//! incrementally.

use std::collections::BTreeMap;

use ottla_wire::messages::streams_group_heartbeat_response::Status;

use super::reconcile::Reconciliation;
use super::state::{Draft, Member, TaskOffsets};
use super::status::{ASSIGNMENT_DELAYED, status};
use super::sticky::{GroupSpec, MemberSpec, SubtopologySpec, assign};
use super::tasks::Tasks;
use super::topology::ConfiguredTopology;
use crate::modern::{GroupError, TargetUpdate};

impl Draft<'_> {
    /// Computes a new target assignment if the group has a new epoch. Returns a status if the
    /// assignment is delayed.
    pub(super) fn update_target(&mut self) -> Option<Status> {
        if self.group.soft.scheduled_at.is_some_and(|at| at > self.now) {
            let detail = "Assignment delayed due to the configured initial rebalance delay.";
            return Some(status(ASSIGNMENT_DELAYED, detail));
        }
        if self.update_target_with(Self::assign) == TargetUpdate::Delayed {
            let detail = "Assignment delayed due to the configured assignment interval.";
            return Some(status(ASSIGNMENT_DELAYED, detail));
        }
        None
    }

    /// Computes each member's tasks. No tasks are assigned until the topics are ready.
    fn assign(&self) -> BTreeMap<String, Tasks> {
        let configured = self.group.soft.details.configured.as_deref();
        match configured.filter(|configured| configured.is_ready()) {
            Some(configured) => self.run_assignor(configured),
            None => self.group.members.keys().map(|id| (id.clone(), Tasks::default())).collect(),
        }
    }

    fn run_assignor(&self, configured: &ConfiguredTopology) -> BTreeMap<String, Tasks> {
        let no_offsets = TaskOffsets::default();
        let members = self.group.members.values().map(|member| {
            let offsets = self.group.soft.details.task_offsets.get(&member.id);
            MemberSpec {
                id: &member.id,
                process_id: &member.details.process_id,
                active: member.assigned.active.keys().collect(),
                standby: &member.assigned.standby,
                offsets: offsets.map_or(&no_offsets.offsets, |offsets| &offsets.offsets),
            }
        });
        let subtopologies = configured.subtopologies.iter().map(|(id, subtopology)| {
            let is_stateful = subtopology.is_stateful();
            SubtopologySpec { id, tasks: subtopology.tasks, is_stateful }
        });
        assign(&GroupSpec {
            members: members.collect(),
            subtopologies: subtopologies.collect(),
            standby_replicas: usize::try_from(self.settings().standby_replicas).unwrap_or(0),
        })
    }

    /// Moves a member toward its target assignment and returns its new state.
    pub(super) fn reconcile(
        &mut self,
        member: &Member,
        reported: Option<&Tasks>,
    ) -> Result<Member, GroupError> {
        let target = self.group.target_of(&member.id);
        let reconciliation = Reconciliation { group: &self.group, target: &target, reported };
        let next = reconciliation.reconcile(member)?;
        self.group.assert_may_assign(member, &next);
        self.update_current(member, &next);
        Ok(next)
    }
}
