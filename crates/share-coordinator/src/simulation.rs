//! Seeded fault simulation of share partitions. Leaders change, and former leaders send late and
//! duplicate writes. The coordinator loses responses, its leadership and uncommitted records, and
//! its log is pruned.

use std::collections::{BTreeMap, BTreeSet};

use ottla_sim::{Crash, Dice, Seed, Trial, seeds};
use ottla_state_machine::Token;
use ottla_time::MonotonicMillis;
use ottla_wire::messages::write_share_group_state_request::StateBatch;
use ottla_wire::messages::{
    initialize_share_group_state_request, read_share_group_state_request,
    read_share_group_state_response, write_share_group_state_request,
};
use ottla_wire::{ErrorCode, Uuid};

use super::record::Change;
use super::tests::{ShareSubject, metadata};
use super::{Config, PartitionKey, Record, Request, Response};

type Write = write_share_group_state_request::PartitionData;
/// Delivery count and state.
type Progress = (i16, i8);

const TOPIC: Uuid = Uuid::from_halves(3, 3);
const PARTITIONS: usize = 2;

/// A share partition as its leaders know it.
#[derive(Default)]
struct Share {
    state_epoch: i32,
    /// Leader epoch of the last leader that may have read.
    leader_epoch: i32,
    /// Leader epoch of the last successful read. Writes from earlier epochs must be rejected.
    fenced_below: i32,
    /// The new state epoch while a reinitialization is waiting for its response.
    begins: Option<i32>,
    /// The epoch and start offset of each leader that has read the state.
    leaders: Vec<(i32, i64)>,
    /// The most advanced acknowledged state of each offset.
    accepted: BTreeMap<i64, Progress>,
    /// Every state that was sent.
    sent: BTreeMap<i64, BTreeSet<Progress>>,
    /// The acknowledged start offset and delivery-complete count.
    position: (i64, i32),
}

enum PendingRequest {
    Initialize { share: usize, state_epoch: i32 },
    Read { share: usize, leader_epoch: i32 },
    Write { share: usize, part: Write, is_fenced: bool },
    Redundant,
}

struct World {
    dice: Dice,
    trial: Trial<ShareSubject>,
    shares: [Share; PARTITIONS],
    pending: BTreeMap<Token, PendingRequest>,
    /// Writes that may be delivered again.
    late: Vec<(usize, Write)>,
    crashes: usize,
    accepted: usize,
    refused: usize,
    shortened: usize,
}

fn key(share: usize) -> PartitionKey {
    PartitionKey { topic_id: TOPIC, group_id: "group".to_owned(), partition: share as i32 }
}

impl World {
    fn new(seed: u64) -> Self {
        let dice = Dice::new(seed);
        let config =
            Config { updates_per_snapshot: dice.below(6) as i32, cold_snapshot_interval_ms: 1_000 };
        let subject = ShareSubject { config, metadata: metadata(&[TOPIC], 1) };
        Self {
            dice,
            trial: Trial::new(subject, MonotonicMillis(1_700_000_000_000)),
            shares: Default::default(),
            pending: BTreeMap::new(),
            late: Vec::new(),
            crashes: 0,
            accepted: 0,
            refused: 0,
            shortened: 0,
        }
    }

    fn ask(&mut self, request: Request, asked: PendingRequest) {
        let token = self.trial.ask(|_| request);
        self.pending.insert(token, asked);
        self.settle();
    }

    /// Checks the available responses in request order.
    fn settle(&mut self) {
        if std::mem::replace(&mut self.crashes, self.trial.crashes) != self.trial.crashes {
            // Requests sent before a crash never get a response.
            self.pending.clear();
        }
        for token in self.pending.keys().copied().collect::<Vec<_>>() {
            if let Some(answer) = self.trial.answer(token) {
                let asked = self.pending.remove(&token).expect("it was asked");
                self.check(asked, answer);
            }
        }
    }

    fn check(&mut self, asked: PendingRequest, answer: Response) {
        match (asked, answer) {
            (PendingRequest::Initialize { share, state_epoch }, Response::Initialized(answer)) => {
                assert_eq!(answer.error_code, ErrorCode::None.code());
                let leader_epoch = self.shares[share].leader_epoch;
                self.shares[share] =
                    Share { state_epoch, leader_epoch, position: (0, 0), ..Share::default() };
            }
            (PendingRequest::Read { share, leader_epoch }, Response::Read(answer)) => {
                if answer.error_code == ErrorCode::None.code() {
                    self.check_state(share, &answer);
                    let share = &mut self.shares[share];
                    share.fenced_below = share.fenced_below.max(leader_epoch);
                    share.leaders.push((leader_epoch, answer.start_offset));
                }
            }
            (PendingRequest::Write { share, part, is_fenced }, Response::Written(answer)) => {
                if answer.error_code != ErrorCode::None.code() {
                    self.refused += 1;
                    return;
                }
                assert!(!is_fenced, "a former leader has written: {part:?}");
                self.accepted += 1;
                self.shares[share].accept(&part);
            }
            (PendingRequest::Redundant, Response::RedundantOffset(offset)) => {
                let nothing = PartitionKey { partition: -1, ..key(0) };
                self.shortened += offset as usize;
                self.trial.rewrite(|log| {
                    for record in &mut log[..offset as usize] {
                        *record = Record { key: nothing.clone(), change: Change::Removal };
                    }
                });
                self.pending.clear();
            }
            (_, other) => panic!("unexpected response: {other:?}"),
        }
    }

    fn check_state(&self, share: usize, read: &read_share_group_state_response::PartitionResult) {
        let share = &self.shares[share];
        let start = read.start_offset;
        assert!(start >= share.position.0, "the start went back to {start}");
        let mut states = BTreeMap::new();
        for batch in &read.state_batches {
            for offset in batch.first_offset..=batch.last_offset {
                let progress = (batch.delivery_count, batch.delivery_state);
                assert!(states.insert(offset, progress).is_none(), "{offset} has two states");
                assert!(
                    share.sent[&offset].contains(&progress),
                    "{offset} has a state that was never sent"
                );
            }
        }
        for (offset, accepted) in share.accepted.range(start..) {
            let state = states.get(offset).copied();
            assert!(state >= Some(*accepted), "{offset} lost {accepted:?}, it has {state:?}");
        }
    }

    fn step(&mut self) {
        let share = self.dice.below(PARTITIONS as u64) as usize;
        match self.dice.below(24) {
            0 if !self.is_read(share) => {
                let next = self.shares[share].state_epoch + 1;
                self.shares[share].begins.get_or_insert(next);
                self.begin(share);
            }
            1..=3 => self.read(share),
            4..=12 => self.write(share),
            13..=15 if !self.late.is_empty() => {
                let at = self.dice.below(self.late.len() as u64) as usize;
                let (share, part) = self.late[at].clone();
                self.send(share, part);
            }
            16 => {
                let after = self.dice.below(4);
                let kept = self.dice.below(4) as usize;
                self.trial.crash = Some(Crash { after, kept });
            }
            17 => self.trial.depose(self.dice.below(3) as usize),
            18 => self.trial.pass(self.dice.below(1_500) as i32),
            19 => self.ask(Request::RedundantOffset, PendingRequest::Redundant),
            20 => self.trial.lags = !self.trial.lags,
            _ => self.trial.commit_appends(self.dice.below(4) as usize),
        }
        if !self.trial.lags {
            self.trial.commit_all();
        }
        self.settle();
    }

    fn is_read(&self, at: usize) -> bool {
        self.pending
            .values()
            .any(|asked| matches!(asked, PendingRequest::Read { share, .. } if *share == at))
    }

    /// Sends or retries a pending reinitialization. No leader reads until it succeeds.
    fn begin(&mut self, share: usize) {
        let Some(state_epoch) = self.shares[share].begins else { return };
        let part = initialize_share_group_state_request::PartitionData {
            partition: share as i32,
            state_epoch,
            start_offset: 0,
            ..Default::default()
        };
        let asked = PendingRequest::Initialize { share, state_epoch };
        self.ask(Request::Initialize(key(share), part), asked);
    }

    fn read(&mut self, share: usize) {
        if self.shares[share].begins.is_some() {
            return self.begin(share);
        }
        self.shares[share].leader_epoch += 1;
        let leader_epoch = self.shares[share].leader_epoch;
        let part = read_share_group_state_request::PartitionData {
            partition: share as i32,
            leader_epoch,
            ..Default::default()
        };
        self.ask(Request::Read(key(share), part), PendingRequest::Read { share, leader_epoch });
    }

    /// Sends a write from one of the leaders, usually the latest.
    fn write(&mut self, at: usize) {
        let dice = &self.dice;
        let share = &mut self.shares[at];
        if share.leaders.is_empty() {
            return self.read(at);
        }
        let back = dice.below(6).saturating_sub(3) as usize;
        let leader = share.leaders.len().saturating_sub(1 + back);
        let (leader_epoch, start) = &mut share.leaders[leader];
        *start += dice.below(3) as i64;
        let batches = (0..dice.below(3)).map(|_| {
            let first_offset = *start + dice.below(15) as i64 - 1;
            StateBatch {
                first_offset: first_offset.max(0),
                last_offset: first_offset.max(0) + dice.below(5) as i64,
                delivery_state: dice.pick(&[0, 2, 3, 4]),
                delivery_count: 1 + dice.below(4) as i16,
                ..StateBatch::default()
            }
        });
        let part = Write {
            partition: at as i32,
            state_epoch: share.state_epoch,
            leader_epoch: *leader_epoch,
            start_offset: *start,
            delivery_complete_count: dice.below(9) as i32,
            state_batches: batches.collect(),
            ..Write::default()
        };
        for (offset, progress) in states(&part) {
            share.sent.entry(offset).or_default().insert(progress);
        }
        self.late.push((at, part.clone()));
        self.send(at, part);
    }

    fn send(&mut self, share: usize, part: Write) {
        let known = &self.shares[share];
        let is_fenced =
            part.state_epoch < known.state_epoch || part.leader_epoch < known.fenced_below;
        let request = Request::Write(key(share), part.clone());
        self.ask(request, PendingRequest::Write { share, part, is_fenced });
    }

    /// Stops all faults, then checks that each leader can read and that a reloaded coordinator has
    /// the same state.
    fn end(&mut self) {
        self.trial.crash = None;
        self.trial.lags = false;
        self.trial.commit_all();
        self.settle();
        for share in 0..PARTITIONS {
            self.begin(share);
            self.read(share);
            let fenced_below = self.shares[share].fenced_below;
            assert_eq!(fenced_below, self.shares[share].leader_epoch, "the last leader has read");
        }
        let (running, loaded) = self.trial.running_and_replayed();
        for (key, known) in &running.partitions {
            let loaded = &loaded.partitions[key];
            assert_eq!(known.batches, loaded.batches);
            let position = |of: &super::partition::SharePartition| {
                (of.state_epoch, of.leader_epoch, of.start_offset, of.delivery_complete_count)
            };
            assert_eq!(position(known), position(loaded));
            let reached = (known.start_offset, known.delivery_complete_count);
            assert!(reached >= self.shares[key.partition as usize].position, "{reached:?}");
        }
    }
}

impl Share {
    fn accept(&mut self, part: &Write) {
        if self.state_epoch != part.state_epoch {
            return;
        }
        self.position = self.position.max((part.start_offset, part.delivery_complete_count));
        for (offset, progress) in states(part) {
            let known = self.accepted.entry(offset).or_insert(progress);
            *known = progress.max(*known);
        }
    }
}

/// Returns the states in a write, for offsets at or after its start offset.
fn states(part: &Write) -> impl Iterator<Item = (i64, Progress)> {
    part.state_batches.iter().flat_map(|batch| {
        let first = batch.first_offset.max(part.start_offset);
        let progress = (batch.delivery_count, batch.delivery_state);
        (first..=batch.last_offset).map(move |offset| (offset, progress))
    })
}

#[test]
fn accepted_states_outlive_faults() {
    let mut accepted = 0;
    let mut refused = 0;
    let mut crashes = 0;
    let mut shortened = 0;
    for seed in seeds(300) {
        let _seed = Seed(seed);
        let mut world = World::new(seed);
        for share in 0..PARTITIONS {
            world.shares[share].begins = Some(1);
            world.begin(share);
        }
        for _ in 0..300 {
            world.step();
        }
        world.end();
        accepted += world.accepted;
        refused += world.refused;
        crashes += world.crashes;
        shortened += world.shortened;
    }
    let seen = (accepted, refused, crashes, shortened);
    assert!(
        accepted > 100 && refused > 10 && crashes > 1 && shortened > 10,
        "too little coverage: {seen:?}"
    );
}
