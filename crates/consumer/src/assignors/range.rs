//! The range assignor gives each member a contiguous range of each topic's partitions. If they do
//! not divide evenly, the first members get one extra.
//!
//! With rack awareness, partitions that have a replica in a member's rack are assigned first, and
//! the rest are assigned in ranges. Topics with the same subscribers and partition count stay
//! co-partitioned: a member gets the same partition numbers in each of them.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;

use ottla_client_core::TopicPartition;

use super::{
    Assignment, Member, Racks, Topics, empty_assignment, needs_rack_matching, subscribers,
};

pub(super) fn assign(members: &[&Member], topics: &Topics) -> Assignment {
    let mut shares: Vec<TopicAssignment<'_>> = topics
        .iter()
        .map(|(name, partitions)| {
            TopicAssignment::new(name, partitions, subscribers(members, name))
        })
        .collect();
    if shares.iter().any(|topic| topic.needs_rack_matching) {
        assign_by_rack(&mut shares);
    }
    let mut assignment = empty_assignment(members);
    for mut topic in shares {
        topic.assign_ranges(|_, _| true);
        for (partition, member) in topic.assigned {
            let partition = TopicPartition::new(Arc::clone(&topic.name), partition);
            assignment.entry(member.id.clone()).or_default().push(partition);
        }
    }
    assignment
}

fn assign_by_rack(topics: &mut [TopicAssignment<'_>]) {
    let mut co_partitioned: BTreeMap<(Vec<&str>, usize), Vec<&mut TopicAssignment<'_>>> =
        BTreeMap::new();
    for topic in topics {
        let subscribers = topic.subscribers.iter().map(|member| member.id.as_str()).collect();
        co_partitioned.entry((subscribers, topic.racks.len())).or_default().push(topic);
    }
    for mut topics in co_partitioned.into_values() {
        match topics.as_mut_slice() {
            [topic] if topic.needs_rack_matching => {
                topic.assign_ranges(|member, racks| !member.is_outside_racks(racks));
            }
            [_] => {}
            topics => assign_co_partitioned(topics),
        }
    }
}

/// Assigns each partition number to the first member that can take it in all of the topics.
fn assign_co_partitioned(topics: &mut [&mut TopicAssignment<'_>]) {
    let Some(first) = topics.first() else { return };
    let subscribers = first.subscribers.clone();
    let count = first.racks.len();
    for partition in 0..count {
        let can_take = |member: &&&Member| {
            let takes = |topic: &&mut TopicAssignment<'_>| {
                topic.remaining_quota(member) > 0
                    && !member.is_outside_racks(&topic.racks[partition])
            };
            topics.iter().all(takes)
        };
        if let Some(member) = subscribers.iter().find(can_take).copied() {
            let index = i32::try_from(partition).unwrap_or(i32::MAX);
            topics.iter_mut().for_each(|topic| topic.assign(member, index));
        }
    }
}

/// A topic's partitions, and how many each subscriber gets.
struct TopicAssignment<'a> {
    name: Arc<str>,
    racks: &'a [Racks],
    subscribers: Vec<&'a Member>,
    needs_rack_matching: bool,
    unassigned: BTreeSet<i32>,
    assigned: Vec<(i32, &'a Member)>,
    /// Number of assigned partitions by member ID.
    counts: HashMap<&'a str, usize>,
    quota: usize,
    /// Number of members that may still get one partition more than `quota`.
    extra_partitions: usize,
}

impl<'a> TopicAssignment<'a> {
    fn new(name: &str, racks: &'a [Racks], subscribers: Vec<&'a Member>) -> Self {
        let members = subscribers.len().max(1);
        Self {
            name: name.into(),
            racks,
            needs_rack_matching: needs_rack_matching(&subscribers, racks.iter()),
            unassigned: (0..).zip(racks).map(|(partition, _)| partition).collect(),
            assigned: Vec::with_capacity(racks.len()),
            counts: HashMap::new(),
            quota: racks.len() / members,
            extra_partitions: racks.len() % members,
            subscribers,
        }
    }

    /// Returns how many more partitions `member` can be assigned.
    fn remaining_quota(&self, member: &Member) -> usize {
        let count = self.counts.get(member.id.as_str()).copied().unwrap_or(0);
        (self.quota + usize::from(self.extra_partitions > 0)).saturating_sub(count)
    }

    fn assign(&mut self, member: &'a Member, partition: i32) {
        self.unassigned.remove(&partition);
        self.assigned.push((partition, member));
        let count = self.counts.entry(&member.id).or_default();
        *count += 1;
        if *count > self.quota {
            self.extra_partitions -= 1;
        }
    }

    /// Gives each subscriber in turn the first unassigned partitions that `may_take` allows, up to its share.
    fn assign_ranges(&mut self, may_take: impl Fn(&Member, &Racks) -> bool) {
        for member in self.subscribers.clone() {
            let partitions = self.unassigned.iter().copied();
            let allowed = partitions.filter(|partition| {
                let racks = usize::try_from(*partition).ok().and_then(|at| self.racks.get(at));
                racks.is_some_and(|racks| may_take(member, racks))
            });
            let range: Vec<i32> = allowed.take(self.remaining_quota(member)).collect();
            range.into_iter().for_each(|partition| self.assign(member, partition));
        }
    }
}
