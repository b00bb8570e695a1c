//! Flushes the log to disk.
//!
//! The files to sync are collected under the log's lock and synced without it. Everything below the
//! recovery point is on disk. The segment that contains the recovery point is rescanned after a
//! crash, so only its records need to be synced, not its indexes.
use std::collections::BTreeMap;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_world::{Disk, File, OpenMode, worker};
use parking_lot::Mutex;

use crate::directory::Checkpoint;
use crate::error::{Error, Result};
use crate::log::status::Requirement;
use crate::log::{Log, LogLock, LogSteps};
use crate::segment::{FileName, LazyFile};

/// Number of segments whose files a flush opens under the lock. It opens older ones when it runs.
const OPENED_SEGMENTS_MAX: usize = 4;

/// Number of `.log.unsynced` markers that [`Log::finish_part_of_flush`] removes.
const MARKERS_PER_STEP: usize = 32;

/// Number of flushes that [`PendingFlush::run_together`] runs at a time.
const FLUSH_THREADS_MAX: usize = 16;

/// Changes that may not be on disk.
#[derive(Clone, Debug, Default)]
pub(in crate::log) struct UnsyncedChanges {
    /// True if the log's directory has unsynced entries.
    pub(in crate::log) names: bool,
    /// True if files were deleted, which a crash could undo. A clean shutdown syncs the deletions.
    pub(in crate::log) has_deleted_files: bool,
    /// True if the log's entry in its parent directory is unsynced.
    pub(in crate::log) directory: bool,
    /// Small files that may be gone by the time they are synced.
    pub(in crate::log) paths: Vec<PathBuf>,
    /// The earliest start offset among transactions whose markers are not synced.
    pub(in crate::log) ended_from: Option<i64>,
    /// The changes covered by the latest flush, kept until it succeeds.
    pub(in crate::log) in_progress: Option<Box<UnsyncedChanges>>,
    /// Number of flushes started.
    pub(in crate::log) flushes: u64,
}

impl UnsyncedChanges {
    /// Takes the changes for a new flush. Includes the changes of any flush in progress, because
    /// that flush may fail.
    fn begin(&mut self) -> UnsyncedChanges {
        let mut taken = UnsyncedChanges {
            names: std::mem::take(&mut self.names),
            directory: std::mem::take(&mut self.directory),
            paths: std::mem::take(&mut self.paths),
            ended_from: self.ended_from.take(),
            ..UnsyncedChanges::default()
        };
        if let Some(before) = self.in_progress.take() {
            taken.names |= before.names;
            taken.directory |= before.directory;
            taken.paths.extend(before.paths);
            taken.ended_from = min_offset([taken.ended_from, before.ended_from]);
        }
        self.in_progress = Some(Box::new(taken.clone()));
        self.flushes += 1;
        taken
    }

    /// Returns true until a flush has successfully synced the directory entries.
    pub(super) fn has_directory_changes(&self) -> bool {
        self.names || self.in_progress.as_ref().is_some_and(|taken| taken.names)
    }

    /// Records that flush `number` succeeded.
    fn end(&mut self, number: u64) {
        if number == self.flushes {
            self.in_progress = None;
        }
    }
}

fn min_offset<const N: usize>(offsets: [Option<i64>; N]) -> Option<i64> {
    offsets.into_iter().flatten().min()
}

/// A prepared flush. Create it under the log's lock, run it without the lock, and pass the result
/// to [`Log::finish_flush`].
#[derive(Debug)]
#[must_use = "a flush does nothing unless it is run"]
pub struct PendingFlush {
    disk: Arc<dyn Disk>,
    files: Vec<(Arc<dyn File>, FileName)>,
    /// Files of older segments that were not open.
    unopened: Vec<FileName>,
    unsynced: UnsyncedChanges,
    directory: PathBuf,
    /// The outcome of a sync of the log directory that several flushes share.
    parent_sync: Option<std::result::Result<(), Arc<io::Error>>>,
    flushed: FlushedTo,
    #[expect(dead_code, reason = "held until the outcome is known")]
    in_progress: Option<Arc<()>>,
}

/// Proof that everything before an offset is on disk.
#[derive(Clone, Copy, Debug)]
pub struct FlushedTo {
    /// Everything below this offset is on disk.
    pub offset: i64,
    truncations: u64,
    /// Sequence number of the flush.
    number: u64,
}

impl PendingFlush {
    /// Keeps the flush from advancing the recovery point beyond `offset`.
    pub(in crate::log) fn up_to(mut self, offset: i64) -> PendingFlush {
        self.flushed.offset = self.flushed.offset.min(offset);
        self
    }

    /// Syncs the files, blocking until done. Pass errors to `finish_flush` too, so that the log
    /// goes offline.
    pub fn run(self) -> Result<FlushedTo> {
        let outcome = self.sync();
        if outcome.is_err() {
            super::recovery_marker::set_marker(self.disk.as_ref(), &self.directory);
        }
        outcome.map(|()| self.flushed)
    }

    /// Runs the flushes of logs in one log directory, and returns their outcomes in order. They
    /// share the sync of that directory, and their other syncs overlap.
    pub fn run_together(mut flushes: Vec<PendingFlush>) -> Vec<Result<FlushedTo>> {
        if let Some(first) = flushes.iter().find(|flush| flush.unsynced.directory) {
            let parent = first.directory.parent().map(Path::to_owned);
            let synced = first.sync_parent().map_err(Arc::new);
            for flush in &mut flushes {
                if flush.unsynced.directory && flush.directory.parent() == parent.as_deref() {
                    flush.parent_sync = Some(synced.clone());
                }
            }
        }
        let threads = flushes.len().min(FLUSH_THREADS_MAX);
        let waiting = Mutex::new(flushes.into_iter().enumerate());
        let outcomes = Mutex::new(BTreeMap::new());
        worker::run_in_parallel("ottla-sync", threads, &|| loop {
            let Some((index, flush)) = waiting.lock().next() else { return };
            let outcome = flush.run();
            outcomes.lock().insert(index, outcome);
        });
        outcomes.into_inner().into_values().collect()
    }

    fn sync_parent(&self) -> io::Result<()> {
        match &self.parent_sync {
            Some(Ok(())) => Ok(()),
            // Another sync could succeed without writing anything.
            Some(Err(error)) => {
                Err(error.raw_os_error().map_or(error.kind().into(), io::Error::from_raw_os_error))
            }
            None => self.directory.parent().map_or(Ok(()), |parent| self.disk.sync_dir(parent)),
        }
    }

    fn sync(&self) -> Result<()> {
        for (file, name) in &self.files {
            file.sync_data().map_err(name.io_error("sync"))?;
        }
        for name in &self.unopened {
            match LazyFile::from(name.clone()).handle() {
                // The segment has been deleted or truncated in the meantime.
                Err(Error::Io { cause, .. }) if cause.kind() == ErrorKind::NotFound => {}
                file => file?.sync_data().map_err(name.io_error("sync"))?,
            }
        }
        for path in &self.unsynced.paths {
            let file = self.disk.open(path, OpenMode::Write);
            Self::ignore_not_found(path, file.and_then(|file| file.sync_all()))?;
        }
        if self.unsynced.names {
            Self::ignore_not_found(&self.directory, self.disk.sync_dir(&self.directory))?;
        }
        if self.unsynced.directory
            && let Some(parent) = self.directory.parent()
        {
            Self::ignore_not_found(parent, self.sync_parent())?;
        }
        Ok(())
    }

    /// Ignores `NotFound`, because small files and directories may have been removed or renamed in
    /// the meantime.
    fn ignore_not_found(path: &Path, synced: io::Result<()>) -> Result<()> {
        match synced {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            synced => synced.map_err(Error::io("sync", path)),
        }
    }
}

impl<Lock: LogLock> LogSteps<'_, Lock> {
    /// Syncs the log up to its present end.
    pub fn flush(&mut self, now_ms: i64) -> Result<()> {
        let pending = self.locked(Log::prepare_flush)?;
        self.run_flush(pending, now_ms)
    }

    pub(in crate::log) fn run_flush(
        &mut self,
        pending: Option<PendingFlush>,
        now_ms: i64,
    ) -> Result<()> {
        let Some(pending) = pending else { return Ok(()) };
        let outcome = pending.run();
        while let Ok(flushed) = outcome
            && self.locked(|log| log.finish_part_of_flush(flushed))?
        {}
        self.report(|log| log.finish_flush(outcome, now_ms))
    }
}

impl Log {
    /// Returns the offset below which everything is on disk. It never exceeds the end of the last
    /// record, because recovery scans the segment that contains the preceding record.
    pub fn recovery_point(&self) -> i64 {
        self.recovery_point.min(self.records_end)
    }

    /// Returns true if `flush.messages` or `flush.ms` requires a flush, or if a segment has been
    /// rolled since the last flush.
    pub fn is_flush_due(&self, now_ms: i64) -> bool {
        let unflushed = self.log_end - self.recovery_point;
        unflushed > 0
            && (unflushed >= self.config.flush_messages
                || now_ms.saturating_sub(self.last_flush_ms) >= self.config.flush_ms
                || self.has_closed_unflushed())
    }

    /// Returns true if, since the last flush, a segment was rolled or a transaction in a closed
    /// segment was completed. Either should be flushed soon.
    pub fn has_closed_unflushed(&self) -> bool {
        let active = self.active().base_offset();
        self.recovery_point < active
            || (self.config.cleanup_policy.compact
                && self.first_unsynced_end().is_some_and(|first| first < active))
    }

    /// Returns the earliest start offset among transactions whose markers could be lost in a crash.
    pub(in crate::log) fn first_unsynced_end(&self) -> Option<i64> {
        let in_progress = self.unsynced.in_progress.as_ref().and_then(|before| before.ended_from);
        min_offset([self.producers.ended_from(), self.unsynced.ended_from, in_progress])
    }

    /// Prepares a flush up to the log end offset. Returns `None` if there is nothing to sync.
    pub fn prepare_flush(&mut self) -> Result<Option<PendingFlush>> {
        if self.recovery_point >= self.log_end && !self.unsynced.names {
            self.require(Requirement::IntactRecords)?;
            self.report_flushed();
            return Ok(None);
        }
        self.mutate(Requirement::IntactRecords, |log| log.collect(false, |_| true)).map(Some)
    }

    /// Syncs records, indexes and directory entries.
    pub(in crate::log) fn sync_everything(&mut self) -> Result<FlushedTo> {
        self.unsynced.names = true;
        let flushed = self.collect(true, |_| true)?.run()?;
        self.unsynced.end(flushed.number);
        Ok(flushed)
    }

    /// Syncs everything, except files that this process has not changed.
    fn sync_modified(&mut self) -> Result<FlushedTo> {
        self.unsynced.names |= std::mem::take(&mut self.unsynced.has_deleted_files);
        let is_flushed = self.recovery_point >= self.log_end && !self.recovery_marker.is_set();
        let flushed = self.collect(true, |file| !is_flushed || file.is_written())?.run()?;
        self.unsynced.end(flushed.number);
        Ok(flushed)
    }

    /// Collects the files to sync, filtered by `is_needed`. Includes all indexes if `everything` is
    /// set.
    fn collect(
        &mut self,
        everything: bool,
        is_needed: impl Fn(&LazyFile) -> bool,
    ) -> Result<PendingFlush> {
        let active = self.active().base_offset();
        // A fully flushed segment may have been sealed since, leaving its size and indexes
        // unsynced.
        let from = self.floor_base(self.recovery_point().saturating_sub(1));
        let last_unopened = self.segments.keys().nth_back(OPENED_SEGMENTS_MAX).copied();
        let mut files = Vec::new();
        let mut unopened = Vec::new();
        for (base_offset, segment) in self.segments.range_mut(from..) {
            let segment_files = segment.files_to_sync(everything || *base_offset != active)?;
            for file in segment_files.into_iter().filter(|file| is_needed(file)) {
                if file.is_open() || Some(*base_offset) > last_unopened {
                    files.push((file.handle()?, file.name().clone()));
                } else {
                    unopened.push(file.name().clone());
                }
            }
        }
        if self.epochs.take_unsynced() {
            self.unsynced.paths.push(self.epochs.path().to_owned());
        }
        self.unsynced.names |= !self.unsynced.paths.is_empty();
        // A segment that this flush skips must not come back below the recovery point.
        self.unsynced.names |= self.unsynced_deletion.is_some();
        self.unsynced.ended_from =
            min_offset([self.unsynced.ended_from, self.producers.take_ended()]);
        let unsynced = self.unsynced.begin();
        let has_work =
            !files.is_empty() || !unopened.is_empty() || unsynced.names || unsynced.directory;
        Ok(PendingFlush {
            disk: Arc::clone(&self.disk),
            files,
            unopened,
            unsynced,
            directory: self.directory.clone(),
            parent_sync: None,
            flushed: FlushedTo {
                offset: self.log_end,
                truncations: self.truncations,
                number: self.unsynced.flushes,
            },
            in_progress: has_work.then(|| self.recovery_marker.set_for_sync()),
        })
    }

    /// Advances the recovery point over the first segments of a flush that has synced many. Returns
    /// false once [`Log::finish_flush`] has few left. The caller releases the lock between calls.
    pub fn finish_part_of_flush(&mut self, flushed: FlushedTo) -> Result<bool> {
        let end = self.unsynced_segments.iter().nth(MARKERS_PER_STEP).copied();
        let end = end.filter(|end| (self.recovery_point + 1..flushed.offset).contains(end));
        let Some(end) = end.filter(|_| flushed.truncations == self.truncations) else {
            return Ok(false);
        };
        self.mutate(Requirement::IntactRecords, |log| log.on_flushed(end)).map(|()| true)
    }

    /// Applies the result of [`PendingFlush::run`], either advancing the recovery point or taking
    /// the log offline.
    pub fn finish_flush(&mut self, outcome: Result<FlushedTo>, now_ms: i64) -> Result<()> {
        self.mutate(Requirement::IntactRecords, |log| {
            let flushed = outcome?;
            log.unsynced.end(flushed.number);
            // The flushed records may have been truncated and replaced in the meantime.
            if flushed.truncations == log.truncations {
                log.on_flushed(flushed.offset)?;
                log.last_flush_ms = now_ms;
                return Ok(());
            }
            let recovery_point = log.recovery_point();
            log.recovery_marker.on_synced(recovery_point)
        })
    }

    /// Prepares, runs and finishes a flush in one call. Intended for shutdown and tests.
    pub fn flush(&mut self, now_ms: i64) -> Result<()> {
        match self.prepare_flush()? {
            Some(pending) => self.finish_flush(pending.run(), now_ms),
            None => Ok(()),
        }
    }

    /// Flushes, trims and closes the log, and returns the recovery point. Nothing may be appended
    /// afterward.
    pub fn close(&mut self, now_ms: i64) -> Result<i64> {
        let recovery_point = self.mutate(Requirement::IntactRecords, |log| {
            log.complete_full_truncation()?;
            log.roll_sync = None;
            log.rewrite_metadata_files()?;
            log.active_mut().seal()?;
            log.producers.set_end_offset(log.log_end);
            if let Some(snapshot) = log.producers.take_snapshot()? {
                log.unsynced.paths.push(snapshot);
            }
            let flushed = log.sync_modified()?;
            log.on_flushed(flushed.offset)?;
            log.release_wal_entries();
            log.last_flush_ms = now_ms;
            log.finish_deletion()?;
            log.remove_all_retired()?;
            log.segments.values().for_each(|segment| segment.release());
            Ok(log.recovery_point().max(log.log_start))
        })?;
        if let Some(published) = &self.published {
            published.row.set(Checkpoint::RecoveryPoints, Some(recovery_point));
        }
        Ok(recovery_point)
    }
}
