//! The steps of a compaction's swap that need the log's lock.
//!
//! The old segments stay in the log until [`Log::swap_in`], and are read under their `.deleted`
//! names. A truncation or deletion that interrupts the swap can therefore roll it back without any
//! change to the segments that it has already selected.
use std::path::PathBuf;
use std::sync::Weak;

use super::status::Requirement;
use super::{Log, LogLock, LogSteps};
use crate::cleaner::swap::{discard, rename, rename_if_present, rename_indexes, sync_directory};
use crate::error::{Error, Result};
use crate::names::{CLEANED_SUFFIX, DELETED_SUFFIX, FileKind, SWAP_SUFFIX, with_suffix};
use crate::segment::Segment;

/// A swap in progress.
#[derive(Debug)]
pub(super) enum Swap {
    /// The `.log.swap` file exists, so crash recovery would complete the swap.
    Committed {
        base_offset: i64,
        /// The base offsets of the old segments whose files have been renamed.
        replaced: Vec<i64>,
        /// The original paths of those files.
        paths: Vec<PathBuf>,
    },
    /// The new segment is in the log, but a crash could bring back its `.swap` suffix.
    Unsynced,
}

/// The old segments of a swap, which the cleaner closes and removes without the lock.
#[derive(Debug)]
pub(crate) struct ReplacedSegments {
    pub(crate) segments: Vec<Segment>,
    pub(crate) paths: Vec<PathBuf>,
}

impl<Lock: LogLock> LogSteps<'_, Lock> {
    /// Like [`Log::revoke_compaction`], but rolls a swap back one file at a time.
    pub(crate) fn revoke_compaction(&mut self) -> Result<()> {
        while self.step(Requirement::DirectoryEntries, Log::restore_swapped_file)? {}
        self.locked(Log::revoke_compaction)
    }
}

impl Log {
    /// Commits the swap of the compacted segment at `base_offset`.
    pub(crate) fn begin_swap(&mut self, base_offset: i64) -> Result<()> {
        assert!(self.swap.is_none(), "{} is already swapping segments", self.name);
        self.mutate(Requirement::IntactRecords, |log| {
            log.rename_records(base_offset, [CLEANED_SUFFIX, SWAP_SUFFIX])?;
            let swap = Swap::Committed { base_offset, replaced: Vec::new(), paths: Vec::new() };
            log.swap = Some(Box::new(swap));
            Ok(())
        })
    }

    /// Renames the files of one old segment.
    pub(crate) fn swap_out(&mut self, base_offset: i64) -> Result<()> {
        self.mutate(Requirement::IntactRecords, |log| {
            let Some(Swap::Committed { replaced, paths, .. }) = log.swap.as_deref_mut() else {
                unreachable!("a swap stays committed until its lease is revoked");
            };
            replaced.push(base_offset);
            for path in log.segments[&base_offset].paths() {
                if rename_if_present(log.disk.as_ref(), &path, ["", DELETED_SUFFIX])? {
                    paths.push(path);
                }
            }
            Ok(())
        })
    }

    /// Puts the new segment in the place of the old segments.
    pub(crate) fn swap_in(&mut self, now_ms: i64) -> Result<ReplacedSegments> {
        self.require(Requirement::IntactRecords)?;
        let swap = self.swap.replace(Box::new(Swap::Unsynced)).map(|swap| *swap);
        let Some(Swap::Committed { base_offset, replaced, paths }) = swap else {
            unreachable!("a swap stays committed until its lease is revoked");
        };
        // Only a restart can complete a partial renaming, even if the error is a full disk.
        let segment =
            self.open_swapped(base_offset, now_ms).inspect_err(|error| self.fail(error))?;
        let removed = replaced.iter().filter_map(|base_offset| self.segments.remove(base_offset));
        let segments = removed.map(|segment| *segment).collect();
        self.segments.insert(base_offset, Box::new(segment));
        self.compactions += 1;
        self.unsynced.has_deleted_files = true;
        let paths = paths.iter().map(|path| with_suffix(path, DELETED_SUFFIX)).collect();
        Ok(ReplacedSegments { segments, paths })
    }

    fn open_swapped(&self, base_offset: i64, now_ms: i64) -> Result<Segment> {
        rename_indexes(self.disk.as_ref(), &self.directory, base_offset, [SWAP_SUFFIX, ""])?;
        self.rename_records(base_offset, [SWAP_SUFFIX, ""])?;
        Segment::open(&self.location, base_offset, &self.config, now_ms)
    }

    /// Records that the directory has been synced since [`Log::swap_in`].
    pub(crate) fn end_swap(&mut self) -> Result<()> {
        self.swap = None;
        self.require(Requirement::IntactRecords)
    }

    /// Treats the cleaner's failed sync like a failed flush, because it covered the same directory.
    pub(crate) fn on_swap_sync_failed(&mut self, error: Error) -> Result<()> {
        self.mutate(Requirement::DirectoryEntries, |_| Err(error))
    }

    /// Renames the producer snapshot of a segment that was merged into an earlier segment, and
    /// returns its new path.
    pub(crate) fn retire_merged_snapshot(&mut self, base_offset: i64) -> Result<Option<PathBuf>> {
        self.mutate(Requirement::DirectoryEntries, |log| log.producers.retire_snapshot(base_offset))
    }

    /// Stops the compaction, and gives one old file its name back. Returns false if none is left.
    fn restore_swapped_file(&mut self) -> Result<bool> {
        self.compaction_lease = Weak::new();
        let Some(Swap::Committed { paths, .. }) = self.swap.as_deref_mut() else {
            return Ok(false);
        };
        let Some(path) = paths.last() else { return Ok(false) };
        rename(self.disk.as_ref(), path, [DELETED_SUFFIX, ""])?;
        paths.pop();
        Ok(true)
    }

    /// Makes sure that crash recovery finds no swap, which would overwrite later changes to the log.
    pub(super) fn cancel_swap(&mut self) -> Result<()> {
        let Some(swap) = self.swap.take() else { return Ok(()) };
        self.require(Requirement::DirectoryEntries)?;
        self.roll_back(&swap).inspect_err(|error| self.fail(error))
    }

    fn roll_back(&self, swap: &Swap) -> Result<()> {
        let disk = self.disk.as_ref();
        if let Swap::Committed { base_offset, paths, .. } = swap {
            for path in paths {
                rename(disk, path, [DELETED_SUFFIX, ""])?;
            }
            sync_directory(disk, &self.directory)?;
            // A `.cleaned` file tells recovery to ignore the `.swap` indexes as well.
            match self.rename_records(*base_offset, [SWAP_SUFFIX, CLEANED_SUFFIX]) {
                Err(error) if error.is_disk_full() => {
                    discard(disk, &self.directory, *base_offset, SWAP_SUFFIX)?;
                }
                renamed => renamed?,
            }
        }
        sync_directory(disk, &self.directory)
    }

    fn rename_records(&self, base_offset: i64, suffixes: [&str; 2]) -> Result<()> {
        let path = FileKind::Records.path(&self.directory, base_offset);
        rename(self.disk.as_ref(), &path, suffixes)
    }
}
