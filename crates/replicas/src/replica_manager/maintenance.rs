//! Maintenance by the node's timers: retention, flushes, checkpoints.

use std::collections::BTreeMap;

use ottla_log::{Error, Log, LogDirectory, OffsetsByPartition, TopicPartition};
use parking_lot::MutexGuard;

use super::deletion::Deleted;
use super::{OpenDirectory, ReplicaManager};

/// The end of all checkpoints, before the logs are closed.
#[derive(Debug, Default)]
pub(super) struct CheckpointsEnd {
    pub(super) has_come: bool,
}

/// A checkpoint file of a directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Checkpoint {
    HighWatermarks,
    RecoveryPoints,
    LogStarts,
}

impl ReplicaManager {
    /// Deletes segments that retention does not keep. Their files are removed when they are due.
    pub fn run_retention(&self, now_ms: i64) {
        for partition in self.all() {
            let outcome = partition.with_whole_log(|log| log.delete_old_segments(now_ms));
            let (topic, index) = (partition.topic(), partition.index());
            match outcome {
                Some(Ok(segments)) if segments > 0 => {
                    tracing::info!(%topic, partition = index, segments, "segments deleted by retention");
                }
                // Reported when the log went offline.
                Some(Err(Error::Offline { .. })) => {}
                Some(Err(error)) => {
                    tracing::error!(%topic, partition = index, %error, "retention failed");
                    partition.report(&error);
                }
                Some(Ok(_)) | None => {}
            }
        }
    }

    /// Has logs take appends again whose disk was full and has room now.
    pub fn resume_full_logs(&self, now_ms: i64) {
        for partition in self.all() {
            partition.resume(now_ms);
        }
    }

    /// Removes the state of producers that were silent for `producer.id.expiration.ms`.
    pub fn expire_producers(&self, now_ms: i64) {
        for partition in self.all() {
            let _ = partition.with_log(|log| log.expire_producers(now_ms));
        }
    }

    /// Removes the files that were deleted `file.delete.delay.ms` ago.
    pub fn remove_deleted(&self, now_ms: i64) {
        for partition in self.all() {
            let outcome = partition.with_log(|log| log.remove_deleted_files(now_ms));
            if let Some(Err(error)) = outcome {
                let (topic, index) = (partition.topic(), partition.index());
                tracing::error!(%topic, partition = index, %error, "cannot remove deleted files, will retry");
                partition.report(&error);
            }
        }
        let due: Vec<Deleted> =
            self.deleted.lock().extract_if(.., |deleted| deleted.due_ms <= now_ms).collect();
        for Deleted { directory, path, .. } in due {
            if let Err(error) = self.directories[directory].log_directory.remove(&path) {
                tracing::error!(%error, "cannot remove the files of a deleted log");
                self.states.report(directory, &error);
            }
        }
    }

    /// Opens journals for which the disk had no room, once it has.
    pub fn look_for_journal_room(&self) {
        let journals = self.directories.iter().filter_map(|each| each.log_directory.journal());
        for journal in journals {
            if let Err(error) = journal.look_for_room() {
                tracing::warn!(%error, "still no room for a journal: acknowledgements wait for a flush");
            }
        }
    }

    /// Queues a sync of every log whose `flush.ms` or `flush.messages` is reached.
    pub fn flush_due(&self, now_ms: i64) {
        for partition in self.all() {
            if partition.with_log(|log| log.flush_is_due(now_ms)) == Some(true) {
                partition.request_flush();
            }
        }
    }

    /// Writes every directory's `replication-offset-checkpoint`.
    pub fn checkpoint_high_watermarks(&self) {
        self.checkpoint(
            Checkpoint::HighWatermarks,
            |log| log.high_watermark(),
            |directory, offsets| directory.checkpoint_high_watermarks(offsets),
        );
    }

    /// Writes every directory's `recovery-point-offset-checkpoint`.
    pub fn checkpoint_recovery_points(&self) {
        self.checkpoint(
            Checkpoint::RecoveryPoints,
            |log| log.recovery_point(),
            |directory, offsets| directory.checkpoint_recovery_points(offsets),
        );
    }

    /// Writes every directory's `log-start-offset-checkpoint`: the logs that are tiered or start within
    /// their first segment. Returns the directories in which it can't be written.
    pub fn checkpoint_log_starts(&self) -> Vec<usize> {
        let Some(_alone) = self.begin_checkpoint() else { return Vec::new() };
        let mut by_directory = self.last_checkpoints(Checkpoint::LogStarts);
        let mut written = Vec::new();
        for partition in self.all() {
            let Some((start, directories)) = partition.start_to_checkpoint() else { continue };
            let name = TopicPartition::new(&**partition.topic(), partition.index());
            for directory in directories {
                by_directory[directory].insert(name.clone(), start);
            }
            written.push((partition, start));
        }
        let unwritten =
            self.write_checkpoints(&by_directory, LogDirectory::checkpoint_log_start_offsets);
        for (partition, start) in written {
            if !unwritten.contains(&partition.directory()) {
                partition.log_start_is_checkpointed(start);
            }
        }
        unwritten
    }

    /// Waits until the start of a log that another broker leads was raised. The leader hears of it, and answers
    /// DeleteRecords, after the next [`ReplicaManager::checkpoint_log_starts`].
    pub async fn log_start_raised(&self) {
        self.cluster.log_start_raised().await;
    }

    /// The right to write a checkpoint. There is none before the metadata has claimed the logs, and none once they are
    /// closed: the checkpoints on disk are more complete.
    fn begin_checkpoint(&self) -> Option<MutexGuard<'_, CheckpointsEnd>> {
        if !self.is_caught_up() {
            return None;
        }
        let end = self.checkpointing.lock();
        (!end.has_come).then_some(end)
    }

    fn checkpoint(
        &self,
        kind: Checkpoint,
        offset: impl Fn(&Log) -> i64,
        write: impl Fn(&LogDirectory, &BTreeMap<TopicPartition, i64>) -> ottla_log::Result<()>,
    ) {
        let Some(_alone) = self.begin_checkpoint() else { return };
        // A log that opens meanwhile replaces the offset of its old checkpoint.
        let mut by_directory = self.last_checkpoints(kind);
        for partition in self.all() {
            let name = TopicPartition::new(&**partition.topic(), partition.index());
            if let Some(offset) = partition.with_log(|log| offset(log)) {
                by_directory[partition.directory()].insert(name, offset);
            }
        }
        self.write_checkpoints(&by_directory, write);
    }

    /// The last run's checkpoints of logs that are not open, by directory.
    pub(super) fn last_checkpoints(&self, kind: Checkpoint) -> Vec<OffsetsByPartition> {
        let of = |(directory, open): (usize, &OpenDirectory)| {
            self.loading.checkpointed(directory, |listing| match kind {
                Checkpoint::HighWatermarks => open.log_directory.high_watermarks(),
                Checkpoint::RecoveryPoints => &listing.recovery_points,
                Checkpoint::LogStarts => &listing.log_starts,
            })
        };
        self.directories.iter().enumerate().map(of).collect()
    }

    pub(super) fn write_checkpoints(
        &self,
        by_directory: &[BTreeMap<TopicPartition, i64>],
        write: impl Fn(&LogDirectory, &BTreeMap<TopicPartition, i64>) -> ottla_log::Result<()>,
    ) -> Vec<usize> {
        let mut unwritten = Vec::new();
        for (directory, (open, offsets)) in self.directories.iter().zip(by_directory).enumerate() {
            if self.states.is_offline(directory) {
                unwritten.push(directory);
                continue;
            }
            if let Err(error) = write(&open.log_directory, offsets) {
                let path = open.log_directory.path().display();
                tracing::error!(%path, %error, "cannot write a checkpoint");
                self.states.report(directory, &error);
                unwritten.push(directory);
            }
        }
        unwritten
    }
}

/// The log start offset, if the first segment's name does not give it.
pub(super) fn own_log_start(log: &Log) -> Option<i64> {
    log.log_start_needs_checkpoint().then(|| log.log_start_offset())
}
