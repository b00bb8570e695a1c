//! The planner's input: a snapshot of the brokers, their disks and the partitions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_ids::NodeId;
use ottla_wire::TopicPartition;

use crate::plan::Move;

/// A larger volume is treated as unknown. Some network file systems report the largest number.
const VOLUME_BYTES_MAX: i64 = 1 << 55;

/// The limit on a reported log size, which keeps sums of sizes from overflowing.
const LOG_BYTES_MAX: i64 = 1 << 44;

/// A volume is full if less than a tenth of it, and less than this, is free. A write that fails for
/// lack of space can leave some behind.
const FULL_BYTES_MAX: i64 = 128 << 20;

/// A snapshot of a cluster.
#[derive(Clone, Debug, Default)]
pub struct Cluster {
    /// Sorted by ID. Includes every broker that has a replica.
    pub brokers: Vec<Broker>,
    /// Sorted by name.
    pub topics: Vec<Topic>,
}

/// A broker and its disks.
#[derive(Clone, Debug)]
pub struct Broker {
    pub id: NodeId,
    /// A broker without a rack is treated as a separate rack.
    pub rack: Option<String>,
    pub state: BrokerState,
    /// Whether the broker accepts no new replicas. It keeps those that it has.
    pub is_cordoned: bool,
    /// Why all replicas must leave the broker, if they must.
    pub departure: Option<Departure>,
    /// Whether the replicas in the broker's offline directories must be replaced.
    pub has_lost_directory: bool,
    /// Whether the broker is live, but refuses connections or copies nothing.
    pub is_faulty: bool,
    /// Whether `directories` is from an earlier round, because the last measurement failed.
    pub has_stale_sizes: bool,
    /// Whether the broker has received more than its share of bytes for a while.
    pub is_overloaded: bool,
    pub supports_tiering: bool,
    pub supports_diskless: bool,
    /// The online log directories. Empty if they are unknown.
    pub directories: Vec<Directory>,
}

/// A broker's state as seen by the controller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BrokerState {
    Live,
    /// Stopped, or unable to reach the controller.
    Fenced,
    /// Known only from the replicas that are still assigned to it.
    Unregistered,
}

/// Why a broker loses its replicas.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Departure {
    /// The broker has been fenced for too long.
    Dead,
    /// An operator is removing or draining the broker.
    Decommissioned,
}

/// A log directory. All sizes are local bytes, which excludes data in object storage.
#[derive(Clone, Debug, Default)]
pub struct Directory {
    pub path: String,
    /// The size of the directory's volume.
    pub total_bytes: Option<i64>,
    /// The free space on the directory's volume.
    pub usable_bytes: Option<i64>,
    /// Bytes of removed logs whose files may not have been deleted yet.
    pub deleting_bytes: i64,
    pub is_cordoned: bool,
    /// The size of each log.
    pub logs: BTreeMap<TopicPartition, i64>,
    /// The size of each log that is being copied here from another directory of the broker.
    pub future_logs: BTreeMap<TopicPartition, i64>,
}

/// A topic.
#[derive(Clone, Debug)]
pub struct Topic {
    pub name: Arc<str>,
    pub storage: Storage,
    /// Whether the topic's replicas move only when they must leave a broker.
    pub is_excluded: bool,
    /// The number of replicas that each partition should have, if it follows the cluster's size.
    pub replicas_wanted: Option<usize>,
    /// Sorted by index.
    pub partitions: Vec<Partition>,
}

/// Where a topic stores its records, which determines the brokers that can host it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Storage {
    Local,
    Tiered,
    Diskless,
}

/// A partition.
#[derive(Clone, Debug)]
pub struct Partition {
    pub key: TopicPartition,
    pub leader: Option<NodeId>,
    /// All replicas in preference order, including those being added or removed.
    pub replicas: Vec<NodeId>,
    pub in_sync: Vec<NodeId>,
    pub adding: Vec<NodeId>,
    pub removing: Vec<NodeId>,
    /// Replicas in offline log directories.
    pub offline: Vec<NodeId>,
    /// Bytes produced per second, or zero if unknown.
    pub bytes_in: f64,
    /// Whether the partition was recently moved because of its size or traffic.
    pub is_resting: bool,
}

impl Cluster {
    /// Creates a snapshot. Sorts its parts, and adds the unregistered brokers that have replicas.
    #[must_use]
    pub fn new(mut brokers: Vec<Broker>, mut topics: Vec<Topic>) -> Self {
        topics.sort_by(|left, right| left.name.cmp(&right.name));
        let mut known: BTreeSet<NodeId> = brokers.iter().map(|broker| broker.id).collect();
        for topic in &mut topics {
            topic.partitions.sort_by_key(|partition| partition.key.partition);
            for id in topic.partitions.iter().flat_map(|partition| &partition.replicas) {
                if known.insert(*id) {
                    brokers.push(Broker::new(*id, BrokerState::Unregistered));
                }
            }
        }
        brokers.sort_by_key(|broker| broker.id);
        Self { brokers, topics }
    }

    /// Returns a broker that is registered or has a replica.
    ///
    /// # Panics
    /// Panics for any other ID.
    #[must_use]
    pub fn broker(&self, id: NodeId) -> &Broker {
        &self.brokers[self.broker_index(id)]
    }

    pub(crate) fn broker_index(&self, id: NodeId) -> usize {
        let found = self.brokers.binary_search_by_key(&id, |broker| broker.id);
        found.expect("the snapshot includes every broker that has a replica")
    }

    /// Returns a partition.
    ///
    /// # Panics
    /// Panics if the snapshot has no such partition.
    #[must_use]
    pub fn partition(&self, key: &TopicPartition) -> &Partition {
        let (topic, index) = self.position(key);
        &self.topics[topic].partitions[index]
    }

    /// Returns the indexes of a partition's topic and of the partition.
    fn position(&self, key: &TopicPartition) -> (usize, usize) {
        let topic = self.topics.binary_search_by(|topic| topic.name.cmp(&key.topic));
        let topic = topic.expect("the topic is in the snapshot");
        let partitions = &self.topics[topic].partitions;
        let index = partitions.binary_search_by_key(&key.partition, |item| item.key.partition);
        (topic, index.expect("the partition is in the snapshot"))
    }

    /// Changes the snapshot as if the moves had finished, so that the next plan can be previewed.
    ///
    /// # Panics
    /// Panics if the moves were not planned for this snapshot.
    pub fn apply(&mut self, moves: &[Move]) {
        for item in moves {
            let key = &item.partition;
            let bytes = self.size(self.partition(key));
            for id in item.added() {
                let broker = self.broker_index(id);
                let directories = self.brokers[broker].directories.iter_mut();
                let open = directories.filter(|directory| !directory.is_cordoned);
                if let Some(directory) = open.max_by_key(|directory| directory.usable_bytes) {
                    directory.usable_bytes = directory.usable_bytes.map(|usable| usable - bytes);
                    directory.logs.insert(key.clone(), bytes);
                }
            }
            let (topic, index) = self.position(key);
            let partition = &mut self.topics[topic].partitions[index];
            partition.replicas.clone_from(&item.to);
            partition.offline.retain(|id| item.to.contains(id));
            partition.in_sync.retain(|id| item.to.contains(id));
            partition.in_sync.extend(item.added());
            partition.leader = item.to.iter().copied().find(|id| partition.in_sync.contains(id));
        }
    }

    /// Iterates over all partitions, sorted by topic and index.
    pub fn partitions(&self) -> impl Iterator<Item = &Partition> {
        self.topics.iter().flat_map(|topic| &topic.partitions)
    }

    /// Iterates over all partitions, in the same order as [`Cluster::partitions`].
    pub fn partitions_mut(&mut self) -> impl Iterator<Item = &mut Partition> {
        self.topics.iter_mut().flat_map(|topic| &mut topic.partitions)
    }

    /// Returns the size of the leader's log, which a new replica has to copy, or zero if unknown.
    pub(crate) fn size(&self, partition: &Partition) -> i64 {
        let leader = partition.leader.filter(|id| partition.replicas.contains(id));
        leader.and_then(|id| self.broker(id).log_size(&partition.key)).unwrap_or(0)
    }

    /// Returns the bytes that the new replica on broker `id` still has to copy.
    pub(crate) fn bytes_to_copy(&self, partition: &Partition, id: NodeId) -> i64 {
        (self.size(partition) - self.broker(id).log_size(&partition.key).unwrap_or(0)).max(0)
    }

    /// Returns the brokers that have a replica.
    pub(crate) fn hosts(&self) -> BTreeSet<NodeId> {
        let mut hosts = BTreeSet::new();
        hosts.extend(self.partitions().flat_map(|partition| &partition.replicas));
        hosts
    }

    /// Returns the produced bytes per second for each broker, in the order of the brokers.
    pub(crate) fn bytes_in(&self) -> Vec<f64> {
        let mut loads = vec![0.0; self.brokers.len()];
        for partition in self.partitions() {
            if let Some(leader) = partition.leader.filter(|id| partition.replicas.contains(id)) {
                loads[self.broker_index(leader)] += partition.bytes_in;
            }
        }
        loads
    }
}

impl Broker {
    /// Creates a broker without a rack, whose directories are unknown.
    #[must_use]
    pub fn new(id: NodeId, state: BrokerState) -> Self {
        Self {
            id,
            rack: None,
            state,
            is_cordoned: false,
            departure: None,
            has_lost_directory: false,
            is_faulty: false,
            has_stale_sizes: false,
            is_overloaded: false,
            supports_tiering: true,
            supports_diskless: true,
            directories: Vec::new(),
        }
    }

    /// Returns whether the broker is live and stays in the cluster.
    pub(crate) fn is_serving(&self) -> bool {
        self.state == BrokerState::Live && self.departure.is_none()
    }

    /// Returns whether the broker accepts new replicas.
    pub(crate) fn is_open(&self) -> bool {
        self.is_serving() && !self.is_cordoned
    }

    /// Returns a full directory of a broker that is fenced but still reports its directories,
    /// which can happen once the space reserved for its metadata log is used up.
    pub(crate) fn fencing_directory(&self) -> Option<&Directory> {
        let is_fenced = self.state == BrokerState::Fenced;
        self.directories.iter().find(|directory| is_fenced && directory.is_full())
    }

    pub(crate) fn log_size(&self, key: &TopicPartition) -> Option<i64> {
        self.directories.iter().find_map(|directory| directory.logs.get(key).copied())
    }

    /// Iterates over the logs that are moving between the broker's directories, each with the
    /// bytes that are left to copy.
    pub(crate) fn directory_moves(&self) -> impl Iterator<Item = (&TopicPartition, i64)> {
        let copies = self.directories.iter().flat_map(|directory| &directory.future_logs);
        copies.map(|(key, copied)| (key, (self.log_size(key).unwrap_or(0) - copied).max(0)))
    }
}

impl Directory {
    /// Creates an empty directory from a broker's report, in which a negative size is unknown.
    #[must_use]
    pub fn with_volume(total_bytes: i64, usable_bytes: i64) -> Self {
        let known = |bytes: i64| (0..=VOLUME_BYTES_MAX).contains(&bytes).then_some(bytes);
        let usable_bytes = known(usable_bytes);
        let total_bytes = known(total_bytes).filter(|_| usable_bytes.is_some());
        Self { total_bytes, usable_bytes, ..Self::default() }
    }

    /// Adds a log from a broker's report.
    pub fn add_log(&mut self, key: TopicPartition, bytes: i64, is_future: bool) {
        let logs = if is_future { &mut self.future_logs } else { &mut self.logs };
        logs.insert(key, bytes.clamp(0, LOG_BYTES_MAX));
    }

    fn is_full(&self) -> bool {
        let sizes = self.total_bytes.zip(self.usable_bytes);
        sizes.is_some_and(|(total, usable)| usable < (total / 10).min(FULL_BYTES_MAX))
    }

    /// Returns the used fraction of the volume, if known.
    pub(crate) fn load(&self) -> Option<f64> {
        let total = self.total_bytes.filter(|total| *total > 0)?;
        Some((total - self.usable_bytes?) as f64 / total as f64)
    }
}

impl Topic {
    /// Creates a local topic that is not excluded.
    #[must_use]
    pub fn new(name: Arc<str>, partitions: Vec<Partition>) -> Self {
        Self {
            name,
            storage: Storage::Local,
            is_excluded: false,
            replicas_wanted: None,
            partitions,
        }
    }
}

impl Partition {
    /// Creates a partition whose replicas are all in sync and led by the first.
    #[must_use]
    pub fn new(key: TopicPartition, replicas: Vec<NodeId>) -> Self {
        Self {
            key,
            leader: replicas.first().copied(),
            in_sync: replicas.clone(),
            replicas,
            adding: Vec::new(),
            removing: Vec::new(),
            offline: Vec::new(),
            bytes_in: 0.0,
            is_resting: false,
        }
    }

    /// Returns whether a reassignment is in progress.
    #[must_use]
    pub fn is_moving(&self) -> bool {
        !self.adding.is_empty() || !self.removing.is_empty()
    }

    /// Iterates over the replicas that remain after any reassignment in progress.
    pub fn target_replicas(&self) -> impl Iterator<Item = NodeId> {
        self.replicas.iter().copied().filter(|id| !self.removing.contains(id))
    }
}
