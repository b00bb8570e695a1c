//! A working copy of a consumer group for one decision. Each record is applied to the copy as soon
//! as it is written.

use std::sync::Arc;

use ottla_state_machine::{Answer, Decision, Millis};
use ottla_time::MonotonicMillis;
use ottla_wire::group_explanation::Cause;
use ottla_wire::messages::consumer_group_target_assignment_member_value::TopicPartition;
use ottla_wire::messages::{
    ConsumerGroupCurrentMemberAssignmentKey, ConsumerGroupMemberMetadataKey,
    ConsumerGroupMetadataKey, ConsumerGroupMetadataValue, ConsumerGroupPartitionMetadataKey,
    ConsumerGroupRegularExpressionKey, ConsumerGroupRegularExpressionValue,
    ConsumerGroupTargetAssignmentMemberKey, ConsumerGroupTargetAssignmentMemberValue,
    ConsumerGroupTargetAssignmentMetadataKey, ConsumerGroupTargetAssignmentMetadataValue,
};

use super::state::{Assignment, Member};
use super::state::{ConsumerGroup, Resolved, State};
use crate::config::Config;
use crate::coordinator::{GroupCoordinator, Touch};
use crate::group::{CauseKind, Event, GroupSettings, Metadata};
use crate::record::{ConsumerRecord, Entry, Record};
use crate::request::Response;

pub(crate) struct Draft<'a> {
    pub(super) config: &'a Config,
    pub(super) metadata: &'a Metadata,
    /// Monotonic time, used for deadlines.
    pub(super) now: MonotonicMillis,
    /// Wall-clock time, used in records.
    pub(super) wall_time: Millis,
    pub(super) group: ConsumerGroup,
    pub(super) records: Vec<Record>,
    pub(super) answers: Vec<Answer<Response>>,
    /// Causes of a group epoch bump, in this decision or a later one.
    pub(super) causes: Vec<Cause>,
    /// Group epoch before this decision.
    pub(super) epoch_before: i32,
    /// Number of records when the group's state was last computed.
    state_computed_at: usize,
}

impl<'a> Draft<'a> {
    pub(super) fn new(
        coordinator: &'a GroupCoordinator,
        now: MonotonicMillis,
        group: ConsumerGroup,
    ) -> Self {
        Self {
            config: coordinator.config(),
            metadata: coordinator.metadata(),
            now,
            wall_time: coordinator.wall_time(now),
            epoch_before: group.epoch,
            group,
            records: Vec::new(),
            answers: Vec::new(),
            causes: Vec::new(),
            state_computed_at: 0,
        }
    }

    /// Records a rebalance cause attributed to a member.
    pub(super) fn note_member(&mut self, kind: CauseKind, member: &Member, reason: &str) {
        self.causes.push(kind.by(&member.id, &member.client_id, &member.client_host, reason));
    }

    /// Returns the events for the rebalance history. A rebalance lasts from a group epoch bump
    /// until every member has reached its target assignment.
    fn take_events(&mut self) -> Vec<Event> {
        let causes = std::mem::take(&mut self.causes);
        let mut events = Vec::new();
        if self.group.epoch > self.epoch_before {
            events.push(Event::Began { at: self.now, causes });
        } else {
            events.extend(causes.into_iter().map(Event::Caused));
        }
        if !self.records.is_empty() && !self.is_rebalancing() {
            let generation = self.group.epoch;
            let members = self.group.members.len();
            events.push(Event::Ended { at: self.now, generation, members });
        }
        events
    }

    /// Returns true while any member has not reached its target assignment. After a reload, returns
    /// false until the next change.
    pub(super) fn is_rebalancing(&mut self) -> bool {
        // Computing the state scans every member, so do it only when new records may have changed
        // it.
        if self.records.len() > self.state_computed_at {
            self.state_computed_at = self.records.len();
            let is_at_rest = matches!(self.group.state(), State::Stable | State::Empty);
            self.group.soft.is_rebalancing = !is_at_rest;
        }
        self.group.soft.is_rebalancing
    }

    /// Converts the draft into a decision with its records, responses and soft state.
    pub(super) fn into_decision(mut self) -> Decision<GroupCoordinator> {
        let rebalance = Touch::rebalance(&self.group.id.clone(), self.take_events());
        let touches = std::iter::once(Touch::consumer(&self.group.id, self.group.soft));
        Decision {
            records: self.records,
            touches: touches.chain(rebalance).collect(),
            answers: self.answers,
        }
    }

    pub(super) fn settings(&self) -> GroupSettings {
        self.metadata.settings_of(&self.group.id, &self.config.consumer)
    }

    /// Returns the deadline `timeout_ms` from now. A negative timeout expires immediately.
    pub(super) fn after(&self, timeout_ms: i32) -> MonotonicMillis {
        self.now.saturating_add(Millis::from(timeout_ms.max(0)))
    }

    fn write(&mut self, record: ConsumerRecord) {
        self.group.apply(&record);
        self.records.push(Record::Consumer(record));
    }

    fn group_id(&self) -> String {
        self.group.id.clone()
    }

    pub(super) fn write_epoch(&mut self, epoch: i32, metadata_hash: i64) {
        let key = ConsumerGroupMetadataKey { group_id: self.group_id() };
        let value = ConsumerGroupMetadataValue { epoch, metadata_hash, ..Default::default() };
        self.write(ConsumerRecord::Group(Entry { key, value: Some(value) }));
    }

    pub(super) fn forget_partition_metadata(&mut self) {
        let key = ConsumerGroupPartitionMetadataKey { group_id: self.group_id() };
        self.write(ConsumerRecord::PartitionMetadata(Entry { key, value: None }));
    }

    pub(super) fn write_member(&mut self, member: &Member) {
        let key = ConsumerGroupMemberMetadataKey {
            group_id: self.group_id(),
            member_id: member.id.clone(),
        };
        let value = Some(member.subscription_record());
        self.write(ConsumerRecord::Member(Entry { key, value }));
    }

    pub(super) fn write_current(&mut self, member: &Member) {
        let key = ConsumerGroupCurrentMemberAssignmentKey {
            group_id: self.group_id(),
            member_id: member.id.clone(),
        };
        let value = Some(member.assignment_record());
        self.write(ConsumerRecord::CurrentMember(Entry { key, value }));
    }

    pub(super) fn write_target(&mut self, member_id: &str, target: &Assignment) {
        let topics = target.iter().map(|(topic, partitions)| TopicPartition {
            topic_id: *topic,
            partitions: partitions.iter().copied().collect(),
            ..TopicPartition::default()
        });
        let value = ConsumerGroupTargetAssignmentMemberValue {
            topic_partitions: topics.collect(),
            ..Default::default()
        };
        let key = ConsumerGroupTargetAssignmentMemberKey {
            group_id: self.group_id(),
            member_id: member_id.to_owned(),
        };
        self.write(ConsumerRecord::TargetMember(Entry { key, value: Some(value) }));
    }

    pub(super) fn write_target_epoch(
        &mut self,
        assignment_epoch: i32,
        assignment_timestamp: Millis,
    ) {
        let key = ConsumerGroupTargetAssignmentMetadataKey { group_id: self.group_id() };
        let value = ConsumerGroupTargetAssignmentMetadataValue {
            assignment_epoch,
            assignment_timestamp,
            ..Default::default()
        };
        self.write(ConsumerRecord::TargetMetadata(Entry { key, value: Some(value) }));
    }

    pub(super) fn write_regex(&mut self, regex: &str, resolved: &Resolved) {
        let key = self.regex_key(regex);
        let value = ConsumerGroupRegularExpressionValue {
            topics: resolved.topics.iter().cloned().collect(),
            version: resolved.version,
            timestamp: resolved.resolved_at,
            ..Default::default()
        };
        self.write(ConsumerRecord::RegularExpression(Entry { key, value: Some(value) }));
    }

    pub(super) fn forget_regex(&mut self, regex: &str) {
        let key = self.regex_key(regex);
        self.write(ConsumerRecord::RegularExpression(Entry { key, value: None }));
    }

    fn regex_key(&self, regex: &str) -> ConsumerGroupRegularExpressionKey {
        let group_id = self.group_id();
        let regular_expression = regex.to_owned();
        ConsumerGroupRegularExpressionKey { group_id, regular_expression }
    }

    /// Removes a member. The record order matters: its partitions must be released before the
    /// member is deleted.
    pub(super) fn forget_member(&mut self, member_id: &str) {
        self.forget_current(member_id);
        self.forget_target(member_id);
        self.forget_subscription(member_id);
    }

    fn forget_current(&mut self, member_id: &str) {
        let group_id = self.group_id();
        let member_id = member_id.to_owned();
        let key = ConsumerGroupCurrentMemberAssignmentKey { group_id, member_id };
        self.write(ConsumerRecord::CurrentMember(Entry { key, value: None }));
    }

    fn forget_target(&mut self, member_id: &str) {
        let group_id = self.group_id();
        let member_id = member_id.to_owned();
        let key = ConsumerGroupTargetAssignmentMemberKey { group_id, member_id };
        self.write(ConsumerRecord::TargetMember(Entry { key, value: None }));
    }

    fn forget_subscription(&mut self, member_id: &str) {
        let group_id = self.group_id();
        let member_id = member_id.to_owned();
        let key = ConsumerGroupMemberMetadataKey { group_id, member_id };
        self.write(ConsumerRecord::Member(Entry { key, value: None }));
    }

    /// Writes tombstones for all of the group's records.
    pub(super) fn forget_group(&mut self) {
        let members: Vec<String> = self.group.members.keys().cloned().collect();
        for member_id in &members {
            self.forget_current(member_id);
        }
        for member_id in &members {
            self.forget_target(member_id);
        }
        let key = ConsumerGroupTargetAssignmentMetadataKey { group_id: self.group_id() };
        self.write(ConsumerRecord::TargetMetadata(Entry { key, value: None }));
        for member_id in &members {
            self.forget_subscription(member_id);
        }
        for regex in self.group.resolved.keys().cloned().collect::<Vec<_>>() {
            self.forget_regex(&regex);
        }
        self.forget_partition_metadata();
        let key = ConsumerGroupMetadataKey { group_id: self.group_id() };
        self.write(ConsumerRecord::Group(Entry { key, value: None }));
    }

    pub(super) fn member(&self, member_id: &str) -> Option<Arc<Member>> {
        self.group.member(member_id).cloned()
    }
}
