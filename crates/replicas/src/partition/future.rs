//! The future log (KIP-113), a copy in another log directory that replaces the current log once it
//! has caught up.
//!
//! The future log replicates the current log as a follower would, including truncations and changes
//! to the log start offset. Its lock must be acquired before the current log's lock.

use std::sync::Arc;
use std::time::Duration;

use ottla_ids::LeaderEpoch;
use ottla_log::{
    AppendError, Error, Isolation, Log, LogDirectory, LogRead, ReadError, ReadOptions, RemotePart,
    TieringConfig,
};
use ottla_world::worker;

use super::Partition;
use crate::replica_manager::DirectorySlot;

/// The marker in a log's directory during a promotion. If the promotion fails, the marker is removed
/// before the log accepts writes again.
struct Departure<'p> {
    partition: &'p Partition,
    origin: &'p LogDirectory,
    is_complete: bool,
}

impl<'p> Departure<'p> {
    fn begin(partition: &'p Partition, origin: &'p LogDirectory) -> Result<Self, CopyError> {
        let departure = Self { partition, origin, is_complete: false };
        match origin.mark_departure(&partition.name(), partition.topic_id()) {
            Ok(()) => {}
            // A move must be able to free a full directory.
            Err(error) if error.is_disk_full() => {
                tracing::warn!(%error, "moving a log without a marker")
            }
            Err(error) => return Err(partition.unreadable(error)),
        }
        Ok(departure)
    }
}

impl Drop for Departure<'_> {
    fn drop(&mut self) {
        if !self.is_complete
            && let Err(error) = self.origin.cancel_departure(&self.partition.name())
        {
            tracing::error!(%error, "cannot remove the marker of a move that has failed");
            self.partition.report(&error);
        }
    }
}

/// How long a report waits for the future log's lock before it repeats the previous figures.
const USAGE_WAIT: Duration = Duration::from_millis(10);

/// A move's state, readable without the future log's lock, which is held across disk calls.
#[derive(Debug, Default)]
pub(super) struct MoveProgress {
    /// The future log's directory, and its figures as they were last read.
    usage: Option<FutureUsage>,
    /// The directory in which a promotion is working, while it holds the current log's lock.
    promoting_in: Option<usize>,
}

/// The future log and its directory.
#[derive(Debug)]
pub(super) struct FutureReplica {
    log: Log,
    slot: DirectorySlot,
}

/// A change to the future log that visits its segments, and therefore runs without
/// the current log's lock.
enum Adjustment {
    SetTiering(Option<TieringConfig>),
    TruncateTo(i64),
    StartAt(i64),
    StartAfter(RemotePart),
}

/// The size and offset lag of a future log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FutureUsage {
    pub directory: usize,
    pub bytes: u64,
    pub offset_lag: i64,
}

/// The outcome of a copy step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CopyOutcome {
    Bytes(u64),
    /// The future log has caught up.
    CaughtUp,
    /// The future log or the current log no longer exists.
    Cancelled,
}

/// Why copying failed. Disk errors have already been reported.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CopyError {
    #[error("the log cannot be read: {0}")]
    Read(Error),
    #[error("the copy cannot be written: {0}")]
    Write(Error),
    #[error("the destination has no space for the log")]
    NoSpace { directory: usize },
    /// The future log has already been removed.
    #[error("the destination has no space to complete the move")]
    NoSpaceToPromote { directory: usize },
    #[error("the copy rejected a batch of the log: {0}")]
    Rejected(String),
}

/// The outcome of an attempt to replace the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PromoteOutcome {
    /// The future log is now the current log.
    Done,
    /// The current log has grown, so copying continues.
    Lagging,
    /// The future log or the current log no longer exists.
    Cancelled,
}

impl Partition {
    /// Starts a move with an empty future log or one left by an earlier process.
    pub(crate) fn begin_future(&self, log: Log, slot: DirectorySlot) {
        let mut future = self.future.lock();
        let usage = FutureUsage { directory: slot.directory(), bytes: log.size(), offset_lag: -1 };
        self.move_progress.lock().usage = Some(usage);
        *future = Some(FutureReplica { log, slot });
    }

    /// Returns the future log's directory.
    pub(crate) fn future_directory(&self) -> Option<usize> {
        self.move_progress.lock().usage.map(|usage| usage.directory)
    }

    /// Returns the directories whose disks this partition's writes can wait for.
    pub(crate) fn directories_in_use(&self) -> impl Iterator<Item = usize> + use<> {
        let promoting_in = self.move_progress.lock().promoting_in;
        std::iter::once(self.directory()).chain(promoting_in)
    }

    /// Returns true if a step of a move keeps the future log's lock for all of `wait`.
    pub(crate) fn is_move_blocked_for(&self, wait: Duration) -> bool {
        self.future_directory().is_some() && self.future.try_lock_for(wait).is_none()
    }

    /// Empties the future log of a compacted log. The cleaner may have removed tombstones since the
    /// records that they delete were copied. The caller holds the compaction lock.
    pub(crate) fn restart_future_if_compacted(&self, now_ms: i64) -> Result<(), CopyError> {
        let is_compacted =
            |log: &mut Log| log.config().cleanup_policy.compact || log.cleaned_to() > 0;
        if self.with_log(is_compacted) != Some(true) {
            return Ok(());
        }
        match self.future.lock().as_mut().filter(|future| future.log.size() > 0) {
            Some(future) => future.adjust(Adjustment::StartAt(0), now_ms),
            None => Ok(()),
        }
    }

    /// Returns the progress of the future log.
    #[must_use]
    pub fn future_usage(&self) -> Option<FutureUsage> {
        self.future_directory()?;
        if let Some(future) = self.future.try_lock_for(USAGE_WAIT) {
            let future = future.as_ref()?;
            let log_end = self.state.lock().log.as_ref().map(Log::log_end_offset);
            self.move_progress.lock().usage = Some(FutureUsage {
                directory: future.slot.directory(),
                bytes: future.log.size(),
                offset_lag: log_end.map_or(-1, |log_end| log_end - future.log.log_end_offset()),
            });
        }
        self.move_progress.lock().usage
    }

    /// Detaches the future log if `matches_directory` returns true for its directory.
    pub(crate) fn take_future(
        &self,
        matches_directory: impl Fn(usize) -> bool,
    ) -> Option<(Log, usize)> {
        let mut future = self.future.lock();
        if !matches_directory(future.as_ref()?.slot.directory()) {
            return None;
        }
        let FutureReplica { log, slot } = future.take()?;
        self.move_progress.lock().usage = None;
        Some((log, slot.directory()))
    }

    /// Copies up to about `bytes` bytes.
    pub(crate) fn copy_chunk(&self, bytes: usize, now_ms: i64) -> Result<CopyOutcome, CopyError> {
        let mut future = self.future.lock();
        let Some(future) = future.as_mut() else { return Ok(CopyOutcome::Cancelled) };
        let read = loop {
            let mut state = self.state.lock();
            let Ok(log) = state.log_mut() else { return Ok(CopyOutcome::Cancelled) };
            let Some(adjustment) = future.align_with(log)? else {
                break future.read(log, bytes).map_err(|error| self.unreadable(error))?;
            };
            drop(state);
            future.adjust(adjustment, now_ms)?;
        };
        match read {
            Some(read) => {
                let records = read.slice.read().map_err(|error| self.unreadable(error))?;
                future.append(records, read.offsets.high_watermark, now_ms)
            }
            None => Ok(CopyOutcome::CaughtUp),
        }
    }

    /// Flushes the future log, so that little remains to sync while promotion blocks the partition.
    pub(crate) async fn flush_future(&self, now_ms: i64) -> Result<(), CopyError> {
        let (prepared, path) = match self.future.lock().as_mut() {
            Some(future) => {
                (future.with_log(Log::prepare_flush)?, future.log.directory().to_owned())
            }
            None => return Ok(()),
        };
        let Some(pending) = prepared else { return Ok(()) };
        worker::yield_point().await;
        let outcome = pending.run();
        worker::yield_point().await;
        // A request for another destination may have replaced the future log during the sync.
        match self.future.lock().as_mut().filter(|future| future.log.directory() == path) {
            Some(future) => future.with_log(|log| log.finish_flush(outcome, now_ms)),
            None => Ok(()),
        }
    }

    /// Promotes the future log if it lags by at most `bytes_max` bytes. The old log and its
    /// directory, which is `origin`, are passed to `retire` before another move can begin.
    pub(crate) fn promote_future(
        &self,
        origin: &LogDirectory,
        directory: &LogDirectory,
        retire: impl FnOnce(Log, usize),
        bytes_max: usize,
        now_ms: i64,
    ) -> Result<PromoteOutcome, CopyError> {
        let mut future = self.future.lock();
        self.move_progress.lock().promoting_in = future.as_ref().map(|copy| copy.slot.directory());
        let outcome = self.promote(&mut future, origin, directory, retire, bytes_max, now_ms);
        let mut progress = self.move_progress.lock();
        progress.promoting_in = None;
        if future.is_none() {
            progress.usage = None;
        }
        outcome
    }

    fn promote(
        &self,
        guard: &mut Option<FutureReplica>,
        origin: &LogDirectory,
        directory: &LogDirectory,
        retire: impl FnOnce(Log, usize),
        bytes_max: usize,
        now_ms: i64,
    ) -> Result<PromoteOutcome, CopyError> {
        let Some(future) = guard.as_mut() else { return Ok(PromoteOutcome::Cancelled) };
        if future.log.directory().parent() != Some(directory.path()) {
            // A request for another destination has replaced the future log and queued a new move.
            return Ok(PromoteOutcome::Cancelled);
        }
        let mut state = self.state.lock();
        let leader_epoch = state.leadership.leader_epoch();
        // A follower's latest epoch must come from its records, because the leader uses that epoch
        // to detect a divergent tail.
        let has_epoch_started =
            state.leadership.has_led_since(leader_epoch) && !state.follows_source();
        let settings = Arc::clone(&state.settings);
        let Ok(log) = state.log_mut() else { return Ok(PromoteOutcome::Cancelled) };
        if future.align_with(log)?.is_some() {
            return Ok(PromoteOutcome::Lagging);
        }
        if let Some(read) = future.read(log, bytes_max).map_err(|error| self.unreadable(error))? {
            let records = read.slice.read().map_err(|error| self.unreadable(error))?;
            future.append(records, read.offsets.high_watermark, now_ms)?;
            if future.log.log_end_offset() < log.log_end_offset() {
                return Ok(PromoteOutcome::Lagging);
            }
        }
        if self.cluster.has_store() {
            self.copy_markers(log, future)?;
        }
        let high_watermark = log.high_watermark();
        let has_remote_copy = log.has_remote_copy();
        let tiering = log.tiering().copied();
        let highest_remote = log.highest_remote_offset();
        future.with_log(|log| log.update_high_watermark(high_watermark))?;
        let mut departure = Departure::begin(self, origin)?;
        let Some(FutureReplica { log: copy, slot }) = guard.take() else {
            return Ok(PromoteOutcome::Cancelled);
        };
        let failed = |error: Error| {
            slot.report(&error);
            CopyError::Write(error)
        };
        let path = copy.directory().to_owned();
        let promoted = directory.promote(copy, now_ms);
        if promoted.as_ref().is_err_and(Error::is_disk_full) {
            drop(departure);
            drop(state);
            // The copy no longer belongs to a move, so nothing else would free its space.
            directory.remove(&path).map_err(failed)?;
            return Err(CopyError::NoSpaceToPromote { directory: slot.directory() });
        }
        let mut promoted = promoted.map_err(failed)?;
        promoted.update_config(Arc::clone(&settings.log));
        promoted.set_has_remote_copy(has_remote_copy);
        promoted.set_tiering(tiering).map_err(failed)?;
        if self.cluster.has_store() {
            promoted.allow_tiering();
        }
        if let Some(offset) = highest_remote {
            promoted.set_highest_remote_offset(offset);
        }
        if has_epoch_started {
            promoted.assign_epoch_start(leader_epoch).map_err(failed)?;
        }
        self.policy.store(Arc::new(promoted.append_policy()));
        let old = state.log.replace(promoted);
        state.moves += 1;
        departure.is_complete = true;
        state.enable_prefix_guarantee_if_needed();
        let old_slot = self.slot.swap(Arc::new(slot));
        old_slot.release();
        drop(state);
        // The future log was synced when it was closed, and any pending sync of the old log will
        // never complete.
        self.on_durable_end_moved(u64::MAX);
        self.waiters.changed();
        if let Some(old) = old {
            retire(old, old_slot.directory());
        }
        Ok(PromoteOutcome::Done)
    }

    /// Copies the markers that a restart or a recovery from object storage depends on.
    fn copy_markers(&self, log: &Log, future: &mut FutureReplica) -> Result<(), CopyError> {
        if let Some(epoch) = log.read_assignment_marker().map_err(|error| self.unreadable(error))? {
            future.with_log(|copy| copy.write_assignment_marker(epoch))?;
        }
        if log.has_restore_marker().map_err(|error| self.unreadable(error))? {
            future.with_log(Log::create_restore_marker)?;
        }
        if let Some(marker) = log.read_emptied_marker().map_err(|error| self.unreadable(error))? {
            future.with_log(|copy| copy.write_emptied_marker(marker))?;
        }
        Ok(())
    }

    fn unreadable(&self, error: Error) -> CopyError {
        self.report(&error);
        CopyError::Read(error)
    }
}

impl FutureReplica {
    /// Runs `work` on the future log and reports any storage error.
    fn with_log<T>(
        &mut self,
        work: impl FnOnce(&mut Log) -> ottla_log::Result<T>,
    ) -> Result<T, CopyError> {
        work(&mut self.log).map_err(|error| {
            self.slot.report(&error);
            if error.is_disk_full() {
                CopyError::NoSpace { directory: self.slot.directory() }
            } else {
                CopyError::Write(error)
            }
        })
    }

    fn adjust(&mut self, adjustment: Adjustment, now_ms: i64) -> Result<(), CopyError> {
        self.with_log(|copy| match adjustment {
            Adjustment::SetTiering(tiering) => copy.set_tiering(tiering),
            Adjustment::TruncateTo(offset) => copy.truncate_as_follower(offset, now_ms),
            Adjustment::StartAt(offset) => copy.truncate_fully_and_start_at(offset, now_ms),
            Adjustment::StartAfter(remote) => copy.start_after_remote(&remote, now_ms),
        })
    }

    /// Adopts the current log's start offset, or returns an adjustment that must come first.
    fn align_with(&mut self, log: &Log) -> Result<Option<Adjustment>, CopyError> {
        self.log.set_producer_reset_offset(log.producer_reset_offset());
        let log_start = log.log_start_offset();
        let local_start = log.local_log_start_offset();
        let tiering = log.tiering().copied();
        if self.log.tiering() != tiering.as_ref() {
            return Ok(Some(Adjustment::SetTiering(tiering)));
        }
        if let Some(offset) = self.diverging_offset(log) {
            return Ok(Some(Adjustment::TruncateTo(offset)));
        }
        let lacks_remote = tiering.is_some() && self.log.log_start_offset() > log_start;
        if self.log.log_end_offset() < local_start || lacks_remote {
            let remote = log.remote_part().map_err(CopyError::Read)?;
            return Ok(Some(
                remote.map_or(Adjustment::StartAt(local_start), Adjustment::StartAfter),
            ));
        }
        if log_start > self.log.log_start_offset() {
            self.with_log(|copy| {
                copy.update_high_watermark(log_start)?;
                match copy.increment_log_start_offset(log_start) {
                    Err(AppendError::Storage(error)) => Err(error),
                    Ok(_) | Err(AppendError::Rejected(_)) => Ok(()),
                }
            })?;
        }
        Ok(None)
    }

    /// Returns an offset from which the future log's records are not in the current log. As for a
    /// follower (KIP-279), truncating there can expose an earlier epoch that diverges too.
    fn diverging_offset(&self, log: &Log) -> Option<i64> {
        let common_end = || {
            // Unlike a leader, the current log may have been truncated to an older epoch.
            let epoch = self.log.latest_epoch()?.min(log.latest_epoch()?);
            let current = log.end_offset_for_epoch(epoch)?;
            let own = self.log.end_offset_for_epoch(current.leader_epoch)?;
            Some(own.end_offset.min(current.end_offset))
        };
        let offset = common_end().unwrap_or(i64::MAX).min(log.log_end_offset());
        (offset < self.log.log_end_offset()).then_some(offset)
    }

    /// Locates the next records to copy, or returns `None` if there are none.
    fn read(&self, log: &Log, max_bytes: usize) -> Result<Option<LogRead>, Error> {
        let options = ReadOptions {
            start_offset: self.log.log_end_offset(),
            max_bytes,
            min_one_batch: true,
            isolation: Isolation::LogEnd,
        };
        match log.read(options) {
            Ok(read) if read.slice.is_empty() => Ok(None),
            Ok(read) => Ok(Some(read)),
            // `align_with` has just checked both ends under the same lock.
            Err(ReadError::OutOfRange { .. }) => Ok(None),
            Err(ReadError::Storage(error)) => Err(error),
        }
    }

    fn append(
        &mut self,
        records: bytes::Bytes,
        high_watermark: i64,
        now_ms: i64,
    ) -> Result<CopyOutcome, CopyError> {
        // Accept batches from any leader epoch.
        match self.log.append_fetched(records, LeaderEpoch(i32::MAX), now_ms) {
            Ok(appended) => {
                self.with_log(|copy| copy.update_high_watermark(high_watermark))?;
                Ok(CopyOutcome::Bytes(appended.bytes))
            }
            Err(AppendError::Storage(error)) => self.with_log(|_| Err(error)),
            Err(AppendError::Rejected(error)) => Err(CopyError::Rejected(error.message)),
        }
    }
}
