//! Keeps a task for each partition that this broker leads and the store has, and replaces it with every leader epoch.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use ottla_log_store::LeaderLog;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::task::AbortHandle;
use tokio::time::{Instant, sleep, timeout};

use super::LogStoreManager;
use super::jobs::{FENCED, LeaderJobs};
use super::leader::LeaderTask;
use super::progress::{Phase, Progress};
use crate::cluster::PartitionId;
use crate::partition::{LedLog, StoreDuty};
use crate::{Partition, ReplicaManager};

/// Longest time between two reviews.
const REVIEW_INTERVAL: Duration = Duration::from_secs(10);
/// Shortest time between two reviews: each looks at every partition, and changes come in crowds.
const REVIEW_PAUSE: Duration = Duration::from_millis(20);

/// The tasks of the partitions.
#[derive(Debug, Default)]
pub(super) struct Duties {
    pub changed: Notify,
    tasks: Mutex<HashMap<PartitionId, Task>>,
}

/// The task of one duty. It ends when this is dropped.
#[derive(Debug)]
struct Task {
    log: Arc<LedLog>,
    duty: StoreDuty,
    progress: Arc<Mutex<Progress>>,
    handle: AbortHandle,
    _jobs: Arc<LeaderJobs>,
}

impl Drop for Task {
    fn drop(&mut self) {
        self.handle.abort();
    }
}

impl Duties {
    /// The partitions that have a task, with its state.
    pub fn progress(&self) -> Vec<(Arc<Partition>, Progress)> {
        let of = |task: &Task| (Arc::clone(&task.log.partition), *task.progress.lock());
        self.tasks.lock().values().map(of).collect()
    }

    /// Has the partitions without a journal write a snapshot now, and waits for those that do not fail.
    pub async fn catch_up(&self) {
        let begun = Instant::now();
        let is_due = |(partition, progress): &(Arc<Partition>, Progress)| {
            progress.phase == Phase::Snapshots
                && progress.as_of < begun
                && !progress.is_failing
                && progress.lag(partition).is_some()
        };
        let has_no_journal = |task: &&Task| !task.duty.is_diskless;
        self.tasks
            .lock()
            .values()
            .filter(has_no_journal)
            .for_each(|task| task.log.wants_snapshot());
        while self.progress().iter().any(is_due) {
            sleep(REVIEW_PAUSE).await;
        }
    }

    /// Requests the snapshots that replace the remote segments of topics whose tiering has ended, and waits for those that
    /// do not fail. The next leader would drop the records that the last snapshot leaves to these segments.
    pub async fn replace_remote_segments(&self) {
        let is_due = |(partition, progress): &(Arc<Partition>, Progress)| {
            !progress.is_failing && partition.awaits_full_snapshot()
        };
        for (partition, _) in self.progress().into_iter().filter(is_due) {
            self.request_snapshot(&partition);
        }
        while self.progress().iter().any(is_due) {
            sleep(REVIEW_PAUSE).await;
        }
    }

    /// Makes the task of a partition write a snapshot without waiting for the interval.
    pub fn request_snapshot(&self, partition: &Partition) {
        if let Some(task) = self.tasks.lock().get(&(partition.topic_id(), partition.index())) {
            task.log.wants_snapshot();
        }
    }

    /// The number of partitions that have changed since their last snapshot, and have neither a journal nor another leader.
    pub fn count_behind(&self) -> usize {
        let is_behind = |(partition, progress): &(Arc<Partition>, Progress)| {
            matches!(progress.phase, Phase::Snapshots | Phase::Switching)
                && progress.lag(partition).is_some()
                && partition.store_duty().is_some()
        };
        self.progress().into_iter().filter(is_behind).count()
    }
}

impl LogStoreManager {
    /// Reviews the tasks after changes and by a timer.
    pub(super) async fn supervise(self: Arc<Self>, replicas: Weak<ReplicaManager>) {
        let mut warned_at = None;
        let fenced_job = self.remote.jobs.job(&FENCED);
        loop {
            let Some(replicas) = replicas.upgrade() else { return };
            self.review(&replicas);
            let fenced = replicas.all().into_iter().filter(|partition| partition.is_fenced());
            let error =
                "object storage has a leader with a higher epoch than this broker's metadata";
            fenced_job.finish_round(fenced.map(|partition| (partition.remote_id(), error)));
            drop(replicas);
            self.warn_of_stalls(&mut warned_at);
            sleep(REVIEW_PAUSE).await;
            let _ = timeout(REVIEW_INTERVAL, self.duties.changed.notified()).await;
        }
    }

    /// Begins and ends tasks as the partitions ask.
    pub(super) fn review(self: &Arc<Self>, replicas: &ReplicaManager) {
        // Under the lock, so that a review never undoes a later one.
        let mut tasks = self.duties.tasks.lock();
        // A leadership of an earlier day must not fence today's leader.
        if !replicas.is_caught_up() || *self.is_ending.borrow() {
            return;
        }
        let mut former = std::mem::take(&mut *tasks);
        let mut due = Vec::new();
        for partition in replicas.all() {
            let Some(duty) = partition.store_duty() else { continue };
            let id = (partition.topic_id(), partition.index());
            let is_same =
                |task: &Task| task.duty == duty && Arc::ptr_eq(&task.log.partition, &partition);
            match former.remove(&id).filter(is_same) {
                Some(task) => drop(tasks.insert(id, task)),
                None => due.push((id, partition, duty)),
            }
        }
        drop(former);
        // Read after the duties: it is not older than the metadata that has brought them.
        let metadata_offset = replicas.cluster.image().provenance.offset;
        // All are known before the first one runs, so that take-overs from one journal share their fence.
        let new: Vec<_> = (due.iter())
            .map(|(id, partition, duty)| {
                let is_failover = duty.is_diskless && replicas.cluster.failovers.contains(*id);
                LeaderTask::new(self, partition, *duty, metadata_offset, is_failover)
            })
            .collect();
        for ((id, _, duty), task) in due.into_iter().zip(new) {
            let (log, progress) = (task.log(), task.progress());
            let jobs = task.jobs();
            let handle = self.remote.spawn(task.run(self.is_ending.subscribe()));
            tasks.insert(id, Task { log, duty, progress, handle, _jobs: jobs });
        }
    }
}
