//! Computes the target assignment after each group epoch bump and moves members toward it
//! incrementally.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_state_machine::Millis;
use ottla_wire::Uuid;
use ottla_wire::messages::consumer_group_heartbeat_request::TopicPartitions;

use super::draft::Draft;
use super::reconcile::Reconciliation;
use super::refusal::Refusal;
use super::state::{Assignment, Member, MemberState};
use crate::assignor::{Assignor, GroupSpec, Subscriber};
use crate::group::CauseKind;

impl Draft<'_> {
    /// Returns true if topics may have changed since the group last checked them.
    pub(super) fn is_metadata_stale(&self) -> bool {
        let topics_changed = self.metadata.topics_changed();
        self.group
            .soft
            .compared
            .is_none_or(|(version, epoch)| version < topics_changed || self.group.epoch < epoch)
    }

    /// Bumps the group epoch if `must` is set or the subscribed topics have changed since the last
    /// bump.
    pub(super) fn update_metadata(&mut self, must: bool) {
        let hash = self.metadata.hash_of(&self.group.subscribed_topics());
        if !must && hash != self.group.metadata_hash {
            let reason = "topics were created or deleted, or partitions were added";
            self.causes.push(CauseKind::TopicsChanged.without_member(reason));
        }
        if must || hash != self.group.metadata_hash {
            self.write_epoch(self.group.epoch.saturating_add(1), hash);
        }
        self.group.soft.compared = Some((self.metadata.version(), self.group.epoch));
        if self.group.has_partition_metadata {
            self.forget_partition_metadata();
        }
    }

    /// Computes a new target assignment if the group has a new epoch and
    /// `group.consumer.assignment.interval.ms` has elapsed since the last assignment.
    pub(super) fn update_target(&mut self) {
        if self.group.target_epoch >= self.group.epoch || !self.may_assign() {
            return;
        }
        let spec = self.group_spec();
        for (member_id, target) in self.assignor().assign(&spec) {
            let known = self.group.target.get(&member_id);
            if known.is_none_or(|known| **known != target) {
                self.write_target(&member_id, &target);
            }
        }
        self.write_target_epoch(self.group.epoch, self.wall_time);
    }

    fn may_assign(&self) -> bool {
        let interval_ms = Millis::from(self.settings().assignment_interval_ms);
        let since = self.group.target_since;
        // Zero means there is no assignment. A future timestamp means that the wall clock was set
        // back.
        since == 0 || !(0..interval_ms).contains(&self.wall_time.saturating_sub(since))
    }

    /// Returns the assignor that most members prefer, or the default.
    pub(super) fn assignor(&self) -> Assignor {
        let preferred = self.group.preferred_assignor().and_then(Assignor::of_name);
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
    ) -> Result<Arc<Member>, Refusal> {
        let Some(member) = self.member(member_id) else {
            return Err(Refusal::unknown_member(&self.group.id, member_id));
        };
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
            is_taken: |topic, partition| self.group.is_taken(topic, partition, member_id),
        };
        let next = reconciliation.of(&member)?;
        if next == *member {
            return Ok(member);
        }
        self.write_current(&next);
        if !next.uses_classic_protocol() {
            self.time_revocation(&next);
        }
        Ok(Arc::new(next))
    }

    /// Starts or clears the revocation timer. A member must revoke partitions within its rebalance
    /// timeout.
    fn time_revocation(&mut self, member: &Member) {
        let deadline = self.after(member.rebalance_timeout_ms);
        let revocation = match member.state {
            MemberState::Unrevoked => Some((deadline, member.epoch)),
            _ => None,
        };
        self.group.soft.set(&member.id, |timers| timers.revocation = revocation);
    }

    /// Returns a member's target assignment, which is empty if it has none.
    pub(super) fn target_of(&self, member_id: &str) -> Arc<Assignment> {
        self.group.target_of(member_id)
    }
}
