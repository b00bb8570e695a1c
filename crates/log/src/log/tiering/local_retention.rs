//! Local retention, which deletes copied segments from disk without changing the log start offset.
use std::io::ErrorKind;
use std::path::Path;
use std::sync::Arc;

use ottla_world::OpenMode;

use crate::epochs::EPOCHS_FILE;
use crate::error::{Error, Result};
use crate::log::durability::create_recovery_marker;
use crate::log::retention::DeletionReason;
use crate::log::status::Requirement;
use crate::log::{Log, LogLock, LogSteps, TieringConfig};
use crate::names::FileKind;
use crate::segment::SegmentLocation;

/// A first segment that is in remote storage.
#[derive(Clone, Copy, PartialEq, Eq)]
struct CopiedSegment {
    next_base: i64,
    truncations: u64,
}

impl<Lock: LogLock> LogSteps<'_, Lock> {
    /// Deletes the copied segments below `end`, and returns how many were deleted.
    pub(in crate::log) fn delete_copied(&mut self, end: i64, now_ms: i64) -> Result<usize> {
        let location = self.locked(|log| Ok(Arc::clone(&log.location)))?;
        let directory = &location.directory;
        let mut deleted = 0;
        while let Some(first) = self.locked(|log| Ok(log.first_copied()))?
            && first.next_base <= end
        {
            if deleted == 0 {
                self.sync_small_file(&location, &directory.join(EPOCHS_FILE))?;
            }
            self.restore_snapshot_after(first, now_ms)?;
            self.sync_small_file(
                &location,
                &FileKind::ProducerSnapshot.path(directory, first.next_base),
            )?;
            self.sync_directory()?;
            self.step(Requirement::DirectoryEntries, |log| {
                if log.first_copied() == Some(first) && log.unsynced_deletion.is_none() {
                    log.remote.start = Some(log.log_start_offset());
                    log.log_start = first.next_base;
                    log.assert_offsets_ordered();
                    log.delete_first_segment(now_ms)?;
                    deleted += 1;
                }
                Ok(())
            })?;
        }
        if deleted > 0 {
            self.sync_directory()?;
            self.locked(|log| {
                tracing::info!(
                    partition = %log.name, segments = deleted, local_log_start_offset = log.log_start,
                    "deleted local segments that are in remote storage"
                );
                Ok(())
            })?;
        }
        Ok(deleted)
    }

    /// Rebuilds the producer snapshot at the end of a segment if a power failure has lost it. The
    /// segment's batches, which include the starts of open transactions, are about to be deleted.
    fn restore_snapshot_after(&mut self, first: CopiedSegment, now_ms: i64) -> Result<()> {
        let offset = first.next_base;
        let has_snapshot =
            self.locked(|log| Ok(log.producers.empty_at(offset)))?.read_snapshot_at(offset);
        let source = self.step(Requirement::DirectoryEntries, |log| {
            if log.first_copied() != Some(first) || has_snapshot? {
                return Ok(None);
            }
            log.producers_at(offset, None).map(Some)
        })?;
        let Some(source) = source else { return Ok(()) };
        let snapshot = source.read(now_ms);
        self.step(Requirement::DirectoryEntries, |log| {
            if log.first_copied() != Some(first) {
                return Ok(());
            }
            match log.producers.add_snapshot(offset, &snapshot?) {
                // Continue on a full disk, because deleting segments frees space.
                Err(error) if error.is_disk_full() => Ok(()),
                added => added.map(drop),
            }
        })
    }

    /// Syncs a file that can't be rebuilt once the records before it are gone.
    fn sync_small_file(&mut self, location: &SegmentLocation, path: &Path) -> Result<()> {
        let SegmentLocation { disk, directory, .. } = location;
        let synced = match disk.open(path, OpenMode::Write) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            Err(error) => Err(Error::io("open", path)(error)),
            Ok(file) => (file.sync_all().map_err(Error::io("sync", path)))
                .inspect_err(|_| create_recovery_marker(disk.as_ref(), directory)),
        };
        self.report(|log| log.mutate(Requirement::DirectoryEntries, |_| synced))
    }
}

impl Log {
    /// Returns the tiered storage settings if segments are being copied.
    pub(in crate::log) fn copying_config(&self) -> Option<TieringConfig> {
        self.remote.tiering.filter(|tiering| !tiering.is_copy_disabled)
    }

    /// Returns the end of the copied segments to which `reason` applies. If it applies to all
    /// segments and only the active one has not been copied, that segment is rolled.
    pub(in crate::log) fn select_copied(
        &mut self,
        reason: DeletionReason,
        now_ms: i64,
    ) -> Result<i64> {
        let mut end = 0;
        for base_offset in self.deletable(reason)? {
            let Some((&next, _)) = self.segments.range(base_offset + 1..).next() else {
                // Only closed segments can be copied. On a full disk, the roll needs reserved space.
                // Without it, the next retention check tries again.
                if !self.is_offline()
                    && let Err(error) = self.try_roll(now_ms)
                    && !(error.is_disk_full() && self.handle_disk_full(&error))
                {
                    return Err(error);
                }
                break;
            };
            if self.remote.highest_offset < Some(next - 1) {
                break;
            }
            end = next;
        }
        Ok(end)
    }

    /// Returns the first segment if local retention may delete it.
    fn first_copied(&self) -> Option<CopiedSegment> {
        self.copying_config()?;
        let next_base = self.second_base()?;
        let end_max = self.high_watermark.min(self.remote.highest_offset?.saturating_add(1));
        (self.log_start < next_base && next_base <= end_max)
            .then_some(CopiedSegment { next_base, truncations: self.truncations })
    }

    pub(in crate::log) fn sync_directory_entries(&self) -> Result<()> {
        self.disk.sync_dir(&self.directory).map_err(Error::io("sync", &self.directory))
    }
}
