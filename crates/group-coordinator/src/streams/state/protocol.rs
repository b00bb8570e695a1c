//! Implements [`Protocol`] for streams groups, including how their records are applied.
//!
//! Task ownership is tracked by member rather than by process or epoch. A compacted log can hold
//! the records of previous and current owners in any order, and the last record to claim a task
//! wins.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_metadata::config::broker::GROUP_STREAMS_ASSIGNMENT_INTERVAL_MS;
use ottla_metadata::config::group::{
    STREAMS_ASSIGNMENT_INTERVAL_MS, STREAMS_HEARTBEAT_INTERVAL_MS, STREAMS_SESSION_TIMEOUT_MS,
};
use ottla_metadata::config::{BrokerSetting, GroupSetting};
use ottla_wire::messages::streams_group_metadata_value::LastAssignmentConfig;
use ottla_wire::messages::streams_group_target_assignment_member_value::TaskIds;
use ottla_wire::messages::{
    StreamsGroupMetadataValue, StreamsGroupTargetAssignmentMemberValue, StreamsGroupTopologyKey,
    StreamsGroupTopologyValue,
};

use super::group::{Holders, Streams, StreamsGroup, StreamsGroupState, StreamsSoftState};
use super::member::{Member, StreamsDetails};
use crate::config::Config;
use crate::coordinator::SoftStateUpdate;
use crate::group::{Group, Metadata};
use crate::modern::{self, GroupEpoch, Protocol, SoftState};
use crate::record::{GroupRecord, KeyedRecord, Record, StreamsRecord};
use crate::streams::settings::StreamsSettings;
use crate::streams::tasks::{TaskId, Tasks, by_subtopology, task_ids};
use crate::streams::topology::Topology;

pub(in crate::streams) type Draft<'a> = modern::Draft<'a, Streams>;

impl Protocol for Streams {
    const NAME: &str = "streams";
    const SESSION_TIMEOUT: GroupSetting<i64> = STREAMS_SESSION_TIMEOUT_MS;
    const HEARTBEAT_INTERVAL: GroupSetting<i64> = STREAMS_HEARTBEAT_INTERVAL_MS;
    const ASSIGNMENT_INTERVAL: GroupSetting<i64> = STREAMS_ASSIGNMENT_INTERVAL_MS;
    const BROKER_ASSIGNMENT_INTERVAL: BrokerSetting<i64> = GROUP_STREAMS_ASSIGNMENT_INTERVAL_MS;
    const RESOURCES: &str = "tasks";

    type Details = StreamsDetails;
    type Target = Tasks;
    type Soft = StreamsSoftState;
    type Settings = StreamsSettings;
    type Record = StreamsRecord;

    fn downcast(group: &Group) -> Option<&StreamsGroup> {
        if let Group::Streams(group) = group { Some(group) } else { None }
    }

    fn soft_state_update(group_id: String, soft: SoftState<Self>) -> SoftStateUpdate {
        SoftStateUpdate::streams(group_id, soft)
    }

    fn settings(metadata: &Metadata, group_id: &str, config: &Config) -> StreamsSettings {
        StreamsSettings::from_config(metadata, group_id, config)
    }

    fn is_rebalancing(group: &StreamsGroup) -> bool {
        !matches!(group.state(), StreamsGroupState::Stable | StreamsGroupState::Empty)
    }

    fn apply(group: &mut StreamsGroup, record: &StreamsRecord) -> bool {
        match record {
            StreamsRecord::Group(entry) => {
                let Some(value) = &entry.value else { return true };
                group.epoch = GroupEpoch(value.epoch);
                group.metadata_hash = value.metadata_hash;
                group.details.apply_metadata(value);
            }
            StreamsRecord::Member(entry) => {
                group.apply_member(&entry.key.member_id, entry.value.as_ref());
                if entry.value.is_none() {
                    group.soft.details.task_offsets.remove(&entry.key.member_id);
                }
                if group.is_empty() {
                    group.soft.details.shutdown_by = None;
                }
            }
            StreamsRecord::TargetMetadata(entry) => {
                group.apply_target_metadata(entry.value.as_ref().map(Into::into));
            }
            StreamsRecord::TargetMember(entry) => {
                group.apply_target(&entry.key.member_id, entry.value.as_ref().map(read_target));
            }
            StreamsRecord::CurrentMember(entry) => {
                group.apply_current(&entry.key.member_id, entry.value.as_ref());
            }
            StreamsRecord::Topology(entry) => {
                group.details.topology =
                    entry.value.as_ref().map(|value| Arc::new(Topology::new(value)));
            }
        }
        false
    }

    fn target_record(target: &Tasks) -> StreamsGroupTargetAssignmentMemberValue {
        StreamsGroupTargetAssignmentMemberValue {
            active_tasks: listed(&target.active),
            standby_tasks: listed(&target.standby),
            warmup_tasks: listed(&target.warmup),
            ..StreamsGroupTargetAssignmentMemberValue::default()
        }
    }

    fn index(&mut self, member: &Member) {
        let id: Arc<str> = Arc::from(member.id.as_str());
        for owned in [&member.assigned, &member.revoking] {
            for task in owned.active.keys() {
                self.owners.insert(task.clone(), Arc::clone(&id));
            }
            hold(&mut self.standbys, &owned.standby, &id);
            hold(&mut self.warmups, &owned.warmup, &id);
        }
    }

    fn unindex(&mut self, member: &Member) {
        for owned in [&member.assigned, &member.revoking] {
            for task in owned.active.keys() {
                if self.owners.get(task).is_some_and(|owner| **owner == *member.id) {
                    self.owners.remove(task);
                }
            }
            release(&mut self.standbys, &owned.standby, &member.id);
            release(&mut self.warmups, &owned.warmup, &member.id);
        }
    }
}

impl StreamsGroup {
    /// Returns the tombstones that delete the group.
    pub(crate) fn tombstones(&self) -> Vec<Record> {
        // The topology is deleted before the group metadata. Apache Kafka writes them in the
        // opposite order, which leaves it tracking the deleted group's topics.
        let key = StreamsGroupTopologyKey { group_id: self.id.clone() };
        let topology = StreamsRecord::Topology(KeyedRecord { key, value: None });
        self.tombstones_with(self.members.keys(), [topology])
    }
}

impl Draft<'_> {
    /// Bumps the group epoch.
    pub(in crate::streams) fn write_next_epoch(
        &mut self,
        metadata_hash: i64,
        validated_topology_epoch: i32,
        configs: &BTreeMap<String, String>,
    ) {
        let configs = configs.iter().map(|(key, value)| LastAssignmentConfig {
            key: key.clone(),
            value: value.clone(),
            ..LastAssignmentConfig::default()
        });
        let (stored, failed) = self.group.details.described_topologies;
        let value = StreamsGroupMetadataValue {
            epoch: self.group.epoch.next().0,
            metadata_hash,
            validated_topology_epoch,
            last_assignment_configs: Some(configs.collect()),
            stored_description_topology_epoch: stored,
            failed_description_topology_epoch: failed,
            ..StreamsGroupMetadataValue::default()
        };
        self.write(StreamsRecord::group(&self.group.id, Some(value)));
    }

    pub(in crate::streams) fn write_topology(&mut self, value: StreamsGroupTopologyValue) {
        let key = StreamsGroupTopologyKey { group_id: self.group.id.clone() };
        self.write(StreamsRecord::Topology(KeyedRecord { key, value: Some(value) }));
    }
}

impl Streams {
    fn apply_metadata(&mut self, value: &StreamsGroupMetadataValue) {
        self.validated_topology = value.validated_topology_epoch;
        self.described_topologies =
            (value.stored_description_topology_epoch, value.failed_description_topology_epoch);
        let configs = value.last_assignment_configs.iter().flatten();
        self.assignment_configs =
            configs.map(|config| (config.key.clone(), config.value.clone())).collect();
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

fn read_target(value: &StreamsGroupTargetAssignmentMemberValue) -> Tasks {
    let read = |ids: &[TaskIds]| {
        ids.iter().flat_map(|ids| task_ids(&ids.subtopology_id, &ids.partitions)).collect()
    };
    Tasks {
        active: read(&value.active_tasks),
        standby: read(&value.standby_tasks),
        warmup: read(&value.warmup_tasks),
    }
}

fn listed<'a>(tasks: impl IntoIterator<Item = &'a TaskId>) -> Vec<TaskIds> {
    let subtopologies = by_subtopology(tasks).into_iter().map(|(id, partitions)| TaskIds {
        subtopology_id: id.to_owned(),
        partitions,
        ..TaskIds::default()
    });
    subtopologies.collect()
}
