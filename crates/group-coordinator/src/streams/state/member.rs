//! A streams group member and its records.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::messages::streams_group_current_member_assignment_value::TaskIds;
use ottla_wire::messages::streams_group_member_metadata_value::{Endpoint, KeyValue};
use ottla_wire::messages::{
    StreamsGroupCurrentMemberAssignmentValue, StreamsGroupMemberMetadataValue,
};

use crate::modern::{self, GroupEpoch, MemberDetails, MemberState};
use crate::streams::tasks::{OwnedTasks, TaskId, by_subtopology, task_ids};

/// The code for [`MemberState::Stable`] in records.
const STABLE: i8 = 1;

/// A member: one thread of an application.
pub(crate) type Member = modern::Member<StreamsDetails>;

/// Member metadata specific to streams groups.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct StreamsDetails {
    pub(in crate::streams) topology_epoch: i32,
    /// The process that runs the thread. Its threads share a state directory.
    pub(in crate::streams) process_id: String,
    /// The endpoint at which the application serves interactive queries.
    pub(in crate::streams) endpoint: Option<Endpoint>,
    pub(in crate::streams) client_tags: BTreeMap<String, String>,
}

impl Default for StreamsDetails {
    fn default() -> Self {
        Self {
            topology_epoch: -1,
            process_id: String::new(),
            endpoint: None,
            client_tags: BTreeMap::new(),
        }
    }
}

impl MemberDetails for StreamsDetails {
    const INITIAL_PREVIOUS_EPOCH: GroupEpoch = GroupEpoch::JOIN;

    type Owned = OwnedTasks;
    type MetadataValue = StreamsGroupMemberMetadataValue;
    type AssignmentValue = StreamsGroupCurrentMemberAssignmentValue;

    fn read_metadata(member: &mut Member, value: &Self::MetadataValue) {
        member.instance_id.clone_from(&value.instance_id);
        member.rack_id.clone_from(&value.rack_id);
        member.client_id.clone_from(&value.client_id);
        member.client_host.clone_from(&value.client_host);
        member.rebalance_timeout_ms = value.rebalance_timeout_ms;
        member.details.topology_epoch = value.topology_epoch;
        member.details.process_id.clone_from(&value.process_id);
        member.details.endpoint.clone_from(&value.user_endpoint);
        let tags = value.client_tags.iter().map(|tag| (tag.key.clone(), tag.value.clone()));
        member.details.client_tags = tags.collect();
    }

    fn read_assignment(member: &mut Member, value: &Self::AssignmentValue) {
        member.epoch = GroupEpoch(value.member_epoch);
        member.previous_epoch = GroupEpoch(value.previous_member_epoch);
        member.state = MemberState::from_code(value.state, STABLE);
        member.assigned = OwnedTasks {
            active: read_active(&value.active_tasks, member.epoch),
            standby: read_tasks(&value.standby_tasks),
            warmup: read_tasks(&value.warmup_tasks),
        };
        member.revoking = OwnedTasks {
            active: read_active(&value.active_tasks_pending_revocation, member.epoch),
            standby: read_tasks(&value.standby_tasks_pending_revocation),
            warmup: read_tasks(&value.warmup_tasks_pending_revocation),
        };
    }

    fn metadata_record(member: &Member) -> Self::MetadataValue {
        let tags = member.details.client_tags.iter().map(|(key, value)| KeyValue {
            key: key.clone(),
            value: value.clone(),
            ..KeyValue::default()
        });
        StreamsGroupMemberMetadataValue {
            instance_id: member.instance_id.clone(),
            rack_id: member.rack_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            rebalance_timeout_ms: member.rebalance_timeout_ms,
            topology_epoch: member.details.topology_epoch,
            process_id: member.details.process_id.clone(),
            user_endpoint: member.details.endpoint.clone(),
            client_tags: tags.collect(),
            ..StreamsGroupMemberMetadataValue::default()
        }
    }

    fn assignment_record(member: &Member) -> Self::AssignmentValue {
        StreamsGroupCurrentMemberAssignmentValue {
            member_epoch: member.epoch.0,
            previous_member_epoch: member.previous_epoch.0,
            state: member.state.code(STABLE),
            active_tasks: write_active(&member.assigned.active),
            standby_tasks: write_tasks(&member.assigned.standby),
            warmup_tasks: write_tasks(&member.assigned.warmup),
            active_tasks_pending_revocation: write_active(&member.revoking.active),
            standby_tasks_pending_revocation: write_tasks(&member.revoking.standby),
            warmup_tasks_pending_revocation: write_tasks(&member.revoking.warmup),
            ..StreamsGroupCurrentMemberAssignmentValue::default()
        }
    }
}

impl Member {
    /// Returns the epoch in which an active task was assigned to the member, or `None` if the
    /// member does not own it.
    pub(crate) fn assignment_epoch(&self, task: &TaskId) -> Option<GroupEpoch> {
        self.assigned.active.get(task).or_else(|| self.revoking.active.get(task)).copied()
    }

    /// Returns the assignment to reserve while a static member is away. Its epochs are reset, because
    /// the replacement member starts at the join epoch.
    pub(in crate::streams) fn reserved(&self) -> OwnedTasks {
        let active = self.assigned.active.keys().map(|task| (task.clone(), GroupEpoch::JOIN));
        OwnedTasks { active: active.collect(), ..self.assigned.clone() }
    }
}

/// Reads the active tasks in a record. Records from before Kafka 4.3 have no assignment epochs, so
/// the member epoch is used instead.
fn read_active(
    subtopologies: &[TaskIds],
    member_epoch: GroupEpoch,
) -> BTreeMap<TaskId, GroupEpoch> {
    let tasks = subtopologies.iter().flat_map(|ids| {
        let epochs = ids.assignment_epochs.as_deref();
        let epochs = epochs.filter(|epochs| epochs.len() == ids.partitions.len());
        let tasks = task_ids(&ids.subtopology_id, &ids.partitions).enumerate();
        tasks.map(move |(at, task)| {
            (task, epochs.map_or(member_epoch, |epochs| GroupEpoch(epochs[at])))
        })
    });
    tasks.collect()
}

fn read_tasks(subtopologies: &[TaskIds]) -> BTreeSet<TaskId> {
    subtopologies.iter().flat_map(|ids| task_ids(&ids.subtopology_id, &ids.partitions)).collect()
}

fn write_active(tasks: &BTreeMap<TaskId, GroupEpoch>) -> Vec<TaskIds> {
    let mut epochs = tasks.values().map(|epoch| epoch.0);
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
