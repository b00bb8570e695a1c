//! Simulates a share group with lost, delayed and duplicated heartbeats and failing share
//! coordinators.
//!
//! A member must never be assigned an uninitialized partition, and the log must always be loadable
//! by a Kafka broker.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use ottla_sim_support::SimRng;
use ottla_state_machine::{Machine, Millis};
use ottla_time::MonotonicMillis;
use ottla_wire::messages::initialize_share_group_state_response::{
    InitializeStateResult, PartitionResult,
};
use ottla_wire::messages::{
    InitializeShareGroupStateRequest, InitializeShareGroupStateResponse, ShareGroupDescribeRequest,
    ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
};
use ottla_wire::{ErrorCode, Uuid};

use super::kafka_replay::check_kafka_loads;
use super::reload_checks::check_reload;
use crate::harness::{GROUP, Harness, code, topic_id};
use crate::{Body, Config, Record, Response, ShareRecord};

const TOPICS: [&str; 2] = ["a", "b"];
const PARTITIONS: i32 = 3;
/// Number of one-second rounds allowed for recovery. Together they exceed the session timeout.
const ROUNDS: usize = 80;

pub(super) struct ShareGroupRun {
    rng: SimRng,
    pub(super) harness: Harness,
    clients: Vec<Client>,
    /// Number of clients started so far, used to generate member IDs.
    started: usize,
    partitions: [i32; 2],
    /// In-flight requests to the share coordinators.
    requests: Vec<InitializeShareGroupStateRequest>,
    /// Partitions for which the share coordinators have state.
    states: BTreeSet<(Uuid, i32)>,
    /// Heartbeats that will be delivered a second time.
    late: Vec<ShareGroupHeartbeatRequest>,
    /// Number of heartbeats that forced a member to rejoin.
    pub(super) fenced: usize,
}

struct Client {
    id: String,
    epoch: i32,
    topics: Vec<String>,
    /// Set if the coordinator may not know the subscription.
    must_name_topics: bool,
    assigned: BTreeSet<(Uuid, i32)>,
    asleep_until: MonotonicMillis,
}

impl Client {
    fn request(&self) -> ShareGroupHeartbeatRequest {
        let names_topics = self.epoch == 0 || self.must_name_topics;
        ShareGroupHeartbeatRequest {
            group_id: GROUP.to_owned(),
            member_id: self.id.clone(),
            member_epoch: self.epoch,
            subscribed_topic_names: names_topics.then(|| self.topics.clone()),
            ..ShareGroupHeartbeatRequest::default()
        }
    }

    /// Applies a response. Returns false if the client must rejoin.
    fn take(&mut self, response: ShareGroupHeartbeatResponse) -> bool {
        match code(response.error_code) {
            ErrorCode::None => {
                self.epoch = response.member_epoch;
                self.must_name_topics = false;
                if let Some(assignment) = response.assignment {
                    let topics = assignment.topic_partitions.into_iter();
                    let partitions = topics.flat_map(|topic| {
                        topic.partitions.into_iter().map(move |index| (topic.topic_id, index))
                    });
                    self.assigned = partitions.collect();
                }
                true
            }
            ErrorCode::FencedMemberEpoch
            | ErrorCode::UnknownMemberId
            | ErrorCode::GroupIdNotFound => {
                self.epoch = 0;
                self.assigned.clear();
                false
            }
            other => panic!("{other:?}: {:?}", response.error_message),
        }
    }
}

impl ShareGroupRun {
    pub(super) fn new(rng: SimRng) -> Self {
        let mut run = Self {
            harness: Harness::new(Config::default()),
            clients: Vec::new(),
            started: 0,
            partitions: [PARTITIONS, 0],
            requests: Vec::new(),
            states: BTreeSet::new(),
            late: Vec::new(),
            fenced: 0,
            rng,
        };
        run.set_topics();
        for _ in 0..2 + run.rng.below(4) {
            let client = run.new_client();
            run.clients.push(client);
        }
        run
    }

    pub(super) fn crashes(&self) -> usize {
        self.harness.crashes
    }

    pub(super) fn log(&self) -> Vec<(Bytes, Option<Bytes>)> {
        self.harness.log_bytes()
    }

    pub(super) fn epochs(&self) -> usize {
        let is_epoch = |record: &&Record| matches!(record, Record::Share(ShareRecord::Group(_)));
        self.harness.log.iter().filter(is_epoch).count()
    }

    fn set_topics(&mut self) {
        let topics: Vec<_> = TOPICS.into_iter().zip(self.partitions).collect();
        let topics: Vec<_> = topics.into_iter().filter(|(_, count)| *count > 0).collect();
        self.harness.set_topics(&topics);
    }

    fn new_client(&mut self) -> Client {
        self.started += 1;
        Client {
            id: format!("member-{}", self.started),
            epoch: 0,
            topics: self.some_topics(),
            must_name_topics: true,
            assigned: BTreeSet::new(),
            asleep_until: MonotonicMillis::ZERO,
        }
    }

    fn some_topics(&self) -> Vec<String> {
        let names: &[&str] = match self.rng.below(4) {
            0 => &["a"],
            1 => &["b"],
            _ => &TOPICS,
        };
        names.iter().map(|name| (*name).to_owned()).collect()
    }

    pub(super) fn step_with_faults(&mut self) {
        let delay = self.rng.below(2_500) as i32;
        self.harness.advance(delay);
        super::inject_faults(&mut self.harness, &self.rng);
        if self.rng.one_in(60) {
            self.partitions[self.rng.below(2) as usize] += 1;
            self.set_topics();
        }
        if self.rng.one_in(3) {
            let fails = self.rng.one_in(5);
            let is_lost = self.rng.one_in(6);
            self.complete_state_request(fails, is_lost);
        }
        if self.rng.one_in(8) && !self.late.is_empty() {
            let at = self.rng.below(self.late.len() as u64) as usize;
            let request = self.late.swap_remove(at);
            self.send(request);
        }
        let index = self.rng.below(self.clients.len() as u64) as usize;
        if self.clients[index].asleep_until <= self.harness.now {
            self.step_of(index);
        }
        check_reload(&mut self.harness);
    }

    fn step_of(&mut self, index: usize) {
        if self.rng.one_in(25) {
            let until = self.harness.now + self.rng.below(60_000) as Millis;
            self.clients[index].asleep_until = until;
        } else if self.rng.one_in(30) {
            // The client either leaves the group or crashes.
            if self.rng.one_in(2) {
                let request = self.clients[index].request();
                self.send(ShareGroupHeartbeatRequest { member_epoch: -1, ..request });
            }
            self.clients[index] = self.new_client();
        } else {
            if self.rng.one_in(20) {
                self.clients[index].topics = self.some_topics();
                self.clients[index].must_name_topics = true;
            }
            self.heartbeat(index, self.rng.one_in(8));
        }
    }

    fn heartbeat(&mut self, index: usize, is_lost: bool) {
        let request = self.clients[index].request();
        if self.rng.one_in(6) {
            self.late.push(request.clone());
        }
        let response = self.send(request).filter(|_| !is_lost);
        let Some(response) = response else {
            self.clients[index].must_name_topics = true;
            return;
        };
        if !self.clients[index].take(response) {
            self.fenced += 1;
        }
        let assigned = &self.clients[index].assigned;
        assert!(assigned.is_subset(&self.states), "{assigned:?} of {:?}", self.states);
    }

    /// Sends a heartbeat. The broker sends any follow-up request whether or not the client receives
    /// the response.
    fn send(&mut self, request: ShareGroupHeartbeatRequest) -> Option<ShareGroupHeartbeatResponse> {
        let token = self.harness.send_request(1, Body::ShareGroupHeartbeat(request));
        match self.harness.take_response(token)? {
            Response::ShareGroupHeartbeat(response, initialize) => {
                self.requests.extend(initialize);
                Some(response)
            }
            other => panic!("expected a heartbeat response: {other:?}"),
        }
    }

    /// Simulates the share coordinators' response to a request. The broker may crash before
    /// reporting it.
    fn complete_state_request(&mut self, fails: bool, is_lost: bool) {
        if self.requests.is_empty() {
            return;
        }
        let at = self.rng.below(self.requests.len() as u64) as usize;
        let request = self.requests.swap_remove(at);
        let error = if fails { ErrorCode::CoordinatorNotAvailable } else { ErrorCode::None };
        let topics = request.topics.iter().map(|topic| {
            let partitions = topic.partitions.iter().map(|partition| PartitionResult {
                partition: partition.partition,
                error_code: error.code(),
                ..PartitionResult::default()
            });
            InitializeStateResult {
                topic_id: topic.topic_id,
                partitions: partitions.collect(),
                ..InitializeStateResult::default()
            }
        });
        let results: Vec<_> = topics.collect();
        if !fails {
            let partitions = results.iter().flat_map(|topic| {
                topic.partitions.iter().map(|result| (topic.topic_id, result.partition))
            });
            self.states.extend(partitions);
        }
        if !is_lost {
            let response = InitializeShareGroupStateResponse { results, ..Default::default() };
            let body = Body::ShareStateInitialized { request, response };
            self.harness.send_request(0, body);
        }
    }

    /// Stops injecting faults, subscribes all members to all topics, and checks that the group
    /// stabilizes.
    pub(super) fn heal(&mut self) {
        super::end_faults(&mut self.harness);
        check_kafka_loads(&self.harness.log);
        for client in &mut self.clients {
            client.topics = TOPICS.map(str::to_owned).to_vec();
            client.must_name_topics = true;
        }
        for _ in 0..ROUNDS {
            self.round();
        }
        let written = self.harness.log.len();
        for _ in 0..5 {
            self.round();
        }
        assert_eq!(self.harness.log.len(), written, "the group should be stable");
        check_kafka_loads(&self.harness.log);
        self.check_shares();
    }

    fn round(&mut self) {
        self.harness.advance(1_000);
        while !self.requests.is_empty() {
            self.complete_state_request(false, false);
        }
        for index in 0..self.clients.len() {
            self.heartbeat(index, false);
        }
    }

    fn check_shares(&mut self) {
        assert_eq!(self.harness.machine().check_consistency(), Ok(()));
        let request =
            ShareGroupDescribeRequest { group_ids: vec![GROUP.to_owned()], ..Default::default() };
        let described = match self.harness.call(1, Body::ShareGroupDescribe(request)) {
            Response::ShareGroupDescribe(mut response) => response.groups.remove(0),
            other => panic!("expected a describe response, got {other:?}"),
        };
        assert_eq!(
            described.members.len(),
            self.clients.len(),
            "all other members should have expired"
        );
        let mut owners: BTreeMap<(Uuid, i32), usize> = BTreeMap::new();
        for client in &self.clients {
            assert_eq!(client.epoch, described.assignment_epoch);
            client.assigned.iter().for_each(|one| *owners.entry(*one).or_default() += 1);
        }
        let all: BTreeSet<_> = TOPICS
            .into_iter()
            .zip(self.partitions)
            .flat_map(|(topic, count)| (0..count).map(move |index| (topic_id(topic), index)))
            .collect();
        assert!(owners.keys().eq(&all), "every partition should be assigned: {owners:?}");
        let shares = self.clients.iter().map(|client| client.assigned.len());
        let least = shares.clone().min();
        let max = shares.max();
        if self.clients.len() <= all.len() {
            assert!(owners.values().all(|owners| *owners == 1), "{owners:?}");
            assert!(max <= least.map(|least| least + 1), "{least:?} to {max:?}");
        }
    }
}
