//! Applies records to a streams group.
//!
//! Task ownership is tracked by member rather than by process or epoch. A compacted log can hold
//! the records of previous and current owners in any order, and the last record to claim a task
//! wins.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_wire::messages::streams_group_target_assignment_member_value::TaskIds;
use ottla_wire::messages::{
    StreamsGroupCurrentMemberAssignmentValue, StreamsGroupMemberMetadataValue,
    StreamsGroupMetadataValue, StreamsGroupTargetAssignmentMemberValue,
};

use super::group::{Holders, StreamsGroup};
use super::member::{LEAVE, Member};
use crate::record::StreamsRecord;
use crate::streams::tasks::{Owned, TaskId, Tasks, task_ids};
use crate::streams::topology::Topology;

/// The assignment epoch after the target assignment has been deleted.
const NO_TARGET: i32 = -1;

impl StreamsGroup {
    /// Applies a record of this group. Returns true if the group is removed.
    pub(crate) fn apply(&mut self, record: &StreamsRecord) -> bool {
        match record {
            StreamsRecord::Group(entry) => match &entry.value {
                Some(value) => self.apply_epoch(value),
                None => return true,
            },
            StreamsRecord::Member(entry) => {
                self.apply_member(&entry.key.member_id, entry.value.as_ref());
            }
            StreamsRecord::TargetMetadata(entry) => {
                let value = entry.value.as_ref();
                self.target_epoch = value.map_or(NO_TARGET, |value| value.assignment_epoch);
                self.target_since = value.map_or(0, |value| value.assignment_timestamp);
            }
            StreamsRecord::TargetMember(entry) => match &entry.value {
                Some(value) => {
                    let target = Arc::new(target(value));
                    self.target.insert(entry.key.member_id.clone(), target);
                }
                None => drop(self.target.remove(&entry.key.member_id)),
            },
            StreamsRecord::CurrentMember(entry) => {
                self.apply_current(&entry.key.member_id, entry.value.as_ref());
            }
            StreamsRecord::Topology(entry) => {
                self.topology = entry.value.as_ref().map(|value| Arc::new(Topology::new(value)));
            }
        }
        false
    }

    fn apply_epoch(&mut self, value: &StreamsGroupMetadataValue) {
        self.epoch = value.epoch;
        self.metadata_hash = value.metadata_hash;
        self.validated_topology = value.validated_topology_epoch;
        self.described_topologies =
            (value.stored_description_topology_epoch, value.failed_description_topology_epoch);
        let configs = value.last_assignment_configs.iter().flatten();
        self.assignment_configs =
            configs.map(|config| (config.key.clone(), config.value.clone())).collect();
    }

    fn apply_member(&mut self, member_id: &str, value: Option<&StreamsGroupMemberMetadataValue>) {
        let known = self.take(member_id);
        match value {
            Some(value) => {
                let mut member = known.unwrap_or_else(|| Member::new(member_id.to_owned()));
                let former_instance_id = member.instance_id.clone();
                member.read_metadata(value);
                if former_instance_id != member.instance_id {
                    self.forget_instance(former_instance_id, member_id);
                }
                self.insert(member);
            }
            None => {
                self.forget_instance(known.and_then(|member| member.instance_id), member_id);
                self.soft.forget(member_id);
                if self.is_empty() {
                    self.soft.shutdown_by = None;
                }
            }
        }
    }

    /// Releases an instance id, unless another member has taken it over.
    fn forget_instance(&mut self, instance_id: Option<String>, member_id: &str) {
        if let Some(instance_id) = instance_id
            && self.static_members.get(&instance_id).is_some_and(|id| id == member_id)
        {
            self.static_members.remove(&instance_id);
        }
    }

    fn apply_current(
        &mut self,
        member_id: &str,
        value: Option<&StreamsGroupCurrentMemberAssignmentValue>,
    ) {
        match (self.take(member_id), value) {
            (known, Some(value)) => {
                let mut member = known.unwrap_or_else(|| Member::new(member_id.to_owned()));
                member.read_assignment(value);
                self.insert(member);
            }
            (Some(member), None) => self.insert(Member {
                epoch: LEAVE,
                previous_epoch: LEAVE,
                assigned: Owned::default(),
                revoking: Owned::default(),
                ..member
            }),
            (None, None) => {}
        }
    }

    /// Removes a member and releases its tasks. [`StreamsGroup::insert`] puts it back.
    fn take(&mut self, member_id: &str) -> Option<Member> {
        let member = Arc::unwrap_or_clone(self.members.remove(member_id)?);
        for owned in [&member.assigned, &member.revoking] {
            for task in owned.active.keys() {
                if self.owners.get(task).is_some_and(|owner| **owner == *member_id) {
                    self.owners.remove(task);
                }
            }
            release(&mut self.standbys, &owned.standby, member_id);
            release(&mut self.warmups, &owned.warmup, member_id);
        }
        Some(member)
    }

    fn insert(&mut self, member: Member) {
        if let Some(instance_id) = &member.instance_id {
            self.static_members.insert(instance_id.clone(), member.id.clone());
        }
        let id: Arc<str> = Arc::from(member.id.as_str());
        for owned in [&member.assigned, &member.revoking] {
            for task in owned.active.keys() {
                self.owners.insert(task.clone(), Arc::clone(&id));
            }
            hold(&mut self.standbys, &owned.standby, &id);
            hold(&mut self.warmups, &owned.warmup, &id);
        }
        self.members.insert(member.id.clone(), Arc::new(member));
    }
}

fn hold(holders: &mut Holders, tasks: &BTreeSet<TaskId>, member_id: &Arc<str>) {
    for task in tasks {
        holders.entry(task.clone()).or_default().insert(Arc::clone(member_id));
    }
}

fn release(holders: &mut Holders, tasks: &BTreeSet<TaskId>, member_id: &str) {
    for task in tasks {
        if let Some(members) = holders.get_mut(task) {
            members.remove(member_id);
            if members.is_empty() {
                holders.remove(task);
            }
        }
    }
}

fn target(value: &StreamsGroupTargetAssignmentMemberValue) -> Tasks {
    let read = |ids: &[TaskIds]| {
        ids.iter().flat_map(|ids| task_ids(&ids.subtopology_id, &ids.partitions)).collect()
    };
    Tasks {
        active: read(&value.active_tasks),
        standby: read(&value.standby_tasks),
        warmup: read(&value.warmup_tasks),
    }
}
