//! The availability of a log, and how a failed write changes it.
//!
//! A full disk blocks only operations that need space, and `full_disk` resumes them without a
//! restart. Any other storage error takes the log offline until it is recovered at the next
//! startup.
use super::Log;
use crate::error::{Error, Result};

/// The state of an open log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Condition {
    /// Reads and writes are served.
    Online,
    /// The disk is full. Files hold exactly the records before the log end.
    OutOfRoom,
    /// A sync failed because the disk is full. The page cache may have dropped records after the
    /// recovery point.
    OutOfRoomUnsynced,
    /// A write or flush failed.
    Offline,
}

/// Requirements of an operation that changes the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Needs {
    /// Free space: appends.
    Room,
    /// Intact records, and no more space than the log has: flushes, truncation, compaction.
    Records,
    /// Files that can be renamed and removed: retention, DeleteRecords.
    Names,
}

impl Log {
    /// Returns true if the log rejects reads and writes because a write or flush failed. This lasts
    /// until the next restart, unless [`Log::is_out_of_room`] is also true.
    pub fn is_offline(&self) -> bool {
        matches!(self.condition, Condition::Offline | Condition::OutOfRoomUnsynced)
    }

    /// Returns true while the log rejects writes because its disk is full (`ENOSPC`, `EDQUOT`).
    ///
    /// Appends fail with [`Error::OutOfRoom`] until [`Log::try_resume`] succeeds. Retention,
    /// DeleteRecords and [`Log::remove_deleted_files`] keep working. So do flushes, truncation,
    /// compaction and reads, unless [`Log::is_offline`] is also true.
    pub fn is_out_of_room(&self) -> bool {
        matches!(self.condition, Condition::OutOfRoom | Condition::OutOfRoomUnsynced)
    }

    /// Takes the log offline because its directory or WAL has failed.
    pub fn go_offline(&mut self) {
        self.condition = Condition::Offline;
    }

    pub(super) fn require(&self, needs: Needs) -> Result<()> {
        let is_met = match self.condition {
            Condition::Online => true,
            Condition::OutOfRoom => needs != Needs::Room,
            Condition::OutOfRoomUnsynced => needs == Needs::Names,
            Condition::Offline => false,
        };
        if is_met {
            return Ok(());
        }
        let path = self.directory.clone();
        Err(if self.is_out_of_room() { Error::OutOfRoom { path } } else { Error::Offline { path } })
    }

    /// Runs an operation that modifies the log. A full disk suspends writes. Any other error takes
    /// the log offline, because the in-memory state may no longer match the files.
    pub(super) fn change<T>(
        &mut self,
        needs: Needs,
        operation: impl FnOnce(&mut Log) -> Result<T>,
    ) -> Result<T> {
        self.require(needs)?;
        let outcome = operation(self);
        if let Err(error) = &outcome
            && !(error.is_out_of_room() && self.runs_out_of_room(error))
        {
            self.fail(error);
        }
        outcome
    }

    pub(super) fn fail(&mut self, error: &Error) {
        let is_unsynced = self.condition == Condition::OutOfRoomUnsynced;
        self.condition = Condition::Offline;
        tracing::error!(partition = %self.name, error = error as &dyn std::error::Error, "taking the log offline until the next restart");
        self.leave_to_journal(error, is_unsynced);
    }
}
