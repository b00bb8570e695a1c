//! Work that grows with a log, and therefore takes the log's lock once per step.
//!
//! Each step makes a bounded number of disk calls and leaves a consistent log, which can serve
//! requests, change its role or crash. Scans and long syncs run between the steps. They read
//! through [`Segment::reader`], and their results and errors count only if the next step finds the
//! same segments in the log.
use std::sync::Arc;

use super::Log;
use super::status::Requirement;
use crate::error::{Error, Result};
use crate::page_cache::{RestoreMode, suspend_attempt};
use crate::segment::{Segment, SegmentLocation};

/// Maximum number of segments whose files one step opens or removes.
pub(super) const SEGMENTS_PER_STEP: usize = 4;

/// Maximum number of segments whose timestamps are read between two steps.
pub(super) const READERS_MAX: usize = 64;

/// Access to a log that others can use between two calls.
pub trait LogLock {
    /// False if nobody can use the log between two calls, so that more steps only cost time.
    const IS_SHARED: bool = true;

    /// Runs `step` under the log's lock, or returns `None` to stop the work.
    fn with_log<T>(&mut self, step: impl FnOnce(&mut Log) -> T) -> Option<T>;

    /// Like [`LogLock::with_log`], but also gives access to an open log after the work has been
    /// stopped. The log must learn of a failed sync in any case.
    fn with_open_log<T>(&mut self, step: impl FnOnce(&mut Log) -> T) -> Option<T> {
        self.with_log(step)
    }
}

impl LogLock for Log {
    const IS_SHARED: bool = false;

    fn with_log<T>(&mut self, step: impl FnOnce(&mut Log) -> T) -> Option<T> {
        Some(step(self))
    }
}

/// Runs work on a log in steps, blocking on the disk in between. Every method returns
/// [`Error::Stopped`] if the lock stops the work or guards another log than at the first step.
#[derive(Debug)]
pub struct LogSteps<'a, Lock> {
    lock: &'a mut Lock,
    location: Option<Arc<SegmentLocation>>,
    _restore: RestoreMode,
}

impl<'a, Lock: LogLock> LogSteps<'a, Lock> {
    /// Prepares work on the log that `lock` guards.
    pub fn new(lock: &'a mut Lock) -> Self {
        Self { lock, location: None, _restore: suspend_attempt() }
    }

    /// Runs one step like [`Log::mutate`].
    pub(super) fn step<T>(
        &mut self,
        requirement: Requirement,
        step: impl FnOnce(&mut Log) -> Result<T>,
    ) -> Result<T> {
        self.locked(|log| log.mutate(requirement, step))
    }

    /// Runs one step that handles its own storage errors.
    pub(super) fn locked<T>(&mut self, step: impl FnOnce(&mut Log) -> Result<T>) -> Result<T> {
        let outcome = self.lock.with_log(|log| {
            let location = self.location.get_or_insert_with(|| Arc::clone(&log.location));
            Arc::ptr_eq(location, &log.location).then(|| step(log))
        });
        outcome.flatten().unwrap_or_else(|| Err(self.stopped()))
    }

    /// Runs a step even if the work has been stopped in the meantime, for example to hand the
    /// outcome of a sync to the log.
    pub(super) fn report<T>(&mut self, step: impl FnOnce(&mut Log) -> Result<T>) -> Result<T> {
        let outcome = self.lock.with_open_log(|log| {
            Arc::ptr_eq(self.location.as_ref()?, &log.location).then(|| step(log))
        });
        outcome.flatten().unwrap_or_else(|| Err(self.stopped()))
    }

    fn stopped(&self) -> Error {
        let path = self.location.as_ref().map(|location| location.directory.clone());
        Error::Stopped { path: path.unwrap_or_default() }
    }
}

impl Log {
    /// Returns true if the segment of a [`Segment::reader`] has not been removed, replaced or
    /// truncated.
    pub(crate) fn is_current(&self, reader: &Segment) -> bool {
        self.segments.get(&reader.base_offset()).is_some_and(|segment| segment.is_read_by(reader))
    }

    /// Caches the timestamps that `readers` have read. Returns true if all readers are current.
    pub(super) fn adopt_times(&self, readers: &[Segment]) -> bool {
        for reader in readers.iter().filter(|reader| self.is_current(reader)) {
            self.segments[&reader.base_offset()].adopt_times(reader);
        }
        readers.iter().all(|reader| self.is_current(reader))
    }
}
