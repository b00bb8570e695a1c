//! A single-replica fixture in which the test plays the peers.

use bytes::Bytes;
use ottla_ids::NodeId;
use ottla_raft::{
    Effect, ElectionState, Event, InboundRequest, LogIndex, LogPosition, Quorum, QuorumConfig,
    ReplicaKey, Role, Token, VersionRange, Voter, VoterSet,
};
use ottla_time::MonotonicMillis;
use ottla_wire::messages::fetch_request::{FetchPartition, FetchTopic, ReplicaState};
use ottla_wire::messages::{
    BeginQuorumEpochRequest, FetchRequest, FetchResponse, RequestBody, ResponseBody, VoteRequest,
    VoteResponse, begin_quorum_epoch_request as begin, fetch_response, vote_request, vote_response,
};
use ottla_wire::records::{BatchBuilder, BatchOptions, BatchView, ControlType, control_batch};
use ottla_wire::{ApiKey, Uuid};

use crate::history::Applied;
use crate::node::{LISTENER, address_of, config, snapshot};

const TOPIC: &str = "__cluster_metadata";

/// Returns the replica key of a node with its original disk.
pub fn key(id: i32) -> ReplicaKey {
    ReplicaKey { id: NodeId(id), directory_id: Uuid::from_bytes([id as u8; 16]) }
}

/// Builds a dynamic voter set.
pub fn voters(ids: &[i32]) -> VoterSet {
    VoterSet::new(ids.iter().map(|id| Voter {
        key: key(*id),
        endpoints: config(key(*id), true).endpoints,
        kraft_versions: VersionRange { min: 0, max: 1 },
    }))
}

/// Builds a log that starts with the bootstrap snapshot of a dynamic quorum.
pub fn dynamic_log(ids: &[i32]) -> LogIndex {
    let mut log = LogIndex::new(VoterSet::default());
    let bytes = snapshot(1, Some(&voters(ids)), Applied::default());
    let first = BatchView::first(&bytes).expect("a whole batch");
    log.load_snapshot(LogPosition::default(), bytes.len() as u64, &first)
        .expect("a valid snapshot");
    log
}

/// Builds a log for a static quorum (`controller.quorum.voters`).
pub fn static_log(ids: &[i32]) -> LogIndex {
    LogIndex::new(VoterSet::from_addresses(
        LISTENER,
        ids.iter().map(|id| (NodeId(*id), address_of(NodeId(*id)))),
    ))
}

/// Builds a single-record batch.
pub fn batch(epoch: i32, offset: i64) -> Bytes {
    let options = BatchOptions {
        base_offset: offset,
        partition_leader_epoch: epoch,
        ..BatchOptions::default()
    };
    let mut batch = BatchBuilder::new(options);
    batch.append(0, None, Some(b"record"), &[]).expect("a small record");
    batch.build().expect("a small batch").freeze()
}

/// Builds a control batch with a voter set.
pub fn voters_batch(epoch: i32, offset: i64, voters: &VoterSet) -> Bytes {
    use ottla_wire::codec::Message;
    let options = BatchOptions {
        base_offset: offset,
        partition_leader_epoch: epoch,
        ..BatchOptions::default()
    };
    let record = voters.to_record().encode_to_bytes(0).expect("version 0");
    control_batch(options, 0, &[(ControlType::KRaftVoters, &record)]).expect("one record").freeze()
}

/// A replica under test.
#[derive(Clone)]
pub struct Replica {
    pub quorum: Quorum,
    pub now: MonotonicMillis,
    tokens: u64,
}

impl Replica {
    /// Starts replica 1.
    pub fn start(log: LogIndex, election: Option<ElectionState>) -> (Self, Vec<Effect>) {
        Self::start_with(config(key(1), true), log, election)
    }

    pub fn start_with(
        config: QuorumConfig,
        log: LogIndex,
        election: Option<ElectionState>,
    ) -> (Self, Vec<Effect>) {
        let now = MonotonicMillis(1_000_000);
        let (quorum, effects) = Quorum::start(config, log, election, 7, now);
        (Self { quorum, now, tokens: 0 }, effects)
    }

    /// Returns a replica elected leader of epoch 1 with every vote granted, and the resulting
    /// effects.
    pub fn leader(log: LogIndex) -> (Self, Vec<Effect>) {
        let (mut replica, effects) = Self::start(log, None);
        let effects = replica.run(effects, |quorum| quorum.role() == Role::Leader, grant);
        assert_eq!(replica.quorum.role(), Role::Leader);
        (replica, effects)
    }

    pub fn step(&mut self, event: Event) -> Vec<Effect> {
        self.quorum.step(event, self.now)
    }

    /// Delivers a request using its latest version.
    pub fn send_request(&mut self, body: impl Into<RequestBody>) -> Vec<Effect> {
        let body = body.into();
        self.send_request_with_version(*body.api_key().versions().end(), body)
    }

    pub fn send_request_with_version(
        &mut self,
        version: i16,
        body: impl Into<RequestBody>,
    ) -> Vec<Effect> {
        let body = body.into();
        self.tokens += 1;
        let token = Token(self.tokens);
        let listener = LISTENER.to_owned();
        self.step(Event::Request(InboundRequest { token, version, listener, body }))
    }

    /// Delivers a response to the matching request in `effects`.
    pub fn reply(&mut self, effects: &[Effect], response: impl Into<ResponseBody>) -> Vec<Effect> {
        let response = response.into();
        let correlation_id =
            sent(effects, response.api_key()).expect("a request for this API was sent");
        self.step(Event::Response { correlation_id, outcome: Ok(response) })
    }

    /// Advances time from deadline to deadline without responding to any request.
    pub fn advance(&mut self, duration_ms: i64) -> Vec<Effect> {
        let end = self.now + duration_ms;
        let mut effects = Vec::new();
        while self.quorum.next_deadline() <= end {
            self.now = self.quorum.next_deadline().max(self.now);
            effects.extend(self.step(Event::Tick));
        }
        self.now = end;
        effects
    }

    /// Responds to requests and advances time until a condition holds. Returns the effects of the
    /// last step.
    pub fn run(
        &mut self,
        mut effects: Vec<Effect>,
        is_done: impl Fn(&Quorum) -> bool,
        respond: impl Fn(&RequestBody) -> Option<ResponseBody>,
    ) -> Vec<Effect> {
        for _ in 0..1000 {
            if is_done(&self.quorum) {
                return effects;
            }
            let responded = effects.iter().find_map(|effect| match effect {
                Effect::Send { correlation_id, request, .. } => {
                    Some((*correlation_id, respond(request)?))
                }
                _ => None,
            });
            effects = match responded {
                Some((correlation_id, response)) => {
                    self.step(Event::Response { correlation_id, outcome: Ok(response) })
                }
                None => {
                    self.now = self.quorum.next_deadline().max(self.now);
                    self.step(Event::Tick)
                }
            };
        }
        panic!("the condition was never met: {:?}", self.quorum.role());
    }
}

/// Returns the correlation ID of the `api` request in `effects`.
pub fn sent(effects: &[Effect], api: ApiKey) -> Option<u64> {
    effects.iter().find_map(|effect| match effect {
        Effect::Send { correlation_id, request, .. } if request.api_key() == api => {
            Some(*correlation_id)
        }
        _ => None,
    })
}

/// Returns the only response in `effects`.
pub fn response(effects: &[Effect]) -> &ResponseBody {
    let responses: Vec<_> = effects
        .iter()
        .filter_map(|effect| match effect {
            Effect::Respond { response, .. } => Some(response),
            _ => None,
        })
        .collect();
    assert_eq!(responses.len(), 1, "{effects:?}");
    responses[0]
}

/// Returns the error code and decision of a Vote response.
pub fn vote(effects: &[Effect]) -> (i16, bool) {
    let ResponseBody::Vote(response) = response(effects) else { panic!("{effects:?}") };
    let partition = &response.topics[0].partitions[0];
    (partition.error_code, partition.vote_granted)
}

/// Returns the only partition of a Fetch response.
pub fn fetched(effects: &[Effect]) -> &fetch_response::PartitionData {
    let ResponseBody::Fetch(response) = response(effects) else { panic!("{effects:?}") };
    &response.responses[0].partitions[0]
}

/// Grants every vote.
pub fn grant(request: &RequestBody) -> Option<ResponseBody> {
    let RequestBody::Vote(request) = request else { return None };
    Some(build_vote_response(request.topics[0].partitions[0].replica_epoch, true).into())
}

pub fn build_vote_response(epoch: i32, is_granted: bool) -> VoteResponse {
    let partition = vote_response::PartitionData {
        leader_id: -1,
        leader_epoch: epoch,
        vote_granted: is_granted,
        ..vote_response::PartitionData::default()
    };
    let topic = vote_response::TopicData {
        topic_name: TOPIC.to_owned(),
        partitions: vec![partition],
        ..vote_response::TopicData::default()
    };
    VoteResponse { topics: vec![topic], ..VoteResponse::default() }
}

/// Builds a Vote request addressed to replica 1.
pub fn vote_request(
    epoch: i32,
    candidate: ReplicaKey,
    last: LogPosition,
    is_pre_vote: bool,
) -> VoteRequest {
    let partition = vote_request::PartitionData {
        replica_epoch: epoch,
        replica_id: candidate.id.0,
        replica_directory_id: candidate.directory_id,
        voter_directory_id: key(1).directory_id,
        last_offset_epoch: last.epoch.0,
        last_offset: last.offset,
        pre_vote: is_pre_vote,
        ..vote_request::PartitionData::default()
    };
    let topic = vote_request::TopicData {
        topic_name: TOPIC.to_owned(),
        partitions: vec![partition],
        ..vote_request::TopicData::default()
    };
    VoteRequest { voter_id: 1, topics: vec![topic], ..VoteRequest::default() }
}

/// Builds a BeginQuorumEpoch request addressed to replica 1.
pub fn begin_epoch(leader: i32, epoch: i32) -> BeginQuorumEpochRequest {
    let partition = begin::PartitionData {
        voter_directory_id: key(1).directory_id,
        leader_id: leader,
        leader_epoch: epoch,
        ..begin::PartitionData::default()
    };
    let topic = begin::TopicData {
        topic_name: TOPIC.to_owned(),
        partitions: vec![partition],
        ..begin::TopicData::default()
    };
    let address = address_of(NodeId(leader));
    let endpoint = begin::LeaderEndpoint {
        name: LISTENER.to_owned(),
        host: address.host,
        port: address.port,
        ..begin::LeaderEndpoint::default()
    };
    BeginQuorumEpochRequest {
        voter_id: 1,
        topics: vec![topic],
        leader_endpoints: vec![endpoint],
        ..BeginQuorumEpochRequest::default()
    }
}

/// Builds a fetch from a replica that has no high watermark.
pub fn fetch(replica: ReplicaKey, epoch: i32, end: LogPosition) -> FetchRequest {
    let partition = FetchPartition {
        current_leader_epoch: epoch,
        fetch_offset: end.offset,
        last_fetched_epoch: end.epoch.0,
        replica_directory_id: replica.directory_id,
        high_watermark: -1,
        ..FetchPartition::default()
    };
    let topic = FetchTopic {
        topic: TOPIC.to_owned(),
        topic_id: Uuid::ONE,
        partitions: vec![partition],
        ..FetchTopic::default()
    };
    FetchRequest {
        replica_state: ReplicaState { replica_id: replica.id.0, ..ReplicaState::default() },
        max_wait_ms: 500,
        topics: vec![topic],
        ..FetchRequest::default()
    }
}

/// Builds a leader's response to a fetch.
pub fn build_fetch_response(
    leader: i32,
    epoch: i32,
    partition: fetch_response::PartitionData,
) -> FetchResponse {
    let partition = fetch_response::PartitionData {
        current_leader: fetch_response::LeaderIdAndEpoch {
            leader_id: leader,
            leader_epoch: epoch,
            ..fetch_response::LeaderIdAndEpoch::default()
        },
        ..partition
    };
    let topic = fetch_response::FetchableTopicResponse {
        topic_id: Uuid::ONE,
        partitions: vec![partition],
        ..fetch_response::FetchableTopicResponse::default()
    };
    FetchResponse { responses: vec![topic], ..FetchResponse::default() }
}

/// Builds the partition data for [`build_fetch_response`].
pub fn records(batches: &[Bytes], high_watermark: i64) -> fetch_response::PartitionData {
    fetch_response::PartitionData {
        high_watermark,
        records: Some(Bytes::from(batches.concat()).into()),
        ..fetch_response::PartitionData::default()
    }
}
