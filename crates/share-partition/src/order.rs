//! Key ordering: a record is held back while an earlier record with the same key is unfinished.
//!
//! Keys are not persisted, so a new leader rereads them from the log. A record counts as finished
//! only once the persisted state guarantees that it will not be redelivered. This preserves the
//! order across leader changes.
//!
//! Locks are not persisted either, and a member may still be processing a record that it acquired
//! from the previous leader. A new leader therefore holds back the keyed records that were already
//! in the log until any such locks have expired.

use std::collections::{HashSet, VecDeque};

use ottla_time::MonotonicTime;

use crate::share_partition::SharePartition;
use crate::window::RecordState;

/// A record's key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Key {
    /// Keys with the same hash are treated as the same key.
    Hash(u64),
    /// The record is unreadable, so it is ordered relative to every key.
    Unknown,
}

/// The part of the log whose keys a share partition needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct NeededKeys {
    pub first_offset: i64,
    /// Maximum number of keys to supply at once.
    pub count_max: usize,
}

/// The keys of the in-flight records and of some records after them.
#[derive(Debug, Default)]
pub(crate) struct Keys {
    /// Sorted by offset. Records without a key are omitted.
    known: VecDeque<(i64, Key)>,
    /// The first offset that has not been scanned.
    end: i64,
}

impl Keys {
    /// Drops the keys before `start`.
    pub fn start_at(&mut self, start: i64) {
        while self.known.pop_front_if(|(offset, _)| *offset < start).is_some() {}
        self.end = self.end.max(start);
    }
}

/// Locks that a former leader may have granted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FormerLocks {
    /// The first offset that no previous leader could have delivered.
    end: i64,
    pub until: MonotonicTime,
}

/// The records that must not be delivered yet.
#[derive(Debug)]
pub(crate) struct BlockedOffsets {
    /// Individual offsets, in ascending order.
    offsets: Vec<i64>,
    /// Every offset at or after this is held back too.
    pub from: i64,
}

impl BlockedOffsets {
    /// Returns the first inclusive subrange of `first..=last` that is not held back.
    pub fn first_free(&self, mut first: i64, last: i64) -> Option<(i64, i64)> {
        let mut later = &self.offsets[self.offsets.partition_point(|blocked| *blocked < first)..];
        while let [blocked, rest @ ..] = later
            && *blocked == first
            && first <= last
        {
            first += 1;
            later = rest;
        }
        let last = last.min(later.first().unwrap_or(&self.from) - 1);
        (first <= last).then_some((first, last))
    }
}

impl SharePartition {
    /// Returns the keys that must be read before more records can be delivered.
    #[must_use]
    pub fn needed_keys(&self) -> Option<NeededKeys> {
        let count_max = usize::try_from(self.limits.in_flight_max).unwrap_or(1);
        let reach = self.window.end().max(self.window.start() + self.limits.in_flight_max);
        let first_offset = self.keys.end.max(self.window.start());
        (self.limits.is_ordered && self.keys.known.len() < count_max && first_offset < reach)
            .then_some(NeededKeys { first_offset, count_max })
    }

    /// Adds the keys of all records from the first requested offset up to `end`. They must be in
    /// offset order.
    pub fn add_keys(&mut self, keys: impl IntoIterator<Item = (i64, Key)>, end: i64) {
        self.keys.known.extend(keys);
        self.keys.end = self.keys.end.max(end);
    }

    /// If the group uses key ordering, holds back keyed records before offset `end` until the time
    /// `until`.
    pub fn await_former_locks(&mut self, end: i64, until: MonotonicTime) {
        self.former_locks = Some(FormerLocks { end, until });
    }

    /// Finds the records that must wait for earlier records, in one pass over the keys.
    pub(crate) fn blocked_offsets(&self) -> BlockedOffsets {
        if !self.limits.is_ordered {
            return BlockedOffsets { offsets: Vec::new(), from: i64::MAX };
        }
        let mut blocked = BlockedOffsets { offsets: Vec::new(), from: self.keys.end };
        let mut busy = HashSet::with_capacity(self.keys.known.len());
        let mut runs = self.window.between(self.window.start(), self.window.end()).peekable();
        for &(offset, key) in &self.keys.known {
            let is_unlocked = self.former_locks.is_none_or(|locks| offset >= locks.end);
            while runs.next_if(|(_, run)| run.last < offset).is_some() {}
            let is_finished = runs.peek().is_some_and(|(first, run)| match run.state {
                RecordState::Acknowledged => true,
                RecordState::Archiving(_) | RecordState::Archived => self.is_stored(*first, run),
                RecordState::Available { .. } | RecordState::Acquired(_) => false,
            });
            match key {
                _ if is_finished => {}
                Key::Hash(hash) if busy.insert(hash) && is_unlocked => {}
                Key::Hash(_) => blocked.offsets.push(offset),
                Key::Unknown => {
                    blocked.from = if busy.is_empty() && is_unlocked { offset + 1 } else { offset };
                    break;
                }
            }
        }
        blocked
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use std::sync::Arc;

    use super::*;
    use crate::{AcknowledgeType, Acknowledgement, AcquireRequest, Limits, LogBatch, StoredWindow};

    /// One batch with a record per character. `-` means no key, and `?` means unreadable.
    struct Queue(SharePartition, LogBatch);

    impl Queue {
        fn new(keys: &str) -> Self {
            let limits = Limits { is_ordered: true, ..Limits::default() };
            let mut partition = SharePartition::load(StoredWindow::default(), limits);
            assert_eq!(
                partition.fetch_offset(),
                None,
                "no record should be delivered before its key is known"
            );
            let known = (0..).zip(keys.bytes()).filter_map(|(offset, key)| match key {
                b'-' => None,
                b'?' => Some((offset, Key::Unknown)),
                key => Some((offset, Key::Hash(key.into()))),
            });
            let end = keys.len() as i64;
            partition.add_keys(known, end);
            Self(partition, LogBatch { first_offset: 0, last_offset: end - 1, has_records: true })
        }

        fn acquire(&mut self) -> Vec<i64> {
            let Some(fetch_offset) = self.0.fetch_offset() else { return Vec::new() };
            let member = Arc::from("m");
            let request = AcquireRequest {
                member,
                fetch_offset,
                records_max: 100,
                range_records: 100,
                is_exact: false,
            };
            let ranges = self.0.acquire(&request, &[self.1], MonotonicTime::ZERO);
            ranges.iter().flat_map(|range| range.first_offset..=range.last_offset).collect()
        }

        fn acknowledge(&mut self, offset: i64, kind: AcknowledgeType) {
            let acknowledgement =
                Acknowledgement { first_offset: offset, last_offset: offset, kind };
            self.0
                .acknowledge("m", &[acknowledgement], MonotonicTime::ZERO)
                .expect("the member holds the records");
            assert_eq!(self.acquire(), [], "the next record waits for the write");
            let write = self.0.take_write().expect("a change");
            self.0.complete_write(write.number, true, MonotonicTime::ZERO);
        }
    }

    #[test]
    fn one_record_per_key_is_in_flight_and_released_records_come_first() {
        let mut queue = Queue::new("aab--ab");
        assert_eq!(queue.acquire(), [0, 2, 3, 4]);
        queue.acknowledge(0, AcknowledgeType::Release);
        assert_eq!(queue.acquire(), [0]);
        queue.acknowledge(2, AcknowledgeType::Reject);
        assert_eq!(queue.acquire(), [6]);
        queue.acknowledge(0, AcknowledgeType::Accept);
        assert_eq!(queue.acquire(), [1]);
    }

    #[test]
    fn new_leader_holds_back_old_records_with_keys_until_former_locks_have_expired() {
        let mut queue = Queue::new("a-ab");
        let until = MonotonicTime(Duration::from_secs(1));
        queue.0.await_former_locks(2, until);
        assert_eq!(queue.acquire(), [1, 3]);
        assert_eq!(queue.0.next_timeout(), Some(until));
        assert!(queue.0.expire(until));
        assert_eq!(queue.acquire(), [0]);
    }

    #[test]
    fn a_record_that_cannot_be_read_is_ordered_with_all_others() {
        let mut queue = Queue::new("a?b");
        for offset in 0..3 {
            assert_eq!(queue.acquire(), [offset]);
            queue.acknowledge(offset, AcknowledgeType::Accept);
        }
    }
}
