//! Periodic maintenance: retention, flushes and checkpoints.

use std::path::Path;
use std::sync::Arc;

use ottla_log::{Error, Log, LogDirectory, OffsetsByPartition};
use parking_lot::MutexGuard;

use super::deletion::DeletedLog;
use super::{OpenDirectory, ReplicaManager};
use crate::partition::Partition;

/// Backoff before retrying the removal of a deleted log.
const REMOVAL_RETRY_MS: i64 = 60_000;

/// A flag that stops periodic checkpoints before the logs are closed.
#[derive(Debug, Default)]
pub(super) struct CheckpointGate {
    pub(super) is_shutting_down: bool,
}

/// A checkpoint file in a log directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Checkpoint {
    HighWatermarks,
    RecoveryPoints,
    LogStarts,
}

impl Checkpoint {
    fn write(
        self,
        directory: &LogDirectory,
        offsets: &OffsetsByPartition,
    ) -> ottla_log::Result<()> {
        match self {
            Self::HighWatermarks => directory.checkpoint_high_watermarks(offsets),
            Self::RecoveryPoints => directory.checkpoint_recovery_points(offsets),
            Self::LogStarts => directory.checkpoint_log_start_offsets(offsets),
        }
    }

    fn contents(self) -> &'static str {
        match self {
            Self::HighWatermarks => "high watermarks",
            Self::RecoveryPoints => "recovery points",
            Self::LogStarts => "log start offsets",
        }
    }
}

impl ReplicaManager {
    /// Deletes segments that exceed their retention limits. The files are removed after a delay.
    pub fn run_retention(&self, now_ms: i64) {
        let failure = |partition: Arc<Partition>| {
            apply_retention(&partition, now_ms).err().map(|error| (partition.name(), error))
        };
        let failures: Vec<_> = self.all().into_iter().filter_map(failure).collect();
        self.jobs.retention.finish_round(failures);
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
            let outcome = partition
                .with_recovered_log(|log| log.roll_if_due(now_ms).and_then(|()| log.flush(now_ms)));
            if let Some(Err(error)) = outcome {
                let topic = partition.topic();
                let index = partition.index();
                tracing::error!(%topic, partition = index, %error, "cannot roll a segment");
                partition.report(&error);
            }
        }
    }

    /// Expires producers that have been idle for `producer.id.expiration.ms`.
    pub fn expire_producers(&self, now_ms: i64) {
        for partition in self.all() {
            let _ = partition.with_log(|log| log.expire_producers(now_ms));
        }
    }

    /// Removes the files that were deleted `file.delete.delay.ms` ago.
    pub fn remove_deleted(&self, now_ms: i64) {
        for partition in self.all() {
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
        self.jobs
            .damage
            .retain(|path| self.environment.disk.exists(Path::new(path)).unwrap_or(true));
        let due: Vec<DeletedLog> =
            self.deleted.lock().extract_if(.., |deleted| deleted.due_ms <= now_ms).collect();
        for DeletedLog { directory, path, .. } in due {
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

    /// Retries creating the WALs that failed for lack of disk space.
    pub fn retry_wal_creation(&self) {
        let wals = self.directories.iter().filter_map(|each| each.log_directory.wal());
        for wal in wals {
            if let Err(error) = wal.resume_if_space_available() {
                tracing::warn!(%error, "still cannot create the write-ahead log: acknowledgments wait for a flush");
            }
        }
    }

    /// Queues a sync for every log that has reached `flush.ms` or `flush.messages`.
    pub fn flush_due(&self, now_ms: i64) {
        for partition in self.all() {
            if partition.with_log(|log| log.is_flush_due(now_ms)) == Some(true) {
                partition.request_flush();
            }
        }
    }

    /// Writes every directory's `replication-offset-checkpoint`.
    pub fn checkpoint_high_watermarks(&self) {
        self.checkpoint(Checkpoint::HighWatermarks, Log::high_watermark);
    }

    /// Writes every directory's `recovery-point-offset-checkpoint`. Returns the directories where it
    /// was not written.
    pub fn checkpoint_recovery_points(&self) -> Vec<usize> {
        self.checkpoint(Checkpoint::RecoveryPoints, Log::recovery_point)
    }

    /// Writes every directory's `log-start-offset-checkpoint`, which lists the logs that are tiered
    /// or start in the middle of their first segment. Returns the directories where the write
    /// failed.
    pub fn checkpoint_log_starts(&self) -> Vec<usize> {
        let Some(_checkpoint_guard) = self.begin_checkpoint() else { return Vec::new() };
        let mut by_directory = self.last_checkpoints(Checkpoint::LogStarts);
        let mut written = Vec::new();
        for partition in self.all() {
            let Some((start, directories)) = partition.start_to_checkpoint() else { continue };
            for directory in directories {
                by_directory[directory].insert(partition.name(), start);
            }
            written.push((partition, start));
        }
        let unwritten = self.write_checkpoints(Checkpoint::LogStarts, &by_directory);
        for (partition, start) in written {
            if !unwritten.contains(&partition.directory()) {
                partition.on_log_start_checkpointed(start);
            }
        }
        unwritten
    }

    /// Waits for any checkpoint in progress. It may still contain a deleted log's offsets, which
    /// must not reach the disk after a new log has taken the name. The caller must not hold a
    /// partition lock.
    pub(super) fn wait_for_checkpoints(&self) {
        drop(self.checkpointing.lock());
    }

    /// Waits until a follower advances its log start offset. The leader learns of it, and can
    /// complete DeleteRecords, only after the next [`ReplicaManager::checkpoint_log_starts`].
    pub async fn log_start_raised(&self) {
        self.cluster.log_start_raised().await;
    }

    /// Acquires the checkpoint lock. Returns `None` before the logs have been matched to the
    /// metadata and after they are closed, when the checkpoints on disk are more complete.
    fn begin_checkpoint(&self) -> Option<MutexGuard<'_, CheckpointGate>> {
        if !self.is_caught_up() {
            return None;
        }
        let end = self.checkpointing.lock();
        (!end.is_shutting_down).then_some(end)
    }

    /// Returns the directories where the checkpoint was not written.
    fn checkpoint(&self, kind: Checkpoint, offset: impl Fn(&Log) -> i64) -> Vec<usize> {
        let Some(_checkpoint_guard) = self.begin_checkpoint() else {
            return (0..self.directories.len()).collect();
        };
        if kind == Checkpoint::HighWatermarks {
            for directory in &self.directories {
                directory.log_directory.begin_high_watermark_checkpoint();
            }
        }
        // If a log finishes opening in the meantime, its current offset replaces the old entry.
        let mut by_directory = self.last_checkpoints(kind);
        for partition in self.all() {
            if let Some(offset) = partition.with_log(|log| offset(log)) {
                by_directory[partition.directory()].insert(partition.name(), offset);
            }
        }
        self.write_checkpoints(kind, &by_directory)
    }

    /// Returns the previous process's checkpoint entries for unopened logs, by directory.
    pub(super) fn last_checkpoints(&self, kind: Checkpoint) -> Vec<OffsetsByPartition> {
        let read_offsets = |(directory, open): (usize, &OpenDirectory)| {
            let mut offsets = self.loading.checkpointed(directory, |listing| match kind {
                Checkpoint::HighWatermarks => open.log_directory.high_watermarks(),
                Checkpoint::RecoveryPoints => &listing.recovery_points,
                Checkpoint::LogStarts => &listing.log_starts,
            });
            if kind == Checkpoint::HighWatermarks {
                // A recovered log counts as unopened until its partition has taken it.
                open.log_directory.limit_to_recovered_ends(&mut offsets);
            }
            offsets
        };
        self.directories.iter().enumerate().map(read_offsets).collect()
    }

    /// Writes the given checkpoint in every directory. Returns the directories where the write
    /// failed.
    pub(super) fn write_checkpoints(
        &self,
        kind: Checkpoint,
        by_directory: &[OffsetsByPartition],
    ) -> Vec<usize> {
        let directories = 0..by_directory.len();
        directories.filter(|at| !self.write_checkpoint(kind, *at, &by_directory[*at])).collect()
    }

    /// Returns true if the checkpoint was written.
    fn write_checkpoint(
        &self,
        kind: Checkpoint,
        directory: usize,
        offsets: &OffsetsByPartition,
    ) -> bool {
        let log_directory = &self.directories[directory].log_directory;
        let path = log_directory.path().display();
        let subject = format!("{} in {path}", kind.contents());
        if self.states.is_offline(directory) {
            // An offline directory is reported separately and is not retried.
            self.jobs.checkpoint.succeeded(subject);
            return false;
        }
        let Err(error) = kind.write(log_directory, offsets) else {
            self.jobs.checkpoint.succeeded(subject);
            return true;
        };
        tracing::error!(%path, %error, "cannot write a checkpoint");
        self.jobs.checkpoint.failed(subject, &error);
        self.states.report(directory, &error);
        false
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

/// Returns the log start offset if it cannot be derived from the first segment's name.
pub(super) fn own_log_start(log: &Log) -> Option<i64> {
    log.log_start_needs_checkpoint().then(|| log.log_start_offset())
}
