//! Records that retention and compaction keep because the topic's Iceberg table does not have them yet.
//!
//! The position of the table is not stored with the log. Until it is set, as after a restart, all records are kept. The wait is
//! measured from the last write to a segment and not from the timestamps of its records, which producers choose.
use super::Log;
use super::retention::Reason;
use crate::error::Result;

/// The part of a log that its table has committed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TablePosition {
    /// The first offset that the table does not have.
    pub next_offset: i64,
    /// The offset and the leader epoch of the last record that the table has read.
    pub last_record: Option<(i64, i32)>,
}

/// The records that wait for a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TableHold {
    /// The first offset that the table does not have.
    pub offset: i64,
    wait_ms: i64,
}

impl TableHold {
    /// True if a segment that ends before `next_offset` has to be kept. The wait for it has begun at `since_ms`.
    pub fn keeps(&self, next_offset: i64, since_ms: i64, now_ms: i64) -> bool {
        next_offset > self.offset && now_ms.saturating_sub(since_ms) < self.wait_ms
    }
}

impl Log {
    /// Sets the position of the topic's table. It may move backward, as when the table is written again from scratch.
    pub fn set_table_position(&mut self, position: TablePosition) {
        self.table_position = position;
    }

    /// The first offset of this log that the table does not have. If the log was truncated and has grown again, the table
    /// lacks the records after the truncation, although its own offset is higher.
    pub fn table_offset(&self) -> i64 {
        let TablePosition { next_offset, last_record } = self.table_position;
        let truncated_at = last_record.and_then(|(offset, leader_epoch)| {
            let end = self.end_offset_for_epoch(leader_epoch)?.end_offset;
            (end <= offset).then_some(end)
        });
        truncated_at.unwrap_or(next_offset).max(self.log_start_offset())
    }

    /// The records that wait; `None` if the topic has no table, or does not wait for it.
    pub fn table_hold(&self) -> Option<TableHold> {
        let wait_ms = match self.config.table_hold_ms {
            0 => return None,
            limit if limit < 0 => i64::MAX,
            limit => limit,
        };
        Some(TableHold { offset: self.table_offset(), wait_ms })
    }

    /// The base offset of the oldest segment that retention has to keep for the table. A full disk does not wait.
    pub(super) fn first_held_from_retention(&self, reason: Reason, now_ms: i64) -> Result<i64> {
        match reason {
            Reason::LogStart => Ok(i64::MAX),
            _ if self.is_out_of_room() => Ok(i64::MAX),
            Reason::Size { .. } => self.first_held(0, now_ms),
            Reason::Time { retention_ms, .. } => self.first_held(retention_ms, now_ms),
        }
    }

    /// The base offset of the oldest segment that waits for the table, if the wait begins `delay_ms` after a segment's last
    /// write. It is `i64::MAX` if no segment waits.
    pub(super) fn first_held(&self, delay_ms: i64, now_ms: i64) -> Result<i64> {
        let Some(hold) = self.table_hold() else { return Ok(i64::MAX) };
        let segments = || self.segments.range(self.floor_base(hold.offset)..);
        let ends = segments().skip(1).map(|(next, _)| *next).chain([self.log_end]);
        for ((base_offset, segment), next_offset) in segments().zip(ends) {
            let since_ms = segment.records().modified_ms()?.saturating_add(delay_ms);
            if hold.keeps(next_offset, since_ms, now_ms) {
                return Ok(*base_offset);
            }
        }
        Ok(i64::MAX)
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
