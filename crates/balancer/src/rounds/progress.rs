//! Detects destinations that copy nothing, or that copy more slowly than producers write.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_ids::NodeId;
use ottla_time::MonotonicTime;
use ottla_wire::TopicPartition;

use super::Round;
use crate::cluster::Cluster;

/// How long a destination may make no progress.
const PROGRESS_TIMEOUT: Duration = Duration::from_mins(3);

/// How long a destination that copied nothing receives no replicas.
const RETRY_BACKOFF: Duration = Duration::from_mins(5);

/// The size of each log that a broker is copying.
type Copies = BTreeMap<TopicPartition, i64>;

#[derive(Debug, Default)]
pub(super) struct Progress {
    destinations: BTreeMap<NodeId, Destination>,
    /// When each broker that copied nothing is tried again.
    retries: BTreeMap<NodeId, MonotonicTime>,
}

#[derive(Debug)]
struct Destination {
    copies: Copies,
    /// When a copy last grew or ended.
    copied_at: MonotonicTime,
    /// The fewest bytes that were left to copy since the set of copies last changed, and when.
    least_left: i64,
    gained_at: MonotonicTime,
}

impl Progress {
    /// Marks the brokers that copy nothing as faulty, and returns notices.
    pub fn mark(&mut self, cluster: &mut Cluster, round: Round<'_>) -> Vec<String> {
        let now = round.now;
        let mut notices = Vec::new();
        self.retries.retain(|_, retry_at| now < *retry_at);
        let mut previous = std::mem::take(&mut self.destinations);
        for (id, (copies, left)) in measure(cluster, round) {
            let mut current =
                Destination { copies, copied_at: now, least_left: left, gained_at: now };
            if let Some(before) = previous.remove(&id) {
                if before.copies.iter().all(|(key, size)| current.copies.get(key) == Some(size)) {
                    current.copied_at = before.copied_at;
                }
                if before.copies.keys().eq(current.copies.keys()) && left >= before.least_left {
                    current.least_left = before.least_left;
                    current.gained_at = before.gained_at;
                }
            }
            if now.duration_since(current.copied_at) >= PROGRESS_TIMEOUT {
                self.retries.insert(id, now.saturating_add(RETRY_BACKOFF));
            } else if now.duration_since(current.gained_at) >= PROGRESS_TIMEOUT {
                notices.push(format!(
                    "broker {id} copies more slowly than producers write, so its moves cannot \
                     finish; raise ottla.balancer.throttle.bytes.per.second"
                ));
            }
            self.destinations.insert(id, current);
        }
        for broker in cluster.brokers.iter_mut().filter(|item| self.retries.contains_key(&item.id))
        {
            broker.is_faulty = true;
            notices.push(format!(
                "broker {} copied nothing for 3 minutes, so it receives no replicas for 5 minutes",
                broker.id
            ));
        }
        notices
    }

    /// Returns the brokers that have recently copied nothing.
    pub fn stuck_brokers(&self) -> BTreeSet<NodeId> {
        self.retries.keys().copied().collect()
    }

    /// Returns when the next broker is tried again.
    pub fn deadline(&self) -> Option<MonotonicTime> {
        self.retries.values().copied().min()
    }
}

/// Returns the copies and the bytes left for each destination of the balancer's moves. Skips brokers
/// that may be working although their sizes are unknown.
fn measure(cluster: &Cluster, round: Round<'_>) -> BTreeMap<NodeId, (Copies, i64)> {
    let mut measured: BTreeMap<NodeId, (Copies, i64)> = BTreeMap::new();
    let moving = cluster.partitions().filter(|item| item.is_moving() && item.leader.is_some());
    for partition in moving.filter(|item| round.ledger.is_running(item)) {
        for &id in partition.adding.iter().filter(|id| !partition.in_sync.contains(id)) {
            let broker = cluster.broker(id);
            if broker.is_faulty || (!broker.has_stale_sizes && !broker.directories.is_empty()) {
                let (copies, left) = measured.entry(id).or_default();
                copies.insert(partition.key.clone(), broker.log_size(&partition.key).unwrap_or(0));
                *left += cluster.bytes_to_copy(partition, id);
            }
        }
    }
    measured
}
