//! Simulates a group whose members use a mix of both protocols.
//!
//! A partition must never have two owners. Once a partition is assigned, the coordinator must treat
//! the member as its owner until the member acknowledges the revocation.

use std::collections::BTreeSet;

use bytes::Bytes;
use ottla_sim_support::SimRng;
use ottla_state_machine::{Machine, Millis, Token};
use ottla_wire::ErrorCode;
use ottla_wire::messages::consumer_group_heartbeat_request::TopicPartitions;
use ottla_wire::messages::leave_group_request::MemberIdentity;
use ottla_wire::messages::sync_group_request::SyncGroupRequestAssignment;
use ottla_wire::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerGroupHeartbeatResponse, HeartbeatRequest,
    JoinGroupResponse, LeaveGroupRequest,
};

use super::commits::AcknowledgedOffsets;
use super::mixed_client::{Classic, MixedClient, Protocol, TOPIC, read, write};
use super::mixed_commits::DelayedCommit;
use crate::group::Group;
use crate::harness::{GROUP, Harness, code, sync_request, topic_id};
use crate::{Body, Config, Record, Response};

const PARTITIONS: i32 = 8;
/// The topic's final partition count after partitions have been added.
pub(super) const PARTITIONS_MAX: i32 = PARTITIONS + 3;
/// Number of unchanged rounds after which the group is considered stable. Together they exceed the
/// session timeout.
const STABLE_ROUNDS: usize = 20;
const HEARTBEAT_MS: i32 = 2_500;

pub(super) struct MixedGroup {
    pub(super) rng: SimRng,
    /// Set if all members use the consumer protocol.
    only_consumers: bool,
    pub(super) harness: Harness,
    pub(super) clients: Vec<MixedClient>,
    pub(super) acknowledged: AcknowledgedOffsets,
    pub(super) late: Vec<DelayedCommit>,
    pub(super) commits: usize,
    pub(super) rejected: usize,
    /// Transactions that have committed offsets.
    pub(super) transactions: usize,
    /// The crash, record and assignment change counts at the last ownership check.
    checked: (usize, usize, usize),
    /// The group's latest classic generation.
    generation: i32,
}

impl MixedGroup {
    pub(super) fn new(rng: SimRng, only_consumers: bool) -> Self {
        let config = Config { group_initial_rebalance_delay_ms: 1_000, ..Config::default() };
        let clients = (0..2 + rng.below(4))
            .map(|index| {
                let instance = (rng.below(4) == 0).then(|| format!("instance-{index}"));
                let mut client = MixedClient::new(index as i64, instance);
                client.restart(index as usize, only_consumers || rng.one_in(2));
                client
            })
            .collect();
        let mut harness = Harness::new(config);
        harness.set_topics(&[(TOPIC, PARTITIONS)]);
        Self {
            rng,
            only_consumers,
            harness,
            clients,
            acknowledged: AcknowledgedOffsets::default(),
            late: Vec::new(),
            commits: 0,
            rejected: 0,
            transactions: 0,
            checked: (0, 0, 0),
            generation: 0,
        }
    }

    pub(super) fn commits(&self) -> usize {
        self.commits
    }

    /// Returns the number of late commits that were rejected.
    pub(super) fn rejected(&self) -> usize {
        self.rejected
    }

    pub(super) fn crashes(&self) -> usize {
        self.harness.crashes
    }

    /// Returns the log as encoded keys and values.
    pub(super) fn log(&self) -> Vec<(Bytes, Option<Bytes>)> {
        self.harness.log_bytes()
    }

    pub(super) fn epochs(&self) -> usize {
        let is_epoch = |record: &&Record| match record {
            Record::Consumer(crate::ConsumerRecord::Group(entry)) => entry.value.is_some(),
            _ => false,
        };
        self.harness.log.iter().filter(is_epoch).count()
    }

    /// Counts the group's upgrades, downgrades and deletions in the log.
    pub(super) fn migrations(&self) -> usize {
        let is_end = |record: &&Record| match record {
            Record::GroupMetadata { value, .. } => value.is_none(),
            Record::Consumer(crate::ConsumerRecord::Group(entry)) => entry.value.is_none(),
            _ => false,
        };
        self.harness.log.iter().filter(is_end).count()
    }

    pub(super) fn step_with_faults(&mut self) {
        let delay = self.rng.below(1_500) as i32;
        self.advance(delay);
        let crashes = self.harness.crashes;
        super::inject_faults(&mut self.harness, &self.rng);
        self.handle_crash(crashes);
        if self.rng.one_in(60) {
            let partitions = PARTITIONS + self.rng.below(3) as i32;
            self.harness.set_topics(&[(TOPIC, partitions)]);
        }
        let index = self.rng.below(self.clients.len() as u64) as usize;
        if self.rng.one_in(8) {
            self.deliver_delayed();
        }
        if self.rng.one_in(4) {
            let ending = self.rng.below(self.clients.len() as u64) as usize;
            self.end_transaction(ending);
        }
        if self.clients[index].asleep_until > self.harness.now {
            return;
        }
        if self.rng.one_in(25) {
            let until = self.harness.now + self.rng.below(60_000) as Millis;
            self.clients[index].asleep_until = until;
        } else if self.rng.one_in(30) {
            self.leave(index);
            let as_consumer = self.only_consumers || self.rng.one_in(2);
            self.clients[index].restart(index, as_consumer);
        } else if self.rng.one_in(20) {
            self.send_forged_request(index);
        } else if self.rng.one_in(4) {
            self.commit(index, true);
        } else {
            self.act(index, true);
        }
        self.check();
    }

    /// Stops injecting faults and runs until the group is stable.
    pub(super) fn heal(&mut self) {
        super::end_faults(&mut self.harness);
        self.harness.set_topics(&[(TOPIC, PARTITIONS_MAX)]);
        let mut rest = None;
        let mut stable_rounds = 0;
        for round in 0.. {
            let history = self.harness.machine().history_of(GROUP);
            assert!(round < 2_000, "the group never became stable: {:?} {history:?}", self.clients);
            // In a stable group, members send heartbeats at the same interval as real clients.
            self.advance(if stable_rounds > 0 { HEARTBEAT_MS } else { 500 });
            for index in 0..self.clients.len() {
                self.end_transaction(index);
                self.act(index, false);
                self.check();
            }
            let now = self.is_settled().then(|| self.epoch());
            stable_rounds = if now.is_some() && now == rest { stable_rounds + 1 } else { 0 };
            rest = now;
            if stable_rounds == STABLE_ROUNDS {
                break;
            }
        }
        for index in 0..self.clients.len() {
            let before = self.commits;
            let works = !self.clients[index].owned.is_empty();
            self.commit(index, false);
            assert!(
                self.commits > before || !works,
                "a member of a stable group should be able to commit"
            );
        }
        self.check_offsets();
    }

    fn epoch(&self) -> Option<i32> {
        self.harness.machine().group(GROUP).map(|group| match group {
            Group::Classic(group) => group.generation(),
            Group::Consumer(group) => group.epoch.0,
            Group::Share(_) | Group::Streams(_) => unreachable!("the simulation has no such group"),
        })
    }

    fn is_settled(&mut self) -> bool {
        let mut owned = BTreeSet::new();
        for client in &self.clients {
            match &client.protocol {
                Protocol::Classic(Classic::Working) | Protocol::Consumer { target: None, .. } => {}
                _ => return false,
            }
            if client.owned.iter().any(|partition| !owned.insert(*partition)) {
                return false;
            }
        }
        let group = self.harness.runner.machine().group(GROUP);
        if group.is_some_and(|group| group.state().name() != "Stable") {
            return false;
        }
        let members: BTreeSet<&str> =
            self.clients.iter().map(|client| client.id.as_str()).collect();
        // In this simulation, a classic group's leader never learns about new partitions.
        let (is_whole, expected) = match group {
            Some(Group::Classic(group)) => {
                let known = group.members().map(|member| member.id.as_str());
                (known.eq(members.iter().copied()), PARTITIONS)
            }
            Some(Group::Consumer(group)) => {
                (group.owners().into_keys().eq(members.iter().copied()), PARTITIONS_MAX)
            }
            Some(Group::Share(_) | Group::Streams(_)) | None => (members.is_empty(), 0),
        };
        is_whole && owned.len() >= expected as usize
    }

    fn advance(&mut self, duration_ms: i32) {
        let crashes = self.harness.crashes;
        self.harness.advance(duration_ms);
        self.handle_crash(crashes);
    }

    /// Abandons pending requests after a crash, because they will never get a response.
    fn handle_crash(&mut self, crashes_before: usize) -> bool {
        if self.harness.crashes == crashes_before {
            return false;
        }
        for client in &mut self.clients {
            if let Protocol::Classic(phase @ (Classic::Joining(_) | Classic::Syncing(_))) =
                &mut client.protocol
            {
                *phase = Classic::Out;
            }
        }
        true
    }

    fn send_request(&mut self, version: i16, body: Body) -> Option<Token> {
        let crashes = self.harness.crashes;
        let token = self.harness.send_request(version, body);
        (!self.handle_crash(crashes)).then_some(token)
    }

    pub(super) fn call(&mut self, version: i16, body: Body) -> Option<Response> {
        let token = self.send_request(version, body)?;
        self.harness.take_response(token)
    }

    fn act(&mut self, index: usize, faults: bool) {
        match self.clients[index].protocol.clone() {
            Protocol::Consumer { target, needs_full_heartbeat } => {
                self.act_consumer(index, target, needs_full_heartbeat, faults);
            }
            Protocol::Classic(phase) => self.act_classic(index, phase, faults),
        }
    }

    fn act_consumer(
        &mut self,
        index: usize,
        target: Option<BTreeSet<i32>>,
        needs_full_heartbeat: bool,
        faults: bool,
    ) {
        if let Some(target) = target
            && !(faults && self.rng.one_in(3))
        {
            // The member changes its assignment and confirms it with its next heartbeat.
            let client = &mut self.clients[index];
            client.own(target);
            client.protocol = Protocol::Consumer { target: None, needs_full_heartbeat: true };
            return;
        }
        if needs_full_heartbeat {
            // The member reports what it owned before the last response. It drops any assignment
            // that it has not applied, because a lost response may have revoked it.
            self.clients[index].protocol =
                Protocol::Consumer { target: None, needs_full_heartbeat };
        }
        let mut request = self.clients[index].heartbeat(needs_full_heartbeat);
        if faults && self.rng.one_in(10) {
            // The response is lost: the member sends a full heartbeat next.
            let lost = self.call(1, Body::ConsumerGroupHeartbeat(request));
            if let Protocol::Consumer { needs_full_heartbeat, .. } =
                &mut self.clients[index].protocol
            {
                *needs_full_heartbeat = true;
            }
            if lost.is_none() || self.rng.one_in(2) {
                return;
            }
            self.clients[index].protocol =
                Protocol::Consumer { target: None, needs_full_heartbeat: true };
            request = self.clients[index].heartbeat(true);
        }
        match self.call(1, Body::ConsumerGroupHeartbeat(request)) {
            Some(Response::ConsumerGroupHeartbeat(response)) => {
                self.handle_heartbeat(index, &response)
            }
            Some(other) => panic!("expected a heartbeat response: {other:?}"),
            // The coordinator may have changed the assignment: the member sends a full heartbeat next.
            None => {
                if let Protocol::Consumer { needs_full_heartbeat, .. } =
                    &mut self.clients[index].protocol
                {
                    *needs_full_heartbeat = true;
                }
            }
        }
    }

    fn handle_heartbeat(&mut self, index: usize, response: &ConsumerGroupHeartbeatResponse) {
        let client = &mut self.clients[index];
        match code(response.error_code) {
            ErrorCode::None => {}
            ErrorCode::FencedMemberEpoch | ErrorCode::UnknownMemberId => return client.abandon(),
            // The group was downgraded or another member owns the instance ID, so the member
            // rejoins.
            ErrorCode::GroupIdNotFound
            | ErrorCode::UnreleasedInstanceId
            | ErrorCode::FencedInstanceId => return client.abandon(),
            other => panic!("unexpected error {other:?}: {:?}", response.error_message),
        }
        client.epoch = response.member_epoch;
        let Protocol::Consumer { target, needs_full_heartbeat } = &mut client.protocol else {
            return;
        };
        *needs_full_heartbeat = false;
        if let Some(assignment) = &response.assignment {
            let topics = assignment.topic_partitions.iter();
            let result: BTreeSet<i32> =
                topics.flat_map(|topic| topic.partitions.iter().copied()).collect();
            *target = (result != client.owned).then_some(result);
        }
    }

    fn act_classic(&mut self, index: usize, phase: Classic, faults: bool) {
        match phase {
            Classic::Out => {
                // With the eager protocol a member revokes everything before it joins.
                self.clients[index].own(BTreeSet::new());
                let request = self.clients[index].join();
                if let Some(token) = self.send_request(9, Body::JoinGroup(request)) {
                    self.clients[index].protocol = Protocol::Classic(Classic::Joining(token));
                }
            }
            Classic::Joining(token) => match self.harness.take_response(token) {
                Some(Response::JoinGroup(response)) => self.joined(index, response),
                Some(other) => panic!("expected a JoinGroup response: {other:?}"),
                None => {}
            },
            Classic::Syncing(token) => match self.harness.take_response(token) {
                Some(Response::SyncGroup(response)) => match code(response.error_code) {
                    ErrorCode::None => {
                        let client = &mut self.clients[index];
                        client.own(read(&response.assignment));
                        client.protocol = Protocol::Classic(Classic::Working);
                    }
                    error => self.failed(index, error),
                },
                Some(other) => panic!("expected a SyncGroup response: {other:?}"),
                None => {}
            },
            Classic::Working if faults && self.rng.one_in(20) => {
                self.clients[index].protocol = Protocol::Classic(Classic::Out);
            }
            Classic::Working => {
                let client = &self.clients[index];
                let request = HeartbeatRequest {
                    group_id: GROUP.to_owned(),
                    generation_id: client.epoch,
                    member_id: client.id.clone(),
                    group_instance_id: client.instance.clone(),
                    ..HeartbeatRequest::default()
                };
                if let Some(Response::Heartbeat(response)) = self.call(4, Body::Heartbeat(request))
                    && response.error_code != 0
                {
                    self.failed(index, code(response.error_code));
                }
            }
        }
    }

    fn joined(&mut self, index: usize, response: JoinGroupResponse) {
        let client = &mut self.clients[index];
        client.protocol = Protocol::Classic(Classic::Out);
        match code(response.error_code) {
            ErrorCode::None => {}
            ErrorCode::MemberIdRequired => {
                client.id = response.member_id;
                return;
            }
            error => return self.failed(index, error),
        }
        client.id = response.member_id;
        client.epoch = response.generation_id;
        let mut request = sync_request(&client.id, response.generation_id, &[]);
        request.group_instance_id.clone_from(&client.instance);
        if !response.skip_assignment {
            let members = response.members.len() as i32;
            for (position, member) in (0..).zip(&response.members) {
                let count = self.harness.partitions(TOPIC);
                let partitions = (0..count).filter(|partition| partition % members == position);
                request.assignments.push(SyncGroupRequestAssignment {
                    member_id: member.member_id.clone(),
                    assignment: write(partitions),
                    ..SyncGroupRequestAssignment::default()
                });
            }
        }
        if let Some(token) = self.send_request(5, Body::SyncGroup(request)) {
            self.clients[index].protocol = Protocol::Classic(Classic::Syncing(token));
        }
    }

    fn failed(&mut self, index: usize, error: ErrorCode) {
        let client = &mut self.clients[index];
        client.protocol = Protocol::Classic(Classic::Out);
        match error {
            ErrorCode::RebalanceInProgress => {}
            ErrorCode::UnknownMemberId
            | ErrorCode::IllegalGeneration
            | ErrorCode::FencedInstanceId => {
                client.abandon();
                client.id.clear();
            }
            other => panic!("unexpected error {other:?}"),
        }
    }

    /// Sends a heartbeat with a wrong epoch or member ID, which must be rejected and have no
    /// effect. A heartbeat that claims every partition gets back only the member's real assignment.
    fn send_forged_request(&mut self, index: usize) {
        let client = &self.clients[index];
        let mut request = client.heartbeat(true);
        let claims_all = matches!(client.protocol, Protocol::Consumer { .. })
            && client.epoch > 0
            && self.rng.one_in(3);
        if claims_all {
            let all = TopicPartitions {
                topic_id: topic_id(TOPIC),
                partitions: (0..PARTITIONS_MAX).collect(),
                ..TopicPartitions::default()
            };
            request.topic_partitions = Some(vec![all]);
            self.call(1, Body::ConsumerGroupHeartbeat(request));
            // The member has ignored the response, so it sends a full heartbeat next.
            if let Protocol::Consumer { needs_full_heartbeat, .. } =
                &mut self.clients[index].protocol
            {
                *needs_full_heartbeat = true;
            }
            return;
        }
        let is_unknown = request.member_id.is_empty() || self.rng.one_in(2);
        if is_unknown {
            request.member_id = "unknown".to_owned();
        }
        // An unknown member may have a valid epoch and instance ID.
        if !(is_unknown && request.member_epoch > 0 && self.rng.one_in(2)) {
            request.member_epoch = self.rng.pick(&[1_000_000, i32::MAX]);
        }
        let before = (self.harness.log.len(), self.harness.crashes);
        let Some(reply) = self.call(1, Body::ConsumerGroupHeartbeat(request)) else { return };
        let Response::ConsumerGroupHeartbeat(response) = reply else { panic!("{reply:?}") };
        assert_ne!(code(response.error_code), ErrorCode::None, "a forged request was accepted");
        assert_eq!(
            (self.harness.log.len(), self.harness.crashes),
            before,
            "a forged request changed the log"
        );
    }

    fn leave(&mut self, index: usize) {
        let client = self.clients[index].clone();
        let is_static = client.instance.is_some();
        match client.protocol {
            Protocol::Consumer { .. } => {
                let is_temporary = is_static && self.rng.one_in(2);
                let request = ConsumerGroupHeartbeatRequest {
                    member_epoch: if is_temporary { -2 } else { -1 },
                    ..client.heartbeat(false)
                };
                self.call(1, Body::ConsumerGroupHeartbeat(request));
            }
            Protocol::Classic(_) => {
                let identity = MemberIdentity {
                    member_id: client.id.clone(),
                    group_instance_id: client.instance.clone(),
                    ..MemberIdentity::default()
                };
                let request = LeaveGroupRequest {
                    group_id: GROUP.to_owned(),
                    members: vec![identity],
                    ..LeaveGroupRequest::default()
                };
                self.call(5, Body::LeaveGroup(request));
            }
        }
    }

    fn check(&mut self) {
        if self.rng.one_in(10) {
            super::reload_checks::check_reload(&mut self.harness);
        }
        // A generation begins before its record is written.
        let group = self.harness.runner.machine().group(GROUP);
        if let Some(Group::Classic(group)) = group {
            self.generation = group.generation();
        }
        // Ownership changes only when records are written or clients apply assignments.
        let changes = self.clients.iter().map(|client| client.changes).sum();
        let progress = (self.harness.crashes, self.harness.log.len(), changes);
        if std::mem::replace(&mut self.checked, progress) == progress {
            return;
        }
        let Some(Group::Consumer(group)) = group else { return };
        assert_eq!(self.harness.machine().check_consistency(), Ok(()));
        let owners = group.owners();
        // A static member that sleeps through a classic rebalance keeps its assignment until it
        // wakes up.
        let sleeps = |client: &MixedClient| {
            let is_static = client.instance.is_some();
            let is_classic = matches!(client.protocol, Protocol::Classic(_));
            is_static && is_classic && client.epoch < self.generation
        };
        for client in self.clients.iter().filter(|client| !sleeps(client)) {
            if let Some(owned) = owners.get(client.id.as_str()) {
                let foreign: Vec<&i32> = client.owned.difference(owned).collect();
                assert!(
                    foreign.is_empty(),
                    "{} wrongly believes that it owns {foreign:?}",
                    client.id
                );
            }
        }
    }
}
