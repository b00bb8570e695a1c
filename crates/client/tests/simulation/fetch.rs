//! Simulated handlers for Fetch, including fetch sessions, and for ListOffsets.

use std::collections::BTreeMap;

use bytes::BytesMut;
use ottla_wire::messages::fetch_request::FetchPartition;
use ottla_wire::messages::fetch_response::{FetchableTopicResponse, PartitionData};
use ottla_wire::messages::list_offsets_response::{
    ListOffsetsPartitionResponse, ListOffsetsTopicResponse,
};
use ottla_wire::messages::{FetchRequest, FetchResponse, ListOffsetsRequest, ListOffsetsResponse};
use ottla_wire::{ErrorCode, Records};

use crate::broker::TOPIC_ID;
use crate::cluster::{SimulatedCluster, TOPIC};
use crate::partition::Partition;

/// Fetch session: the epoch of the next request, and the partitions to fetch.
pub struct Session {
    epoch: i32,
    partitions: BTreeMap<i32, FetchPartition>,
}

/// Returns the response and whether it is empty.
pub fn fetch(
    simulated: &SimulatedCluster,
    node: i32,
    version: i16,
    request: FetchRequest,
) -> (FetchResponse, bool) {
    let error_response = |code: ErrorCode| {
        (FetchResponse { error_code: code.code(), ..FetchResponse::default() }, false)
    };
    let mut state = simulated.state.lock();
    let rng = &simulated.rng;
    let key = (node, request.session_id);
    if request.session_id != 0 && rng.chance_per_mille(state.faults.retriable_error / 2) {
        state.sessions.remove(&key);
    }
    let has_rack = version >= 11 && !request.rack_id.is_empty();
    let (id, is_full) = match request.session_epoch {
        -1 => {
            state.sessions.remove(&key);
            (0, true)
        }
        0 => {
            state.sessions.remove(&key);
            state.next_session += 1;
            (if rng.chance_per_mille(100) { 0 } else { state.next_session }, true)
        }
        epoch => match state.sessions.get_mut(&key) {
            None => return error_response(ErrorCode::FetchSessionIdNotFound),
            Some(known) if known.epoch != epoch => {
                return error_response(ErrorCode::InvalidFetchSessionEpoch);
            }
            Some(known) => {
                known.epoch += 1;
                (request.session_id, false)
            }
        },
    };
    let fresh = Session { epoch: 1, partitions: BTreeMap::new() };
    let mut session = state.sessions.remove(&(node, id)).unwrap_or(fresh);
    for gone in request.forgotten_topics_data.iter().flat_map(|topic| &topic.partitions) {
        session.partitions.remove(gone);
    }
    for one in request.topics.into_iter().flat_map(|topic| topic.partitions) {
        session.partitions.insert(one.partition, one);
    }
    let mut partitions = Vec::new();
    for (index, requested) in &session.partitions {
        let code = rng.chance_per_mille(state.faults.retriable_error / 4);
        let partition = &state.partitions[*index as usize];
        let data = if code {
            partition_error(*index, ErrorCode::KafkaStorageError)
        } else {
            let is_up = |id: &i32| state.nodes.get(id).is_some_and(|node| node.is_up);
            let read_replica = partition.read_replica.filter(|id| has_rack && is_up(id));
            read(partition, node, requested, read_replica, rng.between(1, 3) as usize)
        };
        if is_full || completes_fetch(&data) {
            partitions.push(data);
        }
    }
    if id != 0 {
        state.sessions.insert((node, id), session);
    }
    let is_ready = partitions.iter().any(completes_fetch);
    let topic = FetchableTopicResponse {
        topic: if version < 13 { TOPIC.to_owned() } else { String::new() },
        topic_id: TOPIC_ID,
        partitions,
        ..FetchableTopicResponse::default()
    };
    let responses = if topic.partitions.is_empty() { Vec::new() } else { vec![topic] };
    (FetchResponse { session_id: id, responses, ..FetchResponse::default() }, !is_ready)
}

/// Returns whether this partition makes the broker respond immediately.
fn completes_fetch(data: &PartitionData) -> bool {
    data.error_code != 0
        || data.diverging_epoch.end_offset >= 0
        || data.records.is_some()
        || data.preferred_read_replica >= 0
}

fn partition_error(index: i32, code: ErrorCode) -> PartitionData {
    PartitionData {
        partition_index: index,
        error_code: code.code(),
        high_watermark: -1,
        ..PartitionData::default()
    }
}

fn divergence(index: i32, epoch: i32, end_offset: i64) -> PartitionData {
    let mut data = partition_error(index, ErrorCode::None);
    data.diverging_epoch.epoch = epoch;
    data.diverging_epoch.end_offset = end_offset;
    data
}

/// Reads at most `batches` batches. A leader redirects to `read_replica` instead of sending
/// records.
fn read(
    partition: &Partition,
    node: i32,
    requested: &FetchPartition,
    read_replica: Option<i32>,
    batches: usize,
) -> PartitionData {
    let index = requested.partition;
    let epoch = requested.current_leader_epoch;
    let Some(end) = partition.end_on(node) else {
        return partition_error(index, ErrorCode::NotLeaderOrFollower);
    };
    let (_, own_epoch) = partition.leader_seen_by(node);
    let code = match () {
        () if epoch >= 0 && epoch < own_epoch => ErrorCode::FencedLeaderEpoch,
        () if epoch > own_epoch => ErrorCode::UnknownLeaderEpoch,
        () if requested.fetch_offset < partition.log_start || requested.fetch_offset > end => {
            ErrorCode::OffsetOutOfRange
        }
        () => ErrorCode::None,
    };
    if code == ErrorCode::OffsetOutOfRange
        && partition.reports_divergence
        && requested.fetch_offset > end
    {
        // A lagging follower reports the end of its log as the end of the epoch.
        return divergence(index, own_epoch, end);
    }
    if code.is_error() {
        return partition_error(index, code);
    }
    let redirect = read_replica.filter(|id| *id != node && partition.leader == Some(node));
    if let Some(epoch_end) = partition.truncated_at
        && redirect.is_none()
        && requested.last_fetched_epoch >= 0
        && requested.fetch_offset > epoch_end
    {
        return divergence(index, requested.last_fetched_epoch, epoch_end);
    }
    let batches = if redirect.is_some() { 0 } else { batches };
    let known = partition.log.iter().take_while(|one| one.end() <= end);
    let ahead = known.filter(|one| one.end() > requested.fetch_offset);
    let mut bytes = BytesMut::new();
    ahead.take(batches).for_each(|one| bytes.extend_from_slice(&one.bytes));
    PartitionData {
        partition_index: index,
        high_watermark: end,
        last_stable_offset: end,
        log_start_offset: partition.log_start,
        preferred_read_replica: redirect.unwrap_or(-1),
        records: (!bytes.is_empty()).then(|| Records::Bytes(bytes.freeze())),
        ..PartitionData::default()
    }
}

pub fn list_offsets(
    simulated: &SimulatedCluster,
    node: i32,
    request: &ListOffsetsRequest,
) -> ListOffsetsResponse {
    let state = simulated.state.lock();
    if state.omits_offsets {
        return ListOffsetsResponse::default();
    }
    let mut topics = Vec::new();
    for topic in &request.topics {
        let partitions = topic.partitions.iter().map(|requested| {
            let partition = &state.partitions[requested.partition_index as usize];
            let (leader, own_epoch) = partition.leader_seen_by(node);
            let code = if leader != Some(node) {
                ErrorCode::NotLeaderOrFollower
            } else if requested.current_leader_epoch > own_epoch {
                ErrorCode::UnknownLeaderEpoch
            } else {
                ErrorCode::None
            };
            ListOffsetsPartitionResponse {
                partition_index: requested.partition_index,
                error_code: code.code(),
                offset: match requested.timestamp {
                    -2 => partition.log_start,
                    _ => partition.end_on(node).unwrap_or(-1),
                },
                ..ListOffsetsPartitionResponse::default()
            }
        });
        topics.push(ListOffsetsTopicResponse {
            name: topic.name.clone(),
            partitions: partitions.collect(),
            ..ListOffsetsTopicResponse::default()
        });
    }
    ListOffsetsResponse { topics, ..ListOffsetsResponse::default() }
}
