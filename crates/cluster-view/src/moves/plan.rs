//! Plans the reassignments that drain a broker or spread partitions across chosen brokers, with the
//! balancer's planner. Performs no I/O.
//!
//! Unlike the balancer, which moves what it can, these plans fail if any replica has nowhere to go.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_balancer::{self as balancer, Blocker, Cause, Departure, Evening, Goals, NodeId};
use ottla_client::TopicPartition;

use super::{Placement, ReassignmentError};

/// The goals of [`Plan::spread`].
const SPREAD: Goals = Goals { repairs_racks: true, evening: Evening::Replicas, ..Goals::REPLACE };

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
        let moves = plan_moves(placement, |_| true, |broker| broker != id, Goals::REPLACE)?;
        let mut plan = Self { moves, ..Self::default() };
        for (key, partition) in placement.on_broker(id) {
            if partition.adding.contains(&id) {
                plan.cancelled.push(key.clone());
            } else if partition.leader.is_none() {
                plan.leaderless.push(key.clone());
            } else if partition.is_moving() && !partition.removing.contains(&id) {
                plan.awaited.push(key.clone());
            }
        }
        Ok(plan)
    }

    /// Spreads partitions evenly across `brokers`. Replicas on other brokers always move. The rest
    /// move only to repair racks or to even out the load.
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
        let mut moving = Vec::new();
        let mut leaderless = Vec::new();
        for key in partitions {
            let Some(partition) = placement.partitions.get(key) else {
                return Err(ReassignmentError::UnknownPartition(key.clone()));
            };
            if partition.is_moving() {
                moving.push(key.clone());
            } else if partition.leader.is_none() {
                leaderless.push(key.clone());
            }
        }
        if !moving.is_empty() {
            return Err(ReassignmentError::Moving(moving));
        }
        let moves = plan_moves(
            placement,
            |key| partitions.contains(key),
            |id| brokers.contains(&id),
            SPREAD,
        )?;
        Ok(Self { moves, leaderless, ..Self::default() })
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

impl Move {
    /// Returns `None` if the new replicas copy nothing.
    fn new(placement: &Placement, key: &TopicPartition, to: Vec<i32>) -> Option<Self> {
        let from = placement.partitions[key].replicas.clone();
        let added = to.iter().filter(|id| !from.contains(id)).count();
        let racks = |replicas: &[i32]| {
            let rack = |id| placement.brokers.get(id)?.node.rack.as_deref();
            replicas.iter().filter_map(rack).collect::<BTreeSet<_>>().len()
        };
        let loses_rack = racks(&to) < racks(&from);
        let bytes = placement.size(key).unwrap_or_default() * added as i64;
        (added > 0).then(|| Self { partition: key.clone(), from, to, bytes, loses_rack })
    }
}

/// Plans the moves that take the included partitions to the chosen brokers and reach `goals`.
fn plan_moves(
    placement: &Placement,
    is_included: impl Fn(&TopicPartition) -> bool,
    is_chosen: impl Fn(i32) -> bool,
    goals: Goals,
) -> Result<Vec<Move>, ReassignmentError> {
    let mut cluster = placement.snapshot(is_included);
    for broker in cluster.brokers.iter_mut().filter(|broker| !is_chosen(broker.id.0)) {
        broker.departure = Some(Departure::Decommissioned);
    }
    let mut plan = balancer::Plan::new(&cluster, goals);
    check_blockers(placement, &plan.blockers, is_chosen)?;
    if plan.replaces_replicas() && goals != Goals::REPLACE {
        cluster.apply(&plan.moves);
        plan.moves.extend(balancer::Plan::new(&cluster, goals).moves);
    }
    // A partition that moves in both plans goes directly to its final replicas.
    let targets: BTreeMap<_, _> =
        plan.moves.iter().map(|item| (&item.partition, NodeId::to_wire(&item.to))).collect();
    Ok(targets.into_iter().filter_map(|(key, to)| Move::new(placement, key, to)).collect())
}

/// Fails if a replica has nowhere to go.
fn check_blockers(
    placement: &Placement,
    blockers: &[Blocker],
    is_chosen: impl Fn(i32) -> bool,
) -> Result<(), ReassignmentError> {
    let mut topics = BTreeMap::new();
    let mut too_large = BTreeSet::new();
    for blocker in blockers {
        match (&blocker.partition, &blocker.cause) {
            (Some(key), Cause::TooFewBrokers { replication_factor }) => {
                topics.insert(Arc::clone(&key.topic), *replication_factor);
            }
            (Some(key), Cause::NoSpace) => {
                too_large.insert(key.clone());
            }
            _ => {}
        }
    }
    if !topics.is_empty() {
        let chosen = placement.brokers.iter().filter(|(id, _)| is_chosen(**id));
        let ineligible =
            chosen.filter_map(|(id, broker)| Some((*id, broker.ineligibility_reason()?))).collect();
        return Err(ReassignmentError::TooFewBrokers { topics, ineligible });
    }
    if !too_large.is_empty() {
        return Err(ReassignmentError::InsufficientSpace(too_large.into_iter().collect()));
    }
    Ok(())
}
