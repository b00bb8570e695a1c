//! Log start, local log start and highest remote offset.
use crate::epochs::EpochStart;
use crate::error::Result;
use crate::log::condition::Needs;
use crate::log::{AbortedTransaction, Log, Tiering};
use crate::segment::Scan;

/// Knowledge of a log about remote storage.
#[derive(Debug, Default)]
pub(in crate::log) struct Remote {
    pub(in crate::log) tiering: Option<Tiering>,
    /// The log start, while it lies before the local one. Without `tiering` it is kept and not shown: the settings
    /// may be unknown yet.
    pub(in crate::log) start: Option<i64>,
    pub(in crate::log) highest_offset: Option<i64>,
}

impl Log {
    /// Settings of tiered storage; `None` for a log that is not tiered.
    pub fn tiering(&self) -> Option<&Tiering> {
        self.remote.tiering.as_ref()
    }

    /// Sets whether and how the log is tiered: with every [`Log::update_config`], and on a log that was just opened
    /// or moved, before it serves or retention runs. A log is opened as not tiered, so it starts with its first local
    /// segment until then.
    ///
    /// `None` hides the remote records and forgets nothing, so outdated settings do no harm.
    ///
    /// # Errors
    /// A fault of the disk. The settings hold all the same.
    pub fn set_tiering(&mut self, tiering: Option<Tiering>) -> Result<()> {
        let was_tiered = std::mem::replace(&mut self.remote.tiering, tiering).is_some();
        if tiering.is_none() {
            self.remote.highest_offset = None;
            self.remote.start = self.remote.start.filter(|_| self.has_remote_epochs());
            self.epochs.set_irreplaceable(self.remote.start.is_some());
            return Ok(());
        }
        self.epochs.set_irreplaceable(true);
        self.producers.save_earlier_batches();
        if was_tiered { Ok(()) } else { self.complete_local_epochs() }
    }

    /// Drops the remote records for good: the log starts at its local start. For every replica of a topic whose
    /// tiering was turned off with `remote.log.delete.on.disable=true`.
    pub fn forget_remote_records(&mut self) -> Result<()> {
        if self.remote.start.is_none() {
            return Ok(());
        }
        self.change(Needs::Names, |log| log.move_log_start(log.log_start))
    }

    /// First offset that [`Log::read`] serves. Offsets from [`Log::log_start_offset`] up to it are remote only.
    pub fn local_log_start_offset(&self) -> i64 {
        self.log_start
    }

    /// True when `log-start-offset-checkpoint` has to list the log: as in Kafka, every tiered one and those that start
    /// within their first segment.
    pub fn log_start_needs_checkpoint(&self) -> bool {
        self.remote.tiering.is_some() || self.log_start_is_within_segment()
    }

    /// Last offset up to which the local records are remote as well; -1 when nothing is remote. `None` until it was
    /// set since the log was opened or truncated: local retention deletes nothing then.
    pub fn highest_remote_offset(&self) -> Option<i64> {
        self.remote.highest_offset
    }

    /// Lets local retention delete segments that end at `offset` or before. Ignored unless the log is tiered.
    pub fn set_highest_remote_offset(&mut self, offset: i64) {
        self.remote.highest_offset = self.remote.tiering.map(|_| offset);
    }

    /// The leader epochs of a tiered log from its start on, oldest first.
    pub fn leader_epochs(&self) -> &[EpochStart] {
        self.epochs.entries()
    }

    /// Bytes of the local batches that end at `offset` or later.
    pub fn bytes_from(&self, offset: i64) -> Result<u64> {
        let first = self.floor_base(offset);
        let bytes: u64 = self.segments.range(first..).map(|(_, segment)| segment.bytes()).sum();
        if offset <= first {
            return Ok(bytes);
        }
        let segment = &self.segments[&first];
        Ok(bytes - segment.find_offset(offset)?.map_or(segment.bytes(), |place| place.position))
    }

    /// Aborted transactions that begin before `bound`, with a local marker at `marker_start` or later.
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

    /// Offset from which epochs and producer snapshots are kept.
    pub(in crate::log) fn kept_start(&self) -> i64 {
        let may_be_tiered = self.remote.tiering.is_some() || self.has_remote_epochs();
        self.remote.start.filter(|_| may_be_tiered).unwrap_or(self.log_start)
    }

    /// True when the log has remote records that it does not show.
    pub(in crate::log) fn hides_remote_start(&self) -> bool {
        self.remote.tiering.is_none() && self.kept_start() < self.log_start
    }

    pub(super) fn has_remote_epochs(&self) -> bool {
        self.epochs.earliest().is_some_and(|earliest| earliest.start_offset < self.log_start)
    }

    /// Finds the start that an opened log has if it is tiered. In doubt it is the lower one: the leader raises a start
    /// that no remote segment holds, and deletes the segments before one that is too high.
    pub(in crate::log) fn find_remote_start(&mut self, checkpointed: i64) {
        let earliest = self.epochs.earliest().filter(|_| self.has_remote_epochs());
        let start = checkpointed.max(earliest.map_or(0, |earliest| earliest.start_offset));
        self.remote.start = (start < self.log_start).then_some(start);
        self.epochs.set_irreplaceable(self.hides_remote_start());
    }

    /// Reads the epochs of local records before the earliest known one. A crash leaves such records when it takes
    /// back a raised log start, and a remote segment is found by its epochs.
    fn complete_local_epochs(&mut self) -> Result<()> {
        let known_from = self.epochs.earliest().map_or(self.log_end, |at| at.start_offset);
        if known_from <= self.log_start {
            return Ok(());
        }
        self.change(Needs::Names, |log| {
            let mut found: Vec<EpochStart> = Vec::new();
            for (_, segment) in log.segments.range(..known_from) {
                let mut scan = Scan::headers(segment.records(), 0, segment.bytes());
                while let Some(located) = scan.next()? {
                    let leader_epoch = located.header.partition_leader_epoch;
                    if leader_epoch > found.last().map_or(-1, |last| last.leader_epoch) {
                        let start_offset = located.header.base_offset;
                        found.push(EpochStart { leader_epoch, start_offset });
                    }
                }
            }
            log.epochs.prepend(&found, log.log_start)?;
            log.epochs.truncate_from_start(log.log_start)
        })
    }
}
