//! The remote segments of all partitions, in a node's memory.
use std::collections::{BTreeMap, BTreeSet};

use parking_lot::RwLock;
use tokio::sync::watch;

use super::{Event, PartitionId, RemoteSegment, SegmentIndex, SegmentState};

/// Leader epoch in the events that delete the segments of a deleted topic: no leader comes after it.
pub(crate) const LAST_EPOCH: i32 = i32::MAX;

/// The state of `__remote_log_metadata`. One follower of all its partitions feeds it; rounds and reads share it.
#[derive(Debug, Default)]
pub struct Catalogue {
    indexes: RwLock<BTreeMap<PartitionId, SegmentIndex>>,
    loaded: watch::Sender<Loaded>,
}

/// Partitions of the topic that were read to their end once.
#[derive(Debug, Default)]
struct Loaded {
    are_all: bool,
    partition_count: i32,
    partitions: BTreeSet<i32>,
}

impl Loaded {
    fn has(&self, partition: &PartitionId) -> bool {
        self.are_all
            || (self.partition_count > 0
                && self.partitions.contains(&partition.metadata_partition(self.partition_count)))
    }
}

impl Catalogue {
    /// An empty catalogue of which nothing is loaded.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Applies the next committed event of a partition of the topic, each once. One that breaks the rules of states is
    /// ignored, by every node alike.
    pub fn apply(&self, event: &Event) {
        let mut indexes = self.indexes.write();
        let index = indexes.entry(event.partition.clone()).or_default();
        if let Err(reason) = index.apply(event) {
            tracing::debug!(partition = %event.partition, change = ?event.change, reason, "event of a remote segment ignored");
        }
        if index.len() == 0 && index.leader_epoch() == LAST_EPOCH {
            indexes.remove(&event.partition);
        }
    }

    /// Notes that one of the topic's `partition_count` partitions was read to the end that it had after this node's
    /// start.
    pub fn mark_loaded(&self, metadata_partition: i32, partition_count: i32) {
        self.loaded.send_if_modified(|loaded| {
            loaded.partition_count = partition_count;
            loaded.partitions.insert(metadata_partition)
        });
    }

    /// Notes that all partitions were, or that the topic does not exist.
    pub fn mark_all_loaded(&self) {
        self.loaded.send_if_modified(|loaded| !std::mem::replace(&mut loaded.are_all, true));
    }

    /// True once the segments of `partition` are known.
    #[must_use]
    pub fn is_loaded(&self, partition: &PartitionId) -> bool {
        self.loaded.borrow().has(partition)
    }

    /// Waits until [`Catalogue::is_loaded`] holds.
    pub async fn loaded(&self, partition: &PartitionId) {
        let mut changes = self.loaded.subscribe();
        // The sender is a part of `self`, so it is not dropped meanwhile.
        let _ = changes.wait_for(|loaded| loaded.has(partition)).await;
    }

    /// The partitions that have segments in any state. Those of a deleted topic are the work of a [`crate::Deleter`].
    #[must_use]
    pub fn partitions(&self) -> Vec<PartitionId> {
        let indexes = self.indexes.read();
        indexes.iter().filter(|(_, index)| index.len() > 0).map(|(id, _)| id.clone()).collect()
    }

    /// Number of the segments of a partition, in any state.
    #[must_use]
    pub fn segment_count(&self, partition: &PartitionId) -> usize {
        self.with_index(partition, SegmentIndex::len)
    }

    /// The segments of a partition with their states, by start offset.
    #[must_use]
    pub fn segments(&self, partition: &PartitionId) -> Vec<(RemoteSegment, SegmentState)> {
        self.with_index(partition, |index| {
            index
                .entries()
                .map(|entry| (RemoteSegment::clone(&entry.segment), entry.state))
                .collect()
        })
    }

    /// Events that leave an empty catalogue as this one is, for a snapshot.
    #[must_use]
    pub fn events(&self) -> Vec<Event> {
        let indexes = self.indexes.read();
        indexes.iter().flat_map(|(id, index)| super::replay::events_of(id, index)).collect()
    }

    /// Runs `work` on an index. It may run under the lock of a log, and must not take one.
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
