//! The uniform assignor for members with heterogeneous subscriptions.
//!
//! First, members keep their partitions for topics they still subscribe to. Each unassigned
//! partition then goes to the least loaded subscriber. Finally, partitions move from the most
//! loaded to the least loaded members, topic by topic, until the balance stops improving.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::Uuid;

use super::GroupSpec;
use crate::modern::Assignment;

/// Maximum number of balancing passes over all topics. Overlapping subscriptions can take many
/// passes with diminishing returns.
const ROUNDS_MAX: usize = 16;

struct Balancer<'a> {
    spec: &'a GroupSpec,
    members: Vec<&'a String>,
    /// Indices of the members that subscribe to each topic.
    subscribers: BTreeMap<Uuid, Vec<usize>>,
    /// Index of each partition's new owner.
    owners: BTreeMap<Uuid, Vec<Option<usize>>>,
    loads: Vec<usize>,
}

pub(super) fn assign(spec: &GroupSpec) -> BTreeMap<String, Assignment> {
    let mut balancer = Balancer::new(spec);
    balancer.keep_current();
    balancer.assign_unassigned();
    balancer.rebalance();
    balancer.into_assignments()
}

impl<'a> Balancer<'a> {
    fn new(spec: &'a GroupSpec) -> Self {
        let mut subscribers: BTreeMap<Uuid, Vec<usize>> = BTreeMap::new();
        for (index, member) in spec.members.values().enumerate() {
            for topic in member.topics.iter() {
                subscribers.entry(*topic).or_default().push(index);
            }
        }
        let owners = subscribers.keys().map(|topic| {
            let count = usize::try_from(spec.partition_count(topic)).unwrap_or(0);
            (*topic, vec![None; count])
        });
        Self {
            spec,
            members: spec.members.keys().collect(),
            owners: owners.collect(),
            subscribers,
            loads: vec![0; spec.members.len()],
        }
    }

    fn keep_current(&mut self) {
        for (index, member) in self.spec.members.values().enumerate() {
            for (topic, partitions) in member.current.iter() {
                if !member.topics.contains(topic) {
                    continue;
                }
                let Some(owners) = self.owners.get_mut(topic) else { continue };
                for partition in partitions {
                    let owner = usize::try_from(*partition).ok().and_then(|at| owners.get_mut(at));
                    if let Some(owner) = owner.filter(|owner| owner.is_none()) {
                        *owner = Some(index);
                        self.loads[index] += 1;
                    }
                }
            }
        }
    }

    /// Returns the topics in assignment order. Topics with more partitions per subscriber come
    /// first. Ties go to the topic with fewer subscribers, because it leaves the least choice.
    fn topics(&self) -> Vec<Uuid> {
        let mut topics: Vec<Uuid> = self.subscribers.keys().copied().collect();
        topics.sort_by(|one, other| {
            let ratio = |topic: &Uuid, divisor: &Uuid| {
                self.owners[topic].len() as u64 * self.subscribers[divisor].len() as u64
            };
            let order = ratio(other, one).cmp(&ratio(one, other));
            let fewer = self.subscribers[one].len().cmp(&self.subscribers[other].len());
            order.then(fewer).then(one.cmp(other))
        });
        topics
    }

    /// Returns a topic's subscribers, least loaded first.
    fn by_load(&self, topic: &Uuid) -> BTreeSet<(usize, usize)> {
        self.subscribers[topic].iter().map(|index| (self.loads[*index], *index)).collect()
    }

    fn assign_unassigned(&mut self) {
        for topic in self.topics() {
            let mut by_load = self.by_load(&topic);
            let Some(owners) = self.owners.get_mut(&topic) else { continue };
            for owner in owners.iter_mut().filter(|owner| owner.is_none()) {
                let Some((load, index)) = by_load.pop_first() else { break };
                *owner = Some(index);
                self.loads[index] += 1;
                by_load.insert((load + 1, index));
            }
        }
    }

    fn rebalance(&mut self) {
        let topics = self.topics();
        for _ in 0..ROUNDS_MAX {
            let moves: usize = topics.iter().map(|topic| self.rebalance_topic(topic)).sum();
            if moves == 0 {
                return;
            }
        }
    }

    /// Balances a topic. Returns the number of partitions moved.
    fn rebalance_topic(&mut self, topic: &Uuid) -> usize {
        let mut by_load = self.by_load(topic);
        let mut owned: BTreeMap<usize, Vec<usize>> = BTreeMap::new();
        for (partition, owner) in self.owners[topic].iter().enumerate() {
            if let Some(owner) = owner {
                owned.entry(*owner).or_default().push(partition);
            }
        }
        let mut donors: BTreeSet<Reverse<(usize, usize)>> =
            owned.keys().map(|index| Reverse((self.loads[*index], *index))).collect();
        let mut moves = 0;
        while let (Some((least, recipient)), Some(Reverse((max, donor)))) =
            (by_load.first().copied(), donors.first().copied())
        {
            if max <= least + 1 {
                break;
            }
            donors.remove(&Reverse((max, donor)));
            let Some(partition) = owned.get_mut(&donor).and_then(Vec::pop) else { continue };
            if let Some(owners) = self.owners.get_mut(topic) {
                owners[partition] = Some(recipient);
            }
            by_load.remove(&(least, recipient));
            by_load.remove(&(max, donor));
            by_load.insert((least + 1, recipient));
            by_load.insert((max - 1, donor));
            donors.insert(Reverse((max - 1, donor)));
            if donors.remove(&Reverse((least, recipient))) {
                donors.insert(Reverse((least + 1, recipient)));
            }
            self.loads[donor] -= 1;
            self.loads[recipient] += 1;
            moves += 1;
        }
        moves
    }

    fn into_assignments(self) -> BTreeMap<String, Assignment> {
        let mut assignments: BTreeMap<String, Assignment> =
            self.members.iter().map(|id| ((*id).clone(), Assignment::new())).collect();
        for (topic, owners) in &self.owners {
            for (partition, owner) in (0..).zip(owners) {
                let assignment = owner.and_then(|owner| assignments.get_mut(self.members[owner]));
                if let Some(assignment) = assignment {
                    assignment.entry(*topic).or_default().insert(partition);
                }
            }
        }
        assignments
    }
}
