//! Runs one task for each tiered partition, and replaces it when the partition's role or settings
//! change.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use ottla_ids::LeaderEpoch;
use ottla_wire::TopicIdPartition;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, timeout};

use super::RemoteLogManager;
use super::tiering_task::{TieringProgress, TieringTask};
use crate::replica_manager::StoredSize;
use crate::{Partition, ReplicaManager};

/// Maximum time between reconciliations.
const RECONCILE_INTERVAL_MAX: Duration = Duration::from_secs(10);
/// Minimum time between reconciliations, because each one scans all partitions and changes come in
/// bursts.
const RECONCILE_INTERVAL_MIN: Duration = Duration::from_millis(50);

/// A replica's tiered storage work for one leader epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct TieringTaskSpec {
    pub leader_epoch: LeaderEpoch,
    pub is_leader: bool,
    /// False if tiering was disabled and the remote records must be deleted.
    pub is_tiered: bool,
}

/// The per-partition tasks.
#[derive(Debug, Default)]
pub(super) struct PartitionTasks {
    pub changed: Notify,
    pub tasks: Mutex<HashMap<TopicIdPartition, Task>>,
}

/// A partition's task, aborted on drop.
#[derive(Debug)]
pub(super) struct Task {
    pub partition: Weak<Partition>,
    pub task_spec: TieringTaskSpec,
    pub progress: Arc<Mutex<TieringProgress>>,
    round_requested: Arc<Notify>,
    handle: AbortHandle,
}

impl Drop for Task {
    fn drop(&mut self) {
        self.handle.abort();
    }
}

impl ReplicaManager {
    /// Makes this broker's tiered leaders copy and expire segments without waiting for their
    /// interval. Returns true once each has finished a round that started after `since`.
    #[must_use]
    pub fn request_tiering_round(&self, since: Instant) -> bool {
        let Some(remote) = self.cluster.remote.load_full() else { return true };
        let mut is_finished = true;
        for partition in self.all() {
            let Some(task_spec) = partition.tiering_task_spec().filter(|spec| spec.is_leader)
            else {
                continue;
            };
            let tasks = remote.partition_tasks.tasks.lock();
            match tasks.get(&partition.key()).filter(|task| task.task_spec == task_spec) {
                Some(task) if task.progress.lock().last_round > Some(since) => continue,
                Some(task) => task.round_requested.notify_one(),
                None => remote.request_reconcile(),
            }
            is_finished = false;
        }
        is_finished
    }
}

impl RemoteLogManager {
    /// Returns the size of a partition's remote segments as of its last round, or `None` if this
    /// broker has not measured them as the leader.
    pub(crate) fn segments_size(&self, partition: &Partition) -> Option<StoredSize> {
        self.partition_tasks.tasks.lock().get(&partition.key())?.progress.lock().stored
    }

    /// Reconciles the tasks periodically and after every change.
    pub(super) async fn supervise(self: Arc<Self>, replicas: Weak<ReplicaManager>) {
        loop {
            let Some(replicas) = replicas.upgrade() else { return };
            // Acting on stale settings could delete records that should be retained.
            if replicas.is_caught_up() {
                self.reconcile(&replicas.all());
                self.accounting.retain(&replicas.cluster.image());
            }
            drop(replicas);
            self.reads.expire();
            self.expire_read_failures();
            sleep(RECONCILE_INTERVAL_MIN).await;
            let _ = timeout(RECONCILE_INTERVAL_MAX, self.partition_tasks.changed.notified()).await;
        }
    }

    fn reconcile(self: &Arc<Self>, partitions: &[Arc<Partition>]) {
        let (stuck, available): (Vec<_>, Vec<_>) =
            partitions.iter().partition(|partition| partition.is_lock_stuck());
        let due: Vec<_> = (available.into_iter())
            .filter_map(|partition| {
                let task_spec = partition.tiering_task_spec()?;
                Some((partition, task_spec, partition.with_log(|log| log.highest_remote_offset())?))
            })
            .collect();
        let interval = self.config.load().interval;
        let mut tasks = self.partition_tasks.tasks.lock();
        let mut former = std::mem::take(&mut *tasks);
        // A slow disk must not delay the tasks of other partitions.
        for partition in stuck {
            tasks.extend(former.remove_entry(&partition.key()));
            self.request_reconcile();
        }
        for (partition, task_spec, highest_remote_offset) in due {
            let id = partition.key();
            let is_same = |task: &Task| {
                task.task_spec == task_spec && task.partition.as_ptr() == Arc::as_ptr(partition)
            };
            let task = former
                .remove(&id)
                .filter(is_same)
                .unwrap_or_else(|| self.begin(partition, task_spec));
            if let Some(time) = task.progress.lock().stalled(highest_remote_offset, interval) {
                tracing::warn!(
                    topic = %partition.topic(), partition = id.partition, seconds = time.as_secs(),
                    "a tiered partition is not making progress with remote storage, so its \
                     segments remain on disk; hint: check object storage, the copy quota and \
                     the topic __remote_log_metadata"
                );
            }
            tasks.insert(id, task);
        }
    }

    fn begin(self: &Arc<Self>, partition: &Arc<Partition>, task_spec: TieringTaskSpec) -> Task {
        let task = TieringTask::new(Arc::clone(self), partition, task_spec);
        let progress = Arc::clone(&task.progress);
        let round_requested = Arc::clone(&task.round_requested);
        let handle = self.spawn(task.run());
        Task { partition: Arc::downgrade(partition), task_spec, progress, round_requested, handle }
    }
}
