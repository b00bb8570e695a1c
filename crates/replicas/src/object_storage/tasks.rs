//! Runs a task for each partition led by this broker that uses snapshots or the journal. The task
//! is replaced in every leader epoch.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use ottla_diskless::LeaderLog;
use ottla_wire::TopicIdPartition;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, timeout};

use super::LogStoreManager;
use super::jobs::{FENCED, LeaderJobs};
use super::leader::LeaderTask;
use super::progress::{StoragePhase, StorageTaskProgress};
use crate::partition::{LeaderLogHandle, StorageTaskSpec};
use crate::replica_manager::StoredSize;
use crate::{Partition, ReplicaManager};

/// Maximum time between reconciliations.
const RECONCILE_INTERVAL_MAX: Duration = Duration::from_secs(10);
/// Minimum time between reconciliations, because each one scans all partitions and changes come in
/// bursts.
const RECONCILE_INTERVAL_MIN: Duration = Duration::from_millis(20);

/// The per-partition tasks.
#[derive(Debug, Default)]
pub(super) struct PartitionTasks {
    pub changed: Notify,
    tasks: Mutex<HashMap<TopicIdPartition, Task>>,
}

/// A partition's task, aborted on drop.
#[derive(Debug)]
struct Task {
    log: Arc<LeaderLogHandle>,
    task_spec: StorageTaskSpec,
    progress: Arc<Mutex<StorageTaskProgress>>,
    handle: AbortHandle,
    _jobs: Arc<LeaderJobs>,
}

impl Drop for Task {
    fn drop(&mut self) {
        self.handle.abort();
    }
}

impl LogStoreManager {
    /// Returns the size of a partition's latest snapshot, or `None` if this broker has not written
    /// one as the leader.
    pub(crate) fn snapshot_size(&self, partition: &Partition) -> Option<StoredSize> {
        self.partition_tasks.tasks.lock().get(&partition.key())?.progress.lock().stored
    }
}

impl PartitionTasks {
    /// Returns each partition that has a task, with the task's progress.
    pub fn progress(&self) -> Vec<(Arc<Partition>, StorageTaskProgress)> {
        let task_progress = |task: &Task| (Arc::clone(&task.log.partition), *task.progress.lock());
        self.tasks.lock().values().map(task_progress).collect()
    }

    /// Requests an immediate snapshot of every non-diskless partition, and waits until each has
    /// succeeded or failed.
    pub async fn catch_up(&self) {
        let started_at = Instant::now();
        let is_due = |(partition, progress): &(Arc<Partition>, StorageTaskProgress)| {
            progress.phase == StoragePhase::Snapshots
                && progress.as_of < started_at
                && !progress.is_failing
                && progress.lag(partition).is_some()
        };
        let has_no_journal = |task: &&Task| !task.task_spec.is_diskless;
        self.tasks
            .lock()
            .values()
            .filter(has_no_journal)
            .for_each(|task| task.log.request_snapshot());
        while self.progress().iter().any(is_due) {
            sleep(RECONCILE_INTERVAL_MIN).await;
        }
    }

    /// For topics whose tiering was disabled, requests snapshots to replace the remote segments,
    /// and waits until each has succeeded or failed. The previous snapshot still points to those
    /// segments, so without a new one, the next leader would have to download and upload their
    /// records before it serves.
    pub async fn replace_remote_segments(&self) {
        let is_due = |(partition, progress): &(Arc<Partition>, StorageTaskProgress)| {
            !progress.is_failing && partition.awaits_full_snapshot()
        };
        for (partition, _) in self.progress().into_iter().filter(is_due) {
            self.request_snapshot(&partition);
        }
        while self.progress().iter().any(is_due) {
            sleep(RECONCILE_INTERVAL_MIN).await;
        }
    }

    /// Makes a partition's task write a snapshot without waiting for the interval.
    pub fn request_snapshot(&self, partition: &Partition) {
        if let Some(task) = self.tasks.lock().get(&partition.key()) {
            task.log.request_snapshot();
        }
    }

    /// Counts the partitions that have changed since their last snapshot and have neither a journal
    /// nor a new leader.
    pub fn count_outdated_snapshots(&self) -> usize {
        let is_outdated = |(partition, progress): &(Arc<Partition>, StorageTaskProgress)| {
            matches!(progress.phase, StoragePhase::Snapshots | StoragePhase::Switching)
                && progress.lag(partition).is_some()
                && partition.storage_task_spec().is_some()
        };
        self.progress().into_iter().filter(is_outdated).count()
    }
}

impl LogStoreManager {
    /// Reconciles the tasks periodically and after every change.
    pub(super) async fn supervise(self: Arc<Self>, replicas: Weak<ReplicaManager>) {
        let mut warned_at = None;
        let fenced_job = self.remote.jobs.job(&FENCED);
        loop {
            let Some(replicas) = replicas.upgrade() else { return };
            self.reconcile(&replicas);
            let fenced = replicas.all().into_iter().filter(|partition| {
                partition.is_serving_blocked()
                    && !partition.is_lock_stuck()
                    && partition.is_fenced()
            });
            let error =
                "object storage has a leader with a higher epoch than this broker's metadata";
            fenced_job.finish_round(fenced.map(|partition| (partition.remote_id(), error)));
            drop(replicas);
            self.warn_of_stalls(&mut warned_at);
            sleep(RECONCILE_INTERVAL_MIN).await;
            let _ = timeout(RECONCILE_INTERVAL_MAX, self.partition_tasks.changed.notified()).await;
        }
    }

    /// Starts and stops tasks to match the partitions' roles and settings.
    pub(super) fn reconcile(self: &Arc<Self>, replicas: &ReplicaManager) {
        // Hold the lock throughout, so that an older reconciliation never undoes a newer one.
        let mut tasks = self.partition_tasks.tasks.lock();
        // Acting on stale metadata could fence the current leader.
        if !replicas.is_caught_up() || *self.is_shutting_down.borrow() {
            return;
        }
        let mut former = std::mem::take(&mut *tasks);
        let mut due = Vec::new();
        for partition in replicas.all() {
            let id = partition.key();
            // A slow disk must not delay the failover of other partitions.
            if partition.is_lock_stuck() {
                tasks.extend(former.remove_entry(&id));
                self.request_reconcile();
                continue;
            }
            let Some(task_spec) = partition.storage_task_spec() else { continue };
            let is_same = |task: &Task| {
                task.task_spec == task_spec && Arc::ptr_eq(&task.log.partition, &partition)
            };
            match former.remove(&id).filter(is_same) {
                Some(task) => drop(tasks.insert(id, task)),
                None => due.push((id, partition, task_spec)),
            }
        }
        drop(former);
        // Read this after determining which tasks to run, so that it is at least as recent as the
        // metadata used for that decision.
        let metadata_offset = replicas.cluster.image().provenance.offset;
        // Create all tasks before starting any, so that failovers from the same journal share one
        // fence.
        let new: Vec<_> = (due.iter())
            .map(|(id, partition, task_spec)| {
                let is_failover = task_spec.is_diskless && replicas.cluster.failovers.contains(*id);
                LeaderTask::new(self, partition, *task_spec, metadata_offset, is_failover)
            })
            .collect();
        for ((id, _, task_spec), task) in due.into_iter().zip(new) {
            let log = task.log();
            let progress = task.progress();
            let jobs = task.jobs();
            let handle = self.remote.spawn(task.run(self.is_shutting_down.subscribe()));
            tasks.insert(id, Task { log, task_spec, progress, handle, _jobs: jobs });
        }
    }
}
