//! Clusters for tests, and measurements that share no code with the planner.

use std::collections::BTreeMap;

use ottla_sim_support::SimRng;
use ottla_wire::TopicPartition;

use crate::{
    Broker, BrokerState, Cluster, Directory, Evening, Goals, Move, NodeId, Partition, Plan, Topic,
};

pub(super) const ALL_GOALS: Goals = Goals {
    repairs_racks: true,
    relieves_disks: true,
    disk_max_load: 0.8,
    evening: Evening::Everything,
};

/// Builds a cluster with a live broker for each entry of `racks`, numbered from 1.
pub(super) fn cluster(racks: &[&str], topics: &[(&str, &[&[i32]])]) -> Cluster {
    let brokers = (1..).zip(racks).map(|(id, rack)| Broker {
        rack: (!rack.is_empty()).then(|| (*rack).to_owned()),
        ..Broker::new(NodeId(id), BrokerState::Live)
    });
    let topics = topics.iter().map(|(name, assignment)| {
        topic(name, assignment.iter().map(|replicas| NodeId::from_wire(replicas)))
    });
    Cluster::new(brokers.collect(), topics.collect())
}

pub(super) fn topic(name: &str, assignment: impl Iterator<Item = Vec<NodeId>>) -> Topic {
    let partitions = (0..)
        .zip(assignment)
        .map(|(index, replicas)| Partition::new(TopicPartition::new(name, index), replicas));
    Topic::new(name.into(), partitions.collect())
}

/// The limits of a random cluster.
#[derive(Clone, Copy)]
pub(super) struct Shape {
    pub brokers_max: i64,
    pub topics_max: i64,
    pub partitions_max: i64,
    pub has_racks: bool,
}

/// Builds a cluster whose replicas are placed at random, on some of its brokers.
pub(super) fn random_cluster(rng: &SimRng, shape: Shape) -> Cluster {
    let broker_count = rng.between(2, shape.brokers_max + 1);
    let names = ["a", "b", "c", "d", ""];
    let names = if shape.has_racks { &names[..rng.between(2, 6) as usize] } else { &names[4..] };
    let racks: Vec<&str> = (0..broker_count).map(|_| rng.pick(names)).collect();
    let mut cluster = cluster(&racks, &[]);
    for index in 0..rng.between(1, shape.topics_max + 1) {
        let used = rng.between(1, broker_count + 1);
        let factor = || rng.between(1, used.min(4) + 1);
        let usual_factor = factor();
        let is_mixed = rng.one_in(5);
        let assignment = (0..rng.between(1, shape.partitions_max + 1)).map(|_| {
            let mut ids: Vec<NodeId> = (1..=used as i32).map(NodeId).collect();
            let count = if is_mixed { factor() } else { usual_factor };
            (0..count).map(|_| ids.swap_remove(rng.below(ids.len() as u64) as usize)).collect()
        });
        cluster.topics.push(topic(&format!("t{index:03}"), assignment));
    }
    cluster
}

pub(super) fn key(index: i32) -> TopicPartition {
    TopicPartition::new("t", index)
}

pub(super) fn broker(cluster: &mut Cluster, id: i32) -> &mut Broker {
    cluster.brokers.iter_mut().find(|broker| broker.id == NodeId(id)).expect("a broker")
}

pub(super) fn partition<'c>(cluster: &'c mut Cluster, key: &TopicPartition) -> &'c mut Partition {
    cluster.partitions_mut().find(|partition| partition.key == *key).expect("a partition")
}

/// Fences a broker, and elects new leaders where possible.
pub(super) fn fence(cluster: &mut Cluster, id: i32) {
    broker(cluster, id).state = BrokerState::Fenced;
    for partition in cluster.partitions_mut() {
        partition.in_sync.retain(|other| *other != NodeId(id));
        if partition.leader == Some(NodeId(id)) {
            partition.leader = partition.in_sync.first().copied();
        }
    }
}

/// Adds a directory of 1,000 bytes that contains logs of topic `t`, given by index and size.
pub(super) fn add_directory(cluster: &mut Cluster, id: i32, used: i64, logs: &[(i32, i64)]) {
    let directories = &mut broker(cluster, id).directories;
    directories.push(Directory {
        path: format!("/{}", directories.len()),
        total_bytes: Some(1000),
        usable_bytes: Some(1000 - used),
        logs: logs.iter().map(|(index, bytes)| (key(*index), *bytes)).collect(),
        ..Directory::default()
    });
}

/// Completes a move.
pub(super) fn apply(cluster: &mut Cluster, item: &Move) {
    let partition = partition(cluster, &item.partition);
    assert_eq!(partition.replicas, item.from);
    assert_eq!(item.to.len(), item.from.len(), "the replication factor is unchanged");
    *partition = Partition::new(item.partition.clone(), item.to.clone());
}

pub(super) fn apply_all(cluster: &mut Cluster, plan: &Plan) {
    plan.moves.iter().for_each(|item| apply(cluster, item));
}

/// Returns the index and the new replicas of each moved partition.
pub(super) fn targets(plan: &Plan) -> Vec<(i32, Vec<i32>)> {
    plan.moves.iter().map(|item| (item.partition.partition, NodeId::to_wire(&item.to))).collect()
}

/// Returns the number of replicas that a plan copies.
pub(super) fn copies(plan: &Plan) -> usize {
    plan.moves.iter().map(|item| item.added().count()).sum()
}

/// Returns each broker's number of replicas among the first `positions` of each replica list.
pub(super) fn counts<'c>(
    cluster: &Cluster,
    partitions: impl IntoIterator<Item = &'c Partition>,
    positions: usize,
) -> Vec<usize> {
    let mut counts = vec![0; cluster.brokers.len()];
    for id in partitions.into_iter().flat_map(|item| item.replicas.iter().take(positions)) {
        counts[id.0 as usize - 1] += 1;
    }
    counts
}

pub(super) fn squares(counts: impl IntoIterator<Item = usize>) -> usize {
    counts.into_iter().map(|count| count * count).sum()
}

/// Returns a number that is lower the more evenly replicas are spread across racks.
pub(super) fn rack_crowding(cluster: &Cluster, replicas: &[NodeId]) -> usize {
    let mut racks: BTreeMap<String, usize> = BTreeMap::new();
    for id in replicas {
        let rack = cluster.broker(*id).rack.clone().unwrap_or_else(|| id.to_string());
        *racks.entry(rack).or_default() += 1;
    }
    squares(racks.into_values())
}
