//! Simulated handlers for share consumers: membership, share sessions and acquisition locks. About
//! every fifth batch is a control batch.

use std::collections::{BTreeSet, HashMap};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use ottla_wire::messages::share_acknowledge_response::{self, ShareAcknowledgeTopicResponse};
use ottla_wire::messages::share_fetch_response::{
    AcquiredRecords, PartitionData, ShareFetchableTopicResponse,
};
use ottla_wire::messages::share_group_heartbeat_response::{Assignment, TopicPartitions};
use ottla_wire::messages::*;
use ottla_wire::records::{BatchBuilder, BatchOptions, EndTransactionMarker};
use ottla_wire::{ErrorCode, Records};
use tokio::time::Instant;

use crate::broker::TOPIC_ID;
use crate::cluster::{ClusterState, SimulatedCluster, advance_time};
use crate::coordinator::coordinator_error;
use crate::partition::AppendedBatch;

pub const LOCK_DURATION: Duration = Duration::from_secs(2);

pub const GAP: i8 = 0;
pub const ACCEPT: i8 = 1;
pub const RELEASE: i8 = 2;
pub const REJECT: i8 = 3;
pub const RENEW: i8 = 4;

/// Partition and offset.
pub type PartitionOffset = (i32, i64);

#[derive(Default)]
pub struct ShareGroup {
    /// Assigned partitions by member.
    members: HashMap<String, Vec<i32>>,
    sessions: HashMap<(i32, String), Session>,
    locks: HashMap<PartitionOffset, Lock>,
    /// The final acknowledgement for each offset.
    pub finished: HashMap<PartitionOffset, i8>,
}

struct Session {
    epoch: i32,
    /// The node's crash count when the session was opened.
    crashes: u64,
    partitions: BTreeSet<i32>,
}

struct Lock {
    member: String,
    leader_epoch: i32,
    until: Instant,
}

pub fn is_control(batch: &AppendedBatch) -> bool {
    batch.base_offset % 5 == 3
}

pub fn heartbeat(
    simulated: &SimulatedCluster,
    node: i32,
    request: ShareGroupHeartbeatRequest,
) -> ShareGroupHeartbeatResponse {
    let error_response = |code: ErrorCode| ShareGroupHeartbeatResponse {
        error_code: code.code(),
        ..Default::default()
    };
    if let Some(code) = coordinator_error(simulated, node) {
        return error_response(code);
    }
    let rng = &simulated.rng;
    let mut state = simulated.state.lock();
    let faults = state.faults.retriable_error;
    let all = 0..state.partitions.len() as i32;
    let before = state.share_group.members.remove(&request.member_id);
    let has_topics = request.subscribed_topic_names.is_some();
    match request.member_epoch {
        -1 => return ShareGroupHeartbeatResponse { member_epoch: -1, ..Default::default() },
        0 if !has_topics => return error_response(ErrorCode::InvalidRequest),
        0 => {}
        _ if before.is_none() => return error_response(ErrorCode::UnknownMemberId),
        _ if rng.chance_per_mille(faults / 4) => {
            return error_response(ErrorCode::FencedMemberEpoch);
        }
        _ => {}
    }
    let partitions: Vec<i32> = all.filter(|_| !rng.chance_per_mille(faults)).collect();
    let is_sent = has_topics || before.as_ref() != Some(&partitions);
    state.share_group.members.insert(request.member_id, partitions.clone());
    let topic = TopicPartitions { topic_id: TOPIC_ID, partitions, ..Default::default() };
    ShareGroupHeartbeatResponse {
        member_epoch: 1,
        heartbeat_interval_ms: 200,
        assignment: is_sent
            .then(|| Assignment { topic_partitions: vec![topic], ..Default::default() }),
        ..Default::default()
    }
}

pub async fn fetch(
    simulated: &SimulatedCluster,
    node: i32,
    request: ShareFetchRequest,
) -> ShareFetchResponse {
    let partitions = match fetch_now(simulated, node, &request) {
        Ok(partitions) => partitions,
        Err(code) => return ShareFetchResponse { error_code: code.code(), ..Default::default() },
    };
    if partitions.iter().all(|data| data.error_code == 0 && data.acquired_records.is_empty()) {
        advance_time(Duration::from_millis(request.max_wait_ms as u64)).await;
    }
    let topic =
        ShareFetchableTopicResponse { topic_id: TOPIC_ID, partitions, ..Default::default() };
    ShareFetchResponse {
        acquisition_lock_timeout_ms: LOCK_DURATION.as_millis() as i32,
        responses: vec![topic],
        ..Default::default()
    }
}

fn fetch_now(
    simulated: &SimulatedCluster,
    node: i32,
    request: &ShareFetchRequest,
) -> Result<Vec<PartitionData>, ErrorCode> {
    let member = request.member_id.as_deref().expect("a member id");
    let state = &mut *simulated.state.lock();
    let named = request.topics.iter().flat_map(|topic| &topic.partitions);
    if request.share_session_epoch == 0 {
        if named.clone().any(|partition| !partition.acknowledgement_batches.is_empty()) {
            state.violations.push("acknowledgements in the fetch that opens a session".to_owned());
        }
        let crashes = *state.nodes[&node].crashes.borrow();
        let session = Session { epoch: 0, crashes, partitions: BTreeSet::new() };
        state.share_group.sessions.insert((node, member.to_owned()), session);
    }
    let session = advance(simulated, state, node, member, request.share_session_epoch)?;
    session.partitions.extend(named.clone().map(|partition| partition.partition_index));
    for index in request.forgotten_topics_data.iter().flat_map(|topic| &topic.partitions) {
        session.partitions.remove(index);
    }
    let mut left = i64::from(request.max_records);
    let responses = session.partitions.clone().into_iter().map(|index| {
        let mut data = PartitionData { partition_index: index, ..PartitionData::default() };
        let own = named.clone().filter(|partition| partition.partition_index == index);
        let acknowledgements: Vec<_> = own
            .flat_map(|partition| &partition.acknowledgement_batches)
            .map(|batch| (batch.first_offset, batch.last_offset, batch.acknowledge_types[0]))
            .collect();
        if !acknowledgements.is_empty() {
            data.acknowledge_error_code =
                apply_acknowledgements(state, node, member, index, &acknowledgements, false).code();
        }
        if state.partitions[index as usize].leader == Some(node) {
            acquire(state, member, &mut data, &mut left, request.share_acquire_mode == 1)
        } else {
            data.error_code = ErrorCode::NotLeaderOrFollower.code();
            data.records = Some(Records::Bytes(Bytes::new()));
        }
        data
    });
    Ok(responses.collect())
}

pub fn acknowledge(
    simulated: &SimulatedCluster,
    node: i32,
    request: ShareAcknowledgeRequest,
) -> ShareAcknowledgeResponse {
    let member = request.member_id.as_deref().expect("a member id");
    let state = &mut *simulated.state.lock();
    let epoch = request.share_session_epoch;
    if epoch == 0 {
        state.violations.push("ShareAcknowledge without a session".to_owned());
    }
    if let Err(code) = advance(simulated, state, node, member, epoch) {
        return ShareAcknowledgeResponse { error_code: code.code(), ..Default::default() };
    }
    let partitions = request.topics.iter().flat_map(|topic| &topic.partitions).map(|partition| {
        let acknowledgements: Vec<_> = (partition.acknowledgement_batches.iter())
            .map(|batch| (batch.first_offset, batch.last_offset, batch.acknowledge_types[0]))
            .collect();
        let partition_index = partition.partition_index;
        let code = apply_acknowledgements(
            state,
            node,
            member,
            partition_index,
            &acknowledgements,
            request.is_renew_ack,
        );
        let error_code = code.code();
        share_acknowledge_response::PartitionData {
            partition_index,
            error_code,
            ..Default::default()
        }
    });
    let partitions = partitions.collect();
    if epoch == -1 {
        state.share_group.sessions.remove(&(node, member.to_owned()));
        let is_leader = |index: i32| state.partitions[index as usize].leader == Some(node);
        state
            .share_group
            .locks
            .retain(|position, lock| lock.member != member || !is_leader(position.0));
    }
    let topic =
        ShareAcknowledgeTopicResponse { topic_id: TOPIC_ID, partitions, ..Default::default() };
    ShareAcknowledgeResponse { responses: vec![topic], ..Default::default() }
}

/// Checks the request's session epoch and advances it.
fn advance<'a>(
    simulated: &SimulatedCluster,
    state: &'a mut ClusterState,
    node: i32,
    member: &str,
    epoch: i32,
) -> Result<&'a mut Session, ErrorCode> {
    let crashes = *state.nodes[&node].crashes.borrow();
    let is_lost = simulated.rng.chance_per_mille(state.faults.retriable_error / 4);
    let session = state.share_group.sessions.get_mut(&(node, member.to_owned()));
    let session = session
        .filter(|session| session.crashes == crashes && !is_lost)
        .ok_or(ErrorCode::ShareSessionNotFound)?;
    if ![-1, session.epoch].contains(&epoch) {
        return Err(ErrorCode::InvalidShareSessionEpoch);
    }
    session.epoch += 1;
    Ok(session)
}

/// Applies a partition's acknowledgements atomically.
fn apply_acknowledgements(
    state: &mut ClusterState,
    node: i32,
    member: &str,
    index: i32,
    acknowledgements: &[(i64, i64, i8)],
    may_renew: bool,
) -> ErrorCode {
    let is_ordered = acknowledgements.windows(2).all(|pair| pair[0].1 < pair[1].0);
    if acknowledgements.is_empty()
        || !is_ordered
        || !may_renew && acknowledgements.iter().any(|range| range.2 == RENEW)
    {
        state.violations.push(format!("invalid acknowledgements {acknowledgements:?}"));
    }
    if state.partitions[index as usize].leader != Some(node) {
        return ErrorCode::NotLeaderOrFollower;
    }
    let each = acknowledgements
        .iter()
        .flat_map(|&(first, last, code)| (first..=last).map(move |at| ((index, at), code)));
    if !each.clone().all(|(position, _)| holder(state, position) == Some(member)) {
        return ErrorCode::InvalidRecordState;
    }
    let group = &mut state.share_group;
    for (position, code) in each {
        let lock = group.locks.remove(&position).expect("the record is locked");
        match code {
            RELEASE => {}
            RENEW => {
                group
                    .locks
                    .insert(position, Lock { until: Instant::now() + LOCK_DURATION, ..lock });
            }
            _ => {
                group.finished.insert(position, code);
            }
        }
    }
    ErrorCode::None
}

fn holder(state: &ClusterState, position: PartitionOffset) -> Option<&str> {
    let lock = state.share_group.locks.get(&position)?;
    let is_current = lock.leader_epoch == state.partitions[position.0 as usize].leader_epoch;
    (is_current && Instant::now() < lock.until).then_some(lock.member.as_str())
}

fn acquire(
    state: &mut ClusterState,
    member: &str,
    data: &mut PartitionData,
    left: &mut i64,
    is_exact: bool,
) {
    let index = data.partition_index;
    let partition = &state.partitions[index as usize];
    let mut bytes = BytesMut::new();
    for batch in &partition.log {
        if *left <= 0 {
            break;
        }
        let is_free = |offset: &i64| {
            !state.share_group.finished.contains_key(&(index, *offset))
                && holder(state, (index, *offset)).is_none()
        };
        let free = (batch.base_offset..batch.end()).filter(is_free);
        let free: Vec<i64> =
            free.take(if is_exact { *left as usize } else { usize::MAX }).collect();
        if !free.is_empty() {
            bytes.extend(if is_control(batch) { markers(batch) } else { batch.bytes.clone() });
        }
        for offset in free {
            *left -= 1;
            let member = member.to_owned();
            let leader_epoch = partition.leader_epoch;
            let lock = Lock { member, leader_epoch, until: Instant::now() + LOCK_DURATION };
            state.share_group.locks.insert((index, offset), lock);
            data.acquired_records.push(AcquiredRecords {
                first_offset: offset,
                last_offset: offset,
                delivery_count: 1,
                ..AcquiredRecords::default()
            });
        }
    }
    data.records = Some(Records::Bytes(bytes.freeze()));
}

/// Builds control records to replace `batch`.
fn markers(batch: &AppendedBatch) -> Bytes {
    let marker = EndTransactionMarker { is_commit: true, coordinator_epoch: 0 };
    let mut builder = BatchBuilder::new(BatchOptions {
        base_offset: batch.base_offset,
        producer_id: 1,
        producer_epoch: 0,
        is_transactional: true,
        is_control: true,
        ..BatchOptions::default()
    });
    for _ in &batch.values {
        builder
            .append(1, Some(&marker.control_type().key()), Some(&marker.value()), &[])
            .expect("within the size limit");
    }
    builder.build().expect("within the size limit").freeze()
}
