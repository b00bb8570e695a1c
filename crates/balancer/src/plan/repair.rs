//! The first two goals: replacing replicas that must leave their broker, and repairing racks.

use std::cmp::Reverse;

use super::assignment::Step;
use super::broker_set::BrokerSet;
use super::{Goal, Planner};
use crate::blocker::{Blocker, Cause};
use crate::cluster::{BrokerState, Cluster, Departure};

/// The percentage of fenced brokers above which no broker is considered dead.
const FENCED_PERCENT_MAX: usize = 40;

impl Planner<'_> {
    /// Replaces the replicas on dead and decommissioned brokers and in lost directories.
    pub(super) fn replace_departing(&mut self) {
        let outage = outage(self.cluster);
        let mut departing: Vec<usize> = (0..self.partitions.len())
            .filter(|index| {
                let brokers = self.replicas.slots(*index).original;
                brokers.iter().any(|broker| self.departure(*index, *broker).is_some())
            })
            .collect();
        // If disk space is short, the partitions with the fewest copies get it.
        departing.sort_by_key(|index| self.partitions[*index].in_sync.len());
        for index in departing {
            self.is_movable[index] = false;
            self.replace_in_partition(index, outage.as_ref());
        }
    }

    /// Returns the goal for which a partition's replica must leave a broker, if it must.
    fn departure(&self, index: usize, broker: usize) -> Option<Goal> {
        let broker = &self.cluster.brokers[broker];
        match broker.departure {
            Some(Departure::Decommissioned) => Some(Goal::Decommission),
            Some(Departure::Dead) => Some(Goal::Heal),
            None => (broker.has_lost_directory
                && self.partitions[index].offline.contains(&broker.id))
            .then_some(Goal::Heal),
        }
    }

    fn replace_in_partition(&mut self, index: usize, outage: Option<&Cause>) {
        let partition = self.partitions[index];
        let original = self.replicas.slots(index).original.to_vec();
        let mut leaving = Vec::new();
        for &broker in &original {
            let Some(goal) = self.departure(index, broker) else { continue };
            if partition.leader.is_none() {
                self.block(index, broker, Cause::Leaderless);
            } else if partition.is_moving() {
                self.block(index, broker, Cause::Reassigning);
            } else if let Some(cause) = outage.filter(|_| goal == Goal::Heal) {
                self.block(index, broker, cause.clone());
            } else {
                leaving.push((broker, goal));
            }
        }
        // The controller rejects a replica list that contains an unregistered broker, so those
        // replicas leave together with any other. An in-sync replica shows that the snapshot is stale.
        let is_gone = |broker: usize| {
            let broker = &self.cluster.brokers[broker];
            broker.state == BrokerState::Unregistered && !partition.in_sync.contains(&broker.id)
        };
        let Some(&(first, first_goal)) = leaving.first() else { return };
        let gone: Vec<usize> = original.iter().copied().filter(|broker| is_gone(*broker)).collect();
        for &broker in &gone {
            if !leaving.iter().any(|(other, _)| *other == broker) {
                leaving.push((broker, first_goal));
            }
        }
        // If there are too few brokers for all, replace the replicas that are already lost.
        leaving.sort_by_key(|(broker, _)| {
            (!gone.contains(broker), partition.in_sync.contains(&self.cluster.brokers[*broker].id))
        });

        let mut staying = original;
        staying.retain(|broker| !leaving.iter().any(|(other, _)| other == broker));
        let mut taken: Vec<Step> = Vec::new();
        for &(from, goal) in &leaving {
            match self.replacement(index, &staying) {
                Ok(to) => {
                    let step = Step { partition: index, from, to };
                    self.replicas.take(step);
                    taken.push(step);
                    staying.push(to);
                    let purpose = self.purposes.entry(index).or_insert(goal);
                    *purpose = goal.max(*purpose);
                }
                Err(cause) if gone.contains(&from) => {
                    taken.iter().rev().for_each(|step| self.replicas.take(step.reversed()));
                    self.purposes.remove(&index);
                    return self.block(index, first, cause);
                }
                Err(cause) => self.block(index, from, cause),
            }
        }
    }

    /// Picks the broker for a replica that joins `staying`. If only the racks of the other replicas
    /// are available, a copy there is better than none.
    fn replacement(&self, index: usize, staying: &[usize]) -> Result<usize, Cause> {
        let rules = &self.replicas.rules;
        let slots = self.replicas.slots(index);
        let candidates = rules.candidates(index, slots);
        if candidates.is_empty() {
            let wanted = self.cluster.topics[self.replicas.topic_of(index)].replicas_wanted;
            if wanted.is_some_and(|wanted| staying.len() >= wanted) {
                return Err(Cause::OthersOutOfSync);
            }
            let faulty = self.cluster.brokers.iter().enumerate().find(|(broker, known)| {
                known.is_open() && known.is_faulty && !slots.original.contains(broker)
            });
            let has_full_broker = self.cluster.brokers.iter().enumerate().any(|(broker, known)| {
                known.fencing_directory().is_some()
                    && !known.is_cordoned
                    && !slots.original.contains(&broker)
            });
            return Err(match faulty {
                Some((_, known)) => Cause::FaultyDestination { destination: known.id },
                None if has_full_broker => Cause::NoSpace,
                None => Cause::TooFewBrokers { replication_factor: slots.original.len() },
            });
        }
        self.best_broker(index, &candidates, staying).ok_or(Cause::NoSpace)
    }

    /// Moves replicas out of racks that have at least two more than an available rack.
    pub(super) fn repair_racks(&mut self) {
        for index in 0..self.partitions.len() {
            while self.is_movable[index]
                && let Some(step) = self.rack_repair(index)
            {
                self.replicas.take(step);
                self.purposes.insert(index, Goal::Racks);
            }
        }
    }

    fn rack_repair(&self, index: usize) -> Option<Step> {
        let rules = &self.replicas.rules;
        let slots = self.replicas.slots(index);
        let rack_count = |broker: usize| rules.rack_count(slots.current, broker);
        let crowded = slots.current.iter().copied().filter(|broker| rack_count(*broker) > 1);
        let from = crowded.max_by_key(|broker| {
            let is_in_sync =
                self.partitions[index].in_sync.contains(&self.cluster.brokers[*broker].id);
            (rack_count(*broker), Reverse(is_in_sync), self.load(index, *broker))
        })?;
        let candidates = rules.candidates(index, slots);
        let emptier = candidates.filter(|broker| rack_count(broker) + 1 < rack_count(from));
        let to = self.best_broker(index, &emptier, slots.current)?;
        Some(Step { partition: index, from, to })
    }

    /// Picks a broker on which a partition fits: first by the fewest `others` in its rack, then by
    /// having room below the ceiling, and then by the fewest replicas.
    pub(super) fn best_broker(
        &self,
        index: usize,
        candidates: &BrokerSet,
        others: &[usize],
    ) -> Option<usize> {
        let rules = &self.replicas.rules;
        let fitting = candidates.iter().filter(|broker| rules.space.fits(*broker, index));
        fitting.min_by_key(|broker| {
            let is_full = !rules.space.has_room(*broker, index);
            (rules.rack_count(others, *broker), is_full, self.load(index, *broker))
        })
    }

    /// Returns a broker's replicas of a partition's topic, and of all topics.
    fn load(&self, index: usize, broker: usize) -> (usize, usize) {
        let topic = self.replicas.topic_of(index);
        (self.replicas.count(topic, broker), self.replicas.totals()[broker])
    }

    fn block(&mut self, index: usize, broker: usize, cause: Cause) {
        let partition = Some(self.partitions[index].key.clone());
        let broker = self.cluster.brokers[broker].id;
        self.plan.blockers.push(Blocker { partition, broker, cause });
    }
}

/// Returns a cause if too many brokers are fenced for any of them to be considered dead.
fn outage(cluster: &Cluster) -> Option<Cause> {
    let count = |state| cluster.brokers.iter().filter(|broker| broker.state == state).count();
    let fenced = count(BrokerState::Fenced);
    let registered = fenced + count(BrokerState::Live);
    (fenced * 100 > registered * FENCED_PERCENT_MAX)
        .then_some(Cause::TooManyFenced { fenced, registered })
}
