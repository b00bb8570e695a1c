//! Tracks the log start offset, the local log start offset and the highest remote offset.
use ottla_ids::LeaderEpoch;

use crate::epochs::EpochStart;
use crate::error::Result;
use crate::log::early_epochs::OLD_FORMAT_EPOCH;
use crate::log::status::{LogStatus, Requirement};
use crate::log::{AbortedTransaction, Log, LogSteps, TieringConfig};

/// A log's tiered storage state.
#[derive(Debug, Default)]
pub(in crate::log) struct RemoteState {
    pub(in crate::log) tiering: Option<TieringConfig>,
    /// The log start offset, if it is below the local log start offset. Without `tiering` it is
    /// retained but hidden, because the settings may not be known yet.
    pub(in crate::log) start: Option<i64>,
    pub(in crate::log) highest_offset: Option<i64>,
    /// Set by [`Log::allow_tiering`].
    is_allowed: bool,
}

impl Log {
    /// Returns the tiered storage settings, or `None` if the log is not tiered.
    pub fn tiering(&self) -> Option<&TieringConfig> {
        self.remote.tiering.as_ref()
    }

    /// Sets the tiered storage settings. Call this with every [`Log::update_config`], and after
    /// opening or moving a log, before it serves requests or retention runs. Until then, the log is
    /// not tiered and starts at its first local segment.
    ///
    /// `None` hides the remote records without discarding any state, so stale settings are
    /// harmless.
    ///
    /// # Errors
    /// Fails on an I/O error, but the settings still take effect.
    pub fn set_tiering(&mut self, tiering: Option<TieringConfig>) -> Result<()> {
        self.configure_tiering(tiering);
        LogSteps::new(self).complete_local_epochs()
    }

    /// Like [`Log::set_tiering`], but does not access the disk. No segment may be copied or looked
    /// up in remote storage before [`LogSteps::complete_local_epochs`].
    pub fn configure_tiering(&mut self, tiering: Option<TieringConfig>) {
        self.remote.tiering = tiering;
        if tiering.is_none() {
            self.remote.highest_offset = None;
            self.remote.start = self.remote.start.filter(|_| self.has_remote_epochs());
            self.epochs.set_irreplaceable(self.remote.start.is_some());
            self.publish();
            return;
        }
        self.epochs.set_irreplaceable(true);
        self.producers.save_earlier_batches();
        self.publish();
    }

    /// Records that the broker has remote storage, so the topic can be tiered by the next startup.
    /// Call this only after [`Log::set_tiering`] has been given the topic's settings.
    pub fn allow_tiering(&mut self) {
        self.remote.is_allowed = true;
        self.publish();
    }

    /// Returns true if the next startup may take the log for a tiered one, whose first segment does
    /// not show where it starts.
    pub fn may_open_as_tiered(&self) -> bool {
        self.remote.tiering.is_some()
            || self.remote.is_allowed && self.log_start > 0 && !self.hides_remote_start()
    }

    /// Permanently forgets the remote records, so that the log starts at its local log start
    /// offset. Called on every replica when tiering is disabled with
    /// `remote.log.delete.on.disable=true`.
    pub fn forget_remote_records(&mut self) -> Result<()> {
        if self.remote.start.is_none() {
            return Ok(());
        }
        self.mutate(Requirement::DirectoryEntries, |log| log.move_log_start(log.log_start))
    }

    /// Returns the first offset that [`Log::read`] can read. Lower offsets, down to
    /// [`Log::log_start_offset`], exist only in remote storage.
    pub fn local_log_start_offset(&self) -> i64 {
        self.log_start
    }

    /// Returns true if the log belongs in `log-start-offset-checkpoint`. As in Kafka, that is every
    /// tiered log and every log that starts in the middle of its first segment. A failed log is
    /// included too, because a power failure may bring back the segments that it deleted last.
    pub fn log_start_needs_checkpoint(&self) -> bool {
        self.may_open_as_tiered()
            || self.log_start_is_within_segment()
            || self.unsynced_deletion.is_some()
            || self.status == LogStatus::Offline
    }

    /// Returns the highest offset that has been copied to remote storage, or -1 if nothing has.
    /// Returns `None` if it has not been set since the log was opened or truncated, in which case
    /// local retention deletes nothing.
    pub fn highest_remote_offset(&self) -> Option<i64> {
        self.remote.highest_offset
    }

    /// Lets local retention delete segments that end at `offset` or before. Ignored unless the log is tiered.
    pub fn set_highest_remote_offset(&mut self, offset: i64) {
        self.remote.highest_offset = self.remote.tiering.map(|_| offset);
    }

    /// Returns the leader epochs of a tiered log from its log start offset, oldest first.
    pub fn leader_epochs(&self) -> &[EpochStart] {
        self.epochs.entries()
    }

    /// Returns the size of the local batches that end at or after `offset`.
    pub fn bytes_from(&self, offset: i64) -> Result<u64> {
        let first = self.floor_base(offset);
        let bytes: u64 = self.segments.range(first..).map(|(_, segment)| segment.bytes()).sum();
        if offset <= first {
            return Ok(bytes);
        }
        let segment = &self.segments[&first];
        Ok(bytes
            - segment.find_offset(offset)?.map_or(segment.bytes(), |location| location.position))
    }

    /// Returns the aborted transactions that begin below `bound` and have a local marker at or
    /// after `marker_start`.
    pub fn aborted_transactions(
        &self,
        marker_start: i64,
        bound: i64,
    ) -> Result<Vec<AbortedTransaction>> {
        let mut aborted = Vec::new();
        for (_, segment) in self.segments.range(self.floor_base(marker_start)..) {
            let ranges = segment.aborted()?;
            if AbortedTransaction::collect(&ranges, marker_start..bound, &mut aborted) {
                break;
            }
        }
        Ok(aborted)
    }

    /// Returns the offset from which epochs and producer snapshots are retained.
    pub(crate) fn retained_start_offset(&self) -> i64 {
        let may_be_tiered = self.remote.tiering.is_some() || self.has_remote_epochs();
        self.remote.start.filter(|_| may_be_tiered).unwrap_or(self.log_start)
    }

    /// Returns the epoch to record for an appended batch that has none.
    pub(in crate::log) fn assumed_epoch(&self) -> Option<LeaderEpoch> {
        (self.remote.tiering.is_some() && self.epochs.latest().is_none())
            .then_some(OLD_FORMAT_EPOCH)
    }

    /// Returns true if the log has remote records that are currently hidden.
    pub(in crate::log) fn hides_remote_start(&self) -> bool {
        self.remote.tiering.is_none() && self.retained_start_offset() < self.log_start
    }

    pub(super) fn has_remote_epochs(&self) -> bool {
        self.epochs.earliest().is_some_and(|earliest| earliest.start_offset < self.log_start)
    }

    /// Determines a newly opened log's start offset, assuming it is tiered. Erring low is safe: the
    /// leader advances a start offset that no remote segment contains, whereas an offset that is
    /// too high would make it delete segments.
    pub(in crate::log) fn find_remote_start(&mut self, checkpointed: i64) {
        let earliest = self.epochs.earliest().filter(|_| self.has_remote_epochs());
        let start = checkpointed.max(earliest.map_or(0, |earliest| earliest.start_offset));
        self.remote.start = (start < self.log_start).then_some(start);
        self.epochs.set_irreplaceable(self.hides_remote_start());
    }
}
