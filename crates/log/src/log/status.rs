//! The availability of a log, and how a failed write changes it.
//!
//! A full disk blocks only operations that need space, and `full_disk` resumes them without a
//! restart. Any other storage error takes the log offline until it is recovered at the next
//! startup.
use super::Log;
use crate::error::{Error, Result};

/// The state of an open log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LogStatus {
    /// Reads and writes are served.
    Online,
    /// The disk is full. Files hold exactly the records before the log end.
    DiskFull,
    /// A sync failed because the disk is full. The page cache may have dropped records after the
    /// recovery point.
    DiskFullUnsynced,
    /// A write or flush failed.
    Offline,
}

/// Requirements of an operation that changes the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Requirement {
    /// Free space: appends.
    FreeSpace,
    /// Intact records, but no additional space: flushes, truncation, compaction.
    IntactRecords,
    /// Files that can be renamed and removed: retention, DeleteRecords.
    DirectoryEntries,
}

impl Log {
    /// Returns true if the log rejects reads and writes because a write or flush failed. This lasts
    /// until the next restart, unless [`Log::is_disk_full`] is also true.
    pub fn is_offline(&self) -> bool {
        matches!(self.status, LogStatus::Offline | LogStatus::DiskFullUnsynced)
    }

    /// Returns true while the log rejects writes because its disk is full (`ENOSPC`, `EDQUOT`).
    ///
    /// Appends fail with [`Error::DiskFull`] until [`Log::try_resume`] succeeds. Retention,
    /// DeleteRecords and [`Log::remove_deleted_files`] keep working. So do flushes, truncation,
    /// compaction and reads, unless [`Log::is_offline`] is also true.
    pub fn is_disk_full(&self) -> bool {
        matches!(self.status, LogStatus::DiskFull | LogStatus::DiskFullUnsynced)
    }

    /// Takes the log offline because its directory or WAL has failed.
    pub fn go_offline(&mut self) {
        self.status = LogStatus::Offline;
        self.publish();
    }

    pub(super) fn require(&self, requirement: Requirement) -> Result<()> {
        let is_met = match self.status {
            LogStatus::Online => true,
            LogStatus::DiskFull => requirement != Requirement::FreeSpace,
            LogStatus::DiskFullUnsynced => requirement == Requirement::DirectoryEntries,
            LogStatus::Offline => false,
        };
        if is_met {
            return Ok(());
        }
        let path = self.directory.clone();
        Err(if self.is_disk_full() { Error::DiskFull { path } } else { Error::Offline { path } })
    }

    /// Runs an operation that modifies the log. A full disk suspends writes. Any other error takes
    /// the log offline, because the in-memory state may no longer match the files.
    pub(super) fn mutate<T>(
        &mut self,
        requirement: Requirement,
        operation: impl FnOnce(&mut Log) -> Result<T>,
    ) -> Result<T> {
        self.require(requirement)?;
        let _restore = crate::page_cache::suspend_attempt();
        let outcome = operation(self);
        if let Err(error) = &outcome
            && !(error.is_disk_full() && self.handle_disk_full(error))
        {
            self.fail(error);
        }
        self.publish();
        outcome
    }

    pub(super) fn fail(&mut self, error: &Error) {
        let is_unsynced = self.status == LogStatus::DiskFullUnsynced;
        self.go_offline();
        tracing::error!(partition = %self.name, error = error as &dyn std::error::Error, "taking the log offline until the next restart");
        self.preserve_acknowledged_records(error, is_unsynced);
    }
}
