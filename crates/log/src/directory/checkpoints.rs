//! A log directory's checkpoint files.
//!
//! Kafka's format identifies a partition only by name. The name is reused when a topic is
//! recreated, and when a replica is reassigned away and back. Stale offsets from the earlier log
//! would hide the new log's records or exclude them from recovery. A name is therefore durably
//! removed from every checkpoint before a log is created under it.
use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;

use ottla_wire::TopicPartition;
use ottla_world::Disk;

use super::log_directory::LogDirectory;
use crate::checkpoint::read_offsets;
use crate::error::{Error, Result};
use crate::log::topic_id_written_ms;

pub(super) const RECOVERY_POINTS: &str = "recovery-point-offset-checkpoint";
pub(super) const HIGH_WATERMARKS: &str = "replication-offset-checkpoint";
pub(super) const LOG_STARTS: &str = "log-start-offset-checkpoint";

/// Offsets by partition, as stored in checkpoint files.
pub type OffsetsByPartition = BTreeMap<TopicPartition, i64>;

/// A checkpoint file in a log directory.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Checkpoint {
    /// `replication-offset-checkpoint`.
    HighWatermarks,
    /// `recovery-point-offset-checkpoint`.
    RecoveryPoints,
    /// `log-start-offset-checkpoint`. As in Kafka it lists only some logs: see
    /// [`crate::Log::log_start_needs_checkpoint`].
    LogStarts,
}

impl Checkpoint {
    /// Every checkpoint file.
    pub const ALL: [Self; 3] = [Self::HighWatermarks, Self::RecoveryPoints, Self::LogStarts];

    pub(super) fn file_name(self) -> &'static str {
        match self {
            Self::HighWatermarks => HIGH_WATERMARKS,
            Self::RecoveryPoints => RECOVERY_POINTS,
            Self::LogStarts => LOG_STARTS,
        }
    }
}

impl LogDirectory {
    /// Returns the high watermarks that were in the checkpoint when the directory was opened.
    pub fn high_watermarks(&self) -> &OffsetsByPartition {
        &self.high_watermarks
    }

    /// Makes the logs' current offsets durable. An unchanged file is not written.
    pub fn write_checkpoint(&self, kind: Checkpoint) -> Result<()> {
        // An idle directory has no other way to notice that it has been removed or unmounted.
        if self.disk.metadata(&self.path.join(kind.file_name())).is_err() {
            self.checkpoints.mark_outdated(kind);
        }
        self.checkpoints.write(kind)
    }

    /// Calls [`LogDirectory::write_checkpoint`] for every file.
    pub fn write_checkpoints(&self) -> Result<()> {
        Checkpoint::ALL.into_iter().try_for_each(|kind| self.write_checkpoint(kind))
    }

    /// Makes the log start offsets durable. Returns the logs whose entries have changed since the
    /// last successful call.
    pub fn write_log_starts(&self) -> Result<BTreeSet<TopicPartition>> {
        self.checkpoints.write_log_starts()
    }

    /// Durably removes a partition from every checkpoint. All other partitions without a log leave
    /// in the same write, so that recreating a large topic rewrites each file once.
    pub(super) fn remove_from_checkpoints(&self, partition: &TopicPartition) -> Result<()> {
        self.cleaner_checkpoint.lower(partition, 0)?;
        let row = self.checkpoints.row(partition);
        row.clear();
        Checkpoint::ALL.into_iter().try_for_each(|kind| row.sync_limit(kind, 0))
    }

    /// Drops the offsets of logs that were created after a checkpoint was written.
    ///
    /// Such offsets are left behind only when a release without an inventory crashes. Modification
    /// times are the only evidence, so they are not consulted in any other case.
    pub(super) fn drop_stale_offsets(&self, kind: Checkpoint) {
        if self.clean_shutdown.is_some() || self.inventory.is_complete() {
            return;
        }
        let file = kind.file_name();
        let Ok(checkpoint) = self.disk.metadata(&self.path.join(file)) else { return };
        let mut has_dropped = false;
        for (partition, offset) in self.checkpoints.offsets(kind) {
            let created_ms = topic_id_written_ms(self.disk.as_ref(), &self.log_path(&partition));
            if offset > 0 && created_ms.is_some_and(|ms| ms > checkpoint.modified_ms) {
                tracing::warn!(%partition, offset, file, "checkpointed offset ignored: it is older than the log");
                self.checkpoints.row(&partition).set(kind, None);
                has_dropped = true;
            }
        }
        if has_dropped && let Err(error) = self.checkpoints.write(kind) {
            // A node must be able to start on a full disk. The next periodic checkpoint replaces
            // the file.
            tracing::warn!(%error, "cannot remove stale offsets from a checkpoint");
        }
    }
}

/// Reads a checkpoint, treating a corrupt file as empty. Recovery then has to scan more data.
pub(super) fn read_offsets_or_empty(disk: &dyn Disk, path: &Path) -> Result<OffsetsByPartition> {
    match read_offsets(disk, path) {
        Err(error @ Error::Corrupt { .. }) => {
            tracing::warn!(%error, "damaged checkpoint ignored");
            Ok(OffsetsByPartition::new())
        }
        read => read,
    }
}
