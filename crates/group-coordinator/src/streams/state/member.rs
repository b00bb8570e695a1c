//! The state of a member: its process, assigned tasks and tasks pending revocation.
//!
//! All of it is hard state, stored in two records: [`Member::metadata_record`] and
//! [`Member::assignment_record`].

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::messages::streams_group_current_member_assignment_value::TaskIds;
use ottla_wire::messages::streams_group_member_metadata_value::{Endpoint, KeyValue};
use ottla_wire::messages::{
    StreamsGroupCurrentMemberAssignmentValue, StreamsGroupMemberMetadataValue,
};

use crate::streams::tasks::{Owned, TaskId, by_subtopology, task_ids};

/// The epoch that a member sends to leave the group.
pub(in crate::streams) const LEAVE: i32 = -1;
/// The epoch that a static member sends to leave temporarily.
pub(in crate::streams) const LEAVE_STATIC: i32 = -2;

/// A member's reconciliation state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::streams) enum MemberState {
    /// The member has its target assignment.
    Stable,
    /// The member must revoke tasks first.
    Unrevoked,
    /// The member is waiting for tasks that other members have not yet revoked.
    Unreleased,
    /// Written by a newer version.
    Unknown(i8),
}

impl MemberState {
    fn of_code(code: i8) -> Self {
        match code {
            1 => Self::Stable,
            2 => Self::Unrevoked,
            3 => Self::Unreleased,
            other => Self::Unknown(other),
        }
    }

    fn code(self) -> i8 {
        match self {
            Self::Stable => 1,
            Self::Unrevoked => 2,
            Self::Unreleased => 3,
            Self::Unknown(code) => code,
        }
    }
}

/// A member: one thread of an application.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Member {
    pub(in crate::streams) id: String,
    pub(in crate::streams) instance_id: Option<String>,
    pub(in crate::streams) rack_id: Option<String>,
    pub(in crate::streams) client_id: String,
    pub(in crate::streams) client_host: String,
    pub(in crate::streams) rebalance_timeout_ms: i32,
    pub(in crate::streams) topology_epoch: i32,
    /// The process that runs the thread. Its threads share a state directory.
    pub(in crate::streams) process_id: String,
    /// The endpoint at which the application serves interactive queries.
    pub(in crate::streams) endpoint: Option<Endpoint>,
    pub(in crate::streams) client_tags: BTreeMap<String, String>,
    pub(in crate::streams) epoch: i32,
    pub(in crate::streams) previous_epoch: i32,
    pub(in crate::streams) state: MemberState,
    pub(in crate::streams) assigned: Owned,
    /// Tasks pending revocation, which the member still owns.
    pub(in crate::streams) revoking: Owned,
}

impl Member {
    /// Creates a member with only an ID.
    pub(in crate::streams) fn new(id: String) -> Self {
        Self {
            id,
            instance_id: None,
            rack_id: None,
            client_id: String::new(),
            client_host: String::new(),
            rebalance_timeout_ms: -1,
            topology_epoch: -1,
            process_id: String::new(),
            endpoint: None,
            client_tags: BTreeMap::new(),
            epoch: 0,
            previous_epoch: 0,
            state: MemberState::Stable,
            assigned: Owned::default(),
            revoking: Owned::default(),
        }
    }

    pub(in crate::streams) fn is_reconciled_to(&self, target_epoch: i32) -> bool {
        self.state == MemberState::Stable && self.epoch == target_epoch
    }

    /// Returns the epoch in which an active task was assigned to the member, or `None` if the
    /// member does not own it.
    pub(in crate::streams) fn assignment_epoch(&self, task: &TaskId) -> Option<i32> {
        self.assigned.active.get(task).or_else(|| self.revoking.active.get(task)).copied()
    }

    /// Applies the member metadata record.
    pub(in crate::streams) fn read_metadata(&mut self, value: &StreamsGroupMemberMetadataValue) {
        self.instance_id.clone_from(&value.instance_id);
        self.rack_id.clone_from(&value.rack_id);
        self.client_id.clone_from(&value.client_id);
        self.client_host.clone_from(&value.client_host);
        self.rebalance_timeout_ms = value.rebalance_timeout_ms;
        self.topology_epoch = value.topology_epoch;
        self.process_id.clone_from(&value.process_id);
        self.endpoint.clone_from(&value.user_endpoint);
        let tags = value.client_tags.iter().map(|tag| (tag.key.clone(), tag.value.clone()));
        self.client_tags = tags.collect();
    }

    /// Applies the current assignment record.
    pub(in crate::streams) fn read_assignment(
        &mut self,
        value: &StreamsGroupCurrentMemberAssignmentValue,
    ) {
        self.epoch = value.member_epoch;
        self.previous_epoch = value.previous_member_epoch;
        self.state = MemberState::of_code(value.state);
        self.assigned = Owned {
            active: read_active(&value.active_tasks, value.member_epoch),
            standby: read_tasks(&value.standby_tasks),
            warmup: read_tasks(&value.warmup_tasks),
        };
        self.revoking = Owned {
            active: read_active(&value.active_tasks_pending_revocation, value.member_epoch),
            standby: read_tasks(&value.standby_tasks_pending_revocation),
            warmup: read_tasks(&value.warmup_tasks_pending_revocation),
        };
    }

    /// Returns the member metadata record.
    pub(in crate::streams) fn metadata_record(&self) -> StreamsGroupMemberMetadataValue {
        let tags = self.client_tags.iter().map(|(key, value)| KeyValue {
            key: key.clone(),
            value: value.clone(),
            ..KeyValue::default()
        });
        StreamsGroupMemberMetadataValue {
            instance_id: self.instance_id.clone(),
            rack_id: self.rack_id.clone(),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            rebalance_timeout_ms: self.rebalance_timeout_ms,
            topology_epoch: self.topology_epoch,
            process_id: self.process_id.clone(),
            user_endpoint: self.endpoint.clone(),
            client_tags: tags.collect(),
            ..StreamsGroupMemberMetadataValue::default()
        }
    }

    /// Returns the current assignment record.
    pub(in crate::streams) fn assignment_record(&self) -> StreamsGroupCurrentMemberAssignmentValue {
        StreamsGroupCurrentMemberAssignmentValue {
            member_epoch: self.epoch,
            previous_member_epoch: self.previous_epoch,
            state: self.state.code(),
            active_tasks: write_active(&self.assigned.active),
            standby_tasks: write_tasks(&self.assigned.standby),
            warmup_tasks: write_tasks(&self.assigned.warmup),
            active_tasks_pending_revocation: write_active(&self.revoking.active),
            standby_tasks_pending_revocation: write_tasks(&self.revoking.standby),
            warmup_tasks_pending_revocation: write_tasks(&self.revoking.warmup),
            ..StreamsGroupCurrentMemberAssignmentValue::default()
        }
    }
}

/// Reads the active tasks in a record. Records from before Kafka 4.3 have no assignment epochs, so
/// the member epoch is used instead.
fn read_active(subtopologies: &[TaskIds], member_epoch: i32) -> BTreeMap<TaskId, i32> {
    let tasks = subtopologies.iter().flat_map(|ids| {
        let epochs = ids.assignment_epochs.as_deref();
        let epochs = epochs.filter(|epochs| epochs.len() == ids.partitions.len());
        let tasks = task_ids(&ids.subtopology_id, &ids.partitions).enumerate();
        tasks.map(move |(at, task)| (task, epochs.map_or(member_epoch, |epochs| epochs[at])))
    });
    tasks.collect()
}

fn read_tasks(subtopologies: &[TaskIds]) -> BTreeSet<TaskId> {
    subtopologies.iter().flat_map(|ids| task_ids(&ids.subtopology_id, &ids.partitions)).collect()
}

fn write_active(tasks: &BTreeMap<TaskId, i32>) -> Vec<TaskIds> {
    let mut epochs = tasks.values().copied();
    let mut written = write_tasks(tasks.keys());
    for ids in &mut written {
        ids.assignment_epochs = Some(epochs.by_ref().take(ids.partitions.len()).collect());
    }
    written
}

fn write_tasks<'a>(tasks: impl IntoIterator<Item = &'a TaskId>) -> Vec<TaskIds> {
    let subtopologies = by_subtopology(tasks).into_iter().map(|(id, partitions)| TaskIds {
        subtopology_id: id.to_owned(),
        partitions,
        ..TaskIds::default()
    });
    subtopologies.collect()
}
