//! A node's in-memory catalog of remote segments for all partitions.
use std::collections::{BTreeMap, BTreeSet};

use ottla_ids::LeaderEpoch;
use parking_lot::RwLock;
use tokio::sync::watch;

use super::{PartitionId, RemoteSegment, SegmentEvent, SegmentIndex, SegmentState};

/// The leader epoch used when deleting a deleted topic's segments. No leader can have a higher
/// epoch.
pub(crate) const LAST_EPOCH: LeaderEpoch = LeaderEpoch(i32::MAX);

/// The materialized state of `__remote_log_metadata`. A single consumer of all its partitions
/// updates it, and rounds and reads share it.
#[derive(Debug, Default)]
pub struct Catalog {
    indexes: RwLock<BTreeMap<PartitionId, SegmentIndex>>,
    loaded: watch::Sender<LoadedPartitions>,
    /// The partitions whose segments other nodes may not know, and how often each has lost events.
    losses: RwLock<BTreeMap<PartitionId, u64>>,
}

/// The metadata topic partitions that have completed their initial catch-up.
#[derive(Debug, Default)]
struct LoadedPartitions {
    all_loaded: bool,
    partition_count: i32,
    partitions: BTreeSet<i32>,
}

impl LoadedPartitions {
    fn has(&self, partition: &PartitionId) -> bool {
        self.all_loaded
            || (self.partition_count > 0
                && self.partitions.contains(&partition.metadata_partition(self.partition_count)))
    }
}

impl Catalog {
    /// Creates an empty catalog with no partitions loaded.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Applies the next committed event from a metadata topic partition. Each event must be applied
    /// once. Invalid state transitions are ignored consistently on every node.
    pub fn apply(&self, event: &SegmentEvent) {
        let mut indexes = self.indexes.write();
        let index = indexes.entry(event.partition.clone()).or_default();
        if let Err(reason) = index.apply(event) {
            tracing::debug!(partition = %event.partition, change = ?event.change, reason, "event of a remote segment ignored");
        }
        if index.len() == 0 && index.leader_epoch() == LAST_EPOCH {
            indexes.remove(&event.partition);
            self.losses.write().remove(&event.partition);
        }
    }

    /// Records that one of the topic's `partition_count` partitions was read up to an end offset
    /// obtained after this node started.
    pub fn mark_loaded(&self, metadata_partition: i32, partition_count: i32) {
        self.loaded.send_if_modified(|loaded| {
            loaded.partition_count = partition_count;
            loaded.partitions.insert(metadata_partition)
        });
    }

    /// Records that all partitions are loaded, or that the topic does not exist.
    pub fn mark_all_loaded(&self) {
        self.loaded.send_if_modified(|loaded| !std::mem::replace(&mut loaded.all_loaded, true));
    }

    /// Records that the topic may have lost events that this catalog has applied. When this node
    /// leads an affected partition, it lists the segments again for the nodes that never read them.
    pub fn mark_events_lost(&self, is_affected: impl Fn(&PartitionId) -> bool) {
        for partition in self.partitions() {
            if is_affected(&partition) {
                *self.losses.write().entry(partition).or_default() += 1;
            }
        }
    }

    /// Returns the partitions that have lost events and were not repaired yet, for a snapshot.
    #[must_use]
    pub fn unrepaired_partitions(&self) -> BTreeSet<PartitionId> {
        self.losses.read().keys().cloned().collect()
    }

    /// Returns how often a partition has lost events, or `None` if there is nothing to repair.
    pub(crate) fn loss_count(&self, partition: &PartitionId) -> Option<u64> {
        self.losses.read().get(partition).copied()
    }

    /// Records a repair, unless more events were lost after `loss_count` was read.
    pub(crate) fn mark_repaired(&self, partition: &PartitionId, loss_count: u64) {
        let mut losses = self.losses.write();
        if losses.get(partition) == Some(&loss_count) {
            losses.remove(partition);
        }
    }

    /// Returns true once the segments of `partition` are known.
    #[must_use]
    pub fn is_loaded(&self, partition: &PartitionId) -> bool {
        self.loaded.borrow().has(partition)
    }

    /// Waits until [`Catalog::is_loaded`] returns true.
    pub async fn loaded(&self, partition: &PartitionId) {
        let mut changes = self.loaded.subscribe();
        // `self` owns the sender, so the channel cannot close.
        let _ = changes.wait_for(|loaded| loaded.has(partition)).await;
    }

    /// Returns the partitions that have segments in any state. A [`crate::Deleter`] cleans up the
    /// partitions of deleted topics.
    #[must_use]
    pub fn partitions(&self) -> Vec<PartitionId> {
        let indexes = self.indexes.read();
        indexes.iter().filter(|(_, index)| index.len() > 0).map(|(id, _)| id.clone()).collect()
    }

    /// Returns the number of segments in a partition, regardless of state.
    #[must_use]
    pub fn segment_count(&self, partition: &PartitionId) -> usize {
        self.with_index(partition, SegmentIndex::len)
    }

    /// Returns a partition's segments and their states, sorted by start offset.
    #[must_use]
    pub fn segments(&self, partition: &PartitionId) -> Vec<(RemoteSegment, SegmentState)> {
        self.with_index(partition, |index| {
            index
                .entries()
                .map(|entry| (RemoteSegment::clone(&entry.segment), entry.state))
                .collect()
        })
    }

    /// Returns events that rebuild this catalog from scratch, for a snapshot.
    #[must_use]
    pub fn events(&self) -> Vec<SegmentEvent> {
        let indexes = self.indexes.read();
        indexes.iter().flat_map(|(id, index)| super::replay::events_of(id, index)).collect()
    }

    /// Runs `work` on a partition's index. The caller may hold a log's lock, so `work` must not
    /// lock a log.
    pub(crate) fn with_index<T>(
        &self,
        partition: &PartitionId,
        work: impl FnOnce(&SegmentIndex) -> T,
    ) -> T {
        match self.indexes.read().get(partition) {
            Some(index) => work(index),
            None => work(&SegmentIndex::default()),
        }
    }
}
