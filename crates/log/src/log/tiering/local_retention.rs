//! Local retention, which deletes copied segments from disk without changing the log start offset.
use std::io::ErrorKind;
use std::path::Path;

use ottla_world::OpenMode;

use crate::error::{Error, Result};
use crate::log::durability::create_recovery_marker;
use crate::log::retention::DeletionReason;
use crate::log::{Log, TieringConfig};
use crate::names::FileKind;

impl Log {
    /// Deletes copied segments that exceed `local.retention.*`, and returns how many were deleted.
    pub(in crate::log) fn delete_copied(
        &mut self,
        tiering: &TieringConfig,
        now_ms: i64,
    ) -> Result<usize> {
        let Some(highest) = self.remote.highest_offset else { return Ok(0) };
        let mut deleted = 0;
        if let Ok(kept) = u64::try_from(tiering.effective_local_retention_bytes(&self.config))
            && let Some(excess_bytes) = self.size().checked_sub(kept)
        {
            deleted +=
                self.delete_copied_for(DeletionReason::Size { excess_bytes }, highest, now_ms)?;
        }
        let retention_ms = tiering.effective_local_retention_ms(&self.config);
        if retention_ms >= 0 {
            let reason = DeletionReason::Time { now_ms, retention_ms };
            deleted += self.delete_copied_for(reason, highest, now_ms)?;
        }
        Ok(deleted)
    }

    fn delete_copied_for(
        &mut self,
        reason: DeletionReason,
        highest: i64,
        now_ms: i64,
    ) -> Result<usize> {
        let mut deleted = 0;
        for base_offset in self.deletable(reason)? {
            let Some((&next, _)) = self.segments.range(base_offset + 1..).next() else {
                // Only closed segments can be copied. On a full disk, the roll needs reserved space.
                // Without it, the next retention check tries again.
                if !self.is_offline()
                    && let Err(error) = self.roll_at(self.next_base(), now_ms)
                    && !(error.is_disk_full() && self.handle_disk_full(&error))
                {
                    return Err(error);
                }
                break;
            };
            if next - 1 > highest {
                break;
            }
            if deleted == 0 {
                self.sync_small_file(self.epochs.path())?;
                self.sync_directory_entries()?;
            }
            self.keep_producers_at(next, now_ms)?;
            self.remote.start = Some(self.log_start_offset());
            self.log_start = next;
            self.assert_offsets_ordered();
            self.retire_segment(base_offset, now_ms)?;
            deleted += 1;
        }
        if deleted > 0 {
            tracing::info!(
                partition = %self.name, ?reason, segments = deleted, local_log_start_offset = self.log_start,
                "deleted local segments that are in remote storage"
            );
        }
        Ok(deleted)
    }

    /// Makes the producer snapshot at a segment's base offset durable. A power failure may have
    /// lost the snapshot, and the earlier batches, which include the starts of open transactions,
    /// are about to be deleted.
    fn keep_producers_at(&mut self, offset: i64, now_ms: i64) -> Result<()> {
        if !self.producers.empty_at(offset).read_snapshot_at(offset)? {
            let snapshot = self.producers_at(offset, None)?.read(now_ms)?;
            match self.producers.add_snapshot(offset, &snapshot) {
                Ok(_) => self.sync_directory_entries()?,
                // Continue on a full disk, because deleting segments frees space.
                Err(error) if error.is_disk_full() => {}
                Err(error) => return Err(error),
            }
        }
        self.sync_small_file(&FileKind::ProducerSnapshot.path(&self.directory, offset))
    }

    /// Syncs a file that can't be rebuilt once the records before it are gone.
    fn sync_small_file(&self, path: &Path) -> Result<()> {
        let file = match self.disk.open(path, OpenMode::Write) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(()),
            opened => opened.map_err(Error::io("open", path))?,
        };
        let synced = file.sync_all().map_err(Error::io("sync", path));
        synced.inspect_err(|_| create_recovery_marker(self.disk.as_ref(), &self.directory))
    }

    pub(in crate::log) fn sync_directory_entries(&self) -> Result<()> {
        self.disk.sync_dir(&self.directory).map_err(Error::io("sync", &self.directory))
    }
}
