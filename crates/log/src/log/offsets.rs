//! The high watermark, last stable offset and log start offset, and lookups by leader epoch.
use ottla_ids::LeaderEpoch;
use ottla_wal::WalEvent;
use ottla_wire::ErrorCode;

use super::Log;
use super::status::Requirement;
use crate::append::AppendRejection;
use crate::epochs::EpochEnd;
use crate::error::{AppendError, Result};
use crate::segment::TimestampedRecord;

/// A log's four offsets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Offsets {
    /// First offset a consumer may read.
    pub log_start: i64,
    /// First uncommitted offset.
    pub high_watermark: i64,
    /// The first offset of the earliest open transaction, capped at the high watermark.
    pub last_stable: i64,
    /// The offset to be assigned to the next record.
    pub log_end: i64,
}

/// The result of a lookup by timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TimestampOffset {
    /// The record's timestamp.
    pub timestamp: i64,
    /// The record's offset.
    pub offset: i64,
    /// The leader epoch it was written in, or -1.
    pub leader_epoch: LeaderEpoch,
}

impl From<TimestampedRecord> for TimestampOffset {
    fn from(found: TimestampedRecord) -> TimestampOffset {
        let TimestampedRecord { timestamp, offset, leader_epoch } = found;
        TimestampOffset { timestamp, offset, leader_epoch }
    }
}

impl Log {
    /// Returns the log's current offsets.
    pub fn offsets(&self) -> Offsets {
        Offsets {
            log_start: self.log_start_offset(),
            high_watermark: self.high_watermark,
            last_stable: self.last_stable_offset(),
            log_end: self.log_end,
        }
    }

    /// Returns the first offset that a consumer can read, including remote records.
    pub fn log_start_offset(&self) -> i64 {
        self.remote.tiering.and(self.remote.start).unwrap_or(self.log_start)
    }

    /// Returns the offset to be assigned to the next record.
    pub fn log_end_offset(&self) -> i64 {
        self.log_end
    }

    /// Returns the first uncommitted offset.
    pub fn high_watermark(&self) -> i64 {
        self.high_watermark
    }

    /// Returns the first offset of the earliest open transaction, capped at the high watermark.
    pub fn last_stable_offset(&self) -> i64 {
        match self.producers.first_unstable_offset() {
            Some(unstable) => unstable.max(self.log_start_offset()).min(self.high_watermark),
            None => self.high_watermark,
        }
    }

    /// Sets the high watermark, clamped between the local log start offset and the log end offset,
    /// and returns the new value. Fails if the log is offline.
    pub fn update_high_watermark(&mut self, offset: i64) -> Result<i64> {
        self.require(Requirement::IntactRecords)?;
        self.high_watermark = offset.clamp(self.log_start, self.log_end);
        self.producers.release_before(self.high_watermark);
        self.publish();
        Ok(self.high_watermark)
    }

    /// Advances the log start offset, as for DeleteRecords. Returns false if it is already at or
    /// above `offset`.
    ///
    /// # Errors
    /// An offset above the high watermark is rejected with `OFFSET_OUT_OF_RANGE`.
    pub fn increment_log_start_offset(
        &mut self,
        offset: i64,
    ) -> std::result::Result<bool, AppendError> {
        if offset > self.high_watermark {
            let message = format!(
                "Cannot increment the log start offset to {offset} of partition {} since it is larger than the \
                 high watermark {}",
                self.name, self.high_watermark
            );
            return Err(AppendRejection::new(ErrorCode::OffsetOutOfRange, message).into());
        }
        if offset <= self.log_start_offset() {
            return Ok(false);
        }
        self.mutate(Requirement::DirectoryEntries, |log| {
            log.move_log_start(offset)?;
            log.delete_before_start_if_full()
        })?;
        tracing::info!(partition = %self.name, offset, "log start offset raised");
        Ok(true)
    }

    pub(super) fn move_log_start(&mut self, offset: i64) -> Result<()> {
        self.log_start = self.log_start.max(offset);
        self.high_watermark = self.high_watermark.max(self.log_start);
        self.assert_offsets_ordered();
        let remote_start = self.remote.start.map(|start| start.max(offset));
        self.remote.start = remote_start.filter(|start| *start < self.log_start);
        let start = self.retained_start_offset();
        self.epochs.truncate_from_start(start)?;
        if self.remote.start.is_none() {
            self.epochs.remove_if_stale()?;
        }
        self.producers.log_start_moved(start);
        self.write_wal_event(WalEvent::LogStartMoved(start));
        Ok(())
    }

    /// Returns true if the log starts in the middle of its first segment, as after DeleteRecords.
    /// Only then does the start offset need to be checkpointed.
    pub fn log_start_is_within_segment(&self) -> bool {
        self.has_segment_before(self.log_start)
    }

    /// Returns true if the first segment begins before `offset`.
    pub fn has_segment_before(&self, offset: i64) -> bool {
        self.segments.keys().next().is_some_and(|first| *first < offset)
    }

    /// Returns the timestamp by which retention judges the last records, or `None` for an empty log.
    pub fn last_timestamp(&self) -> Result<Option<i64>> {
        let last = self.segments.values().rfind(|segment| segment.bytes() > 0);
        last.map(|segment| segment.retention_timestamp()).transpose()
    }

    /// Returns the end of a leader epoch, or `None` if the epoch is unknown.
    pub fn end_offset_for_epoch(&self, leader_epoch: LeaderEpoch) -> Option<EpochEnd> {
        let end = self.epochs.end_of(leader_epoch, self.log_end)?;
        let first_shown = self.hides_remote_start().then(|| self.epochs.epoch_of(self.log_start));
        Some(match first_shown.flatten() {
            Some(first) if leader_epoch < first => {
                EpochEnd { leader_epoch, end_offset: self.log_start }
            }
            _ => end,
        })
    }

    /// Returns the leader epoch in which `offset` was written.
    pub fn epoch_for_offset(&self, offset: i64) -> Option<LeaderEpoch> {
        self.epochs
            .epoch_of(offset)
            .filter(|_| offset >= self.log_start || !self.hides_remote_start())
    }

    /// Returns the latest leader epoch in the log.
    pub fn latest_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.latest().map(|latest| latest.leader_epoch)
    }

    /// Returns the leader epoch of the log start offset, if known.
    pub fn earliest_epoch(&self) -> Option<LeaderEpoch> {
        self.epochs.epoch_of(self.log_start_offset())
    }

    /// Records that `leader_epoch` starts at the log end offset. Called on becoming leader.
    pub fn assign_epoch_start(&mut self, leader_epoch: LeaderEpoch) -> Result<()> {
        self.require(Requirement::IntactRecords)?;
        self.epochs.assign_in_memory(leader_epoch, self.log_end);
        Ok(())
    }

    pub(super) fn assign_epoch(
        &mut self,
        leader_epoch: LeaderEpoch,
        start_offset: i64,
    ) -> Result<()> {
        self.epochs.assign(leader_epoch, start_offset)
    }
}
