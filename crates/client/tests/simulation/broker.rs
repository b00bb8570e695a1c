//! The broker side of a simulated connection: builds responses and injects faults.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::{BufMut, Bytes, BytesMut};
use ottla_wire::api::Request;
use ottla_wire::header::{RequestStart, decode_request_header, encode_response_header};
use ottla_wire::messages::api_versions_response::{ApiVersion, FinalizedFeatureKey};
use ottla_wire::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use ottla_wire::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use ottla_wire::messages::*;
use ottla_wire::records::BatchView;
use ottla_wire::{ApiKey, ErrorCode, Message, Reader, Uuid, Writer};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, WriteHalf, split};
use tokio::sync::mpsc;

use crate::cluster::{ClusterState, SimulatedCluster, TOPIC, advance_time};
use crate::{coordinator, fetch, share_group, transaction};

const CLUSTER_ID: &str = "simulated";
pub const TOPIC_ID: Uuid = Uuid::from_bytes([7; 16]);

/// Virtual time between checks whether a hung node has resumed.
const HUNG_POLL_INTERVAL: Duration = Duration::from_millis(50);

const RETRIABLE: [ErrorCode; 5] = [
    ErrorCode::NotLeaderOrFollower,
    ErrorCode::RequestTimedOut,
    ErrorCode::NotEnoughReplicas,
    ErrorCode::KafkaStorageError,
    ErrorCode::UnknownTopicOrPartition,
];
const SEQUENCE_ERRORS: [ErrorCode; 4] = [
    ErrorCode::OutOfOrderSequenceNumber,
    ErrorCode::OutOfOrderSequenceNumber,
    ErrorCode::UnknownProducerId,
    ErrorCode::InvalidProducerEpoch,
];

/// Serves one connection until the client closes it or the node crashes.
pub async fn serve(simulated: Arc<SimulatedCluster>, node: i32, stream: DuplexStream) {
    let mut crashes = simulated.state.lock().nodes[&node].crashes.subscribe();
    tokio::select! {
        biased;
        _ = crashes.changed() => {}
        () = serve_requests(&simulated, node, stream) => {}
    }
}

async fn serve_requests(simulated: &SimulatedCluster, node: i32, stream: DuplexStream) {
    let (mut incoming, outgoing) = split(stream);
    let (requests_in, requests) = mpsc::unbounded_channel();
    let is_closed = AtomicBool::new(false);
    let read = async {
        let requests_in = requests_in;
        while let Ok(length) = incoming.read_i32().await {
            wait_while_hung(simulated, node).await;
            let mut bytes =
                vec![0; usize::try_from(length).expect("the client sends a valid length")];
            if incoming.read_exact(&mut bytes).await.is_err() {
                break;
            }
            let _ = requests_in.send(Bytes::from(bytes));
        }
        is_closed.store(true, Ordering::Relaxed);
        drop(requests_in);
        std::future::pending::<()>().await;
    };
    tokio::select! {
        biased;
        () = read => {}
        () = respond_to_all(simulated, node, requests, outgoing, &is_closed) => {}
    }
}

async fn wait_while_hung(simulated: &SimulatedCluster, node: i32) {
    while simulated.state.lock().nodes[&node].is_hung {
        advance_time(HUNG_POLL_INTERVAL).await;
    }
}

async fn respond_to_all(
    simulated: &SimulatedCluster,
    node: i32,
    mut requests: mpsc::UnboundedReceiver<Bytes>,
    mut outgoing: WriteHalf<DuplexStream>,
    is_closed: &AtomicBool,
) {
    let rng = &simulated.rng;
    while let Some(request) = requests.recv().await {
        let (faults, max_delay) = {
            let state = simulated.state.lock();
            (state.faults, state.max_delay)
        };
        let delay = |per_mille| {
            if rng.chance_per_mille(per_mille) {
                rng.millis(0, max_delay.as_millis() as u64)
            } else {
                rng.millis(0, 2)
            }
        };
        advance_time(delay(faults.delay)).await;
        wait_while_hung(simulated, node).await;
        let is_dropped = is_closed.load(Ordering::Relaxed) && !faults.serves_closed_connections;
        if is_dropped || rng.chance_per_mille(faults.connection_loss) {
            return;
        }
        let response = respond_to(simulated, node, &request).await;
        if rng.chance_per_mille(faults.hang) {
            std::future::pending::<()>().await;
        }
        advance_time(delay(faults.delay)).await;
        if rng.chance_per_mille(faults.connection_loss) {
            return;
        }
        if let Some(response) = response {
            // The client may have closed the connection while its request was served.
            let _ = outgoing.write_all(&response).await;
        }
        // A broker does not read from a connection while it throttles it.
        let throttle = simulated.state.lock().produce_throttle;
        if !throttle.is_zero() && request.starts_with(&ApiKey::Produce.number().to_be_bytes()) {
            advance_time(throttle).await;
        }
    }
}

async fn respond_to(simulated: &SimulatedCluster, node: i32, bytes: &Bytes) -> Option<Bytes> {
    let mut reader = Reader::new(bytes);
    let start = decode_request_header(&mut reader).expect("the client sends valid requests");
    let version = start.header.request_api_version;
    match start.api_key {
        ApiKey::ApiVersions => {
            let (max_version, level) = {
                let state = simulated.state.lock();
                (state.max_version, state.transaction.version)
            };
            let request = decode::<ApiVersionsRequest>(&start, &mut reader);
            let is_other_cluster = request.cluster_id.is_some_and(|id| id != CLUSTER_ID);
            let mut response = versions(max_version);
            response.finalized_features_epoch = 1;
            response.finalized_features.push(FinalizedFeatureKey {
                name: "transaction.version".to_owned(),
                max_version_level: level,
                min_version_level: level,
                ..FinalizedFeatureKey::default()
            });
            if is_other_cluster || ![-1, node].contains(&request.node_id) {
                response.error_code = ErrorCode::RebootstrapRequired.code();
            }
            respond::<ApiVersionsRequest>(&start, &response)
        }
        ApiKey::Metadata => respond::<MetadataRequest>(&start, &metadata(simulated, node)),
        ApiKey::InitProducerId => {
            let request = decode::<InitProducerIdRequest>(&start, &mut reader);
            let response = match &request.transactional_id {
                Some(_) => transaction::init_producer_id(simulated, node, &request),
                None => init_producer_id(simulated),
            };
            respond::<InitProducerIdRequest>(&start, &response)
        }
        ApiKey::Produce => {
            let request = decode::<ProduceRequest>(&start, &mut reader);
            respond::<ProduceRequest>(&start, &produce(simulated, node, &request)?)
        }
        ApiKey::Fetch => {
            let request = decode::<FetchRequest>(&start, &mut reader);
            let wait = Duration::from_millis(request.max_wait_ms.max(0) as u64);
            let (response, is_empty) = fetch::fetch(simulated, node, version, request);
            if is_empty {
                advance_time(wait).await;
            }
            respond::<FetchRequest>(&start, &response)
        }
        ApiKey::ListOffsets => {
            let request = decode::<ListOffsetsRequest>(&start, &mut reader);
            respond::<ListOffsetsRequest>(&start, &fetch::list_offsets(simulated, node, &request))
        }
        ApiKey::ShareFetch => {
            let request = decode::<ShareFetchRequest>(&start, &mut reader);
            respond::<ShareFetchRequest>(
                &start,
                &share_group::fetch(simulated, node, request).await,
            )
        }
        ApiKey::ShareAcknowledge => {
            let request = decode::<ShareAcknowledgeRequest>(&start, &mut reader);
            let response = share_group::acknowledge(simulated, node, request);
            respond::<ShareAcknowledgeRequest>(&start, &response)
        }
        _ => handle_coordinator_request(simulated, node, &start, &mut reader).await,
    }
}

async fn handle_coordinator_request(
    simulated: &SimulatedCluster,
    node: i32,
    start: &RequestStart,
    reader: &mut Reader<'_>,
) -> Option<Bytes> {
    match start.api_key {
        ApiKey::FindCoordinator => {
            let request = decode::<FindCoordinatorRequest>(start, reader);
            respond::<FindCoordinatorRequest>(
                start,
                &coordinator::find_coordinator(simulated, &request),
            )
        }
        ApiKey::AddPartitionsToTxn => {
            let request = decode::<AddPartitionsToTxnRequest>(start, reader);
            let response = transaction::add_partitions(simulated, node, &request);
            respond::<AddPartitionsToTxnRequest>(start, &response)
        }
        ApiKey::EndTxn => {
            let request = decode::<EndTxnRequest>(start, reader);
            respond::<EndTxnRequest>(start, &transaction::end(simulated, node, &request))
        }
        ApiKey::JoinGroup => {
            let request = decode::<JoinGroupRequest>(start, reader);
            respond::<JoinGroupRequest>(start, &coordinator::join(simulated, node, request).await)
        }
        ApiKey::SyncGroup => {
            let request = decode::<SyncGroupRequest>(start, reader);
            respond::<SyncGroupRequest>(start, &coordinator::sync(simulated, node, request).await)
        }
        ApiKey::Heartbeat => {
            let request = decode::<HeartbeatRequest>(start, reader);
            respond::<HeartbeatRequest>(start, &coordinator::heartbeat(simulated, node, &request))
        }
        ApiKey::LeaveGroup => {
            let request = decode::<LeaveGroupRequest>(start, reader);
            respond::<LeaveGroupRequest>(start, &coordinator::leave(simulated, &request))
        }
        ApiKey::ConsumerGroupHeartbeat => {
            let request = decode::<ConsumerGroupHeartbeatRequest>(start, reader);
            let response = coordinator::consumer_heartbeat(simulated, node, request);
            respond::<ConsumerGroupHeartbeatRequest>(start, &response)
        }
        ApiKey::ShareGroupHeartbeat => {
            let request = decode::<ShareGroupHeartbeatRequest>(start, reader);
            let response = share_group::heartbeat(simulated, node, request);
            respond::<ShareGroupHeartbeatRequest>(start, &response)
        }
        ApiKey::OffsetCommit => {
            let request = decode::<OffsetCommitRequest>(start, reader);
            respond::<OffsetCommitRequest>(start, &coordinator::commit(simulated, node, &request))
        }
        ApiKey::OffsetFetch => {
            let request = decode::<OffsetFetchRequest>(start, reader);
            respond::<OffsetFetchRequest>(start, &coordinator::committed(simulated, node, &request))
        }
        other => panic!("{other:?} is not simulated"),
    }
}

fn decode<R: Request>(start: &RequestStart, reader: &mut Reader<'_>) -> R {
    R::decode(reader, start.header.request_api_version).expect("the client sends valid requests")
}

fn respond<R: Request>(start: &RequestStart, response: &R::Response) -> Option<Bytes> {
    let version = start.header.request_api_version;
    let id = start.header.correlation_id;
    let mut header = Writer::contiguous(64);
    encode_response_header(&mut header, R::API_KEY, version, id).expect("a small header");
    let header = header.into_bytes();
    let body = response.encode_to_bytes(version).expect("the response is valid in this version");
    let mut bytes = BytesMut::new();
    bytes.put_i32(i32::try_from(header.len() + body.len()).expect("within the size limit"));
    bytes.put(header);
    bytes.put(body);
    Some(bytes.freeze())
}

/// `version_limit` caps the versions of Produce, Fetch and OffsetCommit, so that some seeds use topic
/// names and others topic IDs.
fn versions(version_limit: i16) -> ApiVersionsResponse {
    let supported = [
        (ApiKey::Produce, version_limit),
        (ApiKey::Fetch, version_limit),
        (ApiKey::ListOffsets, 8),
        (ApiKey::Metadata, 12),
        (ApiKey::ApiVersions, 5),
        (ApiKey::InitProducerId, 4),
        (ApiKey::AddPartitionsToTxn, 5),
        (ApiKey::EndTxn, 5),
        (ApiKey::FindCoordinator, 4),
        (ApiKey::JoinGroup, 9),
        (ApiKey::SyncGroup, 5),
        (ApiKey::Heartbeat, 4),
        (ApiKey::LeaveGroup, 5),
        (ApiKey::OffsetCommit, version_limit.min(10)),
        (ApiKey::OffsetFetch, 9),
        (ApiKey::ConsumerGroupHeartbeat, 1),
        (ApiKey::ShareGroupHeartbeat, 1),
        (ApiKey::ShareFetch, 2),
        (ApiKey::ShareAcknowledge, 2),
    ];
    let api_keys = supported.map(|(api, max_version)| ApiVersion {
        api_key: api.number(),
        min_version: if api == ApiKey::OffsetFetch { 8 } else { *api.versions().start() },
        max_version,
        ..ApiVersion::default()
    });
    ApiVersionsResponse { api_keys: api_keys.to_vec(), ..ApiVersionsResponse::default() }
}

fn metadata(simulated: &SimulatedCluster, node: i32) -> MetadataResponse {
    let state = simulated.state.lock();
    if state.has_no_metadata {
        return MetadataResponse::default();
    }
    let broker = |id: &i32| MetadataResponseBroker {
        rack: Some(format!("rack-{id}")),
        node_id: *id,
        host: format!("n{id}"),
        port: 9092,
        ..MetadataResponseBroker::default()
    };
    let partitions = (0..).zip(&state.partitions).map(|(index, partition)| {
        let (leader, leader_epoch) = partition.leader_seen_by(node);
        let leader = leader.unwrap_or(-1);
        MetadataResponsePartition {
            error_code: match leader {
                -1 => ErrorCode::LeaderNotAvailable.code(),
                _ => 0,
            },
            partition_index: index,
            leader_id: leader,
            leader_epoch,
            ..MetadataResponsePartition::default()
        }
    });
    let mut topic = MetadataResponseTopic {
        name: Some(TOPIC.to_owned()),
        topic_id: state.topic_id,
        partitions: partitions.collect(),
        ..MetadataResponseTopic::default()
    };
    if state.stale_brokers.contains(&node) {
        topic.error_code = ErrorCode::UnknownTopicOrPartition.code();
        topic.partitions.clear();
    }
    let is_listed = |id: &&i32| {
        !state.nodes[*id].is_fenced() && (**id == node || state.unlisted_node != Some(**id))
    };
    MetadataResponse {
        brokers: state.nodes.keys().filter(is_listed).map(broker).collect(),
        controller_id: 1,
        cluster_id: Some(CLUSTER_ID.to_owned()),
        topics: vec![topic],
        ..MetadataResponse::default()
    }
}

fn init_producer_id(simulated: &SimulatedCluster) -> InitProducerIdResponse {
    let mut state = simulated.state.lock();
    if simulated.rng.chance_per_mille(state.faults.retriable_error) {
        let error_code = ErrorCode::CoordinatorLoadInProgress.code();
        return InitProducerIdResponse { error_code, ..InitProducerIdResponse::default() };
    }
    state.next_producer_id += 1;
    let producer_id = state.next_producer_id;
    // With some seeds, the epoch starts close to overflowing.
    let producer_epoch = if simulated.rng.chance_per_mille(200) { i16::MAX - 2 } else { 0 };
    InitProducerIdResponse { producer_id, producer_epoch, ..InitProducerIdResponse::default() }
}

fn produce(
    simulated: &SimulatedCluster,
    node: i32,
    request: &ProduceRequest,
) -> Option<ProduceResponse> {
    let mut state = simulated.state.lock();
    let throttles = simulated.rng.chance_per_mille(state.faults.throttle);
    let mut responses = Vec::new();
    for topic in &request.topic_data {
        let mut partition_responses = Vec::new();
        for data in &topic.partition_data {
            let records = data.records.as_ref().and_then(|records| records.bytes());
            let bytes = records.expect("a producer sends records");
            let batch = BatchView::first(bytes).expect("the client sends valid batches");
            batch.check_crc().expect("the client sends a valid checksum");
            let (code, base_offset) = write(simulated, &mut state, node, data.index, &batch);
            partition_responses.push(PartitionProduceResponse {
                index: data.index,
                error_code: code.code(),
                base_offset,
                ..PartitionProduceResponse::default()
            });
        }
        responses.push(TopicProduceResponse {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partition_responses,
            ..TopicProduceResponse::default()
        });
    }
    let throttle_time =
        if throttles { simulated.rng.millis(1, 300) } else { state.produce_throttle };
    (request.acks != 0).then(|| ProduceResponse {
        responses,
        throttle_time_ms: throttle_time.as_millis() as i32,
        ..ProduceResponse::default()
    })
}

fn write(
    simulated: &SimulatedCluster,
    state: &mut ClusterState,
    node: i32,
    index: i32,
    batch: &BatchView<'_>,
) -> (ErrorCode, i64) {
    let rng = &simulated.rng;
    let faults = state.faults;
    // A single-record batch can't be split, so it is accepted.
    let is_too_large = batch.bytes().len() > state.batch_bytes_max && batch.count > 1;
    let partition = &mut state.partitions[index as usize];
    // The parts of an oversized batch reuse its sequence numbers, and a broker that resumes can
    // receive the batch after its parts.
    if !is_too_large && let Some(violation) = partition.check_sequences(batch) {
        state.violations.push(format!("partition {index}: {violation}"));
    }
    if partition.leader != Some(node) {
        return (ErrorCode::NotLeaderOrFollower, -1);
    }
    if rng.chance_per_mille(faults.retriable_error) {
        return (rng.pick(&RETRIABLE), -1);
    }
    if is_too_large {
        return (ErrorCode::MessageTooLarge, -1);
    }
    if rng.chance_per_mille(faults.fatal_error) {
        return (ErrorCode::InvalidRecord, -1);
    }
    if rng.chance_per_mille(faults.sequence_error) {
        return (rng.pick(&SEQUENCE_ERRORS), -1);
    }
    if batch.is_transactional()
        && let Err(code) = state.transaction.admit(index, batch)
    {
        return (code, -1);
    }
    let before = partition.log.len();
    let appended = partition.append(batch);
    if batch.is_transactional() && partition.log.len() > before {
        state.transaction.record_write(&partition.log[before].values);
    }
    match appended {
        Ok(_) if rng.chance_per_mille(faults.lost_acknowledgement) => {
            let after = [ErrorCode::NotEnoughReplicasAfterAppend, ErrorCode::RequestTimedOut];
            (rng.pick(&after), -1)
        }
        Ok(offset) => (ErrorCode::None, offset),
        Err(code) => (code, -1),
    }
}
