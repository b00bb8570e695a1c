//! Applies records to a share group.
//!
//! After compaction, records can appear in any order, so a record with a value creates its member
//! if necessary.

use std::sync::Arc;

use ottla_wire::messages::{
    ShareGroupCurrentMemberAssignmentValue, ShareGroupMemberMetadataValue,
    ShareGroupTargetAssignmentMemberValue,
};

use super::group::ShareGroup;
use super::member::Member;
use super::state_partitions::StatePartitions;
use crate::consumer::Assignment;
use crate::record::ShareRecord;

/// The assignment epoch after the target assignment has been deleted.
const NO_TARGET: i32 = -1;

impl ShareGroup {
    /// Applies a record of this group. Returns true if the group is removed.
    pub(crate) fn apply(&mut self, record: &ShareRecord) -> bool {
        match record {
            ShareRecord::Group(entry) => match &entry.value {
                Some(value) => {
                    self.epoch = value.epoch;
                    self.metadata_hash = value.metadata_hash;
                }
                None => return true,
            },
            ShareRecord::Member(entry) => {
                self.apply_member(&entry.key.member_id, entry.value.as_ref());
            }
            ShareRecord::TargetMetadata(entry) => {
                let value = entry.value.as_ref();
                self.target_epoch = value.map_or(NO_TARGET, |value| value.assignment_epoch);
                self.target_since = value.map_or(0, |value| value.assignment_timestamp);
            }
            ShareRecord::TargetMember(entry) => {
                self.apply_target(&entry.key.member_id, entry.value.as_ref());
            }
            ShareRecord::CurrentMember(entry) => {
                self.apply_current(&entry.key.member_id, entry.value.as_ref());
            }
            ShareRecord::StatePartitions(entry) => {
                let read = |value| Arc::new(StatePartitions::read(value));
                self.state_partitions = entry.value.as_ref().map(read);
            }
        }
        false
    }

    fn apply_member(&mut self, member_id: &str, value: Option<&ShareGroupMemberMetadataValue>) {
        match value {
            Some(value) => self.change(member_id, |member| member.read_subscription(value)),
            None => {
                self.members.remove(member_id);
                self.soft.forget(member_id);
            }
        }
    }

    fn apply_target(
        &mut self,
        member_id: &str,
        value: Option<&ShareGroupTargetAssignmentMemberValue>,
    ) {
        let Some(value) = value else {
            self.target.remove(member_id);
            return;
        };
        let topics = value.topic_partitions.iter().filter(|topic| !topic.partitions.is_empty());
        let target: Assignment = topics
            .map(|topic| (topic.topic_id, topic.partitions.iter().copied().collect()))
            .collect();
        self.target.insert(member_id.to_owned(), Arc::new(target));
    }

    fn apply_current(
        &mut self,
        member_id: &str,
        value: Option<&ShareGroupCurrentMemberAssignmentValue>,
    ) {
        match value {
            Some(value) => self.change(member_id, |member| member.read_assignment(value)),
            None if self.members.contains_key(member_id) => {
                self.change(member_id, Member::forget_assignment);
            }
            None => {}
        }
    }

    /// Modifies a member, creating it if necessary.
    fn change(&mut self, member_id: &str, change: impl FnOnce(&mut Member)) {
        let known = self.members.remove(member_id).map(Arc::unwrap_or_clone);
        let mut member = known.unwrap_or_else(|| Member::new(member_id.to_owned()));
        change(&mut member);
        self.members.insert(member_id.to_owned(), Arc::new(member));
    }
}
