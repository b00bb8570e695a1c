//! The moves that empty a broker, or spread partitions over chosen brokers. Pure.
//!
//! A new replica takes the place of the old one in its list, so the replication factor stays and a preferred leader has a
//! successor. Load is counted in replicas, not in bytes: those change all the time, and a plan is to be the same when it
//! is started as in its preview.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_client::TopicPartition;

use super::{BrokerState, Obstacle, Partition, Placement};

/// Moves, and the partitions that none of them can help.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    pub moves: Vec<Move>,
    /// Partitions on their way to the drained broker, whose moves are taken back.
    pub cancelled: Vec<TopicPartition>,
    /// Partitions that stay on the drained broker until another move of theirs has ended.
    pub awaited: Vec<TopicPartition>,
    /// Partitions without a leader, from which nothing can be copied.
    pub leaderless: Vec<TopicPartition>,
}

/// New replicas for a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    pub partition: TopicPartition,
    pub from: Vec<i32>,
    pub to: Vec<i32>,
    /// Bytes that the new replicas have to copy.
    pub bytes: i64,
    /// True if the replicas are in fewer racks afterwards.
    pub loses_rack: bool,
}

impl Plan {
    /// Gives each replica of a broker to the other broker that has fewest, in a rack without a replica of the partition if
    /// there is one. Moves off the broker that are under way are left alone.
    ///
    /// # Errors
    /// The broker is unknown, or the others are too few or too full.
    pub fn drain(placement: &Placement, id: i32) -> Result<Self, Obstacle> {
        if !placement.brokers.contains_key(&id) {
            return Err(Obstacle::UnknownBroker(id));
        }
        let others = placement.brokers.keys().copied().filter(|other| *other != id);
        let mut planner = Planner::new(placement, others, placement.partitions.values());
        for (key, partition) in placement.on_broker(id) {
            let plan = &mut planner.plan;
            if partition.adding.contains(&id) {
                plan.cancelled.push(key.clone());
            } else if partition.leader.is_none() {
                plan.leaderless.push(key.clone());
            } else if !partition.is_moving() {
                let to = planner.replace(key, partition, |replica| replica == id);
                planner.add(key, partition, to);
            } else if !partition.removing.contains(&id) {
                plan.awaited.push(key.clone());
            }
        }
        planner.finish()
    }

    /// Spreads partitions evenly over `brokers`. Replicas on other brokers leave those; the rest stay unless that is uneven.
    ///
    /// # Errors
    /// A broker or a partition is unknown, a partition moves already, or the brokers are too few or too full.
    pub fn spread(
        placement: &Placement,
        partitions: &BTreeSet<TopicPartition>,
        brokers: &BTreeSet<i32>,
    ) -> Result<Self, Obstacle> {
        if let Some(unknown) = brokers.iter().find(|id| !placement.brokers.contains_key(id)) {
            return Err(Obstacle::UnknownBroker(*unknown));
        }
        let mut chosen = Vec::new();
        for key in partitions {
            let known = placement.partitions.get(key);
            chosen.push((key, known.ok_or_else(|| Obstacle::UnknownPartition(key.clone()))?));
        }
        let moving = chosen.iter().filter(|(_, partition)| partition.is_moving());
        let moving: Vec<TopicPartition> = moving.map(|(key, _)| (*key).clone()).collect();
        if !moving.is_empty() {
            return Err(Obstacle::Moving(moving));
        }
        let counted = chosen.iter().map(|(_, partition)| *partition);
        let mut planner = Planner::new(placement, brokers.iter().copied(), counted);
        let mut targets = Vec::new();
        for (key, partition) in chosen {
            if partition.leader.is_none() {
                planner.plan.leaderless.push(key.clone());
            } else {
                let to = planner.replace(key, partition, |replica| !brokers.contains(&replica));
                targets.push((key, partition, to));
            }
        }
        for (key, partition, mut to) in targets {
            planner.even_out(&mut to);
            planner.add(key, partition, to);
        }
        planner.finish()
    }

    /// Bytes that all moves copy.
    #[must_use]
    pub fn bytes(&self) -> i64 {
        self.moves.iter().map(|one| one.bytes).sum()
    }

    /// True if starting it would change nothing.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.moves.is_empty() && self.cancelled.is_empty()
    }
}

/// A plan in the making.
struct Planner<'p> {
    placement: &'p Placement,
    /// Replicas of each broker that takes new ones, after the moves so far.
    loads: BTreeMap<i32, usize>,
    /// Brokers that were to take replicas and cannot, with the reason.
    hindered: Vec<(i32, &'static str)>,
    /// Topics for which the brokers are too few, with their replication factors.
    too_wide: BTreeMap<Arc<str>, usize>,
    plan: Plan,
}

impl<'p> Planner<'p> {
    /// A planner that puts replicas on `brokers`, whose load is that of the `counted` partitions.
    fn new(
        placement: &'p Placement,
        brokers: impl Iterator<Item = i32>,
        counted: impl Iterator<Item = &'p Partition>,
    ) -> Self {
        let (mut loads, mut hindered) = (BTreeMap::new(), Vec::new());
        for id in brokers {
            if let Some(reason) = placement.brokers[&id].hindrance() {
                hindered.push((id, reason));
            } else {
                loads.insert(id, 0);
            }
        }
        for id in counted.flat_map(Partition::target) {
            loads.entry(id).and_modify(|load| *load += 1);
        }
        Self { placement, loads, hindered, too_wide: BTreeMap::new(), plan: Plan::default() }
    }

    /// The replicas of a partition, with others in place of those that `leave`.
    fn replace(
        &mut self,
        key: &TopicPartition,
        partition: &Partition,
        leave: impl Fn(i32) -> bool,
    ) -> Vec<i32> {
        if !partition.replicas.iter().copied().any(&leave) {
            return partition.replicas.clone();
        }
        // The controller refuses a list with a broker that it does not know.
        let is_gone = |id: i32| {
            let state = self.placement.brokers.get(&id).map(|broker| broker.state);
            state == Some(BrokerState::Unregistered) && !partition.in_sync.contains(&id)
        };
        let staying = partition.replicas.iter().copied().filter(|id| !leave(*id) && !is_gone(*id));
        let mut others: Vec<i32> = staying.collect();
        let mut replicas = partition.replicas.clone();
        for replica in &mut replicas {
            if others.contains(replica) {
                continue;
            }
            let Some(best) = self.best_beside(&others) else {
                self.too_wide.insert(Arc::clone(&key.topic), partition.replicas.len());
                break;
            };
            self.exchange(replica, best);
            others.push(best);
        }
        replicas
    }

    /// Moves replicas to brokers that have at least two fewer, unless that brings racks together.
    fn even_out(&mut self, replicas: &mut [i32]) {
        // The places take turns, or a new broker would get only preferred leaders.
        for turn in 0..replicas.len() {
            let place = (self.plan.moves.len() + turn) % replicas.len();
            let present = replicas[place];
            let others: Vec<i32> = replicas.iter().copied().filter(|id| *id != present).collect();
            if let (Some(best), Some(load)) = (self.best_beside(&others), self.loads.get(&present))
                && self.loads[&best] + 1 < *load
            {
                self.exchange(&mut replicas[place], best);
            }
        }
    }

    /// The broker for one more replica beside these: in the rack that has fewest of them, then with the least load.
    fn best_beside(&self, others: &[i32]) -> Option<i32> {
        let rack_mates = |id: i32| {
            let rack = self.rack(id);
            others.iter().filter(|other| rack.is_some() && self.rack(**other) == rack).count()
        };
        let free = self.loads.iter().filter(|(id, _)| !others.contains(id));
        free.min_by_key(|(id, load)| (rack_mates(**id), **load)).map(|(id, _)| *id)
    }

    fn exchange(&mut self, replica: &mut i32, successor: i32) {
        self.loads.entry(*replica).and_modify(|load| *load -= 1);
        self.loads.entry(successor).and_modify(|load| *load += 1);
        *replica = successor;
    }

    fn rack(&self, id: i32) -> Option<&'p str> {
        self.placement.brokers.get(&id)?.node.rack.as_deref()
    }

    fn add(&mut self, key: &TopicPartition, partition: &Partition, to: Vec<i32>) {
        let from = partition.replicas.clone();
        let added = to.iter().filter(|id| !from.contains(id)).count();
        if added == 0 {
            return;
        }
        let racks = |replicas: &[i32]| {
            replicas.iter().filter_map(|id| self.rack(*id)).collect::<BTreeSet<_>>().len()
        };
        let loses_rack = racks(&to) < racks(&from);
        let bytes = self.placement.size(key).unwrap_or_default() * added as i64;
        self.plan.moves.push(Move { partition: key.clone(), from, to, bytes, loses_rack });
    }

    fn finish(self) -> Result<Plan, Obstacle> {
        if !self.too_wide.is_empty() {
            return Err(Obstacle::TooFewBrokers { topics: self.too_wide, hindered: self.hindered });
        }
        for id in self.loads.keys() {
            let incoming = self.plan.moves.iter();
            let incoming = incoming.filter(|one| one.to.contains(id) && !one.from.contains(id));
            let needed_bytes: i64 =
                incoming.filter_map(|one| self.placement.size(&one.partition)).sum();
            let open = self.placement.brokers[id].online().filter(|one| !one.is_cordoned);
            let free_bytes: Option<i64> = open.map(|directory| directory.usable_bytes).sum();
            if let Some(free_bytes) = free_bytes.filter(|free_bytes| *free_bytes < needed_bytes) {
                return Err(Obstacle::NoRoom { broker: *id, needed_bytes, free_bytes });
            }
        }
        Ok(self.plan)
    }
}
