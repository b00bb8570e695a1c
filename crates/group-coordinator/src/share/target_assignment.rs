//! Computes the target assignment for the initialized partitions after each group epoch bump.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::{TopicIdPartition, Uuid};

use super::state::Draft;
use crate::assignor::simple;
use crate::modern::Assignment;

impl Draft<'_> {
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
        let initialized =
            self.group.details.state_partitions.iter().flat_map(|state| &state.initialized);
        for (topic, state) in initialized {
            let Some(name) = self.metadata.name_of(*topic) else { continue };
            if self.group.members.values().any(|member| member.details.topics.contains(name)) {
                let count = self.metadata.partition_count(*topic);
                assignable.insert(*topic, state.partitions.range(..count).copied().collect());
            }
        }
        assignable
    }

    /// Balances all partitions together if every member has the same subscription, and each topic
    /// separately otherwise.
    pub(super) fn assign(&self) -> BTreeMap<String, Assignment> {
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
            let topic_partitions = |(topic, partitions): (&Uuid, &BTreeSet<i32>)| {
                (self.subscribers(*topic), pairs(topic, partitions))
            };
            assignable.iter().map(topic_partitions).collect()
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
        let members =
            self.group.members.values().filter(|member| member.details.topics.contains(name));
        members.map(|member| member.id.as_str()).collect()
    }
}
