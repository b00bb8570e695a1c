//! Order by key: a record is held back while an earlier one of its key is not finished.
//!
//! Keys come from the log and are not stored: a new leader reads them again. A record is finished once the stored state
//! says that it will not be delivered again, so the order outlasts the leader.
//!
//! Locks are not stored either. A member may still be working on a record that the former leader gave it, so a new leader
//! holds back the records that were in the log at that time until those locks have expired.

use std::collections::{HashSet, VecDeque};
use std::time::Duration;

use crate::share_partition::SharePartition;
use crate::window::State;

/// The key of a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Key {
    /// Keys with the same hash are ordered as one.
    Hash(u64),
    /// The record can't be read. It is ordered with all others.
    Unknown,
}

/// The part of the log whose keys a share partition lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WantedKeys {
    pub first_offset: i64,
    /// The most keys that it takes at once.
    pub count_max: usize,
}

/// Keys of the records in flight, and of some behind them.
#[derive(Debug, Default)]
pub(crate) struct Keys {
    /// By offset. Records without a key are not here.
    known: VecDeque<(i64, Key)>,
    /// The first offset that was not looked at.
    end: i64,
}

impl Keys {
    /// Forgets the records before an offset.
    pub fn start_at(&mut self, start: i64) {
        while self.known.pop_front_if(|(offset, _)| *offset < start).is_some() {}
        self.end = self.end.max(start);
    }
}

/// Locks that a former leader may have granted.
#[derive(Clone, Copy, Debug)]
pub(crate) struct FormerLocks {
    /// The first offset that no former leader had.
    end: i64,
    pub until: Duration,
}

/// The records that must not be given out now.
#[derive(Debug)]
pub(crate) struct HeldBack {
    /// In order.
    offsets: Vec<i64>,
    /// All from this offset on.
    pub from: i64,
}

impl HeldBack {
    /// The first offsets in a range that are not held back, as first and last offset.
    pub fn first_free(&self, mut first: i64, last: i64) -> Option<(i64, i64)> {
        let mut later = &self.offsets[self.offsets.partition_point(|held| *held < first)..];
        while let [held, rest @ ..] = later
            && *held == first
            && first <= last
        {
            (first, later) = (first + 1, rest);
        }
        let last = last.min(later.first().unwrap_or(&self.from) - 1);
        (first <= last).then_some((first, last))
    }
}

impl SharePartition {
    /// The keys that are needed before further records can be given out.
    #[must_use]
    pub fn wanted_keys(&self) -> Option<WantedKeys> {
        let count_max = usize::try_from(self.limits.in_flight_max).unwrap_or(1);
        let reach = self.window.end().max(self.window.start() + self.limits.in_flight_max);
        let first_offset = self.keys.end.max(self.window.start());
        (self.limits.is_ordered && self.keys.known.len() < count_max && first_offset < reach)
            .then_some(WantedKeys { first_offset, count_max })
    }

    /// Takes in the keys of all records from the first wanted offset up to `end`, in order.
    pub fn learn_keys(&mut self, keys: impl IntoIterator<Item = (i64, Key)>, end: i64) {
        self.keys.known.extend(keys);
        self.keys.end = self.keys.end.max(end);
    }

    /// In a group that is ordered by key, holds back the records before `end` that have a key until the time `until`.
    pub fn await_former_locks(&mut self, end: i64, until: Duration) {
        self.former_locks = Some(FormerLocks { end, until });
    }

    /// Finds the records that wait for others, in one pass over the keys.
    pub(crate) fn held_back(&self) -> HeldBack {
        if !self.limits.is_ordered {
            return HeldBack { offsets: Vec::new(), from: i64::MAX };
        }
        let mut held = HeldBack { offsets: Vec::new(), from: self.keys.end };
        let mut busy = HashSet::with_capacity(self.keys.known.len());
        let mut runs = self.window.between(self.window.start(), self.window.end()).peekable();
        for &(offset, key) in &self.keys.known {
            let is_unlocked = self.former_locks.is_none_or(|locks| offset >= locks.end);
            while runs.next_if(|(_, run)| run.last < offset).is_some() {}
            let is_finished = runs.peek().is_some_and(|(first, run)| match run.state {
                State::Acknowledged => true,
                State::Archiving(_) | State::Archived => self.is_stored(*first, run),
                State::Available { .. } | State::Acquired(_) => false,
            });
            match key {
                _ if is_finished => {}
                Key::Hash(hash) if busy.insert(hash) && is_unlocked => {}
                Key::Hash(_) => held.offsets.push(offset),
                Key::Unknown => {
                    held.from = if busy.is_empty() && is_unlocked { offset + 1 } else { offset };
                    break;
                }
            }
        }
        held
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::{AcknowledgeType, Acknowledgement, Acquisition, Limits, LogBatch, StoredWindow};

    /// One batch with a record for each character: `-` has no key, and `?` can't be read.
    struct Queue(SharePartition, LogBatch);

    impl Queue {
        fn of(keys: &str) -> Self {
            let limits = Limits { is_ordered: true, ..Limits::default() };
            let mut partition = SharePartition::load(StoredWindow::default(), limits);
            assert_eq!(partition.fetch_offset(), None, "no record is given out without its key");
            let known = (0..).zip(keys.bytes()).filter_map(|(offset, key)| match key {
                b'-' => None,
                b'?' => Some((offset, Key::Unknown)),
                key => Some((offset, Key::Hash(key.into()))),
            });
            let end = keys.len() as i64;
            partition.learn_keys(known, end);
            Self(partition, LogBatch { first_offset: 0, last_offset: end - 1, has_records: true })
        }

        fn acquire(&mut self) -> Vec<i64> {
            let Some(fetch_offset) = self.0.fetch_offset() else { return Vec::new() };
            let member = Arc::from("m");
            let wish = Acquisition {
                member,
                fetch_offset,
                records_max: 100,
                range_records: 100,
                is_exact: false,
            };
            let ranges = self.0.acquire(&wish, &[self.1], Duration::ZERO);
            ranges.iter().flat_map(|range| range.first_offset..=range.last_offset).collect()
        }

        fn acknowledge(&mut self, offset: i64, kind: AcknowledgeType) {
            let given = Acknowledgement { first_offset: offset, last_offset: offset, kind };
            self.0.acknowledge("m", &[given], Duration::ZERO).expect("the member's");
            assert_eq!(self.acquire(), [], "the next record waits for the write");
            let write = self.0.take_write().expect("a change");
            self.0.written(write.number, true, Duration::ZERO);
        }
    }

    #[test]
    fn a_key_has_one_record_out_and_a_released_one_comes_first() {
        let mut queue = Queue::of("aab--ab");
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
        let mut queue = Queue::of("a-ab");
        let until = Duration::from_secs(1);
        queue.0.await_former_locks(2, until);
        assert_eq!(queue.acquire(), [1, 3]);
        assert_eq!(queue.0.next_timeout(), Some(until));
        assert!(queue.0.expire(until));
        assert_eq!(queue.acquire(), [0]);
    }

    #[test]
    fn a_record_that_cannot_be_read_is_ordered_with_all_others() {
        let mut queue = Queue::of("a?b");
        for offset in 0..3 {
            assert_eq!(queue.acquire(), [offset]);
            queue.acknowledge(offset, AcknowledgeType::Accept);
        }
    }
}
