//! The partitions of one fetcher: given by the metadata, read by the fetcher's task.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::cluster::PartitionId;
use crate::partition::{FollowPosition, Partition};

/// A partition that is fetched, with the leader epoch in which that is right.
#[derive(Clone, Debug)]
pub(super) struct FollowedPartition {
    pub partition: Arc<Partition>,
    pub leader_epoch: i32,
    /// After a failure: the time of the next attempt, `None` once the metadata names another epoch.
    next: Next,
}

/// The next fetch of a partition.
#[derive(Clone, Copy, Debug)]
enum Next {
    Now,
    At(Instant),
    /// The leader has a newer epoch than the metadata here, or the log begins anew from remote storage.
    WithMetadata,
}

/// Partitions of one fetcher.
#[derive(Debug, Default)]
pub(super) struct Followed {
    partitions: Mutex<BTreeMap<PartitionId, FollowedPartition>>,
    changed: Notify,
}

/// The partitions that are to be fetched now, with their positions.
#[derive(Debug, Default)]
pub(super) struct Ready {
    pub partitions: BTreeMap<PartitionId, (FollowedPartition, FollowPosition)>,
    /// The time at which the next one is ready.
    pub next_at: Option<Instant>,
}

impl Followed {
    /// Adds a partition, or its new leader epoch.
    pub(super) fn set(&self, id: PartitionId, partition: &Arc<Partition>, leader_epoch: i32) {
        let mut partitions = self.partitions.lock();
        let is_same = |known: &FollowedPartition| {
            known.leader_epoch == leader_epoch && Arc::ptr_eq(&known.partition, partition)
        };
        if !partitions.get(&id).is_some_and(is_same) {
            let partition = Arc::clone(partition);
            partitions.insert(id, FollowedPartition { partition, leader_epoch, next: Next::Now });
            self.changed.notify_one();
        }
    }

    pub(super) fn remove(&self, id: PartitionId) {
        if self.partitions.lock().remove(&id).is_some() {
            self.changed.notify_one();
        }
    }

    pub(super) fn all(&self) -> Vec<FollowedPartition> {
        self.partitions.lock().values().cloned().collect()
    }

    pub(super) fn contains(&self, id: &PartitionId) -> bool {
        self.partitions.lock().contains_key(id)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.partitions.lock().is_empty()
    }

    /// Waits until the metadata has changed the partitions.
    pub(super) async fn changed(&self) {
        self.changed.notified().await;
    }

    /// Puts the next fetch of a partition off until `at`.
    pub(super) fn back_off(&self, id: PartitionId, leader_epoch: i32, at: Instant) {
        self.put_off(id, leader_epoch, Next::At(at));
    }

    /// Fetches a partition from `at` on that another task has worked on.
    pub(super) fn resume(&self, id: PartitionId, leader_epoch: i32, at: Instant) {
        self.back_off(id, leader_epoch, at);
        self.changed.notify_one();
    }

    /// Fetches a partition again only in another leader epoch, or once it is resumed.
    pub(super) fn wait_for_metadata(&self, id: PartitionId, leader_epoch: i32) {
        self.put_off(id, leader_epoch, Next::WithMetadata);
    }

    fn put_off(&self, id: PartitionId, leader_epoch: i32, next: Next) {
        let mut partitions = self.partitions.lock();
        if let Some(known) = partitions.get_mut(&id)
            && known.leader_epoch == leader_epoch
        {
            known.next = next;
        }
    }

    /// The partitions that are to be fetched at `now`.
    pub(super) fn ready(&self, now: Instant) -> Ready {
        let mut ready = Ready::default();
        for (id, followed) in self.partitions.lock().iter() {
            match followed.next {
                Next::At(at) if at > now => {
                    ready.next_at = Some(ready.next_at.map_or(at, |next| next.min(at)));
                }
                Next::WithMetadata => {}
                Next::Now | Next::At(_) => {
                    if let Some(wait) = followed.partition.wait_to_follow() {
                        let at = now + wait;
                        ready.next_at = Some(ready.next_at.map_or(at, |next| next.min(at)));
                        continue;
                    }
                    // Without a position the partition is about to leave.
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
