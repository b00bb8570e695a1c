//! Implements [`Protocol`] for share groups, including how their records are applied.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_metadata::config::broker::GROUP_SHARE_ASSIGNMENT_INTERVAL_MS;
use ottla_metadata::config::group::{
    SHARE_ASSIGNMENT_INTERVAL_MS, SHARE_HEARTBEAT_INTERVAL_MS, SHARE_SESSION_TIMEOUT_MS,
};
use ottla_metadata::config::{BrokerSetting, GroupSetting};
use ottla_wire::messages::share_group_target_assignment_member_value::TopicPartition;
use ottla_wire::messages::{
    ShareGroupMetadataValue, ShareGroupStatePartitionMetadataKey,
    ShareGroupTargetAssignmentMemberValue,
};

use super::group::{Share, ShareGroup, ShareSoftState};
use super::member::ShareDetails;
use super::state_partitions::StatePartitions;
use crate::config::Config;
use crate::coordinator::SoftStateUpdate;
use crate::group::{Group, GroupSettings, Metadata};
use crate::modern::{
    self, Assignment, GroupEpoch, Protocol, SoftState, TopicProtocol, read_partitions,
};
use crate::record::{KeyedRecord, Record, ShareRecord};

pub(in crate::share) type Draft<'a> = modern::Draft<'a, Share>;

impl Protocol for Share {
    const NAME: &str = "share";
    const SESSION_TIMEOUT: GroupSetting<i64> = SHARE_SESSION_TIMEOUT_MS;
    const HEARTBEAT_INTERVAL: GroupSetting<i64> = SHARE_HEARTBEAT_INTERVAL_MS;
    const ASSIGNMENT_INTERVAL: GroupSetting<i64> = SHARE_ASSIGNMENT_INTERVAL_MS;
    const BROKER_ASSIGNMENT_INTERVAL: BrokerSetting<i64> = GROUP_SHARE_ASSIGNMENT_INTERVAL_MS;
    const HAS_HISTORY: bool = false;
    const HAS_OFFSETS: bool = false;
    const REPORTS_PREVIOUS_EPOCH: bool = true;

    type Details = ShareDetails;
    type Target = Assignment;
    type Soft = ShareSoftState;
    type Settings = GroupSettings;
    type Record = ShareRecord;

    fn downcast(group: &Group) -> Option<&ShareGroup> {
        if let Group::Share(group) = group { Some(group) } else { None }
    }

    fn soft_state_update(group_id: String, soft: SoftState<Self>) -> SoftStateUpdate {
        SoftStateUpdate::share(group_id, soft)
    }

    fn settings(metadata: &Metadata, group_id: &str, config: &Config) -> GroupSettings {
        let defaults = GroupSettings {
            session_timeout_ms: config.share.session_timeout_ms,
            heartbeat_interval_ms: config.share.heartbeat_interval_ms,
            assignment_interval_ms: config.share.assignment_interval_ms,
        };
        metadata.settings::<Self>(group_id, config.consumer.broker_id, defaults)
    }

    fn is_rebalancing(_group: &ShareGroup) -> bool {
        false
    }

    fn apply(group: &mut ShareGroup, record: &ShareRecord) -> bool {
        match record {
            ShareRecord::Group(entry) => {
                let Some(value) = &entry.value else { return true };
                group.epoch = GroupEpoch(value.epoch);
                group.metadata_hash = value.metadata_hash;
            }
            ShareRecord::Member(entry) => {
                group.apply_member(&entry.key.member_id, entry.value.as_ref());
            }
            ShareRecord::TargetMetadata(entry) => {
                group.apply_target_metadata(entry.value.as_ref().map(Into::into));
            }
            ShareRecord::TargetMember(entry) => {
                group.apply_target(&entry.key.member_id, entry.value.as_ref().map(read_target));
            }
            ShareRecord::CurrentMember(entry) => {
                group.apply_current(&entry.key.member_id, entry.value.as_ref());
            }
            ShareRecord::StatePartitions(entry) => {
                let read = |value| Arc::new(StatePartitions::read(value));
                group.details.state_partitions = entry.value.as_ref().map(read);
            }
        }
        false
    }

    fn target_record(target: &Assignment) -> ShareGroupTargetAssignmentMemberValue {
        let topics = target.iter().map(|(topic, partitions)| TopicPartition {
            topic_id: *topic,
            partitions: partitions.iter().copied().collect(),
            ..TopicPartition::default()
        });
        ShareGroupTargetAssignmentMemberValue {
            topic_partitions: topics.collect(),
            ..Default::default()
        }
    }
}

impl TopicProtocol for Share {
    fn subscribed_topics(group: &ShareGroup) -> BTreeSet<&str> {
        let topics = group.members.values().flat_map(|member| &member.details.topics);
        topics.map(String::as_str).collect()
    }

    fn group_record(epoch: GroupEpoch, metadata_hash: i64) -> ShareGroupMetadataValue {
        ShareGroupMetadataValue { epoch: epoch.0, metadata_hash, ..Default::default() }
    }
}

impl ShareGroup {
    /// Returns the tombstones that delete the group.
    pub(crate) fn tombstones(&self) -> Vec<Record> {
        let key = ShareGroupStatePartitionMetadataKey { group_id: self.id.clone() };
        let partitions = ShareRecord::StatePartitions(KeyedRecord { key, value: None });
        // After a broker crash, the log may still hold target assignments for removed members.
        self.tombstones_with(self.target.keys(), [partitions])
    }
}

impl Draft<'_> {
    pub(in crate::share) fn state_partitions(&self) -> StatePartitions {
        self.group.details.state_partitions.as_deref().cloned().unwrap_or_default()
    }

    pub(in crate::share) fn write_state_partitions(&mut self, partitions: &StatePartitions) {
        let key = ShareGroupStatePartitionMetadataKey { group_id: self.group.id.clone() };
        let value = Some(partitions.record());
        self.write(ShareRecord::StatePartitions(KeyedRecord { key, value }));
    }
}

fn read_target(value: &ShareGroupTargetAssignmentMemberValue) -> Assignment {
    read_partitions(value.topic_partitions.iter().map(|topic| (topic.topic_id, &topic.partitions)))
}
