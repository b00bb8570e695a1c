//! Selects the write-ahead log (WAL) entries to replay at startup. This module performs no I/O.
//!
//! Entries are processed in write order. A later truncation or deletion removes appends from the
//! plan. It is not reapplied to the log itself, whose segments may have changed since.
use std::collections::BTreeMap;

use ottla_ids::LeaderEpoch;
use ottla_wire::TopicIdPartition;

use super::layout::{EntryHeader, EntryKind};

/// Batches that may be missing from a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlannedAppend {
    /// Log end offset before the append.
    pub previous_end_offset: i64,
    /// Offset of the first record.
    pub base_offset: i64,
    /// Offset of the last record.
    pub last_offset: i64,
    /// Leader epoch of the last batch.
    pub leader_epoch: LeaderEpoch,
    /// Batches at or after this offset were later truncated.
    pub truncated_at: i64,
    /// Position of the records, for [`Replay::records`](crate::Replay::records).
    pub records: WalPosition,
}

/// A byte range in the WAL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WalPosition {
    pub(crate) slot: usize,
    pub(crate) position: u64,
    pub(crate) bytes: u32,
}

/// Entries that may be missing from a log.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct LogPlan {
    /// The appends, in their original order.
    pub appends: Vec<PlannedAppend>,
    /// The log start offset, if it changed.
    pub log_start: Option<i64>,
}

/// Entries that may be missing from the logs.
#[derive(Debug, Default)]
pub(crate) struct RecoveryPlan {
    pub(crate) logs: BTreeMap<TopicIdPartition, LogPlan>,
}

impl RecoveryPlan {
    /// Applies the next entry to the plan.
    pub(crate) fn apply(&mut self, entry: &EntryHeader, records: WalPosition) {
        if entry.kind == EntryKind::Removed {
            self.logs.remove(&entry.key);
            return;
        }
        let log = self.logs.entry(entry.key).or_default();
        match entry.kind {
            EntryKind::WalAppend {
                previous_end_offset,
                base_offset,
                last_offset,
                leader_epoch,
            } => {
                log.appends.push(PlannedAppend {
                    previous_end_offset,
                    base_offset,
                    last_offset,
                    leader_epoch,
                    truncated_at: i64::MAX,
                    records,
                });
            }
            EntryKind::Truncated { offset } => {
                log.appends.retain(|append| append.base_offset < offset);
                for append in log.appends.iter_mut().filter(|each| each.last_offset >= offset) {
                    append.truncated_at = offset.min(append.truncated_at);
                }
            }
            // Keep appends below the log start offset, because they may contain a transaction
            // marker.
            EntryKind::LogStartMoved { offset } => log.log_start = log.log_start.max(Some(offset)),
            EntryKind::FullyTruncated { offset } => {
                log.appends.clear();
                log.log_start = Some(offset);
            }
            EntryKind::Removed => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_wire::Uuid;

    use super::*;

    const KEY: TopicIdPartition = TopicIdPartition { topic_id: Uuid::ONE, partition: 0 };
    const POSITION: WalPosition = WalPosition { slot: 0, position: 0, bytes: 0 };

    fn append(base_offset: i64, last_offset: i64) -> EntryKind {
        EntryKind::WalAppend {
            previous_end_offset: base_offset,
            base_offset,
            last_offset,
            leader_epoch: LeaderEpoch(0),
        }
    }

    /// Returns the base and truncation offsets of the remaining appends, and the log start offset.
    fn planned(kinds: &[EntryKind]) -> (Vec<(i64, i64)>, Option<i64>) {
        let mut plan = RecoveryPlan::default();
        for kind in kinds {
            plan.apply(&EntryHeader { key: KEY, kind: *kind, bytes: 0 }, POSITION);
        }
        let log = plan.logs.remove(&KEY).unwrap_or_default();
        let appends =
            log.appends.iter().map(|each| (each.base_offset, each.truncated_at)).collect();
        (appends, log.log_start)
    }

    #[test]
    fn later_events_remove_appends_from_the_plan() {
        use EntryKind::{FullyTruncated, LogStartMoved, Removed, Truncated};
        const NOT_TRUNCATED: i64 = i64::MAX;
        let two = [append(0, 4), append(5, 9)];
        let with = |more: &[EntryKind]| planned(&[&two[..], more].concat());
        assert_eq!(with(&[]), (vec![(0, NOT_TRUNCATED), (5, NOT_TRUNCATED)], None));
        assert_eq!(with(&[Truncated { offset: 5 }]), (vec![(0, NOT_TRUNCATED)], None));
        assert_eq!(with(&[Truncated { offset: 7 }]), (vec![(0, NOT_TRUNCATED), (5, 7)], None));
        assert_eq!(
            with(&[Truncated { offset: 5 }, append(5, 6)]),
            (vec![(0, NOT_TRUNCATED), (5, NOT_TRUNCATED)], None)
        );
        let both = vec![(0, NOT_TRUNCATED), (5, NOT_TRUNCATED)];
        assert_eq!(with(&[LogStartMoved { offset: 5 }]), (both.clone(), Some(5)));
        assert_eq!(
            with(&[LogStartMoved { offset: 5 }, LogStartMoved { offset: 3 }]),
            (both, Some(5))
        );
        assert_eq!(with(&[FullyTruncated { offset: 2 }]), (vec![], Some(2)));
        assert_eq!(with(&[Removed, append(0, 1)]), (vec![(0, NOT_TRUNCATED)], None));
    }
}
