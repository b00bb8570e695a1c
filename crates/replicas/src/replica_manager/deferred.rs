//! The metadata updates that had to skip a partition, because its lock stayed held or its directory
//! was stalled.
//!
//! Such a partition later gets the state of the latest image, like a broker that receives several
//! changes at once. Until then, producers wait, or are sent away if another broker now leads.
//!
//! A replica that was removed stops serving at once, and its log is deleted later. No log with the
//! same name is created in between.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_metadata::MetadataImage;
use ottla_wire::{TopicIdPartition, TopicPartition, Uuid};
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::{ReplicaManager, ReplicaState};
use crate::partition::Partition;

/// How long a deletion waits for one step of the partition's move before it is deferred.
const MOVE_STEP_WAIT: Duration = Duration::from_millis(10);

/// The deferred work. Bounded by the number of logs.
#[derive(Debug, Default)]
pub(super) struct Deferred {
    updates: Mutex<BTreeSet<TopicIdPartition>>,
    deletions: Mutex<BTreeMap<TopicPartition, Arc<Partition>>>,
    added: Notify,
}

impl ReplicaManager {
    /// Lets metadata updates skip partitions. The caller must then call
    /// [`ReplicaManager::apply_deferred`] whenever [`ReplicaManager::wait_for_deferred`] returns.
    pub fn start_deferring(&self) {
        self.cluster.defers_updates.store(true, Ordering::Release);
    }

    /// Completes the deferred work, however long that takes, and defers no more.
    pub fn stop_deferring(&self, now_ms: i64) {
        self.cluster.defers_updates.store(false, Ordering::Release);
        self.apply_deferred(now_ms);
    }

    /// Waits until there is deferred work.
    pub async fn wait_for_deferred(&self) {
        while !self.has_deferred() {
            self.deferred.added.notified().await;
        }
    }

    fn has_deferred(&self) -> bool {
        !self.deferred.updates.lock().is_empty() || !self.deferred.deletions.lock().is_empty()
    }

    /// Retries the deferred work. Returns true if any of it was done.
    pub fn apply_deferred(&self, now_ms: i64) -> bool {
        let has_deleted = self.retry_deletions(now_ms);
        if has_deleted {
            self.create_missing(now_ms);
        }
        self.retry_updates() || has_deleted
    }

    fn retry_deletions(&self, now_ms: i64) -> bool {
        let _state_change_guard = self.state_change_lock.lock();
        let mut partitions: Vec<_> = self.deferred.deletions.lock().values().cloned().collect();
        partitions.retain(|partition| !self.delays_deletion(partition));
        for partition in &partitions {
            self.delete(partition, now_ms);
            self.deferred.deletions.lock().remove(&partition.name());
        }
        !partitions.is_empty()
    }

    fn retry_updates(&self) -> bool {
        let _state_change_guard = self.state_change_lock.lock();
        let image = Arc::clone(&self.cluster.image());
        let keys = std::mem::take(&mut *self.deferred.updates.lock());
        let mut has_updated = false;
        for key in keys {
            let replica = self.topic_by_id(key.topic_id).map(|topic| topic.replica(key.partition));
            let Some(ReplicaState::Online(partition)) = replica else { continue };
            if partition.begin_update().is_none() {
                self.deferred.updates.lock().insert(key);
                continue;
            }
            self.update(&partition, &image);
            has_updated = true;
        }
        if has_updated {
            self.cluster.handovers.announce(self.cluster.now());
            self.reconcile_remote_tasks();
        }
        has_updated
    }

    fn update(&self, partition: &Arc<Partition>, image: &MetadataImage) {
        let topic = partition.topic();
        self.configure_partitions(topic, std::slice::from_ref(partition), image);
        if let Some(known) = image.partition(partition.topic_id(), partition.index()) {
            let snapshots = self.settings.snapshot_settings(image, topic, self.cluster.has_store());
            self.assign(&ReplicaState::Online(Arc::clone(partition)), image, known, snapshots);
        }
        let updates = self.deferred.updates.lock();
        if !updates.contains(&partition.key()) {
            partition.set_outdated(false);
            // An ISR change may have been skipped too.
            self.cluster.propose(partition.key());
        }
    }

    pub(super) fn defer_update(&self, partition: &Partition) {
        let mut updates = self.deferred.updates.lock();
        updates.insert(partition.key());
        partition.set_outdated(true);
        self.deferred.added.notify_one();
    }

    /// Deletes a partition that requests can no longer find, as soon as its disk allows.
    pub(super) fn delete_or_defer(&self, partition: Arc<Partition>, now_ms: i64) {
        if !self.delays_deletion(&partition) {
            self.delete(&partition, now_ms);
            // Producers may be waiting for an update that will never be applied.
            return partition.set_outdated(false);
        }
        partition.set_stalled(true);
        if let Some(fetchers) = self.fetchers.get() {
            fetchers.unfollow(&partition);
        }
        self.deferred.deletions.lock().insert(partition.name(), partition);
        self.deferred.added.notify_one();
    }

    /// Stops the partition's compaction, and returns true if deleting the log would have to wait.
    fn delays_deletion(&self, partition: &Partition) -> bool {
        let is_cleaning = !partition.cancel_cleaning();
        self.cluster.defers_updates.load(Ordering::Acquire)
            && (is_cleaning
                || self.states.is_stalled(partition.directory())
                || partition.future_directory().is_some_and(|to| self.states.is_stalled(to))
                || partition.is_move_blocked_for(MOVE_STEP_WAIT)
                || partition.is_lock_stuck())
    }

    /// Leaves a new log to [`ReplicaManager::create_missing`] if its directory is stalled, or if a
    /// log with its name has yet to be deleted. Returns false if the log can be created now.
    pub(super) fn postpone_creation(
        &self,
        name: &TopicPartition,
        topic_id: Uuid,
        candidates: &[usize],
    ) -> bool {
        let undeleted = self.deferred.deletions.lock().get(name).cloned();
        let directory = undeleted.as_ref().map(|old| old.directory());
        let directory = directory.or(candidates.first().copied());
        let is_stalled = directory.is_some_and(|directory| self.states.is_stalled(directory));
        if undeleted.is_none() && !is_stalled {
            return false;
        }
        let is_retry = !self.missing.lock().insert(name.clone());
        self.jobs.creation.failed(name, "its log directory does not respond");
        // The destination of a move receives no writes, so it can hang without being stalled.
        let has_hung_move =
            is_retry && undeleted.is_some_and(|old| old.is_move_blocked_for(MOVE_STEP_WAIT));
        if let Some(directory) = directory.filter(|_| is_stalled || has_hung_move) {
            let replica = TopicIdPartition::new(topic_id, name.partition);
            self.report_stalled_creation(replica, directory, is_retry);
        }
        true
    }
}
