//! The partitions assigned to a fetcher. Metadata updates modify the set, and the fetcher's task
//! reads it.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_ids::LeaderEpoch;
use ottla_wire::TopicIdPartition;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::partition::{FollowPosition, Partition};

/// A followed partition and the leader epoch in which it is followed.
#[derive(Clone, Debug)]
pub(super) struct FollowedPartition {
    pub partition: Arc<Partition>,
    pub leader_epoch: LeaderEpoch,
    /// When to fetch next. Reset when the leader epoch changes.
    next: NextFetch,
}

/// When to fetch a partition next.
#[derive(Clone, Copy, Debug)]
enum NextFetch {
    Now,
    At(Instant),
    /// Paused, because the leader's epoch is newer than the local metadata or the log is being
    /// rebuilt from remote storage.
    Paused,
}

/// A fetcher's partitions.
#[derive(Debug, Default)]
pub(super) struct FollowedPartitions {
    partitions: Mutex<BTreeMap<TopicIdPartition, FollowedPartition>>,
    changed: Notify,
}

/// The partitions that are ready to be fetched, with their positions.
#[derive(Debug, Default)]
pub(super) struct ReadyPartitions {
    pub partitions: BTreeMap<TopicIdPartition, (FollowedPartition, FollowPosition)>,
    /// The earliest time at which another partition becomes ready.
    pub next_at: Option<Instant>,
}

impl FollowedPartitions {
    /// Adds a partition or updates its leader epoch.
    pub(super) fn set(
        &self,
        id: TopicIdPartition,
        partition: &Arc<Partition>,
        leader_epoch: LeaderEpoch,
    ) {
        let mut partitions = self.partitions.lock();
        let is_same = |known: &FollowedPartition| {
            known.leader_epoch == leader_epoch && Arc::ptr_eq(&known.partition, partition)
        };
        if !partitions.get(&id).is_some_and(is_same) {
            let partition = Arc::clone(partition);
            partitions
                .insert(id, FollowedPartition { partition, leader_epoch, next: NextFetch::Now });
            self.changed.notify_one();
        }
    }

    pub(super) fn remove(&self, id: TopicIdPartition) {
        if self.partitions.lock().remove(&id).is_some() {
            self.changed.notify_one();
        }
    }

    pub(super) fn all(&self) -> Vec<FollowedPartition> {
        self.partitions.lock().values().cloned().collect()
    }

    pub(super) fn contains(&self, id: &TopicIdPartition) -> bool {
        self.partitions.lock().contains_key(id)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.partitions.lock().is_empty()
    }

    /// Waits until the set of partitions changes.
    pub(super) async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Delays the next fetch of a partition until `at`.
    pub(super) fn back_off(&self, id: TopicIdPartition, leader_epoch: LeaderEpoch, at: Instant) {
        self.set_next_fetch(id, leader_epoch, NextFetch::At(at));
    }

    /// Resumes fetching at `at`, after another task has finished with the partition.
    pub(super) fn resume(&self, id: TopicIdPartition, leader_epoch: LeaderEpoch, at: Instant) {
        self.back_off(id, leader_epoch, at);
        self.changed.notify_one();
    }

    /// Pauses a partition until its leader epoch changes or it is resumed.
    pub(super) fn wait_for_metadata(&self, id: TopicIdPartition, leader_epoch: LeaderEpoch) {
        self.set_next_fetch(id, leader_epoch, NextFetch::Paused);
    }

    fn set_next_fetch(&self, id: TopicIdPartition, leader_epoch: LeaderEpoch, next: NextFetch) {
        let mut partitions = self.partitions.lock();
        if let Some(known) = partitions.get_mut(&id)
            && known.leader_epoch == leader_epoch
        {
            known.next = next;
        }
    }

    /// Returns the partitions that are ready to be fetched at `now`.
    pub(super) fn ready(&self, now: Instant) -> ReadyPartitions {
        let mut ready = ReadyPartitions::default();
        for (id, followed) in self.partitions.lock().iter() {
            match followed.next {
                NextFetch::At(at) if at > now => {
                    ready.next_at = Some(ready.next_at.map_or(at, |next| next.min(at)));
                }
                NextFetch::Paused => {}
                NextFetch::Now | NextFetch::At(_) => {
                    if let Some(wait) = followed.partition.follower_throttle_delay() {
                        let at = now + wait;
                        ready.next_at = Some(ready.next_at.map_or(at, |next| next.min(at)));
                        continue;
                    }
                    // A partition without a position is about to be removed.
                    if let Some(position) =
                        followed.partition.follow_position(followed.leader_epoch)
                    {
                        ready.partitions.insert(*id, (followed.clone(), position));
                    }
                }
            }
        }
        ready
    }
}
