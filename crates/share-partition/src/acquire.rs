//! Acquires records for a member.

use std::sync::Arc;

use ottla_time::MonotonicTime;

use crate::limits::Limits;
use crate::order::BlockedOffsets;
use crate::share_partition::SharePartition;
use crate::storage::release_run;
use crate::window::{Lock, RecordState, Run};

/// Lowest delivery count at which records can be treated as possible poison records and delivered
/// in smaller ranges.
const POISON_DELIVERIES_MIN: i16 = 2;

/// The offset range of a batch in the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LogBatch {
    pub first_offset: i64,
    pub last_offset: i64,
    /// False for control batches, and for aborted batches if the group uses `read_committed`.
    pub has_records: bool,
}

/// A member's request to acquire records.
#[derive(Clone, Debug)]
pub struct AcquireRequest {
    pub member: Arc<str>,
    /// The offset that the batches were read from, as returned by [`SharePartition::fetch_offset`].
    pub fetch_offset: i64,
    pub records_max: i64,
    /// Target size of an acquired range. Once it is reached, the next log batch starts a new range.
    pub range_records: i64,
    /// Whether `records_max` is a strict limit. If not, the last batch is acquired in full
    /// (KIP-1206).
    pub is_exact: bool,
}

/// A contiguous range of records that a member has acquired.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AcquiredRange {
    pub first_offset: i64,
    pub last_offset: i64,
    /// The delivery count, including this delivery.
    pub delivery_count: i16,
}

/// An acquisition in progress: the ranges so far and the remaining limits.
struct AcquireProgress<'a> {
    request: &'a AcquireRequest,
    limits: Limits,
    now: MonotonicTime,
    blocked: BlockedOffsets,
    left: i64,
    /// Number of records that can still be added to a reduced range of possible poison records.
    redelivery_left: Option<i64>,
    ranges: Vec<AcquiredRange>,
}

impl SharePartition {
    /// Acquires records for a member. `batches` must be the log's batches in order, starting at the
    /// fetch offset. Gaps between them contain no records and are marked as finished.
    ///
    /// Returns no ranges if it only skipped such gaps. The caller should then retry from the new
    /// fetch offset.
    pub fn acquire(
        &mut self,
        request: &AcquireRequest,
        batches: &[LogBatch],
        now: MonotonicTime,
    ) -> Vec<AcquiredRange> {
        let limits = self.limits;
        let blocked = self.blocked_offsets();
        let left = request.records_max;
        let mut acquired = AcquireProgress {
            request,
            limits,
            now,
            blocked,
            left,
            redelivery_left: None,
            ranges: Vec::new(),
        };
        let mut next = request.fetch_offset;
        for batch in batches {
            // A full window cannot grow, but offsets already in it can be acquired again.
            let last = if self.has_room() {
                batch.last_offset
            } else {
                batch.last_offset.min(self.window.end() - 1)
            };
            let last = last.min(acquired.blocked.from - 1);
            if acquired.left <= 0 || last < next {
                break;
            }
            let first = batch.first_offset.max(next);
            self.skip(next, last.min(first - 1));
            next = last + 1;
            if !batch.has_records {
                self.skip(first, last);
                continue;
            }
            if last >= self.window.end() {
                self.window.push(Run::fresh(last));
            }
            if !self.acquire_batch(first, batch, &mut acquired) {
                break;
            }
        }
        for range in acquired.ranges.iter().filter(|range| range.delivery_count == 1) {
            let first = range.first_offset;
            let last = range.last_offset;
            self.window.update(first, last, |run| run.range_records = last - first + 1);
        }
        self.advance();
        acquired.ranges
    }

    /// Acquires the available records in a batch. Returns false if the member should get no more
    /// records.
    fn acquire_batch(
        &mut self,
        first: i64,
        batch: &LogBatch,
        acquired: &mut AcquireProgress<'_>,
    ) -> bool {
        let mut next = first;
        while let Some((first, last, run)) = self.next_free(next, &acquired.blocked)
            && first <= batch.last_offset
        {
            let last = last.min(batch.last_offset);
            let deliveries = run.deliveries;
            let part = acquired.limits.redelivery_limit(run.range_records, deliveries);
            next = last + 1;
            if deliveries >= acquired.limits.deliveries_max {
                // The delivery limit was lowered since the last delivery.
                self.end_deliveries(first, last, |run| {
                    Some(release_run(run, &acquired.limits, acquired.now))
                });
                self.is_due = true;
                continue;
            }
            // Possible poison records are never delivered together with other records.
            let part = match (part, acquired.redelivery_left) {
                (part, None) if part.is_none() || acquired.ranges.is_empty() => part,
                (Some(_), Some(left)) if acquired.extends_last_range(first, deliveries + 1) => {
                    Some(left)
                }
                _ => return false,
            };
            let mut last = last.min(first + part.unwrap_or(i64::MAX - first) - 1);
            if acquired.request.is_exact {
                last = last.min(first + acquired.left - 1);
            }
            acquired.left -= last - first + 1;
            self.window.update(first, last, |run| acquired.lock_run(run));
            acquired.add_range(first, last, deliveries + 1);
            acquired.redelivery_left = part.map(|part| part - (last - first + 1));
            if acquired.redelivery_left == Some(0)
                || (acquired.request.is_exact && acquired.left <= 0)
            {
                return false;
            }
        }
        true
    }

    /// Returns the first offset, last offset and run of the next acquirable range at or after
    /// `next`.
    pub(crate) fn next_free(
        &self,
        mut next: i64,
        blocked: &BlockedOffsets,
    ) -> Option<(i64, i64, &Run)> {
        while let Some((first, run)) = self.window.ready_from(next)
            && first < blocked.from
        {
            if let Some((first, last)) = blocked.first_free(first, run.last) {
                return Some((first, last, run));
            }
            next = run.last + 1;
        }
        None
    }

    /// Marks offsets as having no records. Offsets that a member has acquired are left unchanged.
    fn skip(&mut self, first: i64, last: i64) {
        let end = self.window.end();
        if last >= end {
            self.window.push(Run::gap(last));
        }
        let mut next = first;
        let last = last.min(end - 1);
        while let Some((first, run)) = self.window.ready_from(next)
            && first <= last
        {
            let until = run.last.min(last);
            self.window.update(first, until, |run| run.state = RecordState::Archived);
            next = until + 1;
        }
    }
}

impl AcquireProgress<'_> {
    /// Locks a run for the member.
    fn lock_run(&self, run: &mut Run) {
        assert!(
            run.state == RecordState::Available { from: None },
            "only available records can be acquired: {run:?}"
        );
        run.deliveries += 1;
        run.state = RecordState::Acquired(Lock {
            member: Arc::clone(&self.request.member),
            until: Some(self.now + self.limits.lock_duration),
            outcome: None,
        });
    }

    /// Returns true if the records directly follow the last acquired range and have the same
    /// delivery count.
    fn extends_last_range(&self, first_offset: i64, delivery_count: i16) -> bool {
        self.ranges.last().is_some_and(|last| {
            last.last_offset + 1 == first_offset && last.delivery_count == delivery_count
        })
    }

    /// Adds acquired records to the last range, or starts a new range.
    fn add_range(&mut self, first_offset: i64, last_offset: i64, delivery_count: i16) {
        let is_contiguous = self.extends_last_range(first_offset, delivery_count);
        match self.ranges.last_mut() {
            Some(last)
                if is_contiguous
                    && last.last_offset - last.first_offset + 1 < self.request.range_records =>
            {
                last.last_offset = last_offset;
            }
            _ => self.ranges.push(AcquiredRange { first_offset, last_offset, delivery_count }),
        }
    }
}

impl Limits {
    /// Returns the maximum number of records to deliver together after `deliveries` attempts, or
    /// `None` for no limit.
    ///
    /// One poison record can cause its whole range to fail. A range that keeps being redelivered is
    /// therefore split into halves, then quarters and so on, and a record on its final attempt is
    /// delivered by itself.
    fn redelivery_limit(&self, range_records: i64, deliveries: i16) -> Option<i64> {
        let poison_threshold = POISON_DELIVERIES_MIN.max((self.deliveries_max + 1) / 2);
        if deliveries < poison_threshold {
            return None;
        }
        if self.deliveries_max > POISON_DELIVERIES_MIN && deliveries == self.deliveries_max - 1 {
            return Some(1);
        }
        let halvings = u32::from((deliveries - poison_threshold).unsigned_abs()) + 1;
        Some(range_records.checked_shr(halvings).unwrap_or(0).max(1))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{AcknowledgeType, Acknowledgement, StoredWindow};

    fn partition() -> SharePartition {
        let limits = Limits { in_flight_max: 20, ..Limits::default() };
        SharePartition::load(StoredWindow::default(), limits)
    }

    /// Returns batches of ten records each.
    fn batches_of_ten(count: i64) -> Vec<LogBatch> {
        let batch = |first_offset| LogBatch {
            first_offset,
            last_offset: first_offset + 9,
            has_records: true,
        };
        (0..count).map(|number| batch(number * 10)).collect()
    }

    /// Acquires records from these batches, and returns each range's first offset, last offset and
    /// delivery count.
    fn acquire(
        partition: &mut SharePartition,
        batches: &[LogBatch],
        records_max: i64,
        is_exact: bool,
    ) -> Vec<(i64, i64, i16)> {
        let Some(fetch_offset) = partition.fetch_offset() else { return Vec::new() };
        let member = Arc::from("m");
        let request =
            AcquireRequest { member, fetch_offset, records_max, range_records: 10, is_exact };
        let from = batches.partition_point(|batch| batch.last_offset < fetch_offset);
        let ranges = partition.acquire(&request, &batches[from..], MonotonicTime::ZERO);
        ranges.iter().map(|it| (it.first_offset, it.last_offset, it.delivery_count)).collect()
    }

    #[test]
    fn batches_are_whole_unless_the_number_of_records_is_exact() {
        let mut partition = partition();
        assert_eq!(acquire(&mut partition, &batches_of_ten(4), 3, true), [(0, 2, 1)]);
        assert_eq!(acquire(&mut partition, &batches_of_ten(4), 12, false), [(3, 19, 1)]);
        // The window is full.
        assert_eq!(acquire(&mut partition, &batches_of_ten(4), 12, false), []);
    }

    #[test]
    fn redelivered_records_come_in_smaller_ranges() {
        let mut partition = partition();
        // The split is based on the acquired range, regardless of batch boundaries in the log.
        let batch =
            |(first_offset, last_offset)| LogBatch { first_offset, last_offset, has_records: true };
        let batches = [(0, 1), (2, 2), (3, 9)].map(batch);
        let mut next = || {
            let ranges = acquire(&mut partition, &batches, 100, false);
            for (first_offset, last_offset, _) in &ranges {
                let first_offset = *first_offset;
                let last_offset = *last_offset;
                let kind = AcknowledgeType::Release;
                let released = Acknowledgement { first_offset, last_offset, kind };
                let write = partition.acknowledge("m", &[released], MonotonicTime::ZERO);
                assert_eq!(write, Ok(partition.take_write().map(|write| write.number)));
                partition.complete_write(
                    write.expect("the member holds the records").expect("a write"),
                    true,
                    MonotonicTime::ZERO,
                );
            }
            ranges
        };
        let all: Vec<_> = (0..8).flat_map(|_| next()).collect();
        let whole = [(0, 9, 1), (0, 9, 2), (0, 9, 3)];
        // Half of the range is delivered, and then each record by itself on its final attempt.
        let parts = [(0, 4, 4), (0, 0, 5), (1, 1, 5), (2, 2, 5), (3, 3, 5)];
        assert_eq!(all, [whole.as_slice(), &parts].concat());
    }
}
