//! A share group member and its records.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_wire::messages::share_group_current_member_assignment_value::TopicPartitions;
use ottla_wire::messages::{ShareGroupCurrentMemberAssignmentValue, ShareGroupMemberMetadataValue};

use crate::consumer::Assignment;

/// The epoch that a member sends to leave the group.
pub(in crate::share) const LEAVE: i32 = -1;
/// Member epoch before the first assignment.
const NO_EPOCH: i32 = -1;
/// The code of the only member state in a share group.
const STABLE: i8 = 0;

#[derive(Clone, Debug, PartialEq)]
pub(in crate::share) struct Member {
    pub(in crate::share) id: String,
    pub(in crate::share) rack_id: Option<String>,
    pub(in crate::share) client_id: String,
    pub(in crate::share) client_host: String,
    pub(in crate::share) topics: BTreeSet<String>,
    pub(in crate::share) epoch: i32,
    pub(in crate::share) previous_epoch: i32,
    pub(in crate::share) assigned: Arc<Assignment>,
}

impl Member {
    pub(in crate::share) fn new(id: String) -> Self {
        Self {
            id,
            rack_id: None,
            client_id: String::new(),
            client_host: String::new(),
            topics: BTreeSet::new(),
            epoch: 0,
            previous_epoch: NO_EPOCH,
            assigned: Arc::default(),
        }
    }

    pub(super) fn read_subscription(&mut self, value: &ShareGroupMemberMetadataValue) {
        self.rack_id.clone_from(&value.rack_id);
        self.client_id.clone_from(&value.client_id);
        self.client_host.clone_from(&value.client_host);
        self.topics = value.subscribed_topic_names.iter().cloned().collect();
    }

    pub(super) fn read_assignment(&mut self, value: &ShareGroupCurrentMemberAssignmentValue) {
        self.epoch = value.member_epoch;
        self.previous_epoch = value.previous_member_epoch;
        let topics = value.assigned_partitions.iter().filter(|topic| !topic.partitions.is_empty());
        let assigned: Assignment = topics
            .map(|topic| (topic.topic_id, topic.partitions.iter().copied().collect()))
            .collect();
        self.assigned = Arc::new(assigned);
    }

    /// Clears the current assignment when its tombstone is applied.
    pub(super) fn forget_assignment(&mut self) {
        self.epoch = LEAVE;
        self.previous_epoch = LEAVE;
        self.assigned = Arc::default();
    }

    pub(in crate::share) fn subscription_record(&self) -> ShareGroupMemberMetadataValue {
        ShareGroupMemberMetadataValue {
            rack_id: self.rack_id.clone(),
            client_id: self.client_id.clone(),
            client_host: self.client_host.clone(),
            subscribed_topic_names: self.topics.iter().cloned().collect(),
            ..ShareGroupMemberMetadataValue::default()
        }
    }

    pub(in crate::share) fn assignment_record(&self) -> ShareGroupCurrentMemberAssignmentValue {
        let topics = self.assigned.iter().map(|(topic, partitions)| TopicPartitions {
            topic_id: *topic,
            partitions: partitions.iter().copied().collect(),
            ..TopicPartitions::default()
        });
        ShareGroupCurrentMemberAssignmentValue {
            member_epoch: self.epoch,
            previous_member_epoch: self.previous_epoch,
            state: STABLE,
            assigned_partitions: topics.collect(),
            ..ShareGroupCurrentMemberAssignmentValue::default()
        }
    }
}
