//! The state of a consumer group: its members, target assignment and current assignment.
//!
//! Hard state comes from records and is changed only by [`ConsumerGroup::apply`]. [`SoftState`] may
//! be lost on restart. Everything is held in persistent maps, so a decision can work on a cheap
//! copy.

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::OrdMap;
use ottla_state_machine::Millis;
use ottla_time::MonotonicMillis;
use ottla_wire::{TopicIdPartition, Uuid};

use super::member::{Assignment, Member};
use super::soft_state::SoftState;

/// Consumer group state, as in Kafka.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum State {
    /// No members; offsets may remain.
    Empty,
    /// The group has a newer epoch than its target assignment.
    Assigning,
    /// A member has not reached its target assignment.
    Reconciling,
    /// Every member has its target assignment.
    Stable,
}

impl State {
    /// Returns the state name used in responses.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Assigning => "Assigning",
            Self::Reconciling => "Reconciling",
            Self::Stable => "Stable",
        }
    }
}

/// Topics that match a regular expression.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Resolved {
    pub(crate) topics: BTreeSet<String>,
    /// The metadata version that the expression was resolved against.
    pub(crate) version: i64,
    pub(crate) resolved_at: Millis,
}

/// Number of members that share each value of a property.
pub(in crate::consumer) type Counts = OrdMap<String, usize>;

/// A consumer group with its hard and soft state.
#[derive(Clone, Debug)]
#[cfg_attr(test, derive(PartialEq))]
pub(crate) struct ConsumerGroup {
    pub(crate) id: String,
    pub(in crate::consumer) epoch: i32,
    /// Hash of the subscribed topics at the last group epoch.
    pub(in crate::consumer) metadata_hash: i64,
    pub(in crate::consumer) target_epoch: i32,
    /// Wall-clock time at which the target assignment was computed, or zero if it is unknown or
    /// there is none.
    pub(in crate::consumer) target_since: Millis,
    pub(in crate::consumer) target: OrdMap<String, Arc<Assignment>>,
    pub(in crate::consumer) members: OrdMap<String, Arc<Member>>,
    /// Member ids by group instance id.
    pub(in crate::consumer) static_members: OrdMap<String, String>,
    /// Owner of each partition, including partitions pending revocation.
    pub(in crate::consumer) owners: OrdMap<TopicIdPartition, Arc<str>>,
    pub(in crate::consumer) resolved: OrdMap<String, Arc<Resolved>>,
    /// Subscriptions by topic name.
    pub(in crate::consumer) topics: Counts,
    /// Subscriptions by regular expression.
    pub(in crate::consumer) regexes: Counts,
    pub(in crate::consumer) assignors: Counts,
    /// Assignment protocols of classic members.
    pub(in crate::consumer) classic_protocols: Counts,
    pub(in crate::consumer) classic_members: usize,
    /// Whether the log holds an obsolete record, written by Kafka before 4.1, that must be deleted.
    pub(in crate::consumer) has_partition_metadata: bool,
    pub(in crate::consumer) soft: SoftState,
}

impl ConsumerGroup {
    pub(crate) fn new(id: String) -> Self {
        Self {
            id,
            epoch: 1,
            metadata_hash: 0,
            target_epoch: 1,
            target_since: 0,
            target: OrdMap::new(),
            members: OrdMap::new(),
            static_members: OrdMap::new(),
            owners: OrdMap::new(),
            resolved: OrdMap::new(),
            topics: Counts::new(),
            regexes: Counts::new(),
            assignors: Counts::new(),
            classic_protocols: Counts::new(),
            classic_members: 0,
            has_partition_metadata: false,
            soft: SoftState::default(),
        }
    }

    pub(crate) fn state(&self) -> State {
        if self.members.is_empty() {
            State::Empty
        } else if self.epoch > self.target_epoch {
            State::Assigning
        } else if self.members.values().all(|member| member.is_reconciled_to(self.target_epoch)) {
            State::Stable
        } else {
            State::Reconciling
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    pub(crate) fn wake_at(&self) -> Option<MonotonicMillis> {
        self.soft.wake_at()
    }

    pub(crate) fn set_soft(&mut self, soft: SoftState) {
        self.soft = soft;
    }

    pub(in crate::consumer) fn member(&self, member_id: &str) -> Option<&Arc<Member>> {
        self.members.get(member_id)
    }

    pub(in crate::consumer) fn static_member(&self, instance_id: &str) -> Option<&Arc<Member>> {
        self.member(self.static_members.get(instance_id)?)
    }

    /// Returns a member's target assignment.
    pub(in crate::consumer) fn target_of(&self, member_id: &str) -> Arc<Assignment> {
        self.target.get(member_id).cloned().unwrap_or_default()
    }

    /// Returns true if a member other than `member_id` owns the partition.
    pub(in crate::consumer) fn is_taken(
        &self,
        topic: Uuid,
        partition: i32,
        member_id: &str,
    ) -> bool {
        self.owners
            .get(&TopicIdPartition::new(topic, partition))
            .is_some_and(|owner| **owner != *member_id)
    }

    /// Returns true if a member subscribes to the topic.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        self.topics.contains_key(topic)
            || self.resolved.values().any(|resolved| resolved.topics.contains(topic))
    }

    /// Returns the topics that the group subscribes to, by name or by regular expression.
    pub(in crate::consumer) fn subscribed_topics(&self) -> BTreeSet<&str> {
        let matched = self.resolved.values().flat_map(|resolved| &resolved.topics);
        self.topics.keys().chain(matched).map(String::as_str).collect()
    }

    /// Returns the topics that a member subscribes to, by name or by regular expression.
    pub(in crate::consumer) fn topics_of<'a>(&'a self, member: &'a Member) -> BTreeSet<&'a str> {
        let resolved = member.regex().and_then(|regex| self.resolved.get(regex));
        let matched = resolved.into_iter().flat_map(|resolved| &resolved.topics);
        member.topics.iter().chain(matched).map(String::as_str).collect()
    }

    /// Counts the members that subscribe with this regular expression.
    pub(in crate::consumer) fn regex_subscribers(&self, regex: &str) -> usize {
        self.regexes.get(regex).copied().unwrap_or(0)
    }

    /// Returns true if all members subscribe to the same topics.
    pub(in crate::consumer) fn is_homogeneous(&self) -> bool {
        let members = self.members.len();
        match self.regexes.values().next() {
            None => self.topics.values().all(|count| *count == members),
            Some(count) => *count == members && self.topics.is_empty(),
        }
    }

    /// Returns the assignor requested by the most members. Ties are broken alphabetically.
    pub(in crate::consumer) fn preferred_assignor(&self) -> Option<&str> {
        let most = self.assignors.values().copied().max()?;
        let winner = self.assignors.iter().find(|(_, count)| **count == most)?;
        Some(winner.0)
    }

    /// Returns true if the member is waiting for a partition that another member still owns.
    pub(in crate::consumer) fn is_waiting(&self, member: &Member) -> bool {
        let target = self.target_of(&member.id);
        target.iter().any(|(topic, partitions)| {
            let assigned = member.assigned.get(topic);
            partitions.iter().any(|partition| {
                !assigned.is_some_and(|assigned| assigned.contains_key(partition))
                    && self.owners.contains_key(&TopicIdPartition::new(*topic, *partition))
            })
        })
    }

    /// Returns true if all classic members support at least one of these protocols in common.
    pub(in crate::consumer) fn supports_classic<'a>(
        &self,
        mut names: impl Iterator<Item = &'a str>,
    ) -> bool {
        if self.is_empty() {
            return names.next().is_some();
        }
        names.any(|name| {
            self.classic_protocols.get(name).copied().unwrap_or(0) == self.classic_members
        })
    }

    pub(in crate::consumer) fn uses_classic_protocol_only(&self) -> bool {
        self.classic_members == self.members.len()
    }

    /// Returns the partition numbers that each member owns, ignoring topics.
    #[cfg(test)]
    pub(crate) fn owners(&self) -> std::collections::BTreeMap<&str, BTreeSet<i32>> {
        let owned = |member: &Member| member.owned().map(|key| key.partition).collect();
        self.members.values().map(|member| (member.id.as_str(), owned(member))).collect()
    }

    #[cfg(test)]
    pub(crate) fn member_epoch(&self, member_id: &str) -> Option<i32> {
        self.member(member_id).map(|member| member.epoch)
    }

    #[cfg(test)]
    pub(crate) fn epoch(&self) -> i32 {
        self.epoch
    }

    /// Returns a copy of the group without its soft state.
    #[cfg(test)]
    pub(crate) fn hard_state(&self) -> Self {
        Self { soft: SoftState::default(), ..self.clone() }
    }
}
