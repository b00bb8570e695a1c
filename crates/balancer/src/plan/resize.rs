//! Changes to the number of a partition's replicas.
//!
//! A topic with [`Topic::replicas_wanted`] gains one replica per move, so that every partition gets
//! its second copy before any gets its third. It loses replicas only to a decommission.

use std::cmp::Reverse;

use ottla_ids::NodeId;

use super::{Goal, Move, Plan, planned_move};
use crate::blocker::{Blocker, Cause};
use crate::cluster::{Broker, BrokerState, Cluster, Departure, Partition, Storage, Topic};
use crate::volumes::Volumes;

/// The replicas and the disk space of each broker, including the planned changes.
struct Loads<'c> {
    cluster: &'c Cluster,
    disk_max_load: f64,
    volumes: Vec<Volumes>,
    /// The bytes of each broker's logs.
    log_bytes: Vec<i64>,
    totals: Vec<usize>,
    /// The replicas of the current topic.
    in_topic: Vec<usize>,
}

impl Plan {
    /// Plans the moves that give the topics a replication factor. Partitions that are moving or have
    /// no leader are skipped.
    #[must_use]
    pub fn replication_factor(cluster: &Cluster, topics: &[String], factor: usize) -> Self {
        assert!(factor > 0, "a partition keeps a replica");
        let mut plan = Self::default();
        let mut loads = Loads::new(cluster, 1.0);
        for topic in cluster.topics.iter().filter(|it| topics.iter().any(|name| *name == *it.name))
        {
            loads.select(topic);
            for partition in topic.partitions.iter().filter(|partition| is_settled(partition)) {
                match loads.resize(topic, partition, factor) {
                    Ok(to) if to == partition.replicas => {}
                    Ok(to) => {
                        plan.moves.push(planned_move(cluster, partition, to, Some(Goal::Growth)));
                    }
                    Err(cause) => plan.blockers.push(blocker(partition, cause)),
                }
            }
        }
        plan
    }
}

/// Returns the moves that drop replicas from decommissioned brokers without a replacement. They
/// complete at once, because all other replicas are in sync.
pub(super) fn shrink(cluster: &Cluster) -> Vec<Move> {
    let is_leaving = |id: &NodeId| cluster.broker(*id).departure == Some(Departure::Decommissioned);
    let mut moves = Vec::new();
    for topic in &cluster.topics {
        let Some(wanted) = topic.replicas_wanted else { continue };
        for partition in &topic.partitions {
            if !is_settled(partition) || !partition.replicas.iter().any(is_leaving) {
                continue;
            }
            let mut to = partition.replicas.clone();
            to.retain(|id| {
                !is_leaving(id) && cluster.broker(*id).state != BrokerState::Unregistered
            });
            if to.len() >= wanted && to.iter().all(|id| partition.in_sync.contains(id)) {
                moves.push(planned_move(cluster, partition, to, Some(Goal::Decommission)));
            }
        }
    }
    moves
}

/// Returns a plan that adds a replica to each partition that has too few, the smallest sets first.
pub(super) fn grow(cluster: &Cluster, disk_max_load: f64) -> Plan {
    let is_staying = |id: &NodeId| cluster.broker(*id).departure.is_none();
    let mut plan = Plan::default();
    let mut loads = None;
    let largest = cluster.topics.iter().filter_map(|topic| topic.replicas_wanted).max();
    for count in 1..largest.unwrap_or(0) {
        let is_due = |partition: &&Partition| {
            present_replicas(cluster, partition).count() == count
                && is_settled(partition)
                && partition.replicas.iter().all(is_staying)
        };
        for topic in cluster.topics.iter().filter(|topic| topic.replicas_wanted > Some(count)) {
            if !topic.partitions.iter().any(|partition| is_due(&partition)) {
                continue;
            }
            let loads = loads.get_or_insert_with(|| Loads::new(cluster, disk_max_load));
            loads.select(topic);
            for partition in topic.partitions.iter().filter(is_due) {
                match loads.resize(topic, partition, count + 1) {
                    Ok(to) => {
                        plan.moves.push(planned_move(cluster, partition, to, Some(Goal::Growth)));
                    }
                    // The other brokers are down or cordoned, which is reported elsewhere.
                    Err(Cause::TooFewBrokers { .. }) => {}
                    Err(cause) => plan.blockers.push(blocker(partition, cause)),
                }
            }
        }
    }
    plan
}

/// Returns the replicas that can stay. The controller rejects a replica list that contains an
/// unregistered broker. An in-sync replica on one shows that the snapshot is stale.
fn present_replicas(cluster: &Cluster, partition: &Partition) -> impl Iterator<Item = NodeId> {
    partition.replicas.iter().copied().filter(|id| {
        cluster.broker(*id).state != BrokerState::Unregistered || partition.in_sync.contains(id)
    })
}

fn is_settled(partition: &Partition) -> bool {
    partition.leader.is_some() && !partition.is_moving()
}

fn blocker(partition: &Partition, cause: Cause) -> Blocker {
    let broker = partition.leader.expect("only partitions with a leader are resized");
    Blocker { partition: Some(partition.key.clone()), broker, cause }
}

impl<'c> Loads<'c> {
    fn new(cluster: &'c Cluster, disk_max_load: f64) -> Self {
        let log_bytes = |broker: &Broker| -> i64 {
            broker.directories.iter().flat_map(|directory| directory.logs.values()).sum()
        };
        let mut loads = Self {
            cluster,
            disk_max_load,
            volumes: Volumes::of_cluster(cluster),
            log_bytes: cluster.brokers.iter().map(log_bytes).collect(),
            totals: count_replicas(cluster, cluster.partitions()),
            in_topic: Vec::new(),
        };
        for partition in cluster.partitions() {
            for &id in &partition.adding {
                loads.log_bytes[cluster.broker_index(id)] += cluster.bytes_to_copy(partition, id);
            }
        }
        loads
    }

    fn select(&mut self, topic: &Topic) {
        self.in_topic = count_replicas(self.cluster, &topic.partitions);
    }

    /// Returns `count` replicas for a partition of the selected topic.
    fn resize(
        &mut self,
        topic: &Topic,
        partition: &Partition,
        count: usize,
    ) -> Result<Vec<NodeId>, Cause> {
        let mut replicas: Vec<NodeId> = present_replicas(self.cluster, partition).collect();
        while replicas.len() > count {
            self.remove(partition, &mut replicas);
        }
        while replicas.len() < count {
            let id = self.add(topic, partition, &replicas, count)?;
            replicas.push(id);
        }
        Ok(replicas)
    }

    /// Picks a broker by the fewest `replicas` in its rack, and then by its load.
    fn add(
        &mut self,
        topic: &Topic,
        partition: &Partition,
        replicas: &[NodeId],
        count: usize,
    ) -> Result<NodeId, Cause> {
        let brokers = &self.cluster.brokers;
        let is_candidate = |index: &usize| {
            let broker = &brokers[*index];
            let has_storage = match topic.storage {
                Storage::Local => true,
                Storage::Tiered => broker.supports_tiering,
                Storage::Diskless => broker.supports_diskless,
            };
            has_storage && broker.is_open() && !broker.is_faulty && !replicas.contains(&broker.id)
        };
        let candidates = (0..brokers.len()).filter(is_candidate);
        if candidates.clone().next().is_none() {
            return Err(Cause::TooFewBrokers { replication_factor: count });
        }
        let bytes = self.cluster.size(partition);
        let index = candidates
            .filter(|index| self.fits(*index, bytes))
            .min_by_key(|index| self.crowding(*index, replicas))
            .ok_or(Cause::NoSpaceToGrow)?;
        if let Some(directory) = self.volumes[index].emptiest() {
            self.volumes[index].fill(directory, bytes);
        }
        self.log_bytes[index] += bytes;
        self.totals[index] += 1;
        self.in_topic[index] += 1;
        Ok(brokers[index].id)
    }

    /// Removes a replica that is out of sync, or else the follower in the most crowded place.
    fn remove(&mut self, partition: &Partition, replicas: &mut Vec<NodeId>) {
        let rank = |id: &NodeId| {
            let crowding = self.crowding(self.cluster.broker_index(*id), replicas);
            (partition.in_sync.contains(id), partition.leader == Some(*id), Reverse(crowding))
        };
        let removed = replicas.iter().copied().min_by_key(rank).expect("there are too many");
        replicas.retain(|id| *id != removed);
        let index = self.cluster.broker_index(removed);
        self.totals[index] -= 1;
        self.in_topic[index] -= 1;
    }

    /// Returns whether a new log leaves a broker's emptiest volume below its limit. Other data may
    /// keep a volume above the limit, so the logs may always take half of what is left for them.
    fn fits(&self, index: usize, bytes: i64) -> bool {
        let volumes = &self.volumes[index];
        let Some(directory) = volumes.emptiest() else { return true };
        let total = self.cluster.brokers[index].directories[directory].total_bytes.unwrap_or(0);
        let reserved = ((1.0 - self.disk_max_load) * total as f64) as i64;
        let left = volumes.usable(directory) - bytes;
        bytes <= volumes.largest_fit() && left >= reserved.min(self.log_bytes[index] + bytes)
    }

    /// Returns the other `replicas` in a broker's rack, and the broker's load.
    fn crowding(&self, index: usize, replicas: &[NodeId]) -> (usize, usize, usize) {
        let Broker { id, rack, .. } = &self.cluster.brokers[index];
        let is_mate = |other: &&NodeId| {
            *other != id && rack.is_some() && self.cluster.broker(**other).rack == *rack
        };
        (replicas.iter().filter(is_mate).count(), self.in_topic[index], self.totals[index])
    }
}

/// Returns the number of replicas on each broker once the running moves have finished.
fn count_replicas<'p>(
    cluster: &Cluster,
    partitions: impl IntoIterator<Item = &'p Partition>,
) -> Vec<usize> {
    let mut counts = vec![0; cluster.brokers.len()];
    for id in partitions.into_iter().flat_map(Partition::target_replicas) {
        counts[cluster.broker_index(id)] += 1;
    }
    counts
}
