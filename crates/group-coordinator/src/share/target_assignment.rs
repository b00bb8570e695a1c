//! Computes the target assignment of the initialized partitions after each group epoch bump.

use std::collections::{BTreeMap, BTreeSet};

use ottla_state_machine::Millis;
use ottla_wire::{TopicIdPartition, Uuid};

use super::draft::Draft;
use crate::assignor::simple;
use crate::consumer::Assignment;

impl Draft<'_> {
    /// Returns true if topics may have changed since the group last checked them.
    pub(super) fn is_metadata_stale(&self) -> bool {
        let topics_changed = self.metadata.topics_changed();
        let compared = self.group.soft.compared;
        compared.is_none_or(|(version, epoch)| version < topics_changed || self.group.epoch < epoch)
    }

    /// Bumps the group epoch if `must` is set or the subscribed topics have changed since the last
    /// bump.
    pub(super) fn update_metadata(&mut self, must: bool) {
        let hash = self.metadata.hash_of(&self.group.subscribed_topics());
        if must || hash != self.group.metadata_hash {
            self.write_epoch(self.group.epoch.saturating_add(1), hash);
            self.work.share_rebalances += 1;
        }
        self.group.soft.compared = Some((self.metadata.version(), self.group.epoch));
    }

    /// Returns true if the partitions in the target assignment differ from the assignable
    /// partitions.
    pub(super) fn is_assignment_pending(&self) -> bool {
        self.assignable().into_iter().any(|(topic, partitions)| {
            let targets = self.group.target.values().filter_map(|target| target.get(&topic));
            let assigned: BTreeSet<i32> = targets.flatten().copied().collect();
            assigned != partitions
        })
    }

    /// Returns the initialized partitions of subscribed topics, omitting any that no longer exist.
    fn assignable(&self) -> Assignment {
        let mut assignable = Assignment::new();
        let initialized = self.group.state_partitions.iter().flat_map(|state| &state.initialized);
        for (topic, state) in initialized {
            let Some(name) = self.metadata.name_of(*topic) else { continue };
            if self.group.members.values().any(|member| member.topics.contains(name)) {
                let count = self.metadata.partition_count(*topic);
                assignable.insert(*topic, state.partitions.range(..count).copied().collect());
            }
        }
        assignable
    }

    /// Computes a new target assignment if the group has a new epoch and
    /// `group.share.assignment.interval.ms` has elapsed since the last assignment.
    pub(super) fn update_target(&mut self) {
        if self.group.target_epoch >= self.group.epoch || !self.may_assign() {
            return;
        }
        for (member_id, target) in self.assign() {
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

    /// Balances all partitions together if every member has the same subscription, and each topic
    /// separately otherwise.
    fn assign(&self) -> BTreeMap<String, Assignment> {
        let mut targets: BTreeMap<String, Assignment> =
            self.group.members.keys().map(|id| (id.clone(), Assignment::new())).collect();
        let assignable = self.assignable();
        let pairs = |topic: &Uuid, partitions: &BTreeSet<i32>| {
            let topic = *topic;
            partitions
                .iter()
                .map(move |partition| TopicIdPartition::new(topic, *partition))
                .collect::<Vec<_>>()
        };
        let shares: Vec<(Vec<&str>, Vec<TopicIdPartition>)> = if self.group.is_homogeneous() {
            let members = self.group.members.keys().map(String::as_str).collect();
            let partitions =
                assignable.iter().flat_map(|(topic, partitions)| pairs(topic, partitions));
            vec![(members, partitions.collect())]
        } else {
            let of_topic = |(topic, partitions): (&Uuid, &BTreeSet<i32>)| {
                (self.subscribers(*topic), pairs(topic, partitions))
            };
            assignable.iter().map(of_topic).collect()
        };
        for (members, partitions) in shares {
            let current = |member: &str, key: TopicIdPartition| {
                let target =
                    self.group.target.get(member).and_then(|target| target.get(&key.topic_id));
                target.is_some_and(|partitions| partitions.contains(&key.partition))
            };
            for (member, TopicIdPartition { topic_id, partition }) in
                simple::assign(&members, &partitions, current)
            {
                let target = targets.entry(member.to_owned()).or_default();
                target.entry(topic_id).or_default().insert(partition);
            }
        }
        targets
    }

    fn subscribers(&self, topic: Uuid) -> Vec<&str> {
        let Some(name) = self.metadata.name_of(topic) else { return Vec::new() };
        let members = self.group.members.values().filter(|member| member.topics.contains(name));
        members.map(|member| member.id.as_str()).collect()
    }
}
