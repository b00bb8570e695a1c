//! Retention, which selects and deletes old segments.
//!
//! A segment is removed from the log immediately. Its files are renamed, and then deleted after
//! `file.delete.delay.ms`, by which time readers have finished with them.
use std::io::ErrorKind;
use std::ops::Range;
use std::path::{Path, PathBuf};

use ottla_world::disk::is_disk_full;

use super::Log;
use super::status::Requirement;
use crate::cleaner::discard;
use crate::error::{Error, Result};
use crate::names::{DELETED_SUFFIX, SWAP_SUFFIX, with_suffix};
use crate::segment::Segment;

/// Files scheduled for removal.
#[derive(Debug)]
pub(super) struct RetiredFiles {
    paths: Vec<PathBuf>,
    due_ms: i64,
}

/// Reason for a deletion.
#[derive(Clone, Copy, Debug)]
pub(super) enum DeletionReason {
    LogStart,
    Size { excess_bytes: u64 },
    Time { now_ms: i64, retention_ms: i64 },
}

impl Log {
    /// Deletes segments that exceed the time or size limit or are below the log start offset, and
    /// returns how many were deleted. The files are renamed now and removed later by
    /// [`Log::remove_deleted_files`].
    ///
    /// A log that is copied to remote storage uses `local.retention.*`, deletes only segments that
    /// have been copied, and keeps its log start offset. An expired active segment is rolled so
    /// that it can be copied.
    ///
    /// Nothing is deleted during a compaction; see [`Log::is_retention_deferred`].
    pub fn delete_old_segments(&mut self, now_ms: i64) -> Result<usize> {
        self.mutate(Requirement::DirectoryEntries, |log| {
            log.is_retention_deferred = false;
            let mut deleted = log.delete_for(DeletionReason::LogStart, now_ms)?;
            if let Some(tiering) = log.remote.tiering.filter(|tiering| !tiering.is_copy_disabled) {
                deleted += log.delete_copied(&tiering, now_ms)?;
                return log.reclaim_space().map(|()| deleted);
            }
            if !log.config.cleanup_policy.delete {
                return Ok(deleted);
            }
            let size = log.size();
            if let Ok(kept) = u64::try_from(log.config.retention_bytes)
                && size >= kept
            {
                deleted +=
                    log.delete_for(DeletionReason::Size { excess_bytes: size - kept }, now_ms)?;
            }
            let retention_ms = log.config.retention_ms;
            if retention_ms >= 0 {
                deleted += log.delete_for(DeletionReason::Time { now_ms, retention_ms }, now_ms)?;
            }
            log.reclaim_space()?;
            Ok(deleted)
        })
    }

    fn delete_for(&mut self, reason: DeletionReason, now_ms: i64) -> Result<usize> {
        let mut deletable = self.deletable(reason)?;
        if !deletable.is_empty() {
            let first_held = self.first_held_from_retention(reason, now_ms)?;
            deletable.retain(|base_offset| *base_offset < first_held);
        }
        if deletable.is_empty() || self.defer_retention() {
            return Ok(0);
        }
        if deletable.len() == self.segments.len() {
            // A log always has a segment. An empty active segment can be kept instead of rolling.
            if self.active().bytes() == 0 {
                deletable.pop();
            } else if let Err(error) = self.roll_to_delete(now_ms) {
                // A full disk may have no space for a new file until the old files are deleted.
                if !self.is_disk_full() || !error.is_disk_full() || deletable.len() == 1 {
                    return Err(error);
                }
                deletable.pop();
            }
        }
        let Some(last) = deletable.last().copied() else { return Ok(0) };
        let next = self.segments.range(last + 1..).next().map(|(base_offset, _)| *base_offset);
        let new_start = next.expect("a segment always follows the deletable ones");
        self.warn_if_table_is_overtaken("retention", new_start);
        let relied_on_checkpoint = self.log_start_is_within_segment();
        self.move_log_start(new_start)?;
        if self.remote.tiering.is_some() || new_start == self.active().base_offset() {
            // A crash must not leave the log without a segment.
            self.sync_directory_entries()?;
        }
        for base_offset in &deletable {
            self.retire_segment(*base_offset, now_ms)?;
            if self.has_prefix_guarantee || self.wal_state.is_some() {
                // If a crash brought back this segment but not the next, recovery would take the gap
                // for a torn tail and remove all later segments.
                self.sync_directory_entries()?;
            }
        }
        if relied_on_checkpoint {
            // The next checkpoint may omit this log, so a crash must not bring the segments back.
            self.sync_directory_entries()?;
        }
        tracing::info!(
            partition = %self.name, ?reason, segments = deletable.len(), log_start_offset = self.log_start,
            "old segments deleted"
        );
        Ok(deletable.len())
    }

    /// Rolls an empty segment so that all other segments can be deleted.
    fn roll_to_delete(&mut self, now_ms: i64) -> Result<()> {
        let next_base = self.next_base();
        if !self.is_disk_full() {
            return self.roll_at(next_base, now_ms);
        }
        // Skip sealing the indexes and taking a snapshot: both need space, and the records are
        // about to be deleted.
        self.recovery_point = self.recovery_point.min(next_base);
        self.producers.set_end_offset(next_base);
        self.add_segment(next_base, now_ms)
    }

    /// Returns the oldest segments to which `reason` applies. Only segments entirely below the high
    /// watermark qualify.
    pub(super) fn deletable(&self, reason: DeletionReason) -> Result<Vec<i64>> {
        let mut deletable = Vec::new();
        let mut reason = reason;
        let mut segments = self.segments.iter().peekable();
        while let Some((base_offset, segment)) = segments.next() {
            let next = segments.peek().map(|(next, _)| **next);
            let committed = self.high_watermark >= next.unwrap_or(self.log_end);
            let empty_end = next.is_none() && segment.bytes() == 0;
            if !committed || empty_end || !self.is_breached(&mut reason, segment, next)? {
                break;
            }
            deletable.push(*base_offset);
        }
        Ok(deletable)
    }

    fn is_breached(
        &self,
        reason: &mut DeletionReason,
        segment: &Segment,
        next: Option<i64>,
    ) -> Result<bool> {
        Ok(match reason {
            // On a full disk no append will roll the active segment, so it can be deleted too.
            DeletionReason::LogStart => match next {
                None => self.is_disk_full() && self.log_end <= self.log_start,
                Some(next) => next <= self.log_start,
            },
            DeletionReason::Size { excess_bytes } => {
                match excess_bytes.checked_sub(segment.bytes()) {
                    Some(rest) => {
                        *excess_bytes = rest;
                        true
                    }
                    None => false,
                }
            }
            DeletionReason::Time { now_ms, retention_ms } => {
                now_ms.saturating_sub(segment.retention_timestamp()?) > *retention_ms
            }
        })
    }

    /// Removes a segment from the log and renames its files for later deletion.
    pub(super) fn retire_segment(&mut self, base_offset: i64, now_ms: i64) -> Result<()> {
        self.revoke_compaction();
        // Otherwise, the next startup would restore the segment from the cleaner's swap files.
        discard(self.disk.as_ref(), &self.directory, base_offset, SWAP_SUFFIX)?;
        self.retire_compacted(base_offset, true, now_ms)
    }

    /// Removes a segment from the log. If `with_snapshot` is false, its producer snapshot is kept
    /// for the replacement segment.
    pub(super) fn retire_compacted(
        &mut self,
        base_offset: i64,
        with_snapshot: bool,
        now_ms: i64,
    ) -> Result<()> {
        let Some(segment) = self.segments.remove(&base_offset) else { return Ok(()) };
        self.unsynced.has_deleted_files = true;
        let mut paths = Vec::new();
        for (index, path) in segment.paths().into_iter().enumerate() {
            // Durably remove the `.log` file first. If a crash brought it back followed by a gap,
            // or without its transaction index, it would be read instead of the remote copy.
            if index == 1 && self.remote.tiering.is_some() {
                self.sync_directory_entries()?;
            }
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
        for path in segment.paths() {
            self.remove_file(&path)?;
        }
        self.unsynced.names = true;
        Ok(())
    }

    /// Removes files that were deleted `file.delete.delay.ms` ago.
    pub fn remove_deleted_files(&mut self, now_ms: i64) -> Result<()> {
        while self.remove_next_deleted(now_ms)? {}
        Ok(())
    }

    /// Like [`Log::remove_deleted_files`], for one segment. Returns false if none is due.
    pub fn remove_next_deleted(&mut self, now_ms: i64) -> Result<bool> {
        let Some(index) = self.retired.iter().position(|retired| retired.due_ms <= now_ms) else {
            return Ok(false);
        };
        self.mutate(Requirement::DirectoryEntries, |log| log.remove_retired(index..index + 1))?;
        Ok(true)
    }

    pub(super) fn remove_all_retired(&mut self) -> Result<()> {
        self.remove_retired(0..self.retired.len())
    }

    /// Removes deleted files immediately if the disk is full. Fetches hold their files open, but
    /// the cleaner does not, so a compacted log still waits for `file.delete.delay.ms`.
    fn reclaim_space(&mut self) -> Result<()> {
        if self.is_disk_full() && !self.config.cleanup_policy.compact {
            self.remove_all_retired()?;
        }
        Ok(())
    }

    /// Deletes the segments below the log start offset if the disk is full. Otherwise, the next
    /// retention check deletes them.
    pub(super) fn delete_before_start_if_full(&mut self) -> Result<()> {
        if !self.is_disk_full() {
            return Ok(());
        }
        match self.delete_for(DeletionReason::LogStart, self.last_flush_ms) {
            // There is no space to create a new segment. Retention will retry.
            Err(error) if error.is_disk_full() => Ok(()),
            deleted => deleted.and_then(|_| self.reclaim_space()),
        }
    }

    fn remove_retired(&mut self, indexes: Range<usize>) -> Result<()> {
        let due: Vec<RetiredFiles> = self.retired.drain(indexes).collect();
        self.unsynced.has_deleted_files |= !due.is_empty();
        for path in due.iter().flat_map(|retired| &retired.paths) {
            self.remove_file(path)?;
        }
        Ok(())
    }

    pub(crate) fn remove_file(&self, path: &Path) -> Result<()> {
        match self.disk.remove_file(path) {
            Ok(()) => Ok(()),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            Err(error) => Err(Error::io("remove", path)(error)),
        }
    }
}
