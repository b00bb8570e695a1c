//! Tracks and checks each record's history as the members see it.

use std::collections::BTreeMap;

use ottla_share_partition::{AcknowledgeType, AcquiredRange, Limits, UndeliverableRange};
use ottla_time::MonotonicTime;

use crate::log::Log;

#[derive(Debug, Default)]
struct RecordHistory {
    /// Deliveries by the current leader.
    deliveries: i16,
    /// The highest delivery count that any member has seen.
    count: i16,
    /// Whether a member has accepted or rejected the record, with or without confirmation.
    is_settled: bool,
    /// Whether that acknowledgment was confirmed to the member.
    is_final: bool,
    /// Whether a member has accepted the record.
    is_accepted: bool,
    has_dead_letter: bool,
    /// The member that is processing the record, and when its lock expires.
    worker: Option<(usize, MonotonicTime)>,
}

#[derive(Debug, Default)]
pub struct Records {
    seen: BTreeMap<i64, RecordHistory>,
    /// All records before this offset are finished.
    start: i64,
}

impl Records {
    pub fn acquired(&mut self, range: &AcquiredRange, deliveries_max: i16) {
        assert!(range.delivery_count <= deliveries_max, "{range:?} exceeds the delivery limit");
        for offset in range.first_offset..=range.last_offset {
            let seen = self.seen.entry(offset).or_default();
            assert!(!seen.is_final, "{offset} was redelivered");
            assert!(!seen.has_dead_letter, "{offset} was delivered after being dead-lettered");
            seen.deliveries += 1;
            assert!(
                seen.deliveries <= range.delivery_count,
                "the delivery count for {offset} is too low"
            );
            seen.count = seen.count.max(range.delivery_count);
        }
    }

    /// Notes that a member is processing a record. If `is_exclusive`, no other delivery of the
    /// record may be in progress.
    pub fn work(
        &mut self,
        offset: i64,
        worker: (usize, MonotonicTime),
        now: MonotonicTime,
        is_exclusive: bool,
    ) {
        let before = self.seen.entry(offset).or_default().worker.replace(worker);
        let is_free = before.is_none_or(|(_, until)| until <= now);
        assert!(
            is_free || !is_exclusive,
            "{offset} was delivered while {before:?} was still processing it"
        );
    }

    /// Ends a member's work on a range of offsets.
    pub fn end_work(&mut self, member: usize, first: i64, last: i64) {
        for (_, seen) in self.seen.range_mut(first..=last) {
            seen.worker.take_if(|(worker, _)| *worker == member);
        }
    }

    /// Sets the group's start offset.
    pub fn begin_at(&mut self, start: i64) {
        assert!(
            self.seen.is_empty(),
            "the group restarted at {start} after records had been delivered"
        );
        self.start = start;
    }

    pub fn settle(&mut self, first: i64, last: i64, kind: AcknowledgeType) {
        if matches!(kind, AcknowledgeType::Accept | AcknowledgeType::Reject) {
            self.seen.range_mut(first..=last).for_each(|(_, seen)| seen.is_settled = true);
        }
        if kind == AcknowledgeType::Accept {
            self.seen.range_mut(first..=last).for_each(|(_, seen)| seen.is_accepted = true);
        }
    }

    pub fn dead_letters(&mut self, undeliverable: &UndeliverableRange, deliveries_max: i16) {
        for offset in undeliverable.first_offset..=undeliverable.last_offset {
            let seen = self.seen.entry(offset).or_default();
            assert!(
                seen.is_settled || seen.count == deliveries_max,
                "the group gave up on {offset} too early"
            );
            seen.has_dead_letter = true;
        }
    }

    pub fn mark_final(&mut self, first: i64, last: i64) {
        self.seen.range_mut(first..=last).for_each(|(_, seen)| seen.is_final = true);
    }

    /// Checks the records that the start offset has moved past.
    pub fn moved_to(&mut self, start: i64, log: &Log, limits: &Limits) {
        for offset in self.start..start {
            let is_done = self.seen.get(&offset).is_some_and(|seen| {
                if limits.has_dead_letters {
                    seen.is_accepted || seen.has_dead_letter
                } else {
                    seen.is_settled || seen.count == limits.deliveries_max
                }
            });
            assert!(is_done || !log.has_record(offset), "{offset} was lost");
        }
        self.start = self.start.max(start);
    }

    pub fn leader_changed(&mut self) {
        self.seen.values_mut().for_each(|seen| seen.deliveries = 0);
    }
}
