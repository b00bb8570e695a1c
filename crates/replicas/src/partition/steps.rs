//! The locks through which long work takes a partition's log once per step.

use std::path::PathBuf;

use ottla_log::{Error, Log, LogLock, LogSteps};

use super::Partition;
use super::state::PartitionState;

/// Gives access for as long as the log is open.
struct OpenLog<'a>(&'a Partition);

impl LogLock for OpenLog<'_> {
    fn with_log<T>(&mut self, step: impl FnOnce(&mut Log) -> T) -> Option<T> {
        self.0.with_log(step)
    }
}

/// Gives access unless the log is being closed, or recovered from object storage.
struct RecoveredLog<'a>(&'a Partition);

impl LogLock for RecoveredLog<'_> {
    fn with_log<T>(&mut self, step: impl FnOnce(&mut Log) -> T) -> Option<T> {
        if self.0.is_closing() {
            return None;
        }
        self.0.with_recovered_log(step)
    }

    fn with_open_log<T>(&mut self, step: impl FnOnce(&mut Log) -> T) -> Option<T> {
        self.0.with_log(step)
    }
}

/// Gives access for as long as a condition holds.
pub(super) struct LogWhile<'a, Condition>(pub &'a Partition, pub Condition);

impl<Condition: Fn(&PartitionState) -> bool> LogLock for LogWhile<'_, Condition> {
    fn with_log<T>(&mut self, step: impl FnOnce(&mut Log) -> T) -> Option<T> {
        let mut state = self.0.state.lock();
        if (self.1)(&state) { state.log.as_mut().map(step) } else { None }
    }

    fn with_open_log<T>(&mut self, step: impl FnOnce(&mut Log) -> T) -> Option<T> {
        self.0.with_log(step)
    }
}

impl Partition {
    /// Returns the lock through which the cleaner takes the log once per step.
    pub(crate) fn log_lock(&self) -> impl LogLock {
        OpenLog(self)
    }

    /// Applies retention, blocking on the disk. Returns the number of deleted segments.
    pub(crate) fn delete_old_segments(&self, now_ms: i64) -> ottla_log::Result<usize> {
        unless_stopped(LogSteps::new(&mut RecoveredLog(self)).delete_old_segments(now_ms))
    }

    /// Reads the batches that producers may retry unless they are known, blocking on the disk. An
    /// append or a compaction that needs them reads them again after an error, and reports it.
    pub(crate) fn read_back_producers(&self) {
        let _ = LogSteps::new(&mut OpenLog(self)).read_back_producers();
    }

    /// Rolls the active segment if it is older than `segment.ms`, and flushes the log, blocking on
    /// the disk.
    pub(crate) fn roll_if_due_and_flush(&self, now_ms: i64) -> ottla_log::Result<()> {
        self.with_recovered_log(|log| log.roll_if_due(now_ms)).transpose()?;
        unless_stopped(LogSteps::new(&mut RecoveredLog(self)).flush(now_ms))
    }

    /// Copies the records from `offset` on to a `-stray` directory whose name contains `unique`,
    /// blocking on the disk. Returns that directory.
    ///
    /// # Errors
    /// Fails on a disk error, or if the log is closed or moved in the meantime.
    pub fn set_aside(&self, offset: i64, unique: &str) -> ottla_log::Result<PathBuf> {
        LogSteps::new(&mut OpenLog(self)).set_aside(offset, unique)?.write()
    }

    /// Removes the files of deleted segments that are due, blocking on the disk.
    pub(crate) fn remove_deleted_files(&self, now_ms: i64) -> ottla_log::Result<()> {
        unless_stopped(LogSteps::new(&mut OpenLog(self)).remove_deleted_files(now_ms))
    }
}

/// Treats work that its lock has stopped as complete.
pub(super) fn unless_stopped<T: Default>(outcome: ottla_log::Result<T>) -> ottla_log::Result<T> {
    match outcome {
        Err(Error::Stopped { .. }) => Ok(T::default()),
        outcome => outcome,
    }
}
