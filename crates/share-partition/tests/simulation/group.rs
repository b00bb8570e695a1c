//! A simulated share group: the partition leader, the members, and the events that affect them.

use std::sync::Arc;
use std::time::Duration;

use ottla_share_partition::{
    AcknowledgeType, Acknowledgement, AcquireRequest, AcquiredRange, Limits, NO_START_OFFSET,
    SharePartition, StateWrite, StoredWindow, UndeliverableRange,
};
use ottla_sim_support::SimRng;
use ottla_time::MonotonicTime;

use crate::coordinator::Coordinator;
use crate::log::Log;
use crate::records::Records;

const MEMBERS: usize = 3;

/// An acknowledgment whose write has not completed.
#[derive(Debug)]
struct Waiting {
    write: u64,
    settled: Vec<(i64, i64)>,
}

pub struct Group {
    rng: SimRng,
    now: MonotonicTime,
    log: Log,
    coordinator: Coordinator,
    leader_epoch: u32,
    partition: SharePartition,
    /// The start offset that the current leader loaded.
    loaded_start: Option<i64>,
    limits: Limits,
    write: Option<StateWrite>,
    /// The dead-letter write in progress.
    dead_letters: Option<UndeliverableRange>,
    waiting: Vec<Waiting>,
    records: Records,
    members: [Arc<str>; MEMBERS],
    /// The ranges that each member acquired. Their locks may have expired since.
    held: [Vec<AcquiredRange>; MEMBERS],
}

impl Group {
    pub fn new(seed: u64) -> Self {
        let rng = SimRng::new(seed);
        let limits = Limits {
            deliveries_max: rng.between(2, 8) as i16,
            in_flight_max: rng.between(10, 100),
            lock_duration: Duration::from_millis(100),
            may_renew: true,
            backoff: Duration::from_millis(rng.pick(&[0, 0, 30])),
            backoff_max: Duration::from_millis(rng.pick(&[0, 200])),
            has_dead_letters: rng.one_in(2),
            is_ordered: rng.one_in(3),
        };
        Self {
            now: MonotonicTime::ZERO,
            log: Log::default(),
            coordinator: Coordinator::new(),
            leader_epoch: 0,
            partition: SharePartition::starting_at(0, limits),
            loaded_start: None,
            limits,
            write: None,
            dead_letters: None,
            waiting: Vec::new(),
            records: Records::default(),
            members: ["a", "b", "c"].map(Arc::from),
            held: Default::default(),
            rng,
        }
    }

    pub fn step(&mut self) {
        match self.rng.below(100) {
            0..25 => self.log.append(&self.rng),
            25..50 => self.fetch(),
            50..70 => self.acknowledge(),
            70..75 => self.write_dead_letters(),
            75..88 => self.end_write(true),
            88..93 => self.advance_time(),
            93..95 => self.leave(),
            95..96 => self.change_settings(),
            96..97 => self.log.compact(&self.rng),
            97..98 if self.rng.one_in(4) => self.log.delete_records(&self.rng),
            // Change leaders often early on, when the start offset may not be persisted yet.
            98..100 if self.log.end < 100 || self.rng.one_in(4) => self.change_leader(),
            _ => {}
        }
        self.check();
    }

    /// Runs without faults until every record is done.
    pub fn recover(&mut self) {
        for _ in 0..100_000 {
            if self.partition.start_offset() == self.log.end {
                return;
            }
            self.fetch();
            self.acknowledge();
            self.write_dead_letters();
            self.end_write(false);
            if self.rng.one_in(10) {
                self.advance_time();
            }
            self.check();
        }
        panic!("unfinished records remain: {:?}", self.partition);
    }

    fn check(&mut self) {
        assert_eq!(self.partition.check_consistency(), Ok(()));
        if self.write.is_none() {
            self.check_stored_state();
            self.write = self.partition.take_write();
        }
        let start = self.partition.start_offset();
        self.records.moved_to(start, &self.log, &self.limits);
    }

    /// Compares the leader's state with the coordinator's while no write is in progress.
    fn check_stored_state(&self) {
        let stored = self.coordinator.state();
        assert!(self.partition.continues(&stored), "{stored:?} for {:?}", self.partition);
        if self.partition.has_unstored_changes() {
            return;
        }
        let start = self.partition.start_offset();
        let is_stored = self.coordinator.progress() >= start || self.loaded_start == Some(start);
        assert!(is_stored, "the new start offset {start} was not persisted");
        for start_offset in [NO_START_OFFSET, start + 1] {
            let reset = StoredWindow { start_offset, batches: Vec::new() };
            assert!(!self.partition.continues(&reset), "{reset:?} was not detected");
        }
    }

    fn change_settings(&mut self) {
        self.limits.in_flight_max = self.rng.between(10, 100);
        self.limits.backoff = Duration::from_millis(self.rng.pick(&[0, 30]));
        self.partition.set_limits(self.limits);
    }

    fn fetch(&mut self) {
        self.partition.set_log_start_offset(self.log.start);
        if let Some(needed) = self.partition.needed_keys() {
            let first = needed.first_offset;
            let end = self.log.end.min(first + self.rng.between(1, needed.count_max as i64));
            self.partition.add_keys(self.log.keys(first, end), end);
        }
        let Some(fetch_offset) = self.partition.fetch_offset() else { return };
        let batches = self.log.read(fetch_offset, self.rng.between(1, 6) as usize);
        let member = self.rng.below(MEMBERS as u64) as usize;
        let request = AcquireRequest {
            member: Arc::clone(&self.members[member]),
            fetch_offset,
            records_max: self.rng.between(1, 30),
            range_records: self.rng.between(1, 30),
            is_exact: self.rng.one_in(3),
        };
        let acquired = self.partition.acquire(&request, &batches, self.now);
        let count: i64 =
            acquired.iter().map(|range| range.last_offset - range.first_offset + 1).sum();
        assert!(!request.is_exact || count <= request.records_max, "{acquired:?} for {request:?}");
        let is_stuck = acquired.is_empty() && self.partition.fetch_offset() == Some(fetch_offset);
        assert!(!is_stuck || batches.is_empty(), "{batches:?} of {:?}", self.partition);
        for range in &acquired {
            self.records.acquired(range, self.limits.deliveries_max);
            for offset in range.first_offset..=range.last_offset {
                let is_ordered = self.limits.is_ordered && self.log.key(offset).is_some();
                let worker = (member, self.now + self.limits.lock_duration);
                self.records.work(offset, worker, self.now, is_ordered);
                if is_ordered {
                    self.check_order(offset);
                }
            }
        }
        self.held[member].extend(acquired);
    }

    /// Checks that no earlier record with the same key can be redelivered, by this leader or
    /// another.
    fn check_order(&self, offset: i64) {
        let Some(key) = self.log.key(offset) else { return };
        for earlier in self.coordinator.start_offset()..offset {
            let is_open = !self.coordinator.is_finished(earlier);
            assert!(!is_open || self.log.key(earlier) != Some(key), "{offset} overtook {earlier}");
        }
    }

    /// Starts the next dead-letter write, or completes the write in progress.
    fn write_dead_letters(&mut self) {
        if let Some(written) = self.dead_letters.take() {
            self.partition.archive(&written);
            return;
        }
        self.dead_letters = self.partition.undeliverable().next();
        if let Some(dead_letters) = &self.dead_letters {
            self.records.dead_letters(dead_letters, self.limits.deliveries_max);
        }
    }

    /// Makes a member acknowledge part of a range that it acquired at any earlier time.
    fn acknowledge(&mut self) {
        let member = self.rng.below(MEMBERS as u64) as usize;
        let Some(range) = self.held[member].pop() else { return };
        let first_offset = self.rng.between(range.first_offset, range.last_offset + 1);
        let last_offset = self.rng.between(first_offset, range.last_offset + 1);
        let kinds = [
            AcknowledgeType::Accept,
            AcknowledgeType::Accept,
            AcknowledgeType::Release,
            AcknowledgeType::Reject,
            AcknowledgeType::Renew,
        ];
        let kind = self.rng.pick(&kinds);
        let acknowledgement = Acknowledgement { first_offset, last_offset, kind };
        if kind != AcknowledgeType::Renew {
            self.records.end_work(member, first_offset, last_offset);
        }
        let result =
            self.partition.acknowledge(&self.members[member], &[acknowledgement], self.now);
        if self.rng.one_in(10) {
            // The member does not know that it has acknowledged this.
            self.held[member].push(range);
        }
        let Ok(write) = result else { return };
        self.records.settle(first_offset, last_offset, kind);
        if let Some(write) = write
            && matches!(kind, AcknowledgeType::Accept | AcknowledgeType::Reject)
        {
            self.waiting.push(Waiting { write, settled: vec![(first_offset, last_offset)] });
        }
    }

    /// Completes the write in progress. It may fail, or succeed but be reported as failed.
    fn end_write(&mut self, may_fail: bool) {
        let Some(write) = self.write.take() else { return };
        let is_stored =
            !(may_fail && self.rng.one_in(5)) && self.coordinator.write(self.leader_epoch, &write);
        let is_reported = is_stored && !(may_fail && self.rng.one_in(5));
        self.partition.complete_write(write.number, is_reported, self.now);
        let (ended, waiting) = std::mem::take(&mut self.waiting)
            .into_iter()
            .partition(|each| each.write == write.number);
        self.waiting = waiting;
        let ended: Vec<Waiting> = ended;
        for (first, last) in ended.iter().flat_map(|each| &each.settled).filter(|_| is_reported) {
            self.records.mark_final(*first, *last);
        }
    }

    fn advance_time(&mut self) {
        self.now += Duration::from_millis(self.rng.below(150));
        self.partition.expire(self.now);
        assert!(self.partition.next_timeout().is_none_or(|time| time > self.now));
    }

    fn leave(&mut self) {
        let member = self.rng.below(MEMBERS as u64) as usize;
        if self.rng.one_in(2) {
            // The member has only lost its connection, and is still processing records.
            self.partition.disconnect(&self.members[member], self.now);
        } else {
            self.records.end_work(member, 0, i64::MAX);
            self.partition.release(&self.members[member], self.now);
        }
    }

    /// Starts a new leader from the persisted state. A write in progress is either applied first or
    /// arrives too late.
    fn change_leader(&mut self) {
        if let Some(write) = self.write.take()
            && self.rng.one_in(2)
        {
            assert!(self.coordinator.write(self.leader_epoch, &write));
        }
        let stored = self.coordinator.read();
        self.leader_epoch = self.coordinator.leader_epoch;
        if stored.start_offset == NO_START_OFFSET {
            self.records.begin_at(self.log.end);
            self.partition = SharePartition::starting_at(self.log.end, self.limits);
        } else {
            self.partition = SharePartition::load(stored, self.limits);
            self.loaded_start = Some(self.partition.start_offset());
            self.partition.await_former_locks(self.log.end, self.now + self.limits.lock_duration);
        }
        self.waiting.clear();
        self.dead_letters = None;
        self.records.leader_changed();
    }
}
