//! The sticky assignors balance partitions as evenly as the subscriptions allow, while moving as
//! few partitions as possible.
//!
//! Members keep the partitions they own, up to a fair share. Each unassigned partition goes to the
//! member with the fewest partitions. If subscriptions differ, partitions are then moved to
//! subscribers that have at least two fewer than the current holder. With rack awareness, members
//! give up partitions that have no replica in their rack, and rack-local partitions are assigned
//! first.

use std::cmp::Reverse;
use std::collections::HashMap;
use std::sync::Arc;

use ottla_client_core::TopicPartition;

use super::ownership::Owners;
use super::{Assignment, Member, Racks, Topics, needs_rack_matching, subscribers};

pub(super) fn assign(members: &[&Member], topics: &Topics, owners: &Owners<'_>) -> Assignment {
    let mut builder = Builder::new(members, topics, owners);
    let mut unassigned = builder.keep_owned();
    if builder.matches_racks {
        unassigned = builder.assign_by_rack(unassigned);
    }
    builder.assign_rest(unassigned);
    if !builder.is_uniform {
        builder.balance();
    }
    builder.into_assignment()
}

/// A partition to assign, with the racks of its replicas.
type Partition<'a> = (TopicPartition, &'a Racks);

/// Builds an assignment. Members are identified by their index.
struct Builder<'a> {
    members: &'a [&'a Member],
    topics: &'a Topics,
    owners: HashMap<&'a TopicPartition, usize>,
    /// Each topic's subscribers.
    subscribers: HashMap<&'a str, Vec<usize>>,
    /// Whether all members subscribe to the same topics.
    is_uniform: bool,
    matches_racks: bool,
    assigned: Vec<Vec<Partition<'a>>>,
    /// Each member's fair share.
    quota: usize,
    /// Number of members that may still get one partition more than the share.
    extra_partitions: usize,
}

impl<'a> Builder<'a> {
    fn new(members: &'a [&'a Member], topics: &'a Topics, owners: &'a Owners<'_>) -> Self {
        let indexes: HashMap<&str, usize> =
            members.iter().enumerate().map(|(index, member)| (member.id.as_str(), index)).collect();
        let topic_subscribers = |topic: &'a String| {
            let subscribers = subscribers(members, topic);
            let subscribers = subscribers.iter().filter_map(|member| indexes.get(&*member.id));
            (topic.as_str(), subscribers.copied().collect::<Vec<usize>>())
        };
        let subscribers: HashMap<&str, Vec<usize>> = topics.keys().map(topic_subscribers).collect();
        let count: usize = topics.values().map(Vec::len).sum();
        let owner =
            |(partition, id): (&'a TopicPartition, &&str)| Some((partition, *indexes.get(*id)?));
        Self {
            members,
            topics,
            owners: owners.iter().filter_map(owner).collect(),
            is_uniform: subscribers.values().all(|known| known.len() == members.len()),
            subscribers,
            matches_racks: needs_rack_matching(members, topics.values().flatten()),
            assigned: vec![Vec::new(); members.len()],
            quota: count / members.len().max(1),
            extra_partitions: count % members.len().max(1),
        }
    }

    /// Assigns partitions to their current owners, and returns the rest.
    fn keep_owned(&mut self) -> Vec<Partition<'a>> {
        let mut unassigned = Vec::new();
        for (topic, partitions) in self.topics {
            let name: Arc<str> = topic.as_str().into();
            for (index, racks) in (0..).zip(partitions) {
                let key = TopicPartition::new(Arc::clone(&name), index);
                let owner = self.owners.get(&key).copied().filter(|owner| {
                    let is_outside_racks =
                        self.matches_racks && self.members[*owner].is_outside_racks(racks);
                    !is_outside_racks && (!self.is_uniform || self.has_room(*owner))
                });
                match owner {
                    Some(owner) => self.assign(owner, (key, racks)),
                    None => unassigned.push((key, racks)),
                }
            }
        }
        unassigned
    }

    /// Assigns partitions to members in the same rack as a replica, up to each member's fair share.
    /// Returns the rest.
    fn assign_by_rack(&mut self, unassigned: Vec<Partition<'a>>) -> Vec<Partition<'a>> {
        let mut near: Vec<(Vec<usize>, Partition<'a>)> = unassigned
            .into_iter()
            .map(|partition| {
                let subscribers = self.subscribers_of(&partition.0).iter().copied();
                let is_in_rack = |member: &usize| self.members[*member].is_in_racks(partition.1);
                (subscribers.filter(is_in_rack).collect(), partition)
            })
            .collect();
        // Partitions with the fewest candidates go first.
        near.sort_by_key(|(members, _)| members.len());
        let mut rest = Vec::new();
        for (members, partition) in near {
            let candidates = members.into_iter().filter(|member| self.has_room(*member));
            match candidates.min_by_key(|member| self.assigned[*member].len()) {
                Some(member) => self.assign(member, partition),
                None => rest.push(partition),
            }
        }
        rest.sort_by(|(left, _), (right, _)| left.cmp(right));
        rest
    }

    /// Assigns each partition to the subscriber with the fewest partitions. Ties go to a member in
    /// a replica's rack, then to the previous owner.
    fn assign_rest(&mut self, mut unassigned: Vec<Partition<'a>>) {
        // Partitions with few subscribers go first, because the others are easier to place.
        unassigned.sort_by_key(|(key, _)| self.subscribers_of(key).len());
        for partition in unassigned {
            let owner = self.owners.get(&partition.0).copied();
            let rank = |member: &&usize| {
                let is_outside_racks =
                    self.matches_racks && self.members[**member].is_outside_racks(partition.1);
                (self.assigned[**member].len(), is_outside_racks, owner != Some(**member))
            };
            let member = self.subscribers_of(&partition.0).iter().min_by_key(rank).copied();
            if let Some(member) = member {
                self.assign(member, partition);
            }
        }
    }

    /// Moves partitions until no subscriber has at least two fewer partitions than the holder. Each
    /// move reduces the sum of squared counts, so the loop terminates.
    fn balance(&mut self) {
        while let Some((from, at, to)) = self.best_move() {
            let partition = self.assigned[from].swap_remove(at);
            self.assigned[to].push(partition);
        }
    }

    /// Returns the move that addresses the largest imbalance, as (source member, partition index,
    /// destination member). Ties are broken by rack locality.
    fn best_move(&self) -> Option<(usize, usize, usize)> {
        let mut best = None;
        for (from, partitions) in self.assigned.iter().enumerate() {
            for (at, (key, racks)) in partitions.iter().enumerate() {
                let is_outside_racks = |member: usize| {
                    self.matches_racks && self.members[member].is_outside_racks(racks)
                };
                let subscribers = self.subscribers_of(key).iter().copied();
                let rank =
                    |member: &usize| (self.assigned[*member].len(), is_outside_racks(*member));
                let Some(to) = subscribers.min_by_key(rank) else { continue };
                let difference = partitions.len().saturating_sub(self.assigned[to].len());
                let rank = (
                    difference,
                    is_outside_racks(from),
                    !is_outside_racks(to),
                    Reverse((from, at)),
                );
                if difference >= 2 && best.as_ref().is_none_or(|(known, _)| rank > *known) {
                    best = Some((rank, (from, at, to)));
                }
            }
        }
        best.map(|(_, found)| found)
    }

    fn subscribers_of(&self, partition: &TopicPartition) -> &[usize] {
        self.subscribers.get(&*partition.topic).map_or(&[], Vec::as_slice)
    }

    fn has_room(&self, member: usize) -> bool {
        let count = self.assigned[member].len();
        count < self.quota || (count == self.quota && self.extra_partitions > 0)
    }

    fn assign(&mut self, member: usize, partition: Partition<'a>) {
        self.assigned[member].push(partition);
        if self.assigned[member].len() == self.quota + 1 {
            self.extra_partitions = self.extra_partitions.saturating_sub(1);
        }
    }

    fn into_assignment(self) -> Assignment {
        let members = self.members.iter().zip(self.assigned);
        let assigned = members.map(|(member, assigned)| {
            (member.id.clone(), assigned.into_iter().map(|(partition, _)| partition).collect())
        });
        assigned.collect()
    }
}
