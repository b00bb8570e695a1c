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
use tokio::time::{sleep, timeout};

use super::RemoteLogManager;
use super::rounds::{Progress, Rounds};
use crate::{Partition, ReplicaManager};

/// Maximum time between reconciliations.
const REVIEW_INTERVAL: Duration = Duration::from_secs(10);
/// Minimum time between reconciliations, because each one scans all partitions and changes come in
/// bursts.
const REVIEW_PAUSE: Duration = Duration::from_millis(50);

/// A replica's tiered storage work for one leader epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Duty {
    pub leader_epoch: LeaderEpoch,
    pub is_leader: bool,
    /// False if tiering was disabled and the remote records must be deleted.
    pub is_tiered: bool,
}

/// The per-partition tasks.
#[derive(Debug, Default)]
pub(super) struct Duties {
    pub changed: Notify,
    pub tasks: Mutex<HashMap<TopicIdPartition, Task>>,
}

/// One partition's task, which is aborted on drop.
#[derive(Debug)]
pub(super) struct Task {
    pub partition: Weak<Partition>,
    pub duty: Duty,
    pub progress: Arc<Mutex<Progress>>,
    handle: AbortHandle,
}

impl Drop for Task {
    fn drop(&mut self) {
        self.handle.abort();
    }
}

impl RemoteLogManager {
    /// Reconciles the tasks periodically and after every change.
    pub(super) async fn supervise(self: Arc<Self>, replicas: Weak<ReplicaManager>) {
        loop {
            let Some(replicas) = replicas.upgrade() else { return };
            // Acting on stale settings could delete records that should be retained.
            if replicas.is_caught_up() {
                self.review(&replicas.all());
                self.accounts.retain(&replicas.cluster.image());
            }
            drop(replicas);
            self.reads.expire();
            self.expire_read_failures();
            sleep(REVIEW_PAUSE).await;
            let _ = timeout(REVIEW_INTERVAL, self.duties.changed.notified()).await;
        }
    }

    fn review(self: &Arc<Self>, partitions: &[Arc<Partition>]) {
        let due: Vec<_> = (partitions.iter())
            .filter_map(|partition| {
                let duty = partition.remote_duty()?;
                Some((partition, duty, partition.with_log(|log| log.highest_remote_offset())?))
            })
            .collect();
        let interval = self.config.load().interval;
        let mut tasks = self.duties.tasks.lock();
        let mut former = std::mem::take(&mut *tasks);
        for (partition, duty, highest_remote_offset) in due {
            let id = partition.key();
            let is_same = |task: &Task| {
                task.duty == duty && task.partition.as_ptr() == Arc::as_ptr(partition)
            };
            let task =
                former.remove(&id).filter(is_same).unwrap_or_else(|| self.begin(partition, duty));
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

    fn begin(self: &Arc<Self>, partition: &Arc<Partition>, duty: Duty) -> Task {
        let rounds = Rounds::new(Arc::clone(self), partition, duty);
        let progress = Arc::clone(&rounds.progress);
        let handle = self.spawn(rounds.run());
        Task { partition: Arc::downgrade(partition), duty, progress, handle }
    }
}
