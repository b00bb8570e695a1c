//! Detects destinations that copy nothing, or that copy more slowly than producers write.
//!
//! The traffic of in-sync followers counts toward a leader's throttle, but is never delayed. If it
//! uses up the throttle, a healthy destination receives nothing, so it is not considered faulty.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use ottla_ids::NodeId;
use ottla_time::MonotonicTime;
use ottla_wire::TopicPartition;

use super::Round;
use crate::cluster::{Cluster, Partition};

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
    /// The size of each moving partition in the last round.
    sizes: BTreeMap<TopicPartition, i64>,
    /// The throttle in the last round.
    throttle: i64,
}

#[derive(Debug)]
struct Destination {
    copies: Copies,
    /// When a copy last grew or ended.
    copied_at: MonotonicTime,
    /// The bytes that a source has sent to in-sync followers since `copied_at`.
    competing: i64,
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
        let throttle = round.settings.throttle;
        if std::mem::replace(&mut self.throttle, throttle) != throttle {
            previous.clear();
        }
        let sent = self.sent_to_followers(cluster, round);
        for (id, (copies, left)) in measure(cluster, round) {
            let sources = copies.keys().filter_map(|key| cluster.partition(key).leader);
            let competing = sources.filter_map(|id| sent.get(&id).copied()).max().unwrap_or(0);
            let mut current = Destination {
                copies,
                copied_at: now,
                competing: 0,
                least_left: left,
                gained_at: now,
            };
            if let Some(before) = previous.remove(&id) {
                if before.copies.iter().all(|(key, size)| current.copies.get(key) == Some(size)) {
                    current.copied_at = before.copied_at;
                    current.competing = before.competing.saturating_add(competing);
                }
                if before.copies.keys().eq(current.copies.keys()) && left >= before.least_left {
                    current.least_left = before.least_left;
                    current.gained_at = before.gained_at;
                }
            }
            let waited = now.duration_since(current.copied_at);
            // Sizes understate the traffic when retention deletes segments, so half is enough.
            let is_starved = !cluster.broker(id).is_faulty
                && current.competing as f64 >= throttle as f64 * waited.as_secs_f64() / 2.0;
            if waited >= PROGRESS_TIMEOUT && is_starved {
                current.copied_at = now;
                current.competing = 0;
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

    /// Returns the bytes of moving partitions that each leader has sent to in-sync followers since
    /// the last round.
    fn sent_to_followers(&mut self, cluster: &Cluster, round: Round<'_>) -> BTreeMap<NodeId, i64> {
        let previous = std::mem::take(&mut self.sizes);
        let mut sent: BTreeMap<NodeId, i64> = BTreeMap::new();
        for partition in own_moves(cluster, round) {
            let size = cluster.size(partition);
            self.sizes.insert(partition.key.clone(), size);
            if let (Some(leader), Some(before)) = (partition.leader, previous.get(&partition.key)) {
                let followers = partition.in_sync.len().saturating_sub(1) as i64;
                *sent.entry(leader).or_default() += (size - before).max(0) * followers;
            }
        }
        sent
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

/// Iterates over the partitions that the balancer is moving and that have a leader.
fn own_moves<'c>(cluster: &'c Cluster, round: Round<'c>) -> impl Iterator<Item = &'c Partition> {
    let moving = cluster.partitions().filter(|item| item.is_moving() && item.leader.is_some());
    moving.filter(move |item| round.ledger.is_running(item))
}

/// Returns the copies and the bytes left for each destination of the balancer's moves. Skips brokers
/// that may be working although their sizes are unknown.
fn measure(cluster: &Cluster, round: Round<'_>) -> BTreeMap<NodeId, (Copies, i64)> {
    let mut measured: BTreeMap<NodeId, (Copies, i64)> = BTreeMap::new();
    for partition in own_moves(cluster, round) {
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
