//! The simulated producers, coordinators and logs, and the faults injected into them.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use ottla_sim_support::{Crash, SimRng};
use ottla_state_machine::Millis;
use ottla_transaction_coordinator::{Config, Partitions};
use ottla_wire::records::ProducerIdAndEpoch;

use super::coordinator::CoordinatorHarness;
use super::group_offsets::GroupOffsets;
use super::in_flight::InFlightBatch;
use super::invariants::{Message, TransactionOutcome};
use super::markers::InFlightMarker;
use super::partition_log::PartitionLog;
use super::producer::{Producer, Tag};
use crate::harness::Harness;

pub(super) const GROUPS: usize = 2;
pub(super) const PARTITIONS: usize = 3;
pub(super) const TARGETS: usize = GROUPS + PARTITIONS;
pub(super) const IDS: u64 = 2;

/// The simulated cluster. The targets that transactions write to are numbered with groups first,
/// then partitions.
pub(in crate::simulation) struct Cluster {
    pub(super) rng: SimRng,
    /// The `transaction.version` used by all clients and brokers.
    pub(super) version: i16,
    /// Set if unused transactional IDs expire.
    pub(super) forgets_ids: bool,
    pub(super) coordinator: CoordinatorHarness,
    pub(super) producers: Vec<Producer>,
    pub(super) groups: Vec<GroupOffsets>,
    pub(super) partitions: Vec<PartitionLog>,
    /// Batches in flight.
    pub(super) batches: Vec<InFlightBatch>,
    /// Markers in flight, one for each target.
    pub(super) markers: Vec<InFlightMarker>,
    /// Sent messages, indexed by message number.
    pub(super) messages: Vec<Message>,
    pub(super) outcomes: Vec<TransactionOutcome>,
    /// Groups whose offset commits were acknowledged, by transaction.
    pub(super) written_groups: BTreeMap<Tag, BTreeSet<usize>>,
    /// The transaction for each producer ID and epoch, used when a producer resumes a prepared
    /// transaction.
    pub(super) tags: BTreeMap<ProducerIdAndEpoch, Tag>,
    pub(super) incarnations: u64,
    /// Producer incarnations whose transactional ID now belongs to another producer. All their
    /// writes must be rejected.
    pub(super) superseded: BTreeSet<u64>,
    pub(super) incarnations_by_id: BTreeMap<u64, BTreeSet<u64>>,
    pub(in crate::simulation) commits: usize,
    pub(in crate::simulation) fenced: usize,
    pub(in crate::simulation) kept: usize,
    pub(in crate::simulation) duplicates: usize,
    pub(in crate::simulation) forged: usize,
    leaders: usize,
}

impl Cluster {
    pub(in crate::simulation) fn new(seed: u64) -> Self {
        let rng = SimRng::new(seed);
        let version = if rng.one_in(2) { 2 } else { rng.below(2) as i16 };
        let mut config = Config { transaction_version: version, ..Config::default() };
        let forgets_ids = rng.one_in(4);
        if forgets_ids {
            config.id_expiration_ms = 15_000;
            config.expiry_interval_ms = 5_000;
        }
        let mut coordinator = CoordinatorHarness::new(config);
        for id in (0..IDS).filter(|_| rng.one_in(4)) {
            coordinator.create_at_epoch(&name(id), i16::MAX - 2 - rng.below(10) as i16);
        }
        let now = coordinator.now.0;
        let mut world = Self {
            version,
            forgets_ids,
            producers: Vec::new(),
            groups: (0..GROUPS).map(|_| GroupOffsets::new()).collect(),
            partitions: (0..PARTITIONS).map(|_| PartitionLog::new(now)).collect(),
            batches: Vec::new(),
            markers: Vec::new(),
            messages: Vec::new(),
            outcomes: Vec::new(),
            written_groups: BTreeMap::new(),
            tags: BTreeMap::new(),
            incarnations: 0,
            superseded: BTreeSet::new(),
            incarnations_by_id: BTreeMap::new(),
            commits: 0,
            fenced: 0,
            kept: 0,
            duplicates: 0,
            forged: 0,
            leaders: 0,
            coordinator,
            rng,
        };
        for _ in 0..2 + world.rng.below(3) {
            let id = world.rng.below(IDS);
            let incarnation = world.new_incarnation(Some(id));
            world.producers.push(Producer::new(Some(id), incarnation));
        }
        let incarnation = world.new_incarnation(None);
        world.producers.push(Producer::new(None, incarnation));
        world
    }

    /// Returns the number of leader changes.
    pub(in crate::simulation) fn crashes(&self) -> usize {
        let group_crashes = self.groups.iter().map(|group| group.harness.crashes).sum::<usize>();
        self.coordinator.crashes + group_crashes + self.leaders
    }

    pub(in crate::simulation) fn groups(&mut self) -> impl Iterator<Item = &mut Harness> {
        self.groups.iter_mut().map(|group| &mut group.harness)
    }

    /// Returns the encoded logs of all coordinators, followed by the messages in the partitions.
    pub(in crate::simulation) fn log(&self) -> Vec<(Bytes, Option<Bytes>)> {
        let groups = self.groups.iter().flat_map(|group| group.harness.log_bytes());
        let found = self.partitions.iter().map(|partition| format!("{:?}", partition.all()));
        let found = found.map(|found| (Bytes::from(found), None));
        self.coordinator.log_bytes().into_iter().chain(groups).chain(found).collect()
    }

    pub(in crate::simulation) fn step_with_faults(&mut self) {
        self.advance(self.rng.below(800) as i32);
        if self.rng.one_in(12) {
            self.fail_somewhere();
        }
        self.lag_or_commit();
        for _ in 0..self.rng.below(4) {
            self.deliver_marker(true);
        }
        for _ in 0..self.rng.below(4) {
            self.deliver(true);
        }
        let index = self.rng.below(self.producers.len() as u64) as usize;
        if self.producers[index].asleep_until <= self.coordinator.now {
            match self.rng.below(50) {
                0 => {
                    let until = self.coordinator.now + self.rng.below(30_000) as Millis;
                    self.producers[index].asleep_until = until;
                }
                1 => self.restart(index),
                2 => self.send_forged_request(),
                _ => self.act(index, true),
            }
        }
        // Reloading and reading whole logs is too slow to do at every step.
        if self.rng.one_in(50) {
            self.check();
        }
    }

    /// Stops injecting faults and runs until every transaction has completed.
    pub(in crate::simulation) fn heal(&mut self) {
        self.coordinator.crash = None;
        self.groups.iter_mut().for_each(|group| group.harness.crash = None);
        for round in 0.. {
            assert!(round < 500, "transactions never completed: {:?}", self.producers);
            self.advance(1_000);
            self.commit_all();
            while self.deliver_marker(false) {}
            while self.deliver(false) {}
            for index in 0..self.producers.len() {
                let producer = &self.producers[index];
                if producer.open.is_some() || producer.waits_for().is_some() {
                    self.act(index, false);
                }
            }
            let is_idle = |each: &Producer| each.open.is_none() && each.waits_for().is_none();
            if self.producers.iter().all(is_idle) && self.coordinator.is_quiescent() {
                break;
            }
        }
        while self.deliver_marker(false) {}
        while self.deliver(false) {}
        self.commit_all();
        self.check();
        self.check_end_state();
    }

    fn advance(&mut self, duration_ms: i32) {
        self.coordinator.advance(duration_ms);
        self.groups.iter_mut().for_each(|group| group.advance(duration_ms));
        let now = self.coordinator.now.0;
        self.partitions.iter_mut().for_each(|partition| partition.set_now(now));
    }

    /// Crashes a broker at an upcoming append, or moves a partition's leadership immediately.
    fn fail_somewhere(&mut self) {
        let crash = Crash { after: self.rng.below(4), kept: self.rng.pick(&[0, 1, 2, usize::MAX]) };
        let is_now = self.rng.one_in(3);
        match self.rng.below(1 + TARGETS as u64) as usize {
            0 if is_now => self.coordinator.change_leader(crash.kept),
            0 => self.coordinator.crash = Some(crash),
            target @ 1..=GROUPS if is_now => self.groups[target - 1].depose(crash.kept),
            target @ 1..=GROUPS => self.groups[target - 1].harness.crash = Some(crash),
            target => {
                self.leaders += 1;
                let kept = self.rng.below(4) as i64;
                let restarts = self.rng.one_in(2);
                // Batches that were verified but not yet appended are lost with the broker.
                let partition = target - 1 - GROUPS;
                self.batches.retain(|batch| {
                    !restarts || batch.partition != partition || batch.verification.is_none()
                });
                self.partitions[target - 1 - GROUPS].depose(kept, restarts);
            }
        }
    }

    /// Makes one log's replicas fall behind or catch up.
    fn lag_or_commit(&mut self) {
        let lags = self.rng.one_in(3);
        match self.rng.below(1 + TARGETS as u64) as usize {
            0 => {
                self.coordinator.defers_commits = lags;
                if !lags {
                    self.coordinator.commit_all();
                }
            }
            target @ 1..=GROUPS => {
                let harness = &mut self.groups[target - 1].harness;
                harness.defers_commits = lags;
                if !lags {
                    harness.commit_all();
                }
            }
            target => {
                let partition = &mut self.partitions[target - 1 - GROUPS];
                partition.lags = lags;
                if !lags {
                    partition.commit();
                }
            }
        }
    }

    fn commit_all(&mut self) {
        self.coordinator.defers_commits = false;
        self.coordinator.commit_all();
        for group in &mut self.groups {
            group.harness.defers_commits = false;
            group.harness.commit_all();
        }
        for partition in &mut self.partitions {
            partition.lags = false;
            partition.commit();
        }
    }

    pub(super) fn new_incarnation(&mut self, id: Option<u64>) -> u64 {
        self.incarnations += 1;
        if let Some(id) = id {
            self.incarnations_by_id.entry(id).or_default().insert(self.incarnations);
        }
        self.incarnations
    }

    pub(super) fn restart(&mut self, index: usize) {
        let incarnation = self.new_incarnation(self.producers[index].id);
        self.producers[index].restart(incarnation);
    }

    /// Gives the transactional ID to this producer, which fences the others.
    pub(super) fn supersede(&mut self, index: usize) {
        let producer = &mut self.producers[index];
        producer.took_over = false;
        let Some(id) = producer.id else { return };
        let others = self.incarnations_by_id[&id]
            .iter()
            .filter(|incarnation| **incarnation != producer.incarnation);
        self.superseded.extend(others);
        self.superseded.remove(&producer.incarnation);
    }
}

pub(super) fn name(id: u64) -> String {
    format!("id-{id}")
}

/// Returns a target's topic and partition. A group maps to a `__consumer_offsets` partition.
pub(super) fn partition(target: usize) -> Partitions {
    let topic = if target < GROUPS { "__consumer_offsets" } else { "topic" };
    Partitions::from([(topic.to_owned(), BTreeSet::from([target as i32]))])
}

pub(super) fn targets_of(partitions: &Partitions) -> Vec<usize> {
    partitions.values().flatten().map(|index| *index as usize).collect()
}
