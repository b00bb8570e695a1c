//! Removes segments from the log, and their files from the disk.
//!
//! A segment's files are renamed, and then deleted after `file.delete.delay.ms`, by which time
//! readers have finished with them.
//!
//! Retention renames the oldest `.log` file, syncs the directory without the lock, and only then
//! renames that segment's other files and the next `.log` file. If a crash brought back a segment
//! but not the next one, recovery would take the gap for a torn tail and remove all later segments.
//! If it brought back a segment without its transaction index, aborted records would be visible.
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_world::Disk;
use ottla_world::disk::is_disk_full;

use super::retention::DeletionReason;
use super::status::Requirement;
use super::{Log, LogLock, LogSteps};
use crate::cleaner::discard;
use crate::error::{Error, Result};
use crate::names::{DELETED_SUFFIX, FileKind, SWAP_SUFFIX, with_suffix};

/// Number of segments that DeleteRecords removes under the lock on a full disk, to make space for
/// its checkpoint. Retention removes the others.
const URGENT_SEGMENTS_MAX: usize = 4;

const INDEXES: [FileKind; 3] =
    [FileKind::OffsetIndex, FileKind::TimeIndex, FileKind::TransactionIndex];

/// Files scheduled for removal.
#[derive(Debug)]
pub(super) struct RetiredFiles {
    paths: Vec<PathBuf>,
    due_ms: i64,
}

/// A deleted segment that a crash could bring back. Only its `.log` file has been renamed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct UnsyncedDeletion {
    base_offset: i64,
    deleted_ms: i64,
}

/// The outcome of an attempt to delete the first segment.
enum Progress {
    Deleted,
    NeedsSync,
    Done,
}

impl<Lock: LogLock> LogSteps<'_, Lock> {
    /// Deletes up to `count_max` segments below the log start offset, and returns their number.
    pub(super) fn delete_before_start(&mut self, count_max: usize, now_ms: i64) -> Result<usize> {
        let mut deleted = 0;
        let mut durable_base = -1;
        loop {
            let progress = self.step(Requirement::DirectoryEntries, |log| {
                if log.unsynced_deletion.is_some() {
                    return Ok(Progress::NeedsSync);
                }
                let next_base = log.second_base().filter(|next_base| *next_base <= log.log_start);
                let Some(next_base) = next_base else { return Ok(Progress::Done) };
                if deleted == count_max || log.defer_retention() {
                    return Ok(Progress::Done);
                }
                // A crash must not leave the log without a segment.
                if (log.remote.tiering.is_some() || log.segments.len() == 2)
                    && next_base > durable_base
                {
                    return Ok(Progress::NeedsSync);
                }
                log.delete_first_segment(now_ms).map(|()| Progress::Deleted)
            })?;
            match progress {
                Progress::Deleted => deleted += 1,
                Progress::NeedsSync => durable_base = self.sync_directory()?,
                Progress::Done => return Ok(deleted),
            }
        }
    }

    /// Syncs the log's directory and finishes the last deletion. Returns the base offset of the
    /// newest segment that the sync has covered.
    pub(super) fn sync_directory(&mut self) -> Result<i64> {
        let (location, deletion, active_base) = self.locked(|log| {
            Ok((Arc::clone(&log.location), log.unsynced_deletion, log.active().base_offset()))
        })?;
        let synced = location.disk.sync_dir(&location.directory);
        self.report(|log| {
            log.mutate(Requirement::DirectoryEntries, |log| {
                synced.map_err(Error::io("sync", &location.directory))?;
                if log.unsynced_deletion == deletion { log.finish_deletion() } else { Ok(()) }
            })
        })?;
        Ok(active_base)
    }

    /// See [`Log::remove_deleted_files`].
    pub fn remove_deleted_files(&mut self, now_ms: i64) -> Result<()> {
        while self.remove_next_deleted(now_ms)? {}
        Ok(())
    }

    /// Removes one group of files. Returns false if none is due.
    fn remove_next_deleted(&mut self, now_ms: i64) -> Result<bool> {
        let due = self.locked(|log| {
            let index = log.retired.iter().position(|retired| retired.due_ms <= now_ms);
            let Some(index) = index else { return Ok(None) };
            log.require(Requirement::DirectoryEntries)?;
            Ok(Some((Arc::clone(&log.disk), log.retired.remove(index))))
        })?;
        let Some((disk, retired)) = due else { return Ok(false) };
        let removed = retired.paths.iter().try_for_each(|path| remove_file(disk.as_ref(), path));
        self.step(Requirement::DirectoryEntries, |log| {
            log.unsynced.has_deleted_files = true;
            removed.map(|()| true)
        })
    }
}

impl Log {
    /// Removes files that were deleted `file.delete.delay.ms` ago.
    pub fn remove_deleted_files(&mut self, now_ms: i64) -> Result<()> {
        LogSteps::new(self).remove_deleted_files(now_ms)
    }

    pub(super) fn remove_all_retired(&mut self) -> Result<()> {
        self.remove_deleted_files(i64::MAX)
    }

    /// Returns the offset at which the first segment ends, unless that segment is active.
    pub(super) fn second_base(&self) -> Option<i64> {
        self.segments.keys().nth(1).copied()
    }

    /// Removes the first segment from the log, and renames its `.log` file.
    pub(super) fn delete_first_segment(&mut self, now_ms: i64) -> Result<()> {
        assert!(self.unsynced_deletion.is_none(), "a crash could leave a gap in {}", self.name);
        assert!(self.second_base().is_some_and(|next_base| next_base <= self.log_start));
        let base_offset = self.floor_base(i64::MIN);
        self.revoke_compaction()?;
        // Otherwise, the next startup would restore the segment from the cleaner's swap files.
        discard(self.disk.as_ref(), &self.directory, base_offset, SWAP_SUFFIX)?;
        self.retire_files(base_offset, &[FileKind::Records], false, now_ms)?;
        self.segments.remove(&base_offset);
        self.unsynced_deletion = Some(UnsyncedDeletion { base_offset, deleted_ms: now_ms });
        Ok(())
    }

    /// Renames the other files of the last deleted segment. The directory must have been synced.
    pub(super) fn finish_deletion(&mut self) -> Result<()> {
        let Some(deletion) = self.unsynced_deletion.take() else { return Ok(()) };
        self.unmark_segment(deletion.base_offset)?;
        self.retire_files(deletion.base_offset, &INDEXES, true, deletion.deleted_ms)
    }

    /// Renames files of a segment, and schedules their removal.
    fn retire_files(
        &mut self,
        base_offset: i64,
        kinds: &[FileKind],
        with_snapshot: bool,
        now_ms: i64,
    ) -> Result<()> {
        self.unsynced.has_deleted_files = true;
        let mut paths = Vec::new();
        for kind in kinds {
            let path = kind.path(&self.directory, base_offset);
            let retired = with_suffix(&path, DELETED_SUFFIX);
            match self.disk.rename(&path, &retired) {
                Ok(()) => paths.push(retired),
                Err(error) if error.kind() == ErrorKind::NotFound => {}
                // The directory has no space for a longer name.
                Err(error) if is_disk_full(&error) => self.remove_file(&path)?,
                Err(error) => return Err(Error::io("rename", &path)(error)),
            }
        }
        if with_snapshot {
            paths.extend(self.producers.retire_snapshot(base_offset)?);
        }
        let due_ms = now_ms.saturating_add(self.config.file_delete_delay_ms);
        self.retired.push(RetiredFiles { paths, due_ms });
        Ok(())
    }

    /// Removes a segment whose records were truncated.
    pub(super) fn remove_segment_now(&mut self, base_offset: i64) -> Result<()> {
        let Some(segment) = self.segments.remove(&base_offset) else { return Ok(()) };
        self.roll_sync = None;
        for path in segment.paths() {
            self.remove_file(&path)?;
        }
        self.unsynced.names = true;
        Ok(())
    }

    /// Returns true if deleted files are removed immediately because the disk is full. Fetches hold
    /// their files open, but the cleaner does not, so a compacted log still waits for
    /// `file.delete.delay.ms`.
    pub(super) fn must_reclaim_space(&self) -> bool {
        self.is_disk_full() && !self.config.cleanup_policy.compact
    }

    /// Deletes the first segments below the log start offset if the disk is full.
    pub(super) fn delete_before_start_if_full(&mut self) -> Result<()> {
        if !self.is_disk_full() {
            return Ok(());
        }
        let now_ms = self.last_flush_ms;
        let deleted = self
            .expire(DeletionReason::LogStart, now_ms)
            .and_then(|_| LogSteps::new(self).delete_before_start(URGENT_SEGMENTS_MAX, now_ms));
        // If there is no space to create a new segment, retention will retry.
        if let Err(error) = deleted
            && !error.is_disk_full()
        {
            return Err(error);
        }
        if self.must_reclaim_space() {
            // Each segment has two groups of files.
            for _ in 0..2 * URGENT_SEGMENTS_MAX {
                LogSteps::new(self).remove_next_deleted(i64::MAX)?;
            }
        }
        Ok(())
    }

    pub(crate) fn remove_file(&self, path: &Path) -> Result<()> {
        remove_file(self.disk.as_ref(), path)
    }
}

fn remove_file(disk: &dyn Disk, path: &Path) -> Result<()> {
    match disk.remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(Error::io("remove", path)(error)),
        _ => Ok(()),
    }
}
