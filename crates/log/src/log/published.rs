//! Updates a log's directory after every change: the checkpointed offsets, and the background
//! work that the log waits for.
use super::Log;
use crate::directory::{Checkpoint, CheckpointRow, PendingWork, WorkRequests};
use crate::error::Result;

/// A log's entries in its directory.
#[derive(Debug)]
pub(super) struct Published {
    pub(super) row: CheckpointRow,
    requests: WorkRequests,
    /// True if the disk may have a higher high watermark or log start offset than the row.
    is_lowered: bool,
}

impl Log {
    /// Returns a log start offset that the checkpoint guarantees after a crash.
    pub fn checkpointed_start_offset(&self) -> i64 {
        self.published.as_ref().map_or(0, |published| published.row.durable(Checkpoint::LogStarts))
    }

    pub(crate) fn begin_publishing(&mut self, row: CheckpointRow, requests: WorkRequests) {
        self.published = Some(Published { row, requests, is_lowered: true });
        self.publish();
    }

    /// Updates the log's entries, without accessing the disk.
    pub(super) fn publish(&mut self) {
        let recovery_point = self.recovery_point();
        let log_start = self.start_to_checkpoint();
        let is_disk_full = self.is_disk_full();
        let Some(Published { row, requests, is_lowered }) = &mut self.published else { return };
        row.set(Checkpoint::RecoveryPoints, Some(recovery_point));
        *is_lowered |= row.set(Checkpoint::HighWatermarks, Some(self.high_watermark));
        *is_lowered |= row.set(Checkpoint::LogStarts, log_start);
        requests.set(PendingWork::Resumption, is_disk_full);
        requests.set(PendingWork::FileRemoval, !self.retired.is_empty());
    }

    /// A log keeps an entry that it does not seem to need, because it may not know its topic's
    /// settings yet. An entry below the first segment has no effect unless the log is tiered.
    fn start_to_checkpoint(&self) -> Option<i64> {
        let start = self.retained_start_offset();
        if self.log_start_needs_checkpoint() {
            return Some(start);
        }
        Some(self.published.as_ref()?.row.get(Checkpoint::LogStarts)?.min(start))
    }

    /// Ensures that a restart takes the next records neither for committed nor for deleted. An
    /// unclean election, a cluster mirror or a power failure can have shortened the log.
    pub(super) fn sync_lowered_offsets(&mut self) -> Result<()> {
        let Some(Published { row, is_lowered, .. }) = &mut self.published else { return Ok(()) };
        for kind in [Checkpoint::HighWatermarks, Checkpoint::LogStarts] {
            if *is_lowered {
                row.sync_limit(kind, row.get(kind).unwrap_or(0))?;
            }
            assert!(
                !row.may_exceed(kind, self.log_end),
                "{} would append below its entry in {kind:?}",
                self.name
            );
        }
        *is_lowered = false;
        Ok(())
    }

    /// Checks that no change has skipped [`Log::publish`].
    pub(super) fn check_published(&self) -> std::result::Result<(), String> {
        let Some(Published { row, requests, .. }) = &self.published else { return Ok(()) };
        let is_current = row.get(Checkpoint::HighWatermarks) == Some(self.high_watermark)
            && row.get(Checkpoint::RecoveryPoints) == Some(self.recovery_point())
            && row.get(Checkpoint::LogStarts) == self.start_to_checkpoint()
            && requests.is_waiting(PendingWork::Resumption) == self.is_disk_full();
        if is_current { Ok(()) } else { Err("the directory has outdated entries".to_owned()) }
    }
}
