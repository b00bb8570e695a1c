//! Computes the target assignment after each group epoch bump and moves members toward it
//! incrementally.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_wire::Uuid;
use ottla_wire::messages::consumer_group_heartbeat_request::TopicPartitions;

use super::reconcile::Reconciliation;
use super::state::{Draft, Member};
use crate::assignor::{Assignor, GroupSpec, Subscriber};
use crate::modern::GroupError;

impl Draft<'_> {
    /// Updates the group epoch, and deletes the obsolete partition metadata record if there is one.
    pub(super) fn update_metadata(&mut self, force: bool) {
        self.update_epoch(force);
        if self.group.details.has_partition_metadata {
            self.write(self.group.partition_metadata_tombstone());
        }
    }

    pub(super) fn update_target(&mut self) {
        self.update_target_with(|draft| draft.assignor().assign(&draft.group_spec()));
    }

    /// Returns the assignor that most members prefer, or the default.
    pub(super) fn assignor(&self) -> Assignor {
        let preferred = self.group.preferred_assignor().and_then(Assignor::from_name);
        let offered =
            preferred.filter(|assignor| self.config.consumer.assignors.contains(assignor));
        offered.unwrap_or_else(|| self.config.consumer.default_assignor())
    }

    fn group_spec(&self) -> GroupSpec {
        let mut partitions = BTreeMap::new();
        // Most members subscribe to the same topics, so share one set between them.
        let mut sets: BTreeMap<BTreeSet<Uuid>, Arc<BTreeSet<Uuid>>> = BTreeMap::new();
        let mut members = BTreeMap::new();
        for member in self.group.members.values() {
            let ids = self.topic_ids(member);
            let topics = match sets.get(&ids) {
                Some(topics) => Arc::clone(topics),
                None => {
                    let count = |topic: &Uuid| (*topic, self.metadata.partition_count(*topic));
                    partitions.extend(ids.iter().map(count));
                    Arc::clone(sets.entry(ids.clone()).or_insert_with(|| Arc::new(ids)))
                }
            };
            let instance_id = member.instance_id.clone();
            let current = self.group.target_of(&member.id);
            members.insert(member.id.clone(), Subscriber { instance_id, topics, current });
        }
        GroupSpec { members, partitions, is_homogeneous: self.group.is_homogeneous() }
    }

    fn topic_ids(&self, member: &Member) -> BTreeSet<Uuid> {
        let topics = self.group.topics_of(member);
        topics.into_iter().filter_map(|topic| self.metadata.id_of(topic)).collect()
    }

    /// Moves a member toward its target assignment and returns its new state.
    pub(super) fn reconcile(
        &mut self,
        member_id: &str,
        has_subscription_changed: bool,
        claimed: Option<&[TopicPartitions]>,
    ) -> Result<Arc<Member>, GroupError> {
        let member = Arc::clone(self.group.known_member(member_id, None)?);
        if !has_subscription_changed && member.is_reconciled_to(self.group.target_epoch) {
            return Ok(member);
        }
        let target = self.group.target_of(member_id);
        let subscribed = self.topic_ids(&member);
        let reconciliation = Reconciliation {
            target_epoch: self.group.target_epoch,
            target: &target,
            subscribed: &subscribed,
            has_subscription_changed,
            claimed,
            is_owned_by_other: |topic, partition| {
                self.group.is_owned_by_other(topic, partition, member_id)
            },
        };
        let next = reconciliation.reconcile(&member)?;
        self.group.assert_may_assign(&member, &next);
        self.update_current(&member, &next);
        Ok(Arc::new(next))
    }
}
