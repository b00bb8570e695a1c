//! Simulates a streams group.
//!
//! An active task must never have two owners, and a process must never hold two copies of a task.
//! The coordinator must treat a thread as the owner of a task until the thread reports that it has
//! revoked it. After fault injection stops, every task must have one owner.

use std::collections::BTreeSet;

use bytes::Bytes;
use ottla_sim_support::SimRng;
use ottla_state_machine::{Machine, Millis};
use ottla_wire::ErrorCode;
use ottla_wire::messages::{StreamsGroupHeartbeatRequest, StreamsGroupHeartbeatResponse};

use super::streams_client::{StreamsClient, TASKS, TOPICS, ThreadTasks, tasks_of};
use crate::group::Group;
use crate::harness::{GROUP, Harness, code, commit_request};
use crate::streams::StreamsGroup;
use crate::{Body, Config, Record, Response, StreamsConfig, StreamsRecord};

/// The number of processes that threads are spread across.
const PROCESSES: u64 = 3;
/// Number of unchanged rounds after which the group is considered stable. Together they exceed the
/// session timeout.
const STABLE_ROUNDS: usize = 20;
const HEARTBEAT_MS: i32 = 2_500;

pub(super) struct StreamsGroupRun {
    rng: SimRng,
    pub(super) harness: Harness,
    clients: Vec<StreamsClient>,
    /// Heartbeats that arrive late.
    late: Vec<StreamsGroupHeartbeatRequest>,
}

impl StreamsGroupRun {
    pub(super) fn new(rng: SimRng) -> Self {
        let streams = StreamsConfig {
            initial_rebalance_delay_ms: rng.pick(&[0, 1_000]),
            standby_replicas: rng.below(3) as i32,
            ..StreamsConfig::default()
        };
        let clients = (0..2 + rng.below(4) as usize)
            .map(|index| {
                let instance = rng.one_in(4).then(|| format!("instance-{index}"));
                let mut client = StreamsClient::new(rng.below(PROCESSES) as usize, instance);
                client.restart(index);
                client
            })
            .collect();
        let mut harness = Harness::new(Config { streams, ..Config::default() });
        harness.set_topics(&TOPICS);
        Self { rng, harness, clients, late: Vec::new() }
    }

    pub(super) fn crashes(&self) -> usize {
        self.harness.crashes
    }

    /// Returns the log as encoded keys and values.
    pub(super) fn log(&self) -> Vec<(Bytes, Option<Bytes>)> {
        self.harness.log_bytes()
    }

    pub(super) fn epochs(&self) -> usize {
        let is_epoch =
            |record: &&Record| matches!(record, Record::Streams(StreamsRecord::Group(_)));
        self.harness.log.iter().filter(is_epoch).count()
    }

    pub(super) fn step_with_faults(&mut self) {
        let delay = self.rng.below(1_500) as i32;
        self.harness.advance(delay);
        super::inject_faults(&mut self.harness, &self.rng);
        if self.rng.one_in(60) {
            // Delete or recreate the internal topics.
            let count = self.rng.pick(&[1, 2, TOPICS.len(), TOPICS.len()]);
            self.harness.set_topics(&TOPICS[..count]);
        }
        if self.rng.one_in(8)
            && let Some(request) = self.late.pop()
        {
            self.send(request);
        }
        let index = self.rng.below(self.clients.len() as u64) as usize;
        if self.clients[index].asleep_until > self.harness.now {
            return;
        }
        if self.rng.one_in(25) {
            let until = self.harness.now + self.rng.below(60_000) as Millis;
            self.clients[index].asleep_until = until;
        } else if self.rng.one_in(30) {
            self.leave(index);
            self.clients[index].restart(index);
        } else {
            self.act(index, true);
        }
        self.check();
    }

    /// Stops injecting faults and runs until the group is stable.
    pub(super) fn heal(&mut self) {
        super::end_faults(&mut self.harness);
        self.harness.set_topics(&TOPICS);
        let mut rest = None;
        let mut stable_rounds = 0;
        for round in 0.. {
            assert!(round < 2_000, "the group never became stable: {:?}", self.clients);
            self.harness.advance(if stable_rounds > 0 { HEARTBEAT_MS } else { 500 });
            for index in 0..self.clients.len() {
                self.act(index, false);
                self.check();
            }
            let now = self.is_settled().then(|| self.epochs());
            stable_rounds = if now.is_some() && now == rest { stable_rounds + 1 } else { 0 };
            rest = now;
            if stable_rounds == STABLE_ROUNDS {
                break;
            }
        }
        let has_source =
            |client: &&StreamsClient| client.owned.active.contains(&("0".to_owned(), 0));
        let owner = self.clients.iter().find(has_source).expect("the task has an owner").clone();
        let request = commit_request(&owner.id, owner.epoch, "in", 1);
        let Some(Response::OffsetCommit(response)) = self.call(9, Body::OffsetCommit(request))
        else {
            panic!("expected an OffsetCommit response")
        };
        assert_eq!(code(response.topics[0].partitions[0].error_code), ErrorCode::None);
    }

    fn group(&self) -> Option<&StreamsGroup> {
        match self.harness.machine().group(GROUP) {
            Some(Group::Streams(group)) => Some(group),
            _ => None,
        }
    }

    fn is_settled(&self) -> bool {
        let tasks: Vec<_> = self.clients.iter().flat_map(|client| &client.owned.active).collect();
        let members: BTreeSet<&str> =
            self.clients.iter().map(|client| client.id.as_str()).collect();
        self.clients.iter().all(|client| client.target.is_none())
            && tasks.len() == TASKS
            && tasks.iter().collect::<BTreeSet<_>>().len() == TASKS
            && self.group().is_some_and(|group| {
                let known = group.holdings();
                group.state().name() == "Stable" && known.keys().copied().eq(members)
            })
    }

    fn call(&mut self, version: i16, body: Body) -> Option<Response> {
        let token = self.harness.send_request(version, body);
        self.harness.take_response(token)
    }

    fn send(
        &mut self,
        request: StreamsGroupHeartbeatRequest,
    ) -> Option<StreamsGroupHeartbeatResponse> {
        match self.call(1, Body::StreamsGroupHeartbeat(request))? {
            Response::StreamsGroupHeartbeat(heartbeat) => Some(heartbeat.response),
            other => panic!("expected a heartbeat response: {other:?}"),
        }
    }

    fn act(&mut self, index: usize, faults: bool) {
        let takes_over = !(faults && self.rng.one_in(3));
        let client = &mut self.clients[index];
        if let Some(target) = client.target.take_if(|_| takes_over) {
            // The thread changes its tasks and reports them with its next heartbeat.
            client.owned = target;
            client.must_report = true;
            return;
        }
        if client.must_report {
            // The thread reports what it owned before the last response. It drops tasks that it has
            // not applied, because a lost response may revoke them.
            client.target = None;
        }
        let request = client.heartbeat();
        if faults && self.rng.one_in(10) {
            // A heartbeat without tasks may be delayed. A heartbeat with tasks can only be
            // duplicated, because the connection preserves ordering.
            match request.active_tasks {
                None => self.late.push(request.clone()),
                Some(_) => drop(self.send(request.clone())),
            }
        }
        let is_lost = faults && self.rng.one_in(10);
        match self.send(request) {
            Some(response) if !is_lost => self.handle_heartbeat(index, &response),
            // The thread does not know what changed, so it reports its tasks next time.
            _ => self.clients[index].must_report = true,
        }
    }

    fn handle_heartbeat(&mut self, index: usize, response: &StreamsGroupHeartbeatResponse) {
        let client = &mut self.clients[index];
        match code(response.error_code) {
            ErrorCode::None => {}
            ErrorCode::FencedMemberEpoch
            | ErrorCode::UnknownMemberId
            | ErrorCode::GroupIdNotFound
            | ErrorCode::UnreleasedInstanceId
            | ErrorCode::FencedInstanceId => return client.abandon(),
            other => panic!("unexpected error {other:?}: {:?}", response.error_message),
        }
        client.epoch = response.member_epoch;
        client.must_report = false;
        if response.active_tasks.is_some() {
            let target = ThreadTasks {
                active: tasks_of(response.active_tasks.as_ref()),
                standby: tasks_of(response.standby_tasks.as_ref()),
            };
            client.target = (target != client.owned).then_some(target);
        }
    }

    fn leave(&mut self, index: usize) {
        let client = &self.clients[index];
        let is_temporary = client.instance.is_some() && self.rng.one_in(2);
        let request = StreamsGroupHeartbeatRequest {
            member_epoch: if is_temporary { -2 } else { -1 },
            topology: None,
            active_tasks: None,
            standby_tasks: None,
            warmup_tasks: None,
            ..client.heartbeat()
        };
        self.send(request);
    }

    fn check(&mut self) {
        if self.rng.one_in(10) {
            super::reload_checks::check_reload(&mut self.harness);
        }
        let Some(group) = self.group() else { return };
        let holdings = group.holdings();
        assert_eq!(self.harness.machine().check_consistency(), Ok(()));
        for client in &self.clients {
            if let Some(holding) = holdings.get(client.id.as_str()) {
                let foreign: Vec<_> = client.owned.active.difference(holding).collect();
                assert!(
                    foreign.is_empty(),
                    "{} wrongly believes that it owns {foreign:?}",
                    client.id
                );
            }
        }
    }
}
