//! Holds back retention and compaction for records that the topic's Iceberg table does not have
//! yet.
//!
//! The table's position is not stored with the log. Until it is set, for example after a restart,
//! all records are kept. The hold is measured from a segment's last write rather than from record
//! timestamps, which producers control.
use ottla_ids::LeaderEpoch;

use super::retention::DeletionReason;
use super::steps::READERS_MAX;
use super::{Log, LogLock, LogSteps};
use crate::error::Result;
use crate::segment::Segment;

/// The part of a log that its table has committed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TablePosition {
    /// The first offset that the table does not have.
    pub next_offset: i64,
    /// The offset and leader epoch of the last record the table has read.
    pub last_record: Option<(i64, LeaderEpoch)>,
}

/// A hold on the records that a table does not have yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TableHold {
    /// The first offset that the table does not have.
    pub offset: i64,
    wait_ms: i64,
}

impl TableHold {
    /// Returns true if the segment that ends before `next_offset` must be kept. Its hold began at
    /// `since_ms`.
    pub fn retains(&self, next_offset: i64, since_ms: i64, now_ms: i64) -> bool {
        next_offset > self.offset && now_ms.saturating_sub(since_ms) < self.wait_ms
    }
}

impl<Lock: LogLock> LogSteps<'_, Lock> {
    /// Caches the modification times of the closed segments that the table does not have, so that
    /// [`Log::first_held`] finds them in memory.
    pub(super) fn load_hold_times(&mut self) -> Result<()> {
        loop {
            let readers = self.locked(|log| Ok(log.unread_hold_times()))?;
            if readers.is_empty() {
                return Ok(());
            }
            let outcome = readers.iter().try_for_each(Segment::cache_modified_ms);
            self.locked(|log| if log.adopt_times(&readers) { outcome } else { Ok(()) })?;
        }
    }
}

impl Log {
    /// Sets the position of the topic's table. It may move backward, for example when the table is
    /// rebuilt from scratch.
    pub fn set_table_position(&mut self, position: TablePosition) {
        self.table_position = position;
    }

    /// Returns the first offset of this log that the table does not have. If the log was truncated
    /// and has grown again, the table lacks the records after the truncation point, even though its
    /// own offset is higher.
    pub fn table_offset(&self) -> i64 {
        let TablePosition { next_offset, last_record } = self.table_position;
        let truncated_at = last_record.and_then(|(offset, leader_epoch)| {
            let end = self.end_offset_for_epoch(leader_epoch)?.end_offset;
            (end <= offset).then_some(end)
        });
        truncated_at.unwrap_or(next_offset).max(self.log_start_offset())
    }

    /// Returns the current hold, or `None` if the topic has no table or holds are disabled.
    pub fn table_hold(&self) -> Option<TableHold> {
        let wait_ms = match self.config.table_hold_ms {
            0 => return None,
            limit if limit < 0 => i64::MAX,
            limit => limit,
        };
        Some(TableHold { offset: self.table_offset(), wait_ms })
    }

    /// Returns the base offset of the oldest segment that retention must keep for the table. The
    /// hold does not apply on a full disk.
    pub(super) fn first_held_from_retention(
        &self,
        reason: DeletionReason,
        now_ms: i64,
    ) -> Result<i64> {
        match reason {
            DeletionReason::LogStart => Ok(i64::MAX),
            _ if self.is_disk_full() => Ok(i64::MAX),
            DeletionReason::Size { .. } => self.first_held(0, now_ms),
            DeletionReason::Time { retention_ms, .. } => self.first_held(retention_ms, now_ms),
        }
    }

    /// Returns the base offset of the oldest held segment, or `i64::MAX` if none is held. A
    /// segment's hold begins `delay_ms` after its last write.
    pub(super) fn first_held(&self, delay_ms: i64, now_ms: i64) -> Result<i64> {
        let Some(hold) = self.table_hold() else { return Ok(i64::MAX) };
        let segments = || self.segments.range(self.floor_base(hold.offset)..);
        let ends = segments().skip(1).map(|(next, _)| *next).chain([self.log_end]);
        for ((base_offset, segment), next_offset) in segments().zip(ends) {
            let since_ms = segment.modified_ms()?.saturating_add(delay_ms);
            if hold.retains(next_offset, since_ms, now_ms) {
                return Ok(*base_offset);
            }
        }
        Ok(i64::MAX)
    }

    fn unread_hold_times(&self) -> Vec<Segment> {
        let Some(hold) = self.table_hold().filter(|_| !self.is_offline()) else {
            return Vec::new();
        };
        let closed = self.segments.range(self.floor_base(hold.offset)..self.active().base_offset());
        let unread = closed.filter(|(_, segment)| segment.cached_modified_ms().is_none());
        unread.take(READERS_MAX).map(|(_, segment)| segment.reader()).collect()
    }

    /// Logs a warning if `work` is about to remove records before `end_offset` that the table does not have.
    pub fn warn_if_table_is_overtaken(&self, work: &str, end_offset: i64) {
        if let Some(hold) = self.table_hold().filter(|hold| hold.offset < end_offset) {
            tracing::warn!(
                partition = %self.name, table_offset = hold.offset, end_offset,
                "{work} no longer waits for the Iceberg table, which will lack records: ottla.iceberg.hold.max.ms has \
                 passed, or the disk is full"
            );
        }
    }
}
