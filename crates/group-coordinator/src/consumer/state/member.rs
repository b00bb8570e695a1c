//! A consumer group member and its records.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::messages::consumer_group_current_member_assignment_value::TopicPartitions;
use ottla_wire::messages::consumer_group_member_metadata_value::ClassicMemberMetadata;
use ottla_wire::messages::{
    ConsumerGroupCurrentMemberAssignmentValue, ConsumerGroupMemberMetadataValue,
};
use ottla_wire::{TopicIdPartition, Uuid};

use crate::modern::{self, Assignment, GroupEpoch, MemberDetails, MemberState};

/// A member's partitions by topic, each with the epoch in which it was assigned. Topics with no
/// partitions are omitted.
pub(crate) type OwnedPartitions = BTreeMap<Uuid, BTreeMap<i32, GroupEpoch>>;

/// The code for [`MemberState::Stable`] in records.
const STABLE: i8 = 0;

pub(crate) type Member = modern::Member<ConsumerDetails>;

/// Member metadata specific to consumer groups.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct ConsumerDetails {
    pub(crate) topics: BTreeSet<String>,
    /// Empty if there is no regular expression, including for clients that do not support them.
    /// Null in old records.
    pub(crate) regex: Option<String>,
    pub(crate) assignor: Option<String>,
    /// A classic member's metadata.
    pub(crate) classic: Option<ClassicMemberMetadata>,
}

impl Default for ConsumerDetails {
    fn default() -> Self {
        Self { topics: BTreeSet::new(), regex: Some(String::new()), assignor: None, classic: None }
    }
}

impl MemberDetails for ConsumerDetails {
    type Owned = OwnedPartitions;
    type MetadataValue = ConsumerGroupMemberMetadataValue;
    type AssignmentValue = ConsumerGroupCurrentMemberAssignmentValue;

    fn read_metadata(member: &mut Member, value: &Self::MetadataValue) {
        member.instance_id.clone_from(&value.instance_id);
        member.rack_id.clone_from(&value.rack_id);
        member.client_id.clone_from(&value.client_id);
        member.client_host.clone_from(&value.client_host);
        member.details.topics = value.subscribed_topic_names.iter().cloned().collect();
        member.details.regex.clone_from(&value.subscribed_topic_regex);
        member.rebalance_timeout_ms = value.rebalance_timeout_ms;
        member.details.assignor.clone_from(&value.server_assignor);
        member.details.classic = value.classic_member_metadata.as_ref().map(detached);
    }

    fn read_assignment(member: &mut Member, value: &Self::AssignmentValue) {
        member.epoch = GroupEpoch(value.member_epoch);
        member.previous_epoch = GroupEpoch(value.previous_member_epoch);
        member.state = MemberState::from_code(value.state, STABLE);
        member.assigned = read_owned(&value.assigned_partitions, member.epoch);
        member.revoking = read_owned(&value.partitions_pending_revocation, member.epoch);
    }

    fn metadata_record(member: &Member) -> Self::MetadataValue {
        ConsumerGroupMemberMetadataValue {
            instance_id: member.instance_id.clone(),
            rack_id: member.rack_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            subscribed_topic_names: member.details.topics.iter().cloned().collect(),
            subscribed_topic_regex: member.details.regex.clone(),
            rebalance_timeout_ms: member.rebalance_timeout_ms,
            server_assignor: member.details.assignor.clone(),
            classic_member_metadata: member.details.classic.clone(),
            ..ConsumerGroupMemberMetadataValue::default()
        }
    }

    fn assignment_record(member: &Member) -> Self::AssignmentValue {
        ConsumerGroupCurrentMemberAssignmentValue {
            member_epoch: member.epoch.0,
            previous_member_epoch: member.previous_epoch.0,
            state: member.state.code(STABLE),
            assigned_partitions: write_owned(&member.assigned),
            partitions_pending_revocation: write_owned(&member.revoking),
            ..ConsumerGroupCurrentMemberAssignmentValue::default()
        }
    }

    fn uses_classic_protocol(&self) -> bool {
        self.classic.is_some()
    }
}

impl Member {
    /// Returns the subscribed regular expression, if any.
    pub(crate) fn regex(&self) -> Option<&str> {
        self.details.regex.as_deref().filter(|regex| !regex.is_empty())
    }

    /// Returns a classic member's preferred assignment protocol.
    pub(crate) fn classic_protocol(&self) -> Option<&str> {
        let protocols = &self.details.classic.as_ref()?.supported_protocols;
        protocols.first().map(|protocol| protocol.name.as_str())
    }

    /// Returns the epoch in which a partition was assigned to the member, or `None` if the member
    /// does not own it.
    pub(crate) fn assignment_epoch(&self, topic: Uuid, partition: i32) -> Option<GroupEpoch> {
        let epoch_in = |owned: &OwnedPartitions| owned.get(&topic)?.get(&partition).copied();
        epoch_in(&self.assigned).or_else(|| epoch_in(&self.revoking))
    }

    /// Returns all of the member's partitions, including those pending revocation.
    pub(crate) fn owned(&self) -> impl Iterator<Item = TopicIdPartition> {
        self.assigned.iter().chain(&self.revoking).flat_map(|(topic, partitions)| {
            partitions.keys().map(move |partition| TopicIdPartition::new(*topic, *partition))
        })
    }

    /// Like [`Member::owned`], but grouped by topic.
    pub(crate) fn owned_by_topic(&self) -> Assignment {
        let mut owned = Assignment::new();
        for TopicIdPartition { topic_id, partition } in self.owned() {
            owned.entry(topic_id).or_default().insert(partition);
        }
        owned
    }

    /// Returns the assignment to reserve while a static member is away. Its epochs are reset, because
    /// the replacement member starts at the join epoch.
    pub(in crate::consumer) fn reserved(&self) -> OwnedPartitions {
        let mut reserved = self.assigned.clone();
        for epoch in reserved.values_mut().flat_map(BTreeMap::values_mut) {
            *epoch = GroupEpoch::JOIN;
        }
        reserved
    }
}

/// Copies the bytes, which would otherwise keep the whole request or batch in memory for as long as the group exists.
fn detached(classic: &ClassicMemberMetadata) -> ClassicMemberMetadata {
    let mut classic = classic.clone();
    for protocol in &mut classic.supported_protocols {
        protocol.metadata = crate::classic::detached(&protocol.metadata);
    }
    classic
}

/// Reads the partitions in a record. Records from before Kafka 4.3 have no assignment epochs, so
/// the member epoch is used instead.
fn read_owned(topics: &[TopicPartitions], member_epoch: GroupEpoch) -> OwnedPartitions {
    let topics = topics.iter().filter(|topic| !topic.partitions.is_empty()).map(|topic| {
        let epochs = topic.assignment_epochs.as_deref();
        let epochs = epochs.filter(|epochs| epochs.len() == topic.partitions.len());
        let partitions = topic.partitions.iter().enumerate().map(|(at, partition)| {
            (
                *partition,
                epochs.map_or(member_epoch.max(GroupEpoch::JOIN), |epochs| GroupEpoch(epochs[at])),
            )
        });
        (topic.topic_id, partitions.collect())
    });
    topics.collect()
}

fn write_owned(owned: &OwnedPartitions) -> Vec<TopicPartitions> {
    let topics = owned.iter().map(|(topic, partitions)| TopicPartitions {
        topic_id: *topic,
        partitions: partitions.keys().copied().collect(),
        assignment_epochs: Some(partitions.values().map(|epoch| epoch.0).collect()),
        ..TopicPartitions::default()
    });
    topics.collect()
}
