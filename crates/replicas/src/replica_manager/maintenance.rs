//! Periodic maintenance: retention, flushes and the removal of files.
//!
//! Each log directory has a worker that calls the functions ending in `_in`, which wait for no other
//! directory's disk or partitions. The frequent ones visit only the logs that have asked for them.

use std::ops::Range;
use std::path::Path;
use std::sync::Arc;

use ottla_log::{Error, PendingWork, parse_directory_name};

use super::ReplicaManager;
use super::deletion::DeletedLog;
use crate::partition::Partition;

/// Backoff before retrying the removal of a deleted log.
const REMOVAL_RETRY_MS: i64 = 60_000;

impl ReplicaManager {
    /// Returns the indexes of the log directories that were opened at startup.
    #[must_use]
    pub fn directory_indexes(&self) -> Range<usize> {
        0..self.directories.len()
    }

    /// Applies retention in every directory.
    pub fn run_retention(&self, now_ms: i64) {
        self.directory_indexes().for_each(|directory| self.run_retention_in(directory, now_ms));
    }

    /// Deletes segments that exceed their retention limits. The files are removed after a delay.
    pub fn run_retention_in(&self, directory: usize, now_ms: i64) {
        for partition in self.partitions_in(directory) {
            self.jobs.retention.report(partition.name(), &apply_retention(&partition, now_ms));
        }
        self.jobs.retention.retain(|name| {
            parse_directory_name(name).is_some_and(|name| self.online(&name).is_some())
        });
    }

    /// Applies retention to a log whose last check had to wait for a compaction. Otherwise, a log
    /// that is compacted continuously would never lose a segment.
    pub(crate) fn run_deferred_retention(&self, partition: &Partition, now_ms: i64) {
        if partition.with_log(|log| log.is_retention_deferred()) == Some(true) {
            self.jobs.retention.report(partition.name(), &apply_retention(partition, now_ms));
        }
    }

    /// Rolls the active segments that are older than `segment.ms` without waiting for an append, and
    /// flushes the logs, because the cleaner skips unflushed records.
    pub fn roll_old_segments(&self, now_ms: i64) {
        for partition in self.all() {
            if let Err(error) = partition.roll_if_due_and_flush(now_ms) {
                let topic = partition.topic();
                let index = partition.index();
                tracing::error!(%topic, partition = index, %error, "cannot roll a segment");
                partition.report(&error);
            }
        }
    }

    /// Expires producers in every directory.
    pub fn expire_producers(&self, now_ms: i64) {
        self.directory_indexes().for_each(|directory| self.expire_producers_in(directory, now_ms));
    }

    /// Expires producers that have been idle for `producer.id.expiration.ms`.
    pub fn expire_producers_in(&self, directory: usize, now_ms: i64) {
        for partition in self.partitions_in(directory) {
            let _ = partition.with_log(|log| log.expire_producers(now_ms));
        }
    }

    /// Removes deleted files in every directory.
    pub fn remove_deleted(&self, now_ms: i64) {
        self.directory_indexes().for_each(|directory| self.remove_deleted_in(directory, now_ms));
    }

    /// Removes the files that were deleted `file.delete.delay.ms` ago.
    pub fn remove_deleted_in(&self, directory: usize, now_ms: i64) {
        for partition in self.partitions_waiting_for(PendingWork::FileRemoval, directory) {
            if let Err(error) = partition.remove_deleted_files(now_ms) {
                let topic = partition.topic();
                let index = partition.index();
                tracing::error!(%topic, partition = index, %error, "cannot remove deleted files, will retry");
                self.jobs.deletion.failed(partition.name(), &error);
                partition.report(&error);
            } else {
                self.jobs.deletion.succeeded(partition.name());
            }
        }
        self.forget_removed_damage(directory);
        self.complete_departures(directory);
        let is_due =
            |deleted: &mut DeletedLog| deleted.directory == directory && deleted.due_ms <= now_ms;
        let due: Vec<DeletedLog> = self.deleted.lock().extract_if(.., is_due).collect();
        for DeletedLog { path, .. } in due {
            let Err(error) = self.directories[directory].log_directory.remove(&path) else {
                self.jobs.deletion.succeeded(path.display());
                continue;
            };
            tracing::error!(%error, "cannot remove the files of a deleted log");
            self.jobs.deletion.failed(path.display(), &error);
            self.states.report(directory, &error);
            if !self.states.is_offline(directory) {
                self.remove_at(now_ms.saturating_add(REMOVAL_RETRY_MS), directory, path);
            }
        }
    }

    /// Clears the status of damaged files that no longer exist.
    fn forget_removed_damage(&self, directory: usize) {
        // All jobs share the monitor's lock, which must not wait for a disk.
        let mut paths = Vec::new();
        self.jobs.damage.retain(|path| {
            paths.push(path.to_owned());
            true
        });
        for path in paths.iter().map(Path::new) {
            if path.starts_with(self.path(directory))
                && !self.environment.disk.exists(path).unwrap_or(true)
            {
                self.jobs.damage.succeeded(path.display());
            }
        }
    }

    /// Queues a sync for every log that has reached `flush.ms` or `flush.messages`.
    pub fn flush_due_in(&self, directory: usize, now_ms: i64) {
        for partition in self.partitions_in(directory) {
            if partition.with_log(|log| log.is_flush_due(now_ms)) == Some(true) {
                partition.request_flush();
            }
        }
    }

    pub(super) fn partitions_in(&self, directory: usize) -> impl Iterator<Item = Arc<Partition>> {
        self.all().into_iter().filter(move |partition| partition.directory() == directory)
    }

    pub(super) fn partitions_waiting_for(
        &self,
        work: PendingWork,
        directory: usize,
    ) -> Vec<Arc<Partition>> {
        let names = self.directories[directory].log_directory.logs_waiting_for(work);
        names.iter().filter_map(|name| self.online(name)).collect()
    }
}

fn apply_retention(partition: &Partition, now_ms: i64) -> ottla_log::Result<()> {
    let topic = partition.topic();
    let index = partition.index();
    match partition.delete_old_segments(now_ms) {
        Ok(segments) if segments > 0 => {
            tracing::info!(%topic, partition = index, segments, "segments deleted by retention");
        }
        // An offline log was reported when it went offline.
        Ok(_) | Err(Error::Offline { .. }) => {}
        Err(error) => {
            tracing::error!(%topic, partition = index, %error, "retention failed");
            partition.report(&error);
            return Err(error);
        }
    }
    Ok(())
}
