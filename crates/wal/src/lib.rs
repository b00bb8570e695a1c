//! A write-ahead log (WAL) shared by the partitions in a log directory.
//!
//! A log that syncs (`ottla.durability`) writes each batch to its segment and adds a copy to the
//! WAL. A commit writes all pending copies with a single sync, so the number of syncs does not grow
//! with the number of partitions. Segments are synced later, and a WAL file is reused only after
//! every log has flushed the records in it. After a crash, recovery appends any records that are
//! missing from the segments.
//!
//! The WAL knows neither the batch format nor where logs are stored. It is unrelated to the
//! journals that diskless topics write to object storage.
//!
//! # Layout
//! The first four modules perform no I/O.
//! - `layout`: the file format
//! - `ring`: file reuse
//! - `buffer`: entries waiting for the next commit
//! - `recovery`: selects the entries to replay
//! - `reader`: reads the files at startup
//! - `extract`: copies the entries of a log that cannot be opened
//! - `file`: a file that is open for writing
//! - `files`: creates and removes the files
//! - `wal`: state shared by the logs and the commit thread
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod buffer;
mod error;
mod extract;
mod file;
mod files;
mod layout;
mod reader;
mod recovery;
mod ring;
#[cfg(test)]
mod tests;
mod wal;

pub use buffer::{WalAppend, WalEvent};
pub use error::{Error, Result};
pub use reader::Replay;
pub use recovery::{LogPlan, PlannedAppend, WalPosition};
pub use wal::{CommitOutcome, EventId, Wal, WalStats};

/// The size of a WAL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WalSize {
    /// `ottla.journal.files`: the number of files, at least two.
    pub files: usize,
    /// `ottla.journal.file.bytes`: the size of each file.
    pub file_bytes: u64,
}

impl Default for WalSize {
    fn default() -> WalSize {
        WalSize { files: 4, file_bytes: 64 << 20 }
    }
}

impl WalSize {
    /// The files together take at most one part in this many of a volume.
    const VOLUME_PARTS: u64 = 32;
    const FILE_BYTES_MIN: u64 = 64 << 10;

    /// Reduces the size of the files to suit a volume of `total_bytes`.
    #[must_use]
    pub fn fitted_to(self, total_bytes: u64) -> WalSize {
        let share = total_bytes / Self::VOLUME_PARTS / self.files as u64;
        let share = (share - share % layout::BLOCK_BYTES).max(Self::FILE_BYTES_MIN);
        WalSize { file_bytes: self.file_bytes.min(share), ..self }
    }
}

/// The durable part of a log after a commit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DurablePosition {
    /// Records before this offset are on disk.
    pub end_offset: i64,
    /// Number of record bytes that this commit made durable.
    pub bytes: u64,
    /// The log's truncation count when the records were buffered. The commit does not apply if the
    /// log has been truncated since.
    pub truncations: u64,
}
