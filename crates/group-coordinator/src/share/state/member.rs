//! A share group member and its records.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_wire::messages::share_group_current_member_assignment_value::TopicPartitions;
use ottla_wire::messages::{ShareGroupCurrentMemberAssignmentValue, ShareGroupMemberMetadataValue};

use crate::modern::{self, Assignment, GroupEpoch, MemberDetails, read_partitions};

/// The code for the only member state in a share group.
const STABLE: i8 = 0;

pub(crate) type Member = modern::Member<ShareDetails>;

/// Member metadata specific to share groups.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ShareDetails {
    pub(in crate::share) topics: BTreeSet<String>,
}

impl MemberDetails for ShareDetails {
    type Owned = Arc<Assignment>;
    type MetadataValue = ShareGroupMemberMetadataValue;
    type AssignmentValue = ShareGroupCurrentMemberAssignmentValue;

    fn read_metadata(member: &mut Member, value: &Self::MetadataValue) {
        member.rack_id.clone_from(&value.rack_id);
        member.client_id.clone_from(&value.client_id);
        member.client_host.clone_from(&value.client_host);
        member.details.topics = value.subscribed_topic_names.iter().cloned().collect();
    }

    fn read_assignment(member: &mut Member, value: &Self::AssignmentValue) {
        member.epoch = GroupEpoch(value.member_epoch);
        member.previous_epoch = GroupEpoch(value.previous_member_epoch);
        let topics = value.assigned_partitions.iter();
        let assigned = read_partitions(topics.map(|topic| (topic.topic_id, &topic.partitions)));
        member.assigned = Arc::new(assigned);
    }

    fn metadata_record(member: &Member) -> Self::MetadataValue {
        ShareGroupMemberMetadataValue {
            rack_id: member.rack_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            subscribed_topic_names: member.details.topics.iter().cloned().collect(),
            ..ShareGroupMemberMetadataValue::default()
        }
    }

    fn assignment_record(member: &Member) -> Self::AssignmentValue {
        let topics = member.assigned.iter().map(|(topic, partitions)| TopicPartitions {
            topic_id: *topic,
            partitions: partitions.iter().copied().collect(),
            ..TopicPartitions::default()
        });
        ShareGroupCurrentMemberAssignmentValue {
            member_epoch: member.epoch.0,
            previous_member_epoch: member.previous_epoch.0,
            state: STABLE,
            assigned_partitions: topics.collect(),
            ..ShareGroupCurrentMemberAssignmentValue::default()
        }
    }
}
