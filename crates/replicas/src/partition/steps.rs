//! The locks through which long work takes a partition's log once per step.

use ottla_log::{Error, Log, LogLock, LogSteps};

use super::Partition;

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
