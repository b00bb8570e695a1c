//! The future log (KIP-113): a copy that grows in another directory until it replaces the log.
//!
//! Records are copied by offset, as a follower does: the copy is truncated with the log, and its start
//! offset follows the log's. The lock of the copy is taken before the log's.

use std::sync::Arc;

use ottla_log::{
    AppendError, Error, Isolation, Log, LogDirectory, LogRead, ReadError, ReadOptions,
};

use super::Partition;
use crate::replica_manager::DirectorySlot;

/// The copy and its directory.
#[derive(Debug)]
pub(super) struct Future {
    log: Log,
    slot: DirectorySlot,
}

/// Size of a copy, and how much it lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FutureUsage {
    pub directory: usize,
    pub bytes: u64,
    pub offset_lag: i64,
}

/// The outcome of one step of copying.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Copied {
    Bytes(u64),
    /// The copy has all that the log has.
    CaughtUp,
    /// The copy or the log is gone.
    Over,
}

/// The reason why a copy does not grow. Faults of the disk are reported.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CopyFailure {
    #[error("the log cannot be read: {0}")]
    Read(Error),
    #[error("the copy cannot be written: {0}")]
    Write(Error),
    #[error("the copy refuses a batch of the log: {0}")]
    Refused(String),
}

/// The outcome of an attempt to replace the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Promoted {
    /// The copy is the log now.
    Done,
    /// The log has grown: copying goes on.
    Behind,
    /// The copy or the log is gone.
    Over,
}

impl Partition {
    /// Begins to move: with an empty copy, or the one that an earlier process left.
    pub(crate) fn begin_future(&self, log: Log, slot: DirectorySlot) {
        *self.future.lock() = Some(Future { log, slot });
    }

    /// The directory of the copy.
    pub(crate) fn future_directory(&self) -> Option<usize> {
        self.future.lock().as_ref().map(|future| future.slot.directory())
    }

    /// Start of the log, with the directories in which it has to be checkpointed: the files there begin before it, or it
    /// is tiered. A log that moves may be in either directory after a crash.
    pub(crate) fn start_to_checkpoint(&self) -> Option<(i64, Vec<usize>)> {
        let future = self.future.lock();
        let state = self.state.lock();
        let log = state.log.as_ref()?;
        let start = log.log_start_offset();
        let copy = future.as_ref().map(|future| (&future.log, future.slot.directory()));
        let files = [(log, self.directory())].into_iter().chain(copy);
        let before =
            files.filter(|(log, _)| log.tiering().is_some() || log.has_segment_before(start));
        let directories: Vec<usize> = before.map(|(_, directory)| directory).collect();
        (!directories.is_empty()).then_some((start, directories))
    }

    /// The progress of the copy.
    #[must_use]
    pub fn future_usage(&self) -> Option<FutureUsage> {
        let future = self.future.lock();
        let future = future.as_ref()?;
        let log_end = self.state.lock().log.as_ref().map(Log::log_end_offset);
        Some(FutureUsage {
            directory: future.slot.directory(),
            bytes: future.log.size(),
            offset_lag: log_end.map_or(-1, |log_end| log_end - future.log.log_end_offset()),
        })
    }

    /// Takes the copy out, if it is in a directory for which `is_meant` holds.
    pub(crate) fn take_future(&self, is_meant: impl Fn(usize) -> bool) -> Option<(Log, usize)> {
        let mut future = self.future.lock();
        if !is_meant(future.as_ref()?.slot.directory()) {
            return None;
        }
        let Future { log, slot } = future.take()?;
        Some((log, slot.directory()))
    }

    /// Copies about so many bytes at most.
    pub(crate) fn copy_some(&self, bytes: usize, now_ms: i64) -> Result<Copied, CopyFailure> {
        let mut future = self.future.lock();
        let Some(future) = future.as_mut() else { return Ok(Copied::Over) };
        let read = {
            let mut state = self.state.lock();
            let Ok(log) = state.log_mut() else { return Ok(Copied::Over) };
            future.follow(log, now_ms)?;
            future.read(log, bytes).map_err(|error| self.unreadable(error))?
        };
        match read {
            Some(read) => {
                let records = read.slice.read().map_err(|error| self.unreadable(error))?;
                future.append(records, read.offsets.high_watermark, now_ms)
            }
            None => Ok(Copied::CaughtUp),
        }
    }

    /// Syncs the copy, so that little is left to sync while the log waits.
    pub(crate) fn flush_future(&self, now_ms: i64) -> Result<(), CopyFailure> {
        let prepared = match self.future.lock().as_mut() {
            Some(future) => future.tried(Log::prepare_flush)?,
            None => None,
        };
        let Some(pending) = prepared else { return Ok(()) };
        let outcome = pending.run();
        match self.future.lock().as_mut() {
            Some(future) => future.tried(|log| log.finish_flush(outcome, now_ms)),
            None => Ok(()),
        }
    }

    /// Replaces the log with the copy, if it lacks no more than `bytes_max` bytes. The old log and its
    /// directory go to `retire`, before a new move of the log can begin.
    pub(crate) fn promote_future(
        &self,
        directory: &LogDirectory,
        retire: impl FnOnce(Log, usize),
        bytes_max: usize,
        now_ms: i64,
    ) -> Result<Promoted, CopyFailure> {
        let mut place = self.future.lock();
        let Some(future) = place.as_mut() else { return Ok(Promoted::Over) };
        let mut state = self.state.lock();
        let leader_epoch = state.leadership.leader_epoch();
        let has_epoch_begun = leader_epoch >= 0 && !state.leadership.is_withheld();
        let settings = Arc::clone(&state.settings);
        let Ok(log) = state.log_mut() else { return Ok(Promoted::Over) };
        future.follow(log, now_ms)?;
        if let Some(read) = future.read(log, bytes_max).map_err(|error| self.unreadable(error))? {
            let records = read.slice.read().map_err(|error| self.unreadable(error))?;
            future.append(records, read.offsets.high_watermark, now_ms)?;
            if future.log.log_end_offset() < log.log_end_offset() {
                return Ok(Promoted::Behind);
            }
        }
        let high_watermark = log.high_watermark();
        let (tiering, highest_remote) = (log.tiering().copied(), log.highest_remote_offset());
        future.tried(|log| log.update_high_watermark(high_watermark))?;
        let Some(Future { log: copy, slot }) = place.take() else { return Ok(Promoted::Over) };
        let failed = |error: Error| {
            slot.report(&error);
            CopyFailure::Write(error)
        };
        let mut promoted = directory.promote(copy, now_ms).map_err(failed)?;
        promoted.update_config(Arc::clone(&settings.log));
        promoted.set_tiering(tiering).map_err(failed)?;
        if let Some(offset) = highest_remote {
            promoted.set_highest_remote_offset(offset);
        }
        if has_epoch_begun {
            promoted.assign_epoch_start(leader_epoch).map_err(failed)?;
        }
        self.policy.store(Arc::new(promoted.append_policy()));
        let old = state.log.replace(promoted);
        state.keep_whole_if_diskless();
        let old_slot = self.slot.swap(Arc::new(slot));
        old_slot.give_up();
        drop(state);
        // The copy was synced when it was closed. A sync that the old log was waiting for does not happen any more.
        self.durable_end_moved(u64::MAX);
        self.waiters.changed();
        if let Some(old) = old {
            retire(old, old_slot.directory());
        }
        Ok(Promoted::Done)
    }

    fn unreadable(&self, error: Error) -> CopyFailure {
        self.report(&error);
        CopyFailure::Read(error)
    }
}

impl Future {
    /// Runs `work` on the copy, and reports faults.
    fn tried<T>(
        &mut self,
        work: impl FnOnce(&mut Log) -> ottla_log::Result<T>,
    ) -> Result<T, CopyFailure> {
        work(&mut self.log).map_err(|error| {
            self.slot.report(&error);
            CopyFailure::Write(error)
        })
    }

    /// Truncates the copy to the log's offsets, at either end.
    fn follow(&mut self, log: &Log, now_ms: i64) -> Result<(), CopyFailure> {
        let (log_start, log_end) = (log.log_start_offset(), log.log_end_offset());
        let (local_start, tiering) = (log.local_log_start_offset(), log.tiering().copied());
        if self.log.tiering() != tiering.as_ref() {
            self.tried(|copy| copy.set_tiering(tiering))?;
        }
        let known = self.log.latest_epoch().and_then(|epoch| log.end_offset_for_epoch(epoch));
        let common = known.map_or(log_end, |known| known.end_offset).min(log_end);
        if self.log.log_end_offset() > common {
            self.tried(|copy| copy.truncate_to(common, now_ms).map(drop))?;
        }
        let lacks_remote = tiering.is_some() && self.log.log_start_offset() > log_start;
        if self.log.log_end_offset() < local_start || lacks_remote {
            let remote = log.remote_part().map_err(CopyFailure::Read)?;
            return self.tried(|copy| match &remote {
                Some(remote) => copy.start_after_remote(remote, now_ms),
                None => copy.truncate_fully_and_start_at(local_start, now_ms),
            });
        }
        if log_start > self.log.log_start_offset() {
            self.tried(|copy| {
                copy.update_high_watermark(log_start)?;
                match copy.increment_log_start_offset(log_start) {
                    Err(AppendError::Fault(error)) => Err(error),
                    Ok(_) | Err(AppendError::Refused(_)) => Ok(()),
                }
            })?;
        }
        Ok(())
    }

    /// The position of the next records; `None` when there are no more.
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
            // Both ends were compared a moment ago, under the same lock.
            Err(ReadError::OutOfRange { .. }) => Ok(None),
            Err(ReadError::Fault(error)) => Err(error),
        }
    }

    fn append(
        &mut self,
        records: bytes::Bytes,
        high_watermark: i64,
        now_ms: i64,
    ) -> Result<Copied, CopyFailure> {
        // The records bring their epochs: none is too new.
        match self.log.append_as_follower(records, i32::MAX, now_ms) {
            Ok(appended) => {
                self.tried(|copy| copy.update_high_watermark(high_watermark))?;
                Ok(Copied::Bytes(appended.bytes))
            }
            Err(AppendError::Fault(error)) => self.tried(|_| Err(error)),
            Err(AppendError::Refused(refusal)) => Err(CopyFailure::Refused(refusal.message)),
        }
    }
}
