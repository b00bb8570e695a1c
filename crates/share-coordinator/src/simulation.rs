//! Seeded fault simulation of share partitions. Leaders change, and former leaders send late and
//! duplicate writes. The coordinator loses responses, its leadership and uncommitted records, and
//! its log is pruned.

use std::collections::{BTreeMap, BTreeSet};

use ottla_sim_support::{Crash, MachineHarness, SeedGuard, SimRng, seeds};
use ottla_state_machine::{Machine, Token};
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

/// A share partition as seen by its leaders.
#[derive(Default)]
struct Share {
    state_epoch: i32,
    /// Epoch of the last leader that may have read the state.
    leader_epoch: i32,
    /// Leader epoch of the last successful read. Writes from earlier epochs must be rejected.
    fenced_below: i32,
    /// The new state epoch while a reinitialization is waiting for its response.
    pending_state_epoch: Option<i32>,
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
    rng: SimRng,
    harness: MachineHarness<ShareSubject>,
    shares: [Share; PARTITIONS],
    pending: BTreeMap<Token, PendingRequest>,
    /// Writes that may be delivered again.
    late: Vec<(usize, Write)>,
    crashes: usize,
    accepted: usize,
    rejected: usize,
    pruned: usize,
}

fn key(share: usize) -> PartitionKey {
    PartitionKey { topic_id: TOPIC, group_id: "group".to_owned(), partition: share as i32 }
}

impl World {
    fn new(seed: u64) -> Self {
        let rng = SimRng::new(seed);
        let config =
            Config { updates_per_snapshot: rng.below(6) as i32, cold_snapshot_interval_ms: 1_000 };
        let subject = ShareSubject { config, metadata: metadata(&[TOPIC], 1) };
        Self {
            rng,
            harness: MachineHarness::new(subject, MonotonicMillis(1_700_000_000_000)),
            shares: Default::default(),
            pending: BTreeMap::new(),
            late: Vec::new(),
            crashes: 0,
            accepted: 0,
            rejected: 0,
            pruned: 0,
        }
    }

    fn call(&mut self, request: Request, pending: PendingRequest) {
        let token = self.harness.submit(|_| request);
        self.pending.insert(token, pending);
        self.check_responses();
    }

    /// Checks the available responses in request order.
    fn check_responses(&mut self) {
        assert_eq!(self.harness.machine().check_consistency(), Ok(()));
        if std::mem::replace(&mut self.crashes, self.harness.crashes) != self.harness.crashes {
            // Requests sent before a crash never get a response.
            self.pending.clear();
        }
        for token in self.pending.keys().copied().collect::<Vec<_>>() {
            if let Some(response) = self.harness.take_response(token) {
                let pending = self.pending.remove(&token).expect("the request should be pending");
                self.check(pending, response);
            }
        }
    }

    fn check(&mut self, pending: PendingRequest, response: Response) {
        match (pending, response) {
            (
                PendingRequest::Initialize { share, state_epoch },
                Response::Initialized(response),
            ) => {
                assert_eq!(response.error_code, ErrorCode::None.code());
                let leader_epoch = self.shares[share].leader_epoch;
                self.shares[share] =
                    Share { state_epoch, leader_epoch, position: (0, 0), ..Share::default() };
            }
            (PendingRequest::Read { share, leader_epoch }, Response::Read(response)) => {
                if response.error_code == ErrorCode::None.code() {
                    self.check_state(share, &response);
                    let share = &mut self.shares[share];
                    share.fenced_below = share.fenced_below.max(leader_epoch);
                    share.leaders.push((leader_epoch, response.start_offset));
                }
            }
            (PendingRequest::Write { share, part, is_fenced }, Response::Written(response)) => {
                if response.error_code != ErrorCode::None.code() {
                    self.rejected += 1;
                    return;
                }
                assert!(!is_fenced, "accepted a write from a fenced leader: {part:?}");
                self.accepted += 1;
                self.shares[share].accept(&part);
            }
            (PendingRequest::Redundant, Response::RedundantOffset(offset)) => {
                let nothing = PartitionKey { partition: -1, ..key(0) };
                self.pruned += offset as usize;
                self.harness.rewrite(|log| {
                    for record in &mut log[..offset as usize] {
                        *record = Record { key: nothing.clone(), change: Change::Tombstone };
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
        assert!(start >= share.position.0, "the start offset moved back to {start}");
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
            assert!(state >= Some(*accepted), "{offset} regressed from {accepted:?} to {state:?}");
        }
    }

    fn step(&mut self) {
        let share = self.rng.below(PARTITIONS as u64) as usize;
        match self.rng.below(24) {
            0 if !self.is_read(share) => {
                let next = self.shares[share].state_epoch + 1;
                self.shares[share].pending_state_epoch.get_or_insert(next);
                self.begin(share);
            }
            1..=3 => self.read(share),
            4..=12 => self.write(share),
            13..=15 if !self.late.is_empty() => {
                let at = self.rng.below(self.late.len() as u64) as usize;
                let (share, part) = self.late[at].clone();
                self.send(share, part);
            }
            16 => {
                let after = self.rng.below(4);
                let kept = self.rng.below(4) as usize;
                self.harness.crash = Some(Crash { after, kept });
            }
            17 => self.harness.change_leader(self.rng.below(3) as usize),
            18 => self.harness.advance(self.rng.below(1_500) as i32),
            19 => self.call(Request::RedundantOffset, PendingRequest::Redundant),
            20 => self.harness.defers_commits = !self.harness.defers_commits,
            _ => self.harness.commit_appends(self.rng.below(4) as usize),
        }
        if !self.harness.defers_commits {
            self.harness.commit_all();
        }
        self.check_responses();
    }

    fn is_read(&self, at: usize) -> bool {
        self.pending
            .values()
            .any(|pending| matches!(pending, PendingRequest::Read { share, .. } if *share == at))
    }

    /// Sends or retries a pending reinitialization. No leader reads until it succeeds.
    fn begin(&mut self, share: usize) {
        let Some(state_epoch) = self.shares[share].pending_state_epoch else { return };
        let part = initialize_share_group_state_request::PartitionData {
            partition: share as i32,
            state_epoch,
            start_offset: 0,
            ..Default::default()
        };
        let pending = PendingRequest::Initialize { share, state_epoch };
        self.call(Request::Initialize(key(share), part), pending);
    }

    fn read(&mut self, share: usize) {
        if self.shares[share].pending_state_epoch.is_some() {
            return self.begin(share);
        }
        self.shares[share].leader_epoch += 1;
        let leader_epoch = self.shares[share].leader_epoch;
        let part = read_share_group_state_request::PartitionData {
            partition: share as i32,
            leader_epoch,
            ..Default::default()
        };
        self.call(Request::Read(key(share), part), PendingRequest::Read { share, leader_epoch });
    }

    /// Sends a write from one of the leaders, usually the latest.
    fn write(&mut self, at: usize) {
        let rng = &self.rng;
        let share = &mut self.shares[at];
        if share.leaders.is_empty() {
            return self.read(at);
        }
        let back = rng.below(6).saturating_sub(3) as usize;
        let leader = share.leaders.len().saturating_sub(1 + back);
        let (leader_epoch, start) = &mut share.leaders[leader];
        *start += rng.below(3) as i64;
        let batches = (0..rng.below(3)).map(|_| {
            let first_offset = *start + rng.below(15) as i64 - 1;
            StateBatch {
                first_offset: first_offset.max(0),
                last_offset: first_offset.max(0) + rng.below(5) as i64,
                delivery_state: rng.pick(&[0, 2, 3, 4]),
                delivery_count: 1 + rng.below(4) as i16,
                ..StateBatch::default()
            }
        });
        let part = Write {
            partition: at as i32,
            state_epoch: share.state_epoch,
            leader_epoch: *leader_epoch,
            start_offset: *start,
            delivery_complete_count: rng.below(9) as i32,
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
        self.call(request, PendingRequest::Write { share, part, is_fenced });
    }

    /// Stops all faults, then checks that each leader can read and that a reloaded coordinator has
    /// the same state.
    fn end(&mut self) {
        self.harness.crash = None;
        self.harness.defers_commits = false;
        self.harness.commit_all();
        self.check_responses();
        for share in 0..PARTITIONS {
            self.begin(share);
            self.read(share);
            let fenced_below = self.shares[share].fenced_below;
            assert_eq!(
                fenced_below, self.shares[share].leader_epoch,
                "the latest leader should have read the state"
            );
        }
        let (running, loaded) = self.harness.running_and_replayed();
        for (key, known) in &running.partitions {
            let loaded = &loaded.partitions[key];
            assert_eq!(known.batches, loaded.batches);
            let position = |partition: &super::partition::SharePartition| {
                (
                    partition.state_epoch,
                    partition.leader_epoch,
                    partition.start_offset,
                    partition.delivery_complete_count,
                )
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
    let mut rejected = 0;
    let mut crashes = 0;
    let mut pruned = 0;
    for seed in seeds(300) {
        let _seed = SeedGuard(seed);
        let mut world = World::new(seed);
        for share in 0..PARTITIONS {
            world.shares[share].pending_state_epoch = Some(1);
            world.begin(share);
        }
        for _ in 0..300 {
            world.step();
        }
        world.end();
        accepted += world.accepted;
        rejected += world.rejected;
        crashes += world.crashes;
        pruned += world.pruned;
    }
    let seen = (accepted, rejected, crashes, pruned);
    assert!(
        accepted > 100 && rejected > 10 && crashes > 1 && pruned > 10,
        "too little coverage: {seen:?}"
    );
}
