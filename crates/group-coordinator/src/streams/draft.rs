//! A working copy of a streams group for one decision. Each record is applied to the copy as soon
//! as it is written.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_state_machine::{Decision, Millis};
use ottla_time::MonotonicMillis;
use ottla_wire::group_explanation::Cause;
use ottla_wire::messages::streams_group_metadata_value::LastAssignmentConfig;
use ottla_wire::messages::streams_group_target_assignment_member_value::TaskIds;
use ottla_wire::messages::{
    StreamsGroupCurrentMemberAssignmentKey, StreamsGroupMemberMetadataKey, StreamsGroupMetadataKey,
    StreamsGroupMetadataValue, StreamsGroupTargetAssignmentMemberKey,
    StreamsGroupTargetAssignmentMemberValue, StreamsGroupTargetAssignmentMetadataKey,
    StreamsGroupTargetAssignmentMetadataValue, StreamsGroupTopologyKey, StreamsGroupTopologyValue,
};

use super::settings::StreamsSettings;
use super::state::{Member, State, StreamsGroup};
use super::tasks::{TaskId, Tasks, by_subtopology};
use crate::config::Config;
use crate::coordinator::{GroupCoordinator, Touch};
use crate::group::{CauseKind, Event, Metadata};
use crate::record::{Entry, Record, StreamsRecord};

pub(crate) struct Draft<'a> {
    pub(super) config: &'a Config,
    pub(super) metadata: &'a Metadata,
    /// Monotonic time, used for deadlines.
    pub(super) now: MonotonicMillis,
    /// Wall-clock time, used in records.
    pub(super) wall_time: Millis,
    pub(super) settings: StreamsSettings,
    pub(super) group: StreamsGroup,
    pub(super) records: Vec<Record>,
    /// Causes of a new group epoch.
    causes: Vec<Cause>,
    /// Group epoch before this decision.
    epoch_before: i32,
}

impl<'a> Draft<'a> {
    pub(super) fn new(
        coordinator: &'a GroupCoordinator,
        now: MonotonicMillis,
        group: StreamsGroup,
    ) -> Self {
        let config = coordinator.config();
        let metadata = coordinator.metadata();
        Self {
            config,
            metadata,
            now,
            wall_time: coordinator.wall_time(now),
            settings: StreamsSettings::of(metadata, &group.id, config),
            epoch_before: group.epoch,
            group,
            records: Vec::new(),
            causes: Vec::new(),
        }
    }

    /// Records a rebalance cause attributed to a member.
    pub(super) fn note_member(&mut self, kind: CauseKind, member: &Member, reason: &str) {
        self.causes.push(kind.by(&member.id, &member.client_id, &member.client_host, reason));
    }

    /// Records a rebalance cause that is not attributed to a member.
    pub(super) fn note(&mut self, kind: CauseKind, reason: &str) {
        self.causes.push(kind.without_member(reason));
    }

    /// Returns the events for the rebalance history. A rebalance lasts from a group epoch bump
    /// until every member has reached its target assignment.
    fn take_events(&mut self) -> Vec<Event> {
        let causes = std::mem::take(&mut self.causes);
        let mut events = Vec::new();
        if self.group.epoch > self.epoch_before {
            events.push(Event::Began { at: self.now, causes });
        }
        let is_at_rest = || matches!(self.group.state(), State::Stable | State::Empty);
        if !self.records.is_empty() && is_at_rest() {
            let generation = self.group.epoch;
            let members = self.group.members.len();
            events.push(Event::Ended { at: self.now, generation, members });
        }
        events
    }

    /// Converts the draft into a decision with its records and soft state.
    pub(super) fn into_decision(mut self) -> Decision<GroupCoordinator> {
        let rebalance = Touch::rebalance(&self.group.id.clone(), self.take_events());
        let touches = std::iter::once(Touch::streams(&self.group.id, self.group.soft));
        Decision {
            records: self.records,
            touches: touches.chain(rebalance).collect(),
            answers: Vec::new(),
        }
    }

    /// Returns the deadline `timeout_ms` from now. A negative timeout expires immediately.
    pub(super) fn after(&self, timeout_ms: i32) -> MonotonicMillis {
        self.now.saturating_add(Millis::from(timeout_ms.max(0)))
    }

    fn write(&mut self, record: StreamsRecord) {
        self.group.apply(&record);
        self.records.push(Record::Streams(record));
    }

    fn group_id(&self) -> String {
        self.group.id.clone()
    }

    /// Bumps the group epoch.
    pub(super) fn write_epoch(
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
        let (stored, failed) = self.group.described_topologies;
        let value = StreamsGroupMetadataValue {
            epoch: self.group.epoch.saturating_add(1),
            metadata_hash,
            validated_topology_epoch,
            last_assignment_configs: Some(configs.collect()),
            stored_description_topology_epoch: stored,
            failed_description_topology_epoch: failed,
            ..StreamsGroupMetadataValue::default()
        };
        let key = StreamsGroupMetadataKey { group_id: self.group_id() };
        self.write(StreamsRecord::Group(Entry { key, value: Some(value) }));
    }

    pub(super) fn write_topology(&mut self, value: StreamsGroupTopologyValue) {
        let key = StreamsGroupTopologyKey { group_id: self.group_id() };
        self.write(StreamsRecord::Topology(Entry { key, value: Some(value) }));
    }

    pub(super) fn write_member(&mut self, member: &Member) {
        let group_id = self.group_id();
        let member_id = member.id.clone();
        let key = StreamsGroupMemberMetadataKey { group_id, member_id };
        let value = Some(member.metadata_record());
        self.write(StreamsRecord::Member(Entry { key, value }));
    }

    pub(super) fn write_current(&mut self, member: &Member) {
        let group_id = self.group_id();
        let member_id = member.id.clone();
        let key = StreamsGroupCurrentMemberAssignmentKey { group_id, member_id };
        let value = Some(member.assignment_record());
        self.write(StreamsRecord::CurrentMember(Entry { key, value }));
    }

    pub(super) fn write_target(&mut self, member_id: &str, target: &Tasks) {
        let value = StreamsGroupTargetAssignmentMemberValue {
            active_tasks: listed(&target.active),
            standby_tasks: listed(&target.standby),
            warmup_tasks: listed(&target.warmup),
            ..StreamsGroupTargetAssignmentMemberValue::default()
        };
        let group_id = self.group_id();
        let member_id = member_id.to_owned();
        let key = StreamsGroupTargetAssignmentMemberKey { group_id, member_id };
        self.write(StreamsRecord::TargetMember(Entry { key, value: Some(value) }));
    }

    /// Sets the assignment epoch to the current group epoch.
    pub(super) fn write_target_epoch(&mut self, assignment_timestamp: Millis) {
        let value = StreamsGroupTargetAssignmentMetadataValue {
            assignment_epoch: self.group.epoch,
            assignment_timestamp,
            ..StreamsGroupTargetAssignmentMetadataValue::default()
        };
        let key = StreamsGroupTargetAssignmentMetadataKey { group_id: self.group_id() };
        self.write(StreamsRecord::TargetMetadata(Entry { key, value: Some(value) }));
    }

    /// Removes a member. The record order matters: its tasks must be released before the member is
    /// deleted.
    pub(super) fn forget_member(&mut self, member_id: &str) {
        self.forget_current(member_id);
        self.forget_target(member_id);
        self.forget_metadata(member_id);
    }

    fn forget_current(&mut self, member_id: &str) {
        let group_id = self.group_id();
        let member_id = member_id.to_owned();
        let key = StreamsGroupCurrentMemberAssignmentKey { group_id, member_id };
        self.write(StreamsRecord::CurrentMember(Entry { key, value: None }));
    }

    fn forget_target(&mut self, member_id: &str) {
        let group_id = self.group_id();
        let member_id = member_id.to_owned();
        let key = StreamsGroupTargetAssignmentMemberKey { group_id, member_id };
        self.write(StreamsRecord::TargetMember(Entry { key, value: None }));
    }

    fn forget_metadata(&mut self, member_id: &str) {
        let group_id = self.group_id();
        let member_id = member_id.to_owned();
        let key = StreamsGroupMemberMetadataKey { group_id, member_id };
        self.write(StreamsRecord::Member(Entry { key, value: None }));
    }

    /// Writes tombstones for all of the group's records. The topology is deleted before the group
    /// metadata. Apache Kafka writes them in the opposite order, which leaves it tracking the
    /// deleted group's topics.
    fn forget_group(&mut self) {
        let members: Vec<String> = self.group.members.keys().cloned().collect();
        members.iter().for_each(|member_id| self.forget_current(member_id));
        members.iter().for_each(|member_id| self.forget_target(member_id));
        let key = StreamsGroupTargetAssignmentMetadataKey { group_id: self.group_id() };
        self.write(StreamsRecord::TargetMetadata(Entry { key, value: None }));
        members.iter().for_each(|member_id| self.forget_metadata(member_id));
        let key = StreamsGroupTopologyKey { group_id: self.group_id() };
        self.write(StreamsRecord::Topology(Entry { key, value: None }));
        let key = StreamsGroupMetadataKey { group_id: self.group_id() };
        self.write(StreamsRecord::Group(Entry { key, value: None }));
    }

    pub(super) fn member(&self, member_id: &str) -> Option<Arc<Member>> {
        self.group.member(member_id).cloned()
    }
}

impl StreamsGroup {
    /// Returns the tombstones that delete the group.
    pub(crate) fn tombstones(
        &self,
        coordinator: &GroupCoordinator,
        now: MonotonicMillis,
    ) -> Vec<Record> {
        let mut draft = Draft::new(coordinator, now, self.clone());
        draft.forget_group();
        draft.records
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
