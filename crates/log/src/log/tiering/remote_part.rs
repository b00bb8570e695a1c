//! Leader epochs and producer state of the records that exist only in remote storage.
use bytes::Bytes;

use crate::epochs::{EpochStart, epochs_within};
use crate::error::Result;
use crate::log::status::Requirement;
use crate::log::{Log, LogLock, LogSteps};

/// Metadata about the remote-only part of a tiered log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemotePart {
    /// Log start offset.
    pub log_start: i64,
    /// Local log start offset.
    pub local_start: i64,
    /// Leader epochs of the records between the two offsets, in ascending order.
    pub leader_epochs: Vec<EpochStart>,
    /// Producer state at the local log start offset, in the `.snapshot` file format.
    pub producer_snapshot: Bytes,
}

impl<Lock: LogLock> LogSteps<'_, Lock> {
    /// See [`Log::start_after_remote`].
    pub fn start_after_remote(&mut self, part: &RemotePart, now_ms: i64) -> Result<()> {
        if part.log_start >= part.local_start {
            return self.truncate_fully_and_start_at(part.local_start, now_ms);
        }
        self.locked(|log| log.producers.check_snapshot(part.local_start, &part.producer_snapshot))?;
        self.truncate_fully(part.local_start, Some(part), now_ms)
    }
}

impl Log {
    /// Describes the part below the local log start offset, to initialize a future log. Returns
    /// `None` if all records are local.
    pub fn remote_part(&self) -> Result<Option<RemotePart>> {
        let log_start = self.log_start_offset();
        let local_start = self.log_start;
        if log_start == local_start {
            return Ok(None);
        }
        let mut producers = self.producers.empty_at(local_start);
        producers.read_snapshot_at(local_start)?;
        Ok(Some(RemotePart {
            log_start,
            local_start,
            leader_epochs: epochs_within(self.epochs.entries(), log_start..local_start),
            producer_snapshot: producers.snapshot_bytes()?,
        }))
    }

    /// Truncates the whole log and restarts it after `part`, which becomes visible once tiering is
    /// enabled. A crash leaves the old log, the new log, or an empty log at the new log start
    /// offset.
    ///
    /// # Errors
    /// Returns [`crate::Error::Corrupt`] for a corrupt snapshot, leaving the log unchanged. Also
    /// fails on I/O errors.
    pub fn start_after_remote(&mut self, part: &RemotePart, now_ms: i64) -> Result<()> {
        LogSteps::new(self).start_after_remote(part, now_ms)
    }

    /// Returns true if the leader epochs of the remote records are unknown because the checkpoint
    /// was lost.
    pub fn lacks_remote_epochs(&self) -> bool {
        self.log_start_offset() < self.log_start && !self.has_remote_epochs()
    }

    /// Restores the missing epochs from a remote segment's checkpoint.
    pub fn restore_remote_epochs(&mut self, epochs: &[EpochStart]) -> Result<()> {
        let epochs = epochs_within(epochs, self.log_start_offset()..self.log_start);
        let Some(start) = epochs.first().map(|first| first.start_offset) else { return Ok(()) };
        self.mutate(Requirement::DirectoryEntries, |log| {
            log.epochs.prepend(&epochs, start)?;
            log.move_log_start(start)
        })
    }

    /// Initializes the remote part of a fully truncated log.
    pub(in crate::log) fn init_remote_part(
        &mut self,
        part: &RemotePart,
        now_ms: i64,
    ) -> Result<()> {
        let RemotePart { log_start, local_start, .. } = *part;
        self.remote.start = Some(log_start);
        self.epochs.set_irreplaceable(true);
        let epochs = epochs_within(&part.leader_epochs, log_start..local_start);
        self.epochs.prepend(&epochs, local_start)?;
        // `prepend` skips the write on a full disk.
        self.epochs.write_pending()?;
        let snapshot = self.producers.add_snapshot(local_start, &part.producer_snapshot)?;
        self.unsynced.paths.push(snapshot);
        self.producers.reload(log_start, local_start, now_ms)
    }
}
