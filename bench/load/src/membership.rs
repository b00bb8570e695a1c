//! Finds coordinators, waits until they are ready, and joins groups.

use crate::peer::{Peer, RESPONSE_TIMEOUT};
use anyhow::{Context, Result, bail, ensure};
use clap::ValueEnum;
use ottla_wire::ErrorCode;
use ottla_wire::api::Request;
use ottla_wire::codec::encode_numbered;
use ottla_wire::messages::consumer_protocol_assignment::TopicPartition;
use ottla_wire::messages::join_group_request::JoinGroupRequestProtocol;
use ottla_wire::messages::sync_group_request::SyncGroupRequestAssignment;
use ottla_wire::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerProtocolAssignment, ConsumerProtocolSubscription,
    FindCoordinatorRequest, JoinGroupRequest, JoinGroupResponse, SyncGroupRequest,
};
use std::thread;
use std::time::{Duration, Instant};

const FIND_VERSION: i16 = 3;
const JOIN_VERSION: i16 = 9;
const SYNC_VERSION: i16 = 5;
const CONSUMER_HEARTBEAT_VERSION: i16 = 1;
/// Backoff before retrying a coordinator that is not ready.
const RETRY_BACKOFF: Duration = Duration::from_millis(2);
/// The maximum session timeout that brokers allow by default, so members do not need to heartbeat.
const SESSION_MS: i32 = 1_800_000;

/// The group protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub enum Protocol {
    Classic,
    Consumer,
}

/// The only member of a group.
#[derive(Clone, Debug)]
pub struct Member {
    pub group: String,
    pub id: String,
    /// The group generation or member epoch.
    pub epoch: i32,
}

/// The coordinator type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CoordinatorType {
    Group = 0,
    Transaction = 1,
}

/// Waits until there is a coordinator.
pub fn find_coordinator(peer: &mut Peer, kind: CoordinatorType, key: &str) -> Result<()> {
    let request = FindCoordinatorRequest {
        key: key.to_owned(),
        key_type: kind as i8,
        ..FindCoordinatorRequest::default()
    };
    call_with_retry(peer, &request, FIND_VERSION, |response| response.error_code).map(|_| ())
}

/// Retries a request until the coordinator is ready. `code` extracts the error code from a
/// response.
pub fn call_with_retry<R: Request>(
    peer: &mut Peer,
    request: &R,
    version: i16,
    code: impl Fn(&R::Response) -> i16,
) -> Result<R::Response> {
    let deadline = Instant::now() + RESPONSE_TIMEOUT;
    loop {
        let response = peer.call(request, version)?;
        match ErrorCode::try_from_code(code(&response)) {
            Some(ErrorCode::None) => return Ok(response),
            Some(
                ErrorCode::CoordinatorNotAvailable
                | ErrorCode::CoordinatorLoadInProgress
                | ErrorCode::NotCoordinator
                | ErrorCode::ConcurrentTransactions,
            ) => thread::sleep(RETRY_BACKOFF),
            error => bail!("{:?} was rejected: {error:?}", R::API_KEY),
        }
        ensure!(Instant::now() < deadline, "no coordinator within {RESPONSE_TIMEOUT:?}");
    }
}

/// Calls `each` for every name, using `connections` parallel connections. Returns the results in
/// input order.
pub fn for_each<T: Send>(
    bootstrap: &str,
    connections: usize,
    names: &[String],
    each: impl Fn(&mut Peer, &str) -> Result<T> + Sync,
) -> Result<Vec<T>> {
    let chunk_size = names.len().div_ceil(connections.max(1)).max(1);
    let run_chunk = |names: &[String]| -> Result<Vec<T>> {
        let mut peer = Peer::connect(bootstrap)?;
        names.iter().map(|name| each(&mut peer, name)).collect()
    };
    let run_chunk = &run_chunk;
    thread::scope(|scope| {
        let threads: Vec<_> =
            names.chunks(chunk_size).map(|names| scope.spawn(move || run_chunk(names))).collect();
        let mut all = Vec::new();
        for thread in threads {
            all.extend(thread.join().unwrap_or_else(|_| bail!("a thread panicked"))?);
        }
        Ok(all)
    })
}

/// Joins a group as its only member, with partition 0 of `topic` assigned.
pub fn join(peer: &mut Peer, protocol: Protocol, group: &str, topic: &str) -> Result<Member> {
    match protocol {
        Protocol::Classic => join_classic(peer, group, topic),
        Protocol::Consumer => join_consumer(peer, group, topic),
    }
}

fn join_classic(peer: &mut Peer, group: &str, topic: &str) -> Result<Member> {
    let subscription = ConsumerProtocolSubscription {
        topics: vec![topic.to_owned()],
        ..ConsumerProtocolSubscription::default()
    };
    let mut request = JoinGroupRequest {
        group_id: group.to_owned(),
        session_timeout_ms: SESSION_MS,
        rebalance_timeout_ms: SESSION_MS,
        protocol_type: "consumer".to_owned(),
        protocols: vec![JoinGroupRequestProtocol {
            name: "range".to_owned(),
            metadata: encode_numbered(1, 1, &subscription)?,
            ..JoinGroupRequestProtocol::default()
        }],
        ..JoinGroupRequest::default()
    };
    // The first response provides the member ID to join with.
    let needs_id = ErrorCode::MemberIdRequired.code();
    let code = |response: &JoinGroupResponse| match response.error_code {
        code if code == needs_id => 0,
        code => code,
    };
    let mut joined = call_with_retry(peer, &request, JOIN_VERSION, code)?;
    if joined.error_code == needs_id {
        request.member_id = joined.member_id;
        joined = call_with_retry(peer, &request, JOIN_VERSION, |response| response.error_code)?;
    }
    let assigned = TopicPartition { topic: topic.to_owned(), partitions: vec![0] };
    let assignment =
        ConsumerProtocolAssignment { assigned_partitions: vec![assigned], user_data: None };
    let request = SyncGroupRequest {
        group_id: group.to_owned(),
        generation_id: joined.generation_id,
        member_id: joined.member_id.clone(),
        protocol_type: Some("consumer".to_owned()),
        protocol_name: Some("range".to_owned()),
        assignments: vec![SyncGroupRequestAssignment {
            member_id: joined.member_id.clone(),
            assignment: encode_numbered(1, 1, &assignment)?,
            ..SyncGroupRequestAssignment::default()
        }],
        ..SyncGroupRequest::default()
    };
    call_with_retry(peer, &request, SYNC_VERSION, |response| response.error_code)?;
    Ok(Member { group: group.to_owned(), id: joined.member_id, epoch: joined.generation_id })
}

fn join_consumer(peer: &mut Peer, group: &str, topic: &str) -> Result<Member> {
    let id = format!("member-of-{group}");
    let request = ConsumerGroupHeartbeatRequest {
        group_id: group.to_owned(),
        member_id: id.clone(),
        rebalance_timeout_ms: SESSION_MS,
        subscribed_topic_names: Some(vec![topic.to_owned()]),
        topic_partitions: Some(Vec::new()),
        ..ConsumerGroupHeartbeatRequest::default()
    };
    let joined = call_with_retry(peer, &request, CONSUMER_HEARTBEAT_VERSION, |response| {
        response.error_code
    })?;
    joined.assignment.context("the join response has no assignment")?;
    Ok(Member { group: group.to_owned(), id, epoch: joined.member_epoch })
}
