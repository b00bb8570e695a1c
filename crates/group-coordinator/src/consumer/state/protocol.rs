//! Implements [`Protocol`] for consumer groups, including how their records are applied.
//!
//! Partition ownership is tracked by member rather than by epoch. A compacted log can hold the
//! records of the previous and current owners in either order, and the last record to claim a
//! partition wins.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_metadata::config::broker::GROUP_CONSUMER_ASSIGNMENT_INTERVAL_MS;
use ottla_metadata::config::group::{
    CONSUMER_ASSIGNMENT_INTERVAL_MS, CONSUMER_HEARTBEAT_INTERVAL_MS, CONSUMER_SESSION_TIMEOUT_MS,
};
use ottla_metadata::config::{BrokerSetting, GroupSetting};
use ottla_wire::messages::consumer_group_target_assignment_member_value::TopicPartition;
use ottla_wire::messages::{
    ConsumerGroupMetadataValue, ConsumerGroupPartitionMetadataKey,
    ConsumerGroupRegularExpressionKey, ConsumerGroupRegularExpressionValue,
    ConsumerGroupTargetAssignmentMemberValue,
};

use super::group::{
    Consumer, ConsumerGroup, ConsumerGroupState, ConsumerSoftState, Counts, ResolvedRegex,
};
use super::member::{ConsumerDetails, Member};
use crate::config::Config;
use crate::coordinator::SoftStateUpdate;
use crate::group::{Group, GroupSettings, Metadata};
use crate::modern::{
    self, Assignment, GroupEpoch, Protocol, SoftState, TopicProtocol, read_partitions,
};
use crate::record::{ConsumerRecord, KeyedRecord, Record};

pub(in crate::consumer) type Draft<'a> = modern::Draft<'a, Consumer>;

impl Protocol for Consumer {
    const NAME: &str = "consumer";
    const SESSION_TIMEOUT: GroupSetting<i64> = CONSUMER_SESSION_TIMEOUT_MS;
    const HEARTBEAT_INTERVAL: GroupSetting<i64> = CONSUMER_HEARTBEAT_INTERVAL_MS;
    const ASSIGNMENT_INTERVAL: GroupSetting<i64> = CONSUMER_ASSIGNMENT_INTERVAL_MS;
    const BROKER_ASSIGNMENT_INTERVAL: BrokerSetting<i64> = GROUP_CONSUMER_ASSIGNMENT_INTERVAL_MS;

    type Details = ConsumerDetails;
    type Target = Assignment;
    type Soft = ConsumerSoftState;
    type Settings = GroupSettings;
    type Record = ConsumerRecord;

    fn downcast(group: &Group) -> Option<&ConsumerGroup> {
        if let Group::Consumer(group) = group { Some(group) } else { None }
    }

    fn soft_state_update(group_id: String, soft: SoftState<Self>) -> SoftStateUpdate {
        SoftStateUpdate::consumer(group_id, soft)
    }

    fn settings(metadata: &Metadata, group_id: &str, config: &Config) -> GroupSettings {
        let defaults = GroupSettings {
            session_timeout_ms: config.consumer.session_timeout_ms,
            heartbeat_interval_ms: config.consumer.heartbeat_interval_ms,
            assignment_interval_ms: config.consumer.assignment_interval_ms,
        };
        metadata.settings::<Self>(group_id, config.consumer.broker_id, defaults)
    }

    fn is_rebalancing(group: &ConsumerGroup) -> bool {
        !matches!(group.state(), ConsumerGroupState::Stable | ConsumerGroupState::Empty)
    }

    fn apply(group: &mut ConsumerGroup, record: &ConsumerRecord) -> bool {
        match record {
            ConsumerRecord::Group(entry) => {
                let Some(value) = &entry.value else { return true };
                group.epoch = GroupEpoch(value.epoch);
                group.metadata_hash = value.metadata_hash;
            }
            ConsumerRecord::Member(entry) => {
                group.apply_member(&entry.key.member_id, entry.value.as_ref());
            }
            ConsumerRecord::TargetMetadata(entry) => {
                group.apply_target_metadata(entry.value.as_ref().map(Into::into));
            }
            ConsumerRecord::TargetMember(entry) => {
                group.apply_target(&entry.key.member_id, entry.value.as_ref().map(read_target));
            }
            ConsumerRecord::CurrentMember(entry) => {
                group.apply_current(&entry.key.member_id, entry.value.as_ref());
            }
            ConsumerRecord::PartitionMetadata(entry) => {
                group.details.has_partition_metadata = entry.value.is_some();
            }
            ConsumerRecord::RegularExpression(entry) => {
                group.details.apply_regex(&entry.key.regular_expression, entry.value.as_ref());
            }
        }
        false
    }

    fn target_record(target: &Assignment) -> ConsumerGroupTargetAssignmentMemberValue {
        let topics = target.iter().map(|(topic, partitions)| TopicPartition {
            topic_id: *topic,
            partitions: partitions.iter().copied().collect(),
            ..TopicPartition::default()
        });
        ConsumerGroupTargetAssignmentMemberValue {
            topic_partitions: topics.collect(),
            ..Default::default()
        }
    }

    fn index(&mut self, member: &Member) {
        for topic in &member.details.topics {
            add(&mut self.topics, topic);
        }
        if let Some(regex) = member.regex() {
            add(&mut self.regexes, regex);
        }
        if let Some(assignor) = &member.details.assignor {
            add(&mut self.assignors, assignor);
        }
        if let Some(classic) = &member.details.classic {
            self.classic_members += 1;
            for protocol in &classic.supported_protocols {
                add(&mut self.classic_protocols, &protocol.name);
            }
        }
        let owner: Arc<str> = Arc::from(member.id.as_str());
        for partition in member.owned() {
            self.owners.insert(partition, Arc::clone(&owner));
        }
    }

    fn unindex(&mut self, member: &Member) {
        for topic in &member.details.topics {
            subtract(&mut self.topics, topic);
        }
        if let Some(regex) = member.regex() {
            subtract(&mut self.regexes, regex);
        }
        if let Some(assignor) = &member.details.assignor {
            subtract(&mut self.assignors, assignor);
        }
        if let Some(classic) = &member.details.classic {
            self.classic_members -= 1;
            for protocol in &classic.supported_protocols {
                subtract(&mut self.classic_protocols, &protocol.name);
            }
        }
        for partition in member.owned() {
            if self.owners.get(&partition).is_some_and(|owner| **owner == *member.id) {
                self.owners.remove(&partition);
            }
        }
    }
}

impl TopicProtocol for Consumer {
    fn subscribed_topics(group: &ConsumerGroup) -> BTreeSet<&str> {
        let matched = group.details.resolved.values().flat_map(|resolved| &resolved.topics);
        group.details.topics.keys().chain(matched).map(String::as_str).collect()
    }

    fn group_record(epoch: GroupEpoch, metadata_hash: i64) -> ConsumerGroupMetadataValue {
        ConsumerGroupMetadataValue { epoch: epoch.0, metadata_hash, ..Default::default() }
    }
}

impl ConsumerGroup {
    /// Returns the tombstones that delete the group.
    pub(crate) fn tombstones(&self) -> Vec<Record> {
        let regexes = self.details.resolved.keys().map(|regex| self.regex_record(regex, None));
        let specific = regexes.chain([self.partition_metadata_tombstone()]);
        self.tombstones_with(self.members.keys(), specific)
    }

    pub(in crate::consumer) fn partition_metadata_tombstone(&self) -> ConsumerRecord {
        let key = ConsumerGroupPartitionMetadataKey { group_id: self.id.clone() };
        ConsumerRecord::PartitionMetadata(KeyedRecord { key, value: None })
    }

    /// Returns the record for a regular expression, or its tombstone if `resolved` is `None`.
    pub(in crate::consumer) fn regex_record(
        &self,
        regex: &str,
        resolved: Option<ResolvedRegex>,
    ) -> ConsumerRecord {
        let key = ConsumerGroupRegularExpressionKey {
            group_id: self.id.clone(),
            regular_expression: regex.to_owned(),
        };
        let value = resolved.map(|resolved| ConsumerGroupRegularExpressionValue {
            topics: resolved.topics.into_iter().collect(),
            version: resolved.version,
            timestamp: resolved.resolved_at,
            ..Default::default()
        });
        ConsumerRecord::RegularExpression(KeyedRecord { key, value })
    }
}

impl Consumer {
    fn apply_regex(&mut self, regex: &str, value: Option<&ConsumerGroupRegularExpressionValue>) {
        match value {
            Some(value) => {
                let resolved = ResolvedRegex {
                    topics: value.topics.iter().cloned().collect(),
                    version: value.version,
                    resolved_at: value.timestamp,
                };
                self.resolved.insert(regex.to_owned(), Arc::new(resolved));
            }
            None => {
                self.resolved.remove(regex);
            }
        }
    }
}

fn add(counts: &mut Counts, name: &str) {
    match counts.get_mut(name) {
        Some(count) => *count += 1,
        None => {
            counts.insert(name.to_owned(), 1);
        }
    }
}

fn subtract(counts: &mut Counts, name: &str) {
    match counts.get_mut(name) {
        Some(count) if *count > 1 => *count -= 1,
        _ => {
            counts.remove(name);
        }
    }
}

fn read_target(value: &ConsumerGroupTargetAssignmentMemberValue) -> Assignment {
    read_partitions(value.topic_partitions.iter().map(|topic| (topic.topic_id, &topic.partitions)))
}
