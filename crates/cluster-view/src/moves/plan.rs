//! Plans the reassignments that drain a broker or spread partitions across chosen brokers. Performs
//! no I/O.
//!
//! A new replica takes the old replica's position in the replica list, so the replication factor is
//! unchanged and a preferred leader has a successor. Load is measured in replicas rather than
//! bytes, because sizes change constantly and the executed plan must match its preview.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_client::TopicPartition;

use super::{BrokerState, Partition, Placement, ReassignmentError};

/// Planned reassignments, and the partitions that cannot be reassigned.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    pub moves: Vec<Move>,
    /// Partitions that are moving to the drained broker. Their reassignments will be canceled.
    pub cancelled: Vec<TopicPartition>,
    /// Partitions that stay on the drained broker until their current reassignment finishes.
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
    /// Whether the replicas will span fewer racks afterward.
    pub loses_rack: bool,
}

impl Plan {
    /// Plans to move each of a broker's replicas to the least loaded other broker, preferring racks
    /// that have no replica of the partition. Replicas that are already leaving the broker are
    /// unaffected.
    ///
    /// # Errors
    /// Fails if the broker is unknown, or if the other brokers are too few or lack disk space.
    pub fn drain(placement: &Placement, id: i32) -> Result<Self, ReassignmentError> {
        if !placement.brokers.contains_key(&id) {
            return Err(ReassignmentError::UnknownBroker(id));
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

    /// Spreads partitions evenly across `brokers`. Replicas on other brokers always move. The rest
    /// move only to even out the load.
    ///
    /// # Errors
    /// Fails if a broker or partition is unknown, a partition is already being reassigned, or the
    /// brokers are too few or lack disk space.
    pub fn spread(
        placement: &Placement,
        partitions: &BTreeSet<TopicPartition>,
        brokers: &BTreeSet<i32>,
    ) -> Result<Self, ReassignmentError> {
        if let Some(unknown) = brokers.iter().find(|id| !placement.brokers.contains_key(id)) {
            return Err(ReassignmentError::UnknownBroker(*unknown));
        }
        let mut chosen = Vec::new();
        for key in partitions {
            let known = placement.partitions.get(key);
            chosen.push((
                key,
                known.ok_or_else(|| ReassignmentError::UnknownPartition(key.clone()))?,
            ));
        }
        let moving: Vec<TopicPartition> = chosen
            .iter()
            .filter(|(_, partition)| partition.is_moving())
            .map(|(key, _)| (*key).clone())
            .collect();
        if !moving.is_empty() {
            return Err(ReassignmentError::Moving(moving));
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
            planner.rebalance(&mut to);
            planner.add(key, partition, to);
        }
        planner.finish()
    }

    /// Returns the total bytes to copy.
    #[must_use]
    pub fn bytes(&self) -> i64 {
        self.moves.iter().map(|item| item.bytes).sum()
    }

    /// Returns whether starting the plan would change nothing.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.moves.is_empty() && self.cancelled.is_empty()
    }
}

/// Builds a plan.
struct Planner<'p> {
    placement: &'p Placement,
    /// Replica count of each eligible broker, including the moves planned so far.
    loads: BTreeMap<i32, usize>,
    /// Candidate brokers that cannot accept replicas, with the reason.
    ineligible: Vec<(i32, &'static str)>,
    /// Topics for which there are too few brokers, with their replication factors.
    unplaceable: BTreeMap<Arc<str>, usize>,
    plan: Plan,
}

impl<'p> Planner<'p> {
    /// Creates a planner that places replicas on `brokers`. The initial loads include only the
    /// `counted` partitions.
    fn new(
        placement: &'p Placement,
        brokers: impl Iterator<Item = i32>,
        counted: impl Iterator<Item = &'p Partition>,
    ) -> Self {
        let mut loads = BTreeMap::new();
        let mut ineligible = Vec::new();
        for id in brokers {
            if let Some(reason) = placement.brokers[&id].ineligibility_reason() {
                ineligible.push((id, reason));
            } else {
                loads.insert(id, 0);
            }
        }
        for id in counted.flat_map(Partition::target_replicas) {
            loads.entry(id).and_modify(|load| *load += 1);
        }
        Self { placement, loads, ineligible, unplaceable: BTreeMap::new(), plan: Plan::default() }
    }

    /// Returns a partition's replica list with a replacement for each replica that matches `should_move`.
    fn replace(
        &mut self,
        key: &TopicPartition,
        partition: &Partition,
        should_move: impl Fn(i32) -> bool,
    ) -> Vec<i32> {
        if !partition.replicas.iter().copied().any(&should_move) {
            return partition.replicas.clone();
        }
        // The controller rejects a replica list that contains an unregistered broker.
        let is_gone = |id: i32| {
            let state = self.placement.brokers.get(&id).map(|broker| broker.state);
            state == Some(BrokerState::Unregistered) && !partition.in_sync.contains(&id)
        };
        let staying =
            partition.replicas.iter().copied().filter(|id| !should_move(*id) && !is_gone(*id));
        let mut others: Vec<i32> = staying.collect();
        let mut replicas = partition.replicas.clone();
        for replica in &mut replicas {
            if others.contains(replica) {
                continue;
            }
            let Some(best) = self.best_broker(&others) else {
                self.unplaceable.insert(Arc::clone(&key.topic), partition.replicas.len());
                break;
            };
            self.replace_replica(replica, best);
            others.push(best);
        }
        replicas
    }

    /// Moves replicas to brokers that have at least two fewer replicas, unless that reduces rack
    /// diversity.
    fn rebalance(&mut self, replicas: &mut [i32]) {
        // Rotate the starting index, or a new broker would receive only preferred leaders.
        for turn in 0..replicas.len() {
            let index = (self.plan.moves.len() + turn) % replicas.len();
            let current = replicas[index];
            let others: Vec<i32> = replicas.iter().copied().filter(|id| *id != current).collect();
            if let (Some(best), Some(load)) = (self.best_broker(&others), self.loads.get(&current))
                && self.loads[&best] + 1 < *load
            {
                self.replace_replica(&mut replicas[index], best);
            }
        }
    }

    /// Picks the broker for an additional replica: first by the fewest `others` in its rack, then
    /// by the lowest load.
    fn best_broker(&self, others: &[i32]) -> Option<i32> {
        let rack_mates = |id: i32| {
            let rack = self.rack(id);
            others.iter().filter(|other| rack.is_some() && self.rack(**other) == rack).count()
        };
        let free = self.loads.iter().filter(|(id, _)| !others.contains(id));
        free.min_by_key(|(id, load)| (rack_mates(**id), **load)).map(|(id, _)| *id)
    }

    fn replace_replica(&mut self, replica: &mut i32, replacement: i32) {
        self.loads.entry(*replica).and_modify(|load| *load -= 1);
        self.loads.entry(replacement).and_modify(|load| *load += 1);
        *replica = replacement;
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

    fn finish(self) -> Result<Plan, ReassignmentError> {
        if !self.unplaceable.is_empty() {
            return Err(ReassignmentError::TooFewBrokers {
                topics: self.unplaceable,
                ineligible: self.ineligible,
            });
        }
        for id in self.loads.keys() {
            let incoming = self
                .plan
                .moves
                .iter()
                .filter(|item| item.to.contains(id) && !item.from.contains(id));
            let needed_bytes: i64 =
                incoming.filter_map(|item| self.placement.size(&item.partition)).sum();
            let open = self.placement.brokers[id].online().filter(|item| !item.is_cordoned);
            let free_bytes: Option<i64> = open.map(|directory| directory.usable_bytes).sum();
            if let Some(free_bytes) = free_bytes.filter(|free_bytes| *free_bytes < needed_bytes) {
                return Err(ReassignmentError::InsufficientSpace {
                    broker: *id,
                    needed_bytes,
                    free_bytes,
                });
            }
        }
        Ok(self.plan)
    }
}
