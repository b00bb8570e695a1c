//! The planner, which turns a snapshot of a cluster into moves.
//!
//! It works through its goals in order, and a later goal never breaks an earlier one:
//! 1. Replace the replicas on dead and decommissioned brokers.
//! 2. Spread each partition's replicas across racks.
//! 3. Relieve directories that are above their limit.
//! 4. Even out the replicas of each topic, and then of all topics together.
//! 5. Even out the leaders in the same way, and then the produced bytes.
//!
//! A plan that replaces replicas contains nothing else, so that those moves finish first. The same
//! holds for a plan that changes the number of replicas (`resize`): a decommission removes replicas
//! before it replaces any, and partitions gain replicas between the first goal and the second.
//!
//! # Convergence
//! A reassignment in progress is counted as if it had finished, and is not changed. Each partition
//! has at most one move, and the moves are a shortest way to an even cluster. Starting any of them
//! therefore leaves a cluster that is closer to being even, so they can start in any order, with a
//! new plan in between. The same input always gives the same plan.

mod assignment;
mod broker_set;
mod disks;
mod leaders;
mod level;
mod repair;
mod replicas;
mod resize;
mod search;
mod shorten;
mod space;
mod traffic;

use std::collections::BTreeMap;

use ottla_ids::NodeId;
use ottla_wire::TopicPartition;

use self::assignment::Assignment;
use self::leaders::LeaderRules;
use self::replicas::ReplicaRules;
pub(crate) use self::traffic::overload_threshold;
use crate::blocker::Blocker;
use crate::cluster::{BrokerState, Cluster, Partition};

/// The goals that a plan pursues in addition to replacing replicas.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Goals {
    pub repairs_racks: bool,
    pub relieves_disks: bool,
    /// The used fraction of a volume above which a directory is too full.
    pub disk_max_load: f64,
    pub evening: Evening,
}

/// The extent to which a plan evens out the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Evening {
    /// Only the new replicas that the earlier goals place.
    Nothing,
    /// Replicas, and the leaders of the partitions that move anyway.
    Replicas,
    /// Replicas, leaders and the traffic of overloaded brokers.
    Everything,
}

/// Planned moves, and the necessary moves that are impossible.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// Most urgent first.
    pub moves: Vec<Move>,
    pub directory_moves: Vec<DirectoryMove>,
    pub blockers: Vec<Blocker>,
    /// Brokers whose disks are too full to receive more replicas.
    pub full_brokers: Vec<NodeId>,
    /// Directories that are above their limit because of data other than their logs.
    pub shared_directories: Vec<(NodeId, String)>,
}

/// New replicas for a partition, the first of which becomes the leader. If `to` equals `from`, only
/// an election is needed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Move {
    pub partition: TopicPartition,
    pub from: Vec<NodeId>,
    pub to: Vec<NodeId>,
    /// Bytes that the new replicas have to copy.
    pub bytes: i64,
    pub goal: Goal,
}

/// The purpose of a move.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Goal {
    /// Replaces a replica on a dead broker or in a failed directory.
    Heal,
    Decommission,
    /// Adds a replica.
    Growth,
    Racks,
    Disks,
    Replicas,
    Leaders,
    Traffic,
}

/// A move of a replica to another directory of the same broker.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DirectoryMove {
    pub partition: TopicPartition,
    pub broker: NodeId,
    /// The path of the destination.
    pub directory: String,
    pub bytes: i64,
}

impl Goals {
    /// Only replaces replicas, on any disk with enough space.
    pub const REPLACE: Self = Self {
        repairs_racks: false,
        relieves_disks: false,
        disk_max_load: 1.0,
        evening: Evening::Nothing,
    };
}

impl Plan {
    /// Plans the moves that reach `goals`.
    #[must_use]
    pub fn new(cluster: &Cluster, goals: Goals) -> Self {
        let moves = resize::shrink(cluster);
        if !moves.is_empty() {
            return Self { moves, ..Self::default() };
        }
        let mut planner = Planner::new(cluster, goals);
        planner.replace_departing();
        let is_replacing = !planner.purposes.is_empty();
        if !is_replacing {
            let growth = resize::grow(cluster, goals.disk_max_load);
            planner.plan.blockers.extend(growth.blockers);
            if !growth.moves.is_empty() {
                return Self { moves: growth.moves, ..planner.plan };
            }
        }
        if !is_replacing && goals.repairs_racks {
            planner.repair_racks();
        }
        if !is_replacing && goals.relieves_disks {
            planner.relieve_disks();
        }
        planner.even_out(if is_replacing { Evening::Nothing } else { goals.evening })
    }

    /// Returns whether the plan changes nothing.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.moves.is_empty() && self.directory_moves.is_empty()
    }

    /// Returns whether the plan replaces replicas, and therefore leaves the other goals to the next plan.
    #[must_use]
    pub fn replaces_replicas(&self) -> bool {
        self.moves.iter().any(|item| item.goal.is_replacement())
    }

    /// Returns the total bytes to copy.
    #[must_use]
    pub fn bytes(&self) -> i64 {
        let between_brokers: i64 = self.moves.iter().map(|item| item.bytes).sum();
        between_brokers + self.directory_moves.iter().map(|item| item.bytes).sum::<i64>()
    }
}

impl Move {
    /// Iterates over the brokers that gain a replica.
    pub fn added(&self) -> impl Iterator<Item = NodeId> {
        self.to.iter().copied().filter(|id| !self.from.contains(id))
    }

    /// Iterates over the brokers that lose a replica.
    pub fn removed(&self) -> impl Iterator<Item = NodeId> {
        self.from.iter().copied().filter(|id| !self.to.contains(id))
    }

    /// Returns false if the move only changes the leader or removes replicas.
    #[must_use]
    pub fn copies_data(&self) -> bool {
        self.added().next().is_some()
    }
}

impl Goal {
    /// Returns whether the goal replaces replicas that must leave their broker.
    #[must_use]
    pub fn is_replacement(self) -> bool {
        matches!(self, Self::Heal | Self::Decommission)
    }

    /// Returns a phrase that follows "to".
    #[must_use]
    pub fn description(self) -> &'static str {
        match self {
            Self::Heal => "replace a lost replica",
            Self::Decommission => "decommission a broker",
            Self::Growth => "add a replica",
            Self::Racks => "spread replicas across racks",
            Self::Disks => "relieve a full disk",
            Self::Replicas => "even out replicas",
            Self::Leaders => "even out leaders",
            Self::Traffic => "even out traffic",
        }
    }
}

/// A plan in the making.
struct Planner<'c> {
    cluster: &'c Cluster,
    goals: Goals,
    partitions: Vec<&'c Partition>,
    /// Whether each partition may move for a goal other than the first.
    is_movable: Vec<bool>,
    replicas: Assignment<ReplicaRules>,
    /// The goal of each partition that moves for one of the first three goals.
    purposes: BTreeMap<usize, Goal>,
    plan: Plan,
}

impl<'c> Planner<'c> {
    fn new(cluster: &'c Cluster, goals: Goals) -> Self {
        let partitions: Vec<&Partition> = cluster.partitions().collect();
        // The controller rejects a replica list that contains an unregistered broker.
        let is_registered = |id: &NodeId| cluster.broker(*id).state != BrokerState::Unregistered;
        let is_movable = cluster.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|partition| {
                !topic.is_excluded
                    && partition.leader.is_some()
                    && !partition.is_moving()
                    && partition.replicas.iter().all(is_registered)
            })
        });
        let holders = partitions
            .iter()
            .map(|partition| partition.target_replicas().map(|id| cluster.broker_index(id)));
        let rules = ReplicaRules::new(cluster, goals);
        Self {
            cluster,
            goals,
            is_movable: is_movable.collect(),
            replicas: Assignment::new(cluster, holders, rules),
            partitions,
            purposes: BTreeMap::new(),
            plan: Plan::default(),
        }
    }

    /// Pursues the last two goals, and finishes the plan.
    fn even_out(self, evening: Evening) -> Plan {
        let Self { cluster, partitions, mut is_movable, mut replicas, mut purposes, .. } = self;
        let mut plan = self.plan;
        if evening == Evening::Nothing {
            is_movable.fill(false);
        }
        replicas.rules.is_free.clone_from(&is_movable);
        if evening != Evening::Nothing || !purposes.is_empty() {
            replicas.even_out();
        }
        plan.full_brokers = replicas.rules.full_brokers(cluster);

        if evening == Evening::Replicas {
            for (partition, is_free) in is_movable.iter_mut().enumerate() {
                *is_free &= replicas.has_changed(partition);
            }
        }
        let mut leaders = LeaderRules::assign(cluster, replicas, is_movable);
        if evening != Evening::Nothing {
            leaders.even_out();
        }
        // The leaders of partitions in motion are not final, so they justify no further copying.
        if evening == Evening::Everything && !partitions.iter().any(|item| item.is_moving()) {
            leaders.exchange_replicas();
            if leaders.is_untouched() && leaders.rules.replicas.is_untouched() {
                let moved = leaders.relieve_traffic(cluster, &partitions);
                purposes.extend(moved.into_iter().map(|partition| (partition, Goal::Traffic)));
            }
        }

        let mut moves = Vec::new();
        for (index, partition) in partitions.into_iter().enumerate() {
            let Some(to) = leaders.new_replicas(index, partition) else { continue };
            let to = to.into_iter().map(|broker| cluster.brokers[broker].id).collect();
            let item = planned_move(cluster, partition, to, purposes.get(&index).copied());
            moves.push((urgency(partition, &item), item));
        }
        moves.sort_by_key(|(urgency, _)| *urgency);
        plan.moves = moves.into_iter().map(|(_, item)| item).collect();
        plan
    }
}

fn planned_move(
    cluster: &Cluster,
    partition: &Partition,
    to: Vec<NodeId>,
    purpose: Option<Goal>,
) -> Move {
    let from = partition.replicas.clone();
    let copies = to.iter().filter(|id| !from.contains(id)).count();
    let evening = if copies == 0 { Goal::Leaders } else { Goal::Replicas };
    Move {
        partition: partition.key.clone(),
        from,
        to,
        bytes: cluster.size(partition).saturating_mul(copies as i64),
        goal: purpose.unwrap_or(evening),
    }
}

/// Returns a key that sorts the replacements first, starting with the fewest copies.
fn urgency(partition: &Partition, item: &Move) -> (usize, Goal) {
    let copies = if item.goal.is_replacement() { partition.in_sync.len() } else { usize::MAX };
    (copies, item.goal)
}
