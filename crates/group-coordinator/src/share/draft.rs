//! A working copy of a share group for one decision. Each record is applied to the copy as soon as
//! it is written.

use std::sync::Arc;

use ottla_state_machine::{Decision, Millis};
use ottla_time::MonotonicMillis;
use ottla_wire::messages::share_group_target_assignment_member_value::TopicPartition;
use ottla_wire::messages::{
    ShareGroupCurrentMemberAssignmentKey, ShareGroupMemberMetadataKey, ShareGroupMetadataKey,
    ShareGroupMetadataValue, ShareGroupStatePartitionMetadataKey,
    ShareGroupTargetAssignmentMemberKey, ShareGroupTargetAssignmentMemberValue,
    ShareGroupTargetAssignmentMetadataKey, ShareGroupTargetAssignmentMetadataValue,
};

use super::state::{Member, ShareGroup, StatePartitions};
use crate::config::Config;
use crate::consumer::Assignment;
use crate::coordinator::{GroupCoordinator, Touch};
use crate::group::{GroupCounters, GroupSettings, Metadata};
use crate::record::{Entry, Record, ShareRecord};

pub(super) struct Draft<'a> {
    pub(super) config: &'a Config,
    pub(super) metadata: &'a Metadata,
    /// Monotonic time, used for deadlines.
    pub(super) now: MonotonicMillis,
    /// Wall-clock time, used in records.
    pub(super) wall_time: Millis,
    pub(super) group: ShareGroup,
    pub(super) records: Vec<Record>,
    pub(super) work: GroupCounters,
}

impl<'a> Draft<'a> {
    pub(super) fn new(
        coordinator: &'a GroupCoordinator,
        now: MonotonicMillis,
        group: ShareGroup,
    ) -> Self {
        Self {
            config: coordinator.config(),
            metadata: coordinator.metadata(),
            now,
            wall_time: coordinator.wall_time(now),
            group,
            records: Vec::new(),
            work: GroupCounters::default(),
        }
    }

    /// Converts the draft into a decision with its records and soft state.
    pub(super) fn into_decision(self) -> Decision<GroupCoordinator> {
        let soft = Touch::share(&self.group.id, self.group.soft);
        Decision {
            records: self.records,
            touches: std::iter::once(soft).chain(Touch::worked(self.work)).collect(),
            answers: Vec::new(),
        }
    }

    pub(super) fn settings(&self) -> GroupSettings {
        self.metadata.share_settings_of(&self.group.id, self.config)
    }

    /// Returns the deadline of a session that starts now.
    pub(super) fn session_end(&self) -> MonotonicMillis {
        self.now.saturating_add(Millis::from(self.settings().session_timeout_ms))
    }

    fn write(&mut self, record: ShareRecord) {
        self.group.apply(&record);
        self.records.push(Record::Share(record));
    }

    fn group_id(&self) -> String {
        self.group.id.clone()
    }

    pub(super) fn write_epoch(&mut self, epoch: i32, metadata_hash: i64) {
        let key = ShareGroupMetadataKey { group_id: self.group_id() };
        let value = ShareGroupMetadataValue { epoch, metadata_hash, ..Default::default() };
        self.write(ShareRecord::Group(Entry { key, value: Some(value) }));
    }

    pub(super) fn write_member(&mut self, member: &Member) {
        let group_id = self.group_id();
        let member_id = member.id.clone();
        let key = ShareGroupMemberMetadataKey { group_id, member_id };
        let value = Some(member.subscription_record());
        self.write(ShareRecord::Member(Entry { key, value }));
    }

    pub(super) fn write_current(&mut self, member: &Member) {
        let group_id = self.group_id();
        let member_id = member.id.clone();
        let key = ShareGroupCurrentMemberAssignmentKey { group_id, member_id };
        let value = Some(member.assignment_record());
        self.write(ShareRecord::CurrentMember(Entry { key, value }));
    }

    pub(super) fn write_target(&mut self, member_id: &str, target: &Assignment) {
        let topics = target.iter().map(|(topic, partitions)| TopicPartition {
            topic_id: *topic,
            partitions: partitions.iter().copied().collect(),
            ..TopicPartition::default()
        });
        let value = ShareGroupTargetAssignmentMemberValue {
            topic_partitions: topics.collect(),
            ..Default::default()
        };
        let group_id = self.group_id();
        let member_id = member_id.to_owned();
        let key = ShareGroupTargetAssignmentMemberKey { group_id, member_id };
        self.write(ShareRecord::TargetMember(Entry { key, value: Some(value) }));
    }

    pub(super) fn write_target_epoch(
        &mut self,
        assignment_epoch: i32,
        assignment_timestamp: Millis,
    ) {
        let key = ShareGroupTargetAssignmentMetadataKey { group_id: self.group_id() };
        let value = ShareGroupTargetAssignmentMetadataValue {
            assignment_epoch,
            assignment_timestamp,
            ..Default::default()
        };
        self.write(ShareRecord::TargetMetadata(Entry { key, value: Some(value) }));
    }

    pub(super) fn write_state_partitions(&mut self, partitions: &StatePartitions) {
        let key = ShareGroupStatePartitionMetadataKey { group_id: self.group_id() };
        let value = Some(partitions.record());
        self.write(ShareRecord::StatePartitions(Entry { key, value }));
    }

    /// Removes a member. Kafka can load these tombstones only in this order.
    pub(super) fn forget_member(&mut self, member_id: &str) {
        self.forget_current(member_id);
        self.forget_target(member_id);
        self.forget_subscription(member_id);
    }

    fn forget_current(&mut self, member_id: &str) {
        let group_id = self.group_id();
        let member_id = member_id.to_owned();
        let key = ShareGroupCurrentMemberAssignmentKey { group_id, member_id };
        self.write(ShareRecord::CurrentMember(Entry { key, value: None }));
    }

    fn forget_target(&mut self, member_id: &str) {
        let group_id = self.group_id();
        let member_id = member_id.to_owned();
        let key = ShareGroupTargetAssignmentMemberKey { group_id, member_id };
        self.write(ShareRecord::TargetMember(Entry { key, value: None }));
    }

    fn forget_subscription(&mut self, member_id: &str) {
        let group_id = self.group_id();
        let member_id = member_id.to_owned();
        let key = ShareGroupMemberMetadataKey { group_id, member_id };
        self.write(ShareRecord::Member(Entry { key, value: None }));
    }

    /// Writes tombstones for all records of an empty group.
    pub(super) fn forget_group(&mut self) {
        // After a broker crash, the log may still hold target assignments for removed members.
        for member_id in self.group.target.keys().cloned().collect::<Vec<_>>() {
            self.forget_target(&member_id);
        }
        let key = ShareGroupTargetAssignmentMetadataKey { group_id: self.group_id() };
        self.write(ShareRecord::TargetMetadata(Entry { key, value: None }));
        let key = ShareGroupStatePartitionMetadataKey { group_id: self.group_id() };
        self.write(ShareRecord::StatePartitions(Entry { key, value: None }));
        let key = ShareGroupMetadataKey { group_id: self.group_id() };
        self.write(ShareRecord::Group(Entry { key, value: None }));
    }

    pub(super) fn state_partitions(&self) -> StatePartitions {
        self.group.state_partitions.as_deref().cloned().unwrap_or_default()
    }

    pub(super) fn member(&self, member_id: &str) -> Option<Arc<Member>> {
        self.group.members.get(member_id).cloned()
    }
}
