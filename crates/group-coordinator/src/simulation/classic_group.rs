//! Simulates a classic group.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use ottla_sim_support::SimRng;
use ottla_state_machine::{Machine, Millis, Token};
use ottla_wire::ErrorCode;
use ottla_wire::messages::leave_group_request::MemberIdentity;
use ottla_wire::messages::sync_group_request::SyncGroupRequestAssignment;
use ottla_wire::messages::{
    HeartbeatRequest, JoinGroupResponse, LeaveGroupRequest, OffsetCommitRequest, SyncGroupRequest,
    SyncGroupResponse,
};

use super::classic_client::{ClassicClient, Phase};
use super::classic_commits::{DelayedCommit, Fetched};
use super::commits::{AcknowledgedOffsets, Ledger};
use crate::group::Group;
use crate::harness::{GROUP, Harness, code, commit_request, heartbeat_request, sync_request};
use crate::{Body, Config, Response};

pub(super) const PARTITIONS: i32 = 8;
/// Number of unchanged rounds after which the group is considered stable. Together they exceed the
/// session timeout.
const STABLE_ROUNDS: usize = 6;
const HEARTBEAT_MS: i32 = 2_500;

pub(super) struct ClassicGroupRun {
    pub(super) rng: SimRng,
    pub(super) harness: Harness,
    pub(super) clients: Vec<ClassicClient>,
    /// Requests without a response, including those whose sender has given up.
    open: BTreeSet<Token>,
    /// Partition owners, keyed by group incarnation, generation and partition.
    pub(super) owners: BTreeMap<(usize, i32, i32), String>,
    pub(super) acknowledged: AcknowledgedOffsets,
    /// Delayed commits.
    pub(super) late: Vec<DelayedCommit>,
    pub(super) ledger: Ledger,
    generations: BTreeSet<i32>,
    /// The number of commits made during fault injection, and the number of transactions that
    /// committed offsets.
    pub(super) commits: usize,
    pub(super) transactions: usize,
}

impl ClassicGroupRun {
    pub(super) fn new(rng: SimRng) -> Self {
        let config = Config { group_initial_rebalance_delay_ms: 1_000, ..Config::default() };
        let clients = (0..3 + rng.below(4))
            .map(|index| {
                let instance = match rng.below(4) {
                    0 => Some(format!("instance-{index}")),
                    1 => Some("double".to_owned()),
                    _ => None,
                };
                let version = if instance.is_some() { 8 } else { 3 } + rng.below(2) as i16;
                ClassicClient::new(index as i64, instance, version)
            })
            .collect();
        Self {
            rng,
            harness: Harness::new(config),
            clients,
            open: BTreeSet::new(),
            owners: BTreeMap::new(),
            acknowledged: AcknowledgedOffsets::default(),
            late: Vec::new(),
            ledger: Ledger::default(),
            generations: BTreeSet::new(),
            commits: 0,
            transactions: 0,
        }
    }

    pub(super) fn crashes(&self) -> usize {
        self.harness.crashes
    }

    /// Returns the log as encoded keys and values.
    pub(super) fn log(&self) -> Vec<(Bytes, Option<Bytes>)> {
        self.harness.log_bytes()
    }

    pub(super) fn generations(&self) -> usize {
        self.generations.len()
    }

    pub(super) fn step_with_faults(&mut self) {
        let delay = self.rng.below(1_500) as i32;
        self.advance(delay);
        let crashes = self.harness.crashes;
        super::inject_faults(&mut self.harness, &self.rng);
        self.handle_crash(crashes);
        if self.rng.one_in(10) {
            self.deliver_delayed();
        }
        if self.rng.one_in(4) {
            let index = self.rng.below(self.clients.len() as u64) as usize;
            self.end_transaction(index);
        }
        // Several clients act in each step; otherwise the group would rarely become stable.
        for index in 0..self.clients.len() {
            if self.rng.one_in(2) {
                self.act_with_faults(index);
            }
        }
        self.check();
    }

    fn act_with_faults(&mut self, index: usize) {
        let now = self.harness.now;
        let client = &mut self.clients[index];
        if client.is_dead || client.asleep_until > now {
            return;
        }
        if self.rng.one_in(100) {
            client.asleep_until = now + self.rng.below(40_000) as Millis;
            return;
        }
        if self.rng.one_in(60) {
            // The connection drops. Its requests may still complete, but the client never receives
            // the responses.
            if matches!(client.phase, Phase::Joining(_) | Phase::Syncing { .. }) {
                client.phase = Phase::Out;
            }
        } else if self.rng.one_in(150) {
            self.leave(index);
        } else if self.rng.one_in(20) {
            self.send_forged_request(index);
        } else {
            self.act(index, true);
        }
    }

    /// Stops injecting faults and runs until the group is stable.
    pub(super) fn heal(&mut self) {
        super::end_faults(&mut self.harness);
        let mut rest = None;
        let mut stable_rounds = 0;
        for round in 0.. {
            let history = self.harness.machine().history_of(GROUP);
            assert!(round < 2_000, "the group never became stable: {:?} {history:?}", self.clients);
            // In a stable group, members send heartbeats at the same interval as real clients.
            self.advance(if stable_rounds > 0 { HEARTBEAT_MS } else { 500 });
            for index in 0..self.clients.len() {
                self.end_transaction(index);
                if !self.clients[index].is_dead {
                    self.act(index, false);
                }
            }
            self.check();
            let now = self.is_settled().then(|| self.generation());
            stable_rounds = if now.is_some() && now == rest { stable_rounds + 1 } else { 0 };
            rest = now;
            if stable_rounds == STABLE_ROUNDS {
                break;
            }
        }
        for index in 0..self.clients.len() {
            let has_committed = self.commit(index, false);
            let has_work = matches!(&self.clients[index].phase,
                Phase::Working { positions, .. } if !positions.is_empty());
            assert!(
                has_committed || !has_work,
                "a member of a stable group should be able to commit"
            );
        }
        // Abandoned requests also get a response, no later than the session and rebalance timeouts.
        self.advance(600_000);
        self.collect_abandoned();
        assert!(self.open.is_empty(), "requests never got a response: {:?}", self.open);
        let pending = self.harness.machine().offsets().pending().for_group(GROUP).next();
        assert_eq!(pending, None, "every transaction should have ended");
    }

    fn generation(&self) -> Option<i32> {
        match self.harness.machine().group(GROUP)? {
            Group::Classic(group) => Some(group.generation()),
            Group::Consumer(_) | Group::Share(_) | Group::Streams(_) => None,
        }
    }

    fn is_settled(&self) -> bool {
        let mut owned: BTreeSet<i32> = BTreeSet::new();
        let mut generation = None;
        for client in self.clients.iter().filter(|client| !client.is_dead) {
            let Phase::Working { generation: own, positions } = &client.phase else {
                return false;
            };
            if *generation.get_or_insert(*own) != *own {
                return false;
            }
            owned.extend(positions.keys());
        }
        let alive: BTreeSet<&str> = self
            .clients
            .iter()
            .filter(|client| !client.is_dead)
            .map(|client| client.member_id.as_str())
            .collect();
        let group = self.harness.runner.machine().group(GROUP);
        let has_ghosts = matches!(group, Some(Group::Classic(group))
            if !group.members().map(|member| member.id.as_str()).eq(alive.iter().copied()));
        let is_busy =
            group.is_some_and(|group| !matches!(group.state().name(), "Stable" | "Empty"));
        !has_ghosts && !is_busy && (owned.len() == PARTITIONS as usize || generation.is_none())
    }

    /// Abandons pending requests after a crash. The clients find the new coordinator and retry.
    fn handle_crash(&mut self, crashes_before: usize) -> bool {
        if self.harness.crashes == crashes_before {
            return false;
        }
        self.open.clear();
        for client in &mut self.clients {
            if matches!(client.phase, Phase::Joining(_) | Phase::Syncing { .. }) {
                client.phase = Phase::Out;
            }
        }
        true
    }

    fn advance(&mut self, duration_ms: i32) {
        let crashes = self.harness.crashes;
        self.harness.advance(duration_ms);
        self.handle_crash(crashes);
    }

    /// Sends a request. Returns `None` if the coordinator crashed while handling it.
    fn send_request(&mut self, version: i16, body: Body) -> Option<Token> {
        let crashes = self.harness.crashes;
        let token = self.harness.send_request(version, body);
        if self.handle_crash(crashes) {
            return None;
        }
        self.open.insert(token);
        Some(token)
    }

    pub(super) fn call(&mut self, version: i16, body: Body) -> Option<Response> {
        let token = self.send_request(version, body)?;
        self.take(token)
    }

    /// Sends a request that may complete later, occasionally duplicating it.
    fn send_maybe_twice(&mut self, version: i16, body: Body, faults: bool) -> Option<Token> {
        if faults && self.rng.one_in(10) {
            self.send_request(version, body.clone())?;
        }
        self.send_request(version, body)
    }

    fn take(&mut self, token: Token) -> Option<Response> {
        let response = self.harness.take_response(token)?;
        self.open.remove(&token);
        Some(response)
    }

    fn act(&mut self, index: usize, faults: bool) {
        match self.clients[index].phase.clone() {
            Phase::Out => {
                let client = &self.clients[index];
                let version = client.join_version;
                let request = client.join_request();
                let sent = self.send_maybe_twice(version, Body::JoinGroup(request), faults);
                if let Some(token) = sent {
                    self.clients[index].phase = Phase::Joining(token);
                }
            }
            Phase::Joining(token) => match self.take(token) {
                Some(Response::JoinGroup(response)) => self.joined(index, response),
                Some(other) => panic!("expected a JoinGroup response: {other:?}"),
                None => {}
            },
            Phase::Joined { generation, members } => {
                let request = self.sync_request(index, generation, &members);
                let sent = self.send_maybe_twice(5, Body::SyncGroup(request), faults);
                self.clients[index].phase = match sent {
                    Some(token) => Phase::Syncing { token, generation },
                    None => Phase::Out,
                };
            }
            Phase::Syncing { token, generation } => match self.take(token) {
                Some(Response::SyncGroup(response)) => self.synced(index, generation, &response),
                Some(other) => panic!("expected a SyncGroup response: {other:?}"),
                None => {}
            },
            Phase::Working { .. } => match self.rng.below(4) {
                0 if faults && self.rng.one_in(4) => self.clients[index].phase = Phase::Out,
                0 | 1 => {
                    self.commit(index, faults);
                }
                _ => self.heartbeat(index),
            },
        }
    }

    fn joined(&mut self, index: usize, response: JoinGroupResponse) {
        let client = &mut self.clients[index];
        client.phase = Phase::Out;
        match code(response.error_code) {
            ErrorCode::None => {
                client.member_id = response.member_id;
                let members = if response.skip_assignment {
                    Vec::new()
                } else {
                    response.members.into_iter().map(|member| member.member_id).collect()
                };
                client.phase = Phase::Joined { generation: response.generation_id, members };
            }
            ErrorCode::MemberIdRequired => client.member_id = response.member_id,
            error => self.failed(index, error),
        }
    }

    pub(super) fn failed(&mut self, index: usize, error: ErrorCode) {
        let client = &mut self.clients[index];
        match error {
            ErrorCode::RebalanceInProgress => client.phase = Phase::Out,
            ErrorCode::UnknownMemberId | ErrorCode::IllegalGeneration => client.forget_membership(),
            ErrorCode::FencedInstanceId => {
                client.is_dead = true;
                client.phase = Phase::Out;
            }
            // The group was deleted or the client is between generations, so it rejoins.
            ErrorCode::GroupIdNotFound => client.forget_membership(),
            other => panic!("unexpected error {other:?}"),
        }
    }

    /// Builds a SyncGroup request with the leader's assignment, which encodes each partition as one
    /// byte.
    fn sync_request(&self, index: usize, generation: i32, members: &[String]) -> SyncGroupRequest {
        let client = &self.clients[index];
        let mut request = sync_request(&client.member_id, generation, &[]);
        request.group_instance_id.clone_from(&client.instance);
        for (position, member_id) in members.iter().enumerate() {
            let partitions = (0..PARTITIONS as u8)
                .filter(|partition| usize::from(*partition) % members.len() == position);
            request.assignments.push(SyncGroupRequestAssignment {
                member_id: member_id.clone(),
                assignment: partitions.collect::<Bytes>(),
                ..SyncGroupRequestAssignment::default()
            });
        }
        request
    }

    fn synced(&mut self, index: usize, generation: i32, response: &SyncGroupResponse) {
        match code(response.error_code) {
            ErrorCode::None => {}
            error => {
                self.clients[index].phase = Phase::Out;
                return self.failed(index, error);
            }
        }
        self.generations.insert(generation);
        let incarnation = self.incarnation();
        let owner = self.clients[index].owner();
        for partition in response.assignment.iter().map(|byte| i32::from(*byte)) {
            let first =
                self.owners.entry((incarnation, generation, partition)).or_insert(owner.clone());
            assert_eq!(*first, owner, "partition {partition} in generation {generation}");
        }
        let assigned = response.assignment.iter().map(|byte| i32::from(*byte)).collect();
        self.clients[index].phase = match self.committed(&assigned) {
            Fetched::Offsets(positions) => Phase::Working { generation, positions },
            // The client syncs again, and then fetches the offsets again.
            Fetched::Unstable => Phase::Joined { generation, members: Vec::new() },
            Fetched::Nothing => Phase::Out,
        };
    }

    fn heartbeat(&mut self, index: usize) {
        let client = &self.clients[index];
        let Phase::Working { generation, .. } = client.phase else { return };
        let request = HeartbeatRequest {
            group_id: GROUP.to_owned(),
            generation_id: generation,
            member_id: client.member_id.clone(),
            group_instance_id: client.instance.clone(),
            ..HeartbeatRequest::default()
        };
        if let Some(Response::Heartbeat(response)) = self.call(4, Body::Heartbeat(request)) {
            match code(response.error_code) {
                ErrorCode::None => {}
                error => self.failed(index, error),
            }
        }
    }

    fn leave(&mut self, index: usize) {
        let client = &mut self.clients[index];
        let request = LeaveGroupRequest {
            group_id: GROUP.to_owned(),
            members: vec![MemberIdentity {
                member_id: client.member_id.clone(),
                group_instance_id: client.instance.clone(),
                ..MemberIdentity::default()
            }],
            ..LeaveGroupRequest::default()
        };
        client.forget_membership();
        self.call(5, Body::LeaveGroup(request));
    }

    /// Sends a request with an unknown member or generation, which must be rejected and have no
    /// effect.
    fn send_forged_request(&mut self, index: usize) {
        let client = &self.clients[index];
        let is_unknown = client.member_id.is_empty() || self.rng.one_in(2);
        let member_id = if is_unknown { "unknown".to_owned() } else { client.member_id.clone() };
        let group_instance_id = client.instance.clone();
        // An unknown member may have a valid generation and instance ID.
        let generation = match &client.phase {
            Phase::Working { generation, .. } if is_unknown && self.rng.one_in(2) => *generation,
            _ => self.rng.pick(&[1_000_000, i32::MAX]),
        };
        let before = (self.harness.log.len(), self.harness.crashes);
        let reply = match self.rng.below(4) {
            0 => {
                let request = heartbeat_request(&member_id, generation);
                self.call(4, Body::Heartbeat(HeartbeatRequest { group_instance_id, ..request }))
            }
            1 => {
                let request = sync_request(&member_id, generation, &[]);
                self.call(5, Body::SyncGroup(SyncGroupRequest { group_instance_id, ..request }))
            }
            2 => {
                let request = commit_request(&member_id, generation, "topic", 0);
                let request = OffsetCommitRequest { group_instance_id, ..request };
                self.call(9, Body::OffsetCommit(request))
            }
            _ => {
                let unknown =
                    MemberIdentity { member_id: "unknown".to_owned(), ..MemberIdentity::default() };
                let request = LeaveGroupRequest {
                    group_id: GROUP.to_owned(),
                    members: vec![unknown],
                    ..LeaveGroupRequest::default()
                };
                self.call(5, Body::LeaveGroup(request))
            }
        };
        let result = match reply {
            None => return,
            Some(Response::Heartbeat(response)) => response.error_code,
            Some(Response::SyncGroup(response)) => response.error_code,
            Some(Response::OffsetCommit(response)) => response.topics[0].partitions[0].error_code,
            Some(Response::LeaveGroup(response)) => {
                response.error_code | response.members[0].error_code
            }
            Some(other) => panic!("unexpected response to a forged request: {other:?}"),
        };
        assert_ne!(
            code(result),
            ErrorCode::None,
            "{member_id} with generation {generation} was accepted"
        );
        assert_eq!(
            (self.harness.log.len(), self.harness.crashes),
            before,
            "a forged request changed the log"
        );
    }

    fn collect_abandoned(&mut self) {
        let harness = &mut self.harness;
        self.open.retain(|token| harness.take_response(*token).is_none());
    }

    fn check(&mut self) {
        self.check_offsets();
        super::reload_checks::check_reload(&mut self.harness);
        assert_eq!(self.harness.machine().check_consistency(), Ok(()));
    }
}
