//! State specific to consumer groups.

use std::collections::BTreeSet;
use std::sync::Arc;

use imbl::OrdMap;
use ottla_state_machine::Millis;
use ottla_wire::{TopicIdPartition, Uuid};

use super::member::Member;
use crate::modern::ModernGroup;
use crate::request::VisibleTopics;

/// Consumer group state, as in Kafka.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum ConsumerGroupState {
    /// No members; offsets may remain.
    Empty,
    /// The group has a newer epoch than its target assignment.
    Assigning,
    /// A member has not reached its target assignment.
    Reconciling,
    /// Every member has its target assignment.
    Stable,
}

impl ConsumerGroupState {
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
pub(crate) struct ResolvedRegex {
    pub(crate) topics: BTreeSet<String>,
    /// The metadata version that the expression was resolved against.
    pub(crate) version: i64,
    pub(crate) resolved_at: Millis,
}

/// Number of members that share each value of a property.
pub(in crate::consumer) type Counts = OrdMap<String, usize>;

pub(crate) type ConsumerGroup = ModernGroup<Consumer>;

/// Hard state specific to consumer groups.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Consumer {
    /// Owner of each partition, including partitions pending revocation.
    pub(in crate::consumer) owners: OrdMap<TopicIdPartition, Arc<str>>,
    pub(in crate::consumer) resolved: OrdMap<String, Arc<ResolvedRegex>>,
    /// Subscriptions by topic name.
    pub(in crate::consumer) topics: Counts,
    /// Subscriptions by regular expression.
    pub(in crate::consumer) regexes: Counts,
    pub(in crate::consumer) assignors: Counts,
    /// The classic members' assignment protocols.
    pub(in crate::consumer) classic_protocols: Counts,
    pub(in crate::consumer) classic_members: usize,
    /// Whether the log holds an obsolete record, written by Kafka before 4.1, that must be deleted.
    pub(in crate::consumer) has_partition_metadata: bool,
}

/// Soft state specific to consumer groups.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ConsumerSoftState {
    /// The topics that the sender of the last heartbeat is authorized to describe. Regular
    /// expressions match only these topics.
    pub(in crate::consumer) visible_topics: VisibleTopics,
}

impl ConsumerGroup {
    pub(crate) fn state(&self) -> ConsumerGroupState {
        if self.members.is_empty() {
            ConsumerGroupState::Empty
        } else if self.is_assigning() {
            ConsumerGroupState::Assigning
        } else if self.is_reconciled() {
            ConsumerGroupState::Stable
        } else {
            ConsumerGroupState::Reconciling
        }
    }

    /// Returns true if a member other than `member_id` owns the partition.
    pub(in crate::consumer) fn is_owned_by_other(
        &self,
        topic: Uuid,
        partition: i32,
        member_id: &str,
    ) -> bool {
        self.details
            .owners
            .get(&TopicIdPartition::new(topic, partition))
            .is_some_and(|owner| **owner != *member_id)
    }

    /// Returns the topics that members subscribe to.
    pub(crate) fn subscribed_topics(&self) -> BTreeSet<&str> {
        let matched = self.details.resolved.values().flat_map(|resolved| &resolved.topics);
        self.details.topics.keys().chain(matched).map(String::as_str).collect()
    }

    /// Returns true if a member subscribes to the topic.
    pub(crate) fn is_subscribed_to(&self, topic: &str) -> bool {
        self.details.topics.contains_key(topic)
            || self.details.resolved.values().any(|resolved| resolved.topics.contains(topic))
    }

    /// Returns true if a member's regular expression has not been matched against the topics yet.
    pub(crate) fn has_unresolved_regex(&self) -> bool {
        self.details.regexes.keys().any(|regex| !self.details.resolved.contains_key(regex))
    }

    /// Returns the topics that a member subscribes to, by name or by regular expression.
    pub(in crate::consumer) fn topics_of<'a>(&'a self, member: &'a Member) -> BTreeSet<&'a str> {
        let resolved = member.regex().and_then(|regex| self.details.resolved.get(regex));
        let matched = resolved.into_iter().flat_map(|resolved| &resolved.topics);
        member.details.topics.iter().chain(matched).map(String::as_str).collect()
    }

    /// Counts the members that subscribe with this regular expression.
    pub(in crate::consumer) fn regex_subscribers(&self, regex: &str) -> usize {
        self.details.regexes.get(regex).copied().unwrap_or(0)
    }

    /// Returns true if all members subscribe to the same topics.
    pub(in crate::consumer) fn is_homogeneous(&self) -> bool {
        let members = self.members.len();
        match self.details.regexes.values().next() {
            None => self.details.topics.values().all(|count| *count == members),
            Some(count) => *count == members && self.details.topics.is_empty(),
        }
    }

    /// Returns the assignor requested by the most members. Ties are broken alphabetically.
    pub(in crate::consumer) fn preferred_assignor(&self) -> Option<&str> {
        let max = self.details.assignors.values().copied().max()?;
        let winner = self.details.assignors.iter().find(|(_, count)| **count == max)?;
        Some(winner.0)
    }

    /// Returns true if the member is waiting for a partition that another member still owns.
    pub(in crate::consumer) fn is_waiting(&self, member: &Member) -> bool {
        let target = self.target_of(&member.id);
        target.iter().any(|(topic, partitions)| {
            let assigned = member.assigned.get(topic);
            partitions.iter().any(|partition| {
                !assigned.is_some_and(|assigned| assigned.contains_key(partition))
                    && self.details.owners.contains_key(&TopicIdPartition::new(*topic, *partition))
            })
        })
    }

    /// Returns true if at least one of these protocols is supported by every classic member.
    pub(in crate::consumer) fn supports_classic<'a>(
        &self,
        mut names: impl Iterator<Item = &'a str>,
    ) -> bool {
        if self.is_empty() {
            return names.next().is_some();
        }
        names.any(|name| {
            self.details.classic_protocols.get(name).copied().unwrap_or(0)
                == self.details.classic_members
        })
    }

    pub(in crate::consumer) fn uses_classic_protocol_only(&self) -> bool {
        self.details.classic_members == self.members.len()
    }

    /// Returns the partition numbers that each member owns, ignoring topics.
    #[cfg(test)]
    pub(crate) fn owners(&self) -> std::collections::BTreeMap<&str, BTreeSet<i32>> {
        let owned = |member: &Member| member.owned().map(|key| key.partition).collect();
        self.members.values().map(|member| (member.id.as_str(), owned(member))).collect()
    }
}
