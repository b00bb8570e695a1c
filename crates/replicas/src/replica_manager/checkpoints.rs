//! Decides when a log directory writes its checkpoints, and reports failures. The offsets belong to
//! the [`ottla_log::LogDirectory`].
//!
//! Periodic checkpoints begin once the broker has caught up with the metadata. Until then, the
//! entries of missing logs are evidence of lost replicas, and the logs' settings may be outdated.

use std::sync::Arc;

use ottla_log::Checkpoint;
use ottla_world::worker;

use super::ReplicaManager;
use crate::partition::Partition;

impl ReplicaManager {
    /// Writes a directory's `replication-offset-checkpoint`. Returns true if it is durable.
    pub fn checkpoint_high_watermarks_in(&self, directory: usize) -> bool {
        self.is_caught_up() && self.write_checkpoint(Checkpoint::HighWatermarks, directory)
    }

    /// Writes a directory's `recovery-point-offset-checkpoint`. Returns true if it is durable.
    pub fn checkpoint_recovery_points_in(&self, directory: usize) -> bool {
        self.is_caught_up() && self.write_checkpoint(Checkpoint::RecoveryPoints, directory)
    }

    /// Writes a directory's `log-start-offset-checkpoint`. Returns true if it is durable.
    pub fn checkpoint_log_starts_in(&self, directory: usize) -> bool {
        self.is_caught_up() && self.write_checkpoint(Checkpoint::LogStarts, directory)
    }

    /// Like [`ReplicaManager::checkpoint_log_starts_in`] for a partition's directory, without blocking.
    /// Also returns false if the partition is replaced while its disk hangs.
    pub async fn checkpoint_log_start_of(self: &Arc<Self>, partition: &Partition) -> bool {
        let replicas = Arc::clone(self);
        let directory = partition.directory();
        let writing = worker::spawn_blocking(move || replicas.checkpoint_log_starts_in(directory));
        matches!(partition.unless_replaced(writing).await, Ok(Ok(true)))
    }

    /// Writes every directory's `log-start-offset-checkpoint`. Returns the directories where it was
    /// not written.
    #[cfg(test)]
    pub fn checkpoint_log_starts(&self) -> Vec<usize> {
        self.directory_indexes()
            .filter(|directory| !self.checkpoint_log_starts_in(*directory))
            .collect()
    }

    /// Waits until a follower advances its log start offset. The leader learns of it, and can
    /// complete DeleteRecords, only after the next [`ReplicaManager::checkpoint_log_starts_in`].
    pub async fn log_start_raised(&self) {
        self.cluster.log_start_raised().await;
    }

    /// Returns true if the checkpoint is durable.
    pub(super) fn write_checkpoint(&self, kind: Checkpoint, directory: usize) -> bool {
        let log_directory = &self.directories[directory].log_directory;
        let path = log_directory.path().display();
        let contents = match kind {
            Checkpoint::HighWatermarks => "high watermarks",
            Checkpoint::RecoveryPoints => "recovery points",
            Checkpoint::LogStarts => "log start offsets",
        };
        let subject = format!("{contents} in {path}");
        if self.states.is_offline(directory) {
            // An offline directory is reported separately and is not retried.
            self.jobs.checkpoint.succeeded(subject);
            return false;
        }
        let written = if kind == Checkpoint::LogStarts {
            log_directory.write_log_starts().map(|changed| {
                for partition in changed.iter().filter_map(|name| self.online(name)) {
                    partition.on_log_start_checkpointed();
                }
            })
        } else {
            log_directory.write_checkpoint(kind)
        };
        self.jobs.checkpoint.report(subject, &written);
        if let Err(error) = &written {
            tracing::error!(%path, %error, "cannot write a checkpoint");
            self.states.report(directory, error);
        }
        written.is_ok()
    }
}

#[cfg(test)]
impl ReplicaManager {
    pub(crate) fn checkpoint_high_watermarks(&self) {
        for directory in self.directory_indexes() {
            self.checkpoint_high_watermarks_in(directory);
        }
    }

    pub(crate) fn checkpoint_recovery_points(&self) {
        for directory in self.directory_indexes() {
            self.checkpoint_recovery_points_in(directory);
        }
    }
}
