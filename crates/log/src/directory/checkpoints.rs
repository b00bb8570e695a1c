//! A log directory's checkpoint files.
//!
//! Kafka's format identifies a partition only by name. The name is reused when a topic is
//! recreated, and when a replica is reassigned away and back. Stale offsets from the earlier log
//! would hide the new log's records or exclude them from recovery. A name is therefore durably
//! removed from every checkpoint before a log is created under it.
use std::collections::{BTreeMap, HashSet};
use std::path::Path;

use ottla_wire::TopicPartition;
use ottla_world::Disk;

use super::log_directory::LogDirectory;
use crate::checkpoint::{read_offsets, write_offsets};
use crate::error::{Error, Result};
use crate::log::topic_id_written_ms;
use crate::names::parse_directory_name;

pub(super) const RECOVERY_POINTS: &str = "recovery-point-offset-checkpoint";
pub(super) const HIGH_WATERMARKS: &str = "replication-offset-checkpoint";
pub(super) const LOG_STARTS: &str = "log-start-offset-checkpoint";

/// Offsets by partition, as stored in checkpoint files.
pub type OffsetsByPartition = BTreeMap<TopicPartition, i64>;

/// For each checkpoint file, the partitions with an offset above zero. A file with no entry here
/// must be read from disk.
pub(super) type CheckpointedNames = BTreeMap<&'static str, HashSet<TopicPartition>>;

impl LogDirectory {
    /// Returns the high watermarks that were in the checkpoint when the directory was opened.
    pub fn high_watermarks(&self) -> &OffsetsByPartition {
        &self.high_watermarks
    }

    /// Lowers entries of [`LogDirectory::high_watermarks`] to the end offsets that recovery has
    /// found, so that they can be written again.
    pub fn limit_to_recovered_ends(&self, offsets: &mut OffsetsByPartition) {
        let ends = self.watermark_checkpoint.recovered_ends.lock();
        for (partition, offset) in offsets {
            if let Some(end) = ends.get(partition) {
                *offset = *end;
            }
        }
    }

    /// Makes the next [`LogDirectory::checkpoint_high_watermarks`] respect all truncations from now
    /// on. This must precede the collection of its offsets if logs can be truncated concurrently.
    pub fn begin_high_watermark_checkpoint(&self) {
        self.watermark_checkpoint.begin();
    }

    /// Writes `replication-offset-checkpoint`.
    pub fn checkpoint_high_watermarks(&self, offsets: &OffsetsByPartition) -> Result<()> {
        // Without its inventory entry, an offset would count as evidence that a later topic with
        // the same name has lost records.
        self.inventory.sync();
        self.watermark_checkpoint
            .finish(offsets, |offsets| self.checkpoint(HIGH_WATERMARKS, offsets))
    }

    /// Writes `recovery-point-offset-checkpoint`.
    pub fn checkpoint_recovery_points(&self, offsets: &OffsetsByPartition) -> Result<()> {
        self.checkpoint(RECOVERY_POINTS, offsets)
    }

    /// Writes `log-start-offset-checkpoint`. As in Kafka it lists only some logs: see
    /// [`crate::Log::log_start_needs_checkpoint`].
    pub fn checkpoint_log_start_offsets(&self, offsets: &OffsetsByPartition) -> Result<()> {
        self.checkpoint(LOG_STARTS, offsets)
    }

    /// Removes a partition from every checkpoint. All other partitions without a log are removed in the same write, so that
    /// recreating a large topic rewrites each file once.
    pub(super) fn remove_from_checkpoints(&self, partition: &TopicPartition) -> Result<()> {
        let mut limits = self.watermark_checkpoint.limits.lock();
        limits.pending.remove(partition);
        self.cleaner_checkpoint.set(partition, 0)?;
        let mut checkpointed = self.checkpointed.lock();
        for file in [LOG_STARTS, RECOVERY_POINTS, HIGH_WATERMARKS] {
            if checkpointed.get(file).is_some_and(|names| !names.contains(partition)) {
                continue;
            }
            let mut offsets = read_offsets_or_empty(self.disk.as_ref(), &self.path.join(file))?;
            if offsets.remove(partition).is_some_and(|offset| offset > 0) {
                let present = self.present_partitions()?;
                offsets.retain(|name, _| present.contains(name));
                self.write_checkpoint(&mut checkpointed, file, &offsets)?;
            } else {
                checkpointed.insert(file, names_with_offsets(&offsets));
            }
        }
        Ok(())
    }

    /// Reads a checkpoint at startup, without the offsets of earlier logs.
    pub(super) fn read_and_repair_offsets(&self, file: &'static str) -> Result<OffsetsByPartition> {
        let mut offsets = read_offsets_or_empty(self.disk.as_ref(), &self.path.join(file))?;
        self.repair_offsets(file, &mut offsets);
        Ok(offsets)
    }

    /// Removes the offsets of earlier logs from a checkpoint, in memory and on disk.
    pub(super) fn repair_offsets(&self, file: &'static str, offsets: &mut OffsetsByPartition) {
        if self.drop_stale_offsets(file, offsets)
            && let Err(error) = self.checkpoint(file, offsets)
        {
            // A node must be able to start on a full disk. The next periodic checkpoint replaces
            // the file.
            tracing::warn!(%error, "cannot remove stale offsets from a checkpoint");
        }
    }

    /// Drops the offsets of logs that were created after the checkpoint was written, and returns true if there were any.
    ///
    /// Such offsets are left behind only when a release without an inventory crashes. Modification
    /// times are the only evidence, so they are not consulted in any other case.
    fn drop_stale_offsets(&self, file: &str, offsets: &mut OffsetsByPartition) -> bool {
        if self.clean_shutdown.is_some() || self.inventory.is_complete() {
            return false;
        }
        let Ok(checkpoint) = self.disk.metadata(&self.path.join(file)) else { return false };
        let count = offsets.len();
        offsets.retain(|partition, offset| {
            let created_ms = topic_id_written_ms(self.disk.as_ref(), &self.log_path(partition));
            let is_stale = *offset > 0 && created_ms.is_some_and(|ms| ms > checkpoint.modified_ms);
            if is_stale {
                tracing::warn!(%partition, offset = *offset, file, "checkpointed offset ignored: it is older than the log");
            }
            !is_stale
        });
        offsets.len() < count
    }

    /// Returns the partitions that have a log or a future log in this directory.
    fn present_partitions(&self) -> Result<HashSet<TopicPartition>> {
        let entries = self.disk.read_dir(&self.path).map_err(Error::io("list", &self.path))?;
        Ok(entries.iter().filter_map(|entry| parse_directory_name(&entry.name)).collect())
    }

    fn checkpoint(&self, file: &'static str, offsets: &OffsetsByPartition) -> Result<()> {
        self.write_checkpoint(&mut self.checkpointed.lock(), file, offsets)
    }

    fn write_checkpoint(
        &self,
        checkpointed: &mut CheckpointedNames,
        file: &'static str,
        offsets: &OffsetsByPartition,
    ) -> Result<()> {
        // After a failure the disk may have either version of the file.
        checkpointed.remove(file);
        write_offsets(self.disk.as_ref(), &self.path.join(file), offsets)?;
        checkpointed.insert(file, names_with_offsets(offsets));
        Ok(())
    }
}

fn names_with_offsets(offsets: &OffsetsByPartition) -> HashSet<TopicPartition> {
    offsets.iter().filter(|(_, offset)| **offset > 0).map(|(name, _)| name.clone()).collect()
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
