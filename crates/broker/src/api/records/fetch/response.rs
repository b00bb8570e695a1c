//! Builds the per-partition results and assembles the fetch response.

use std::sync::Arc;

use bytes::Bytes;
use ottla_ids::NodeId;
use ottla_log::FileSlice;
use ottla_replicas::fetch_session::{
    IdleRead, PartitionKey, ReportedState, SessionResponse, TopicKey,
};
use ottla_replicas::{Counters, FetchResult, Partition, Tier, Version};
use ottla_wire::messages::fetch_response::{
    AbortedTransaction, EpochEndOffset, FetchableTopicResponse, LeaderIdAndEpoch, NodeEndpoint,
    PartitionData,
};
use ottla_wire::messages::{FetchRequest, FetchResponse};
use ottla_wire::{ErrorCode, Records, Uuid};

use super::params::FetchParams;
use super::read::{FoundRecords, PartitionRead};
use crate::api::records::leaders::LeaderHints;
use crate::broker::Broker;
use crate::request::RequestContext;

/// A response and the file slices that its record slots refer to.
#[derive(Debug, Default)]
pub(crate) struct FetchOutput {
    pub response: FetchResponse,
    pub slices: Vec<FileSlice>,
}

/// The result for one partition.
pub(super) struct PartitionResponse {
    pub topic: Option<Arc<str>>,
    pub data: PartitionData,
    pub slice: Option<FileSlice>,
    pub partition: Option<Arc<Partition>>,
    pub progress: ReadProgress,
}

/// The effect of a read on the partition's place in a fetch session.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ReadProgress {
    /// The next request must read the partition again.
    Active,
    /// The fetcher had every readable record at this version of the partition.
    Idle { version: Version, replica: Option<NodeId> },
    /// The partition's lock is stuck, so the fetch position has not been validated.
    Postponed,
}

impl ReadProgress {
    fn new(partition_read: &PartitionRead, params: &FetchParams) -> Self {
        let Ok(read) = &partition_read.outcome else { return Self::Active };
        let fetch_offset = partition_read.requested.request.fetch_offset;
        let is_at_end = fetch_offset >= read.fetched.readable_end(params.isolation);
        if read.is_postponed() {
            Self::Postponed
        } else if is_at_end && read.tier == Tier::Local && read.fetched.slice.is_some() {
            Self::Idle { version: read.version, replica: params.replica }
        } else {
            Self::Active
        }
    }
}

/// Converts a partition read into its result.
pub(super) fn partition_response(
    partition_read: PartitionRead,
    params: &FetchParams,
) -> (PartitionKey, PartitionResponse) {
    let progress = ReadProgress::new(&partition_read, params);
    let PartitionRead { requested, topic, mut outcome, .. } = partition_read;
    if progress == ReadProgress::Postponed && params.replica.is_some() {
        // A full response must list the partition, but a follower whose log diverges must not adopt
        // the high watermark.
        outcome = Err(ErrorCode::NotLeaderOrFollower);
    }
    let partition_index = requested.key.partition;
    let (data, slice, partition) = match outcome {
        Err(error) => {
            let error = match error {
                // Clients that use these versions do not recognize this error.
                ErrorCode::KafkaStorageError if params.version <= 5 => {
                    ErrorCode::NotLeaderOrFollower
                }
                error => error,
            };
            let data = error_data(partition_index, error);
            (PartitionData { aborted_transactions: None, ..data }, None, None)
        }
        Ok(FoundRecords { partition, fetched, preferred_replica, .. }) => {
            let FetchResult { slice, offsets, aborted_transactions, diverging, .. } = fetched;
            let aborted = aborted_transactions.map(|aborted| {
                let aborted = aborted.into_iter().map(|entry| AbortedTransaction {
                    producer_id: entry.producer_id,
                    first_offset: entry.first_offset,
                    ..AbortedTransaction::default()
                });
                aborted.collect()
            });
            let diverging_epoch = diverging.map(|end| EpochEndOffset {
                epoch: end.leader_epoch.0,
                end_offset: end.end_offset,
                ..EpochEndOffset::default()
            });
            let data = PartitionData {
                partition_index,
                high_watermark: offsets.high_watermark,
                last_stable_offset: offsets.last_stable,
                log_start_offset: offsets.log_start,
                diverging_epoch: diverging_epoch.unwrap_or_default(),
                preferred_read_replica: preferred_replica.unwrap_or(NodeId::NONE).0,
                aborted_transactions: aborted,
                records: Some(Records::Bytes(Bytes::new())),
                ..PartitionData::default()
            };
            (data, slice.filter(|slice| !slice.is_empty()), Some(partition))
        }
    };
    (requested.key, PartitionResponse { topic: Some(topic), data, slice, partition, progress })
}

/// Builds the result for a partition that cannot be read.
pub(super) fn error_data(partition_index: i32, error: ErrorCode) -> PartitionData {
    PartitionData {
        partition_index,
        error_code: error.code(),
        high_watermark: -1,
        records: Some(Records::Bytes(Bytes::new())),
        ..PartitionData::default()
    }
}

impl SessionResponse for PartitionResponse {
    fn reported_state(&self) -> Option<ReportedState> {
        let data = &self.data;
        (self.progress != ReadProgress::Postponed).then(|| ReportedState {
            high_watermark: data.high_watermark,
            log_start_offset: data.log_start_offset,
            has_records: self.slice.is_some(),
            has_error: data.error_code != ErrorCode::None.code(),
            is_urgent: data.diverging_epoch.epoch >= 0 || data.preferred_read_replica >= 0,
        })
    }

    fn idle_read(&self) -> Option<IdleRead<'_>> {
        let ReadProgress::Idle { version, replica } = self.progress else { return None };
        Some(IdleRead { partition: self.partition.as_deref()?, version, replica })
    }
}

/// Assembles the partition results into a response.
pub(super) fn assemble(
    broker: &Broker,
    context: &RequestContext,
    params: &FetchParams,
    session_id: i32,
    results: Vec<(PartitionKey, PartitionResponse)>,
) -> FetchOutput {
    let image = broker.image();
    let mut leaders = LeaderHints::new(&broker.replicas, &image, &context.connection.listener);
    let mut slices: Vec<FileSlice> = Vec::new();
    let mut responses: Vec<FetchableTopicResponse> = Vec::new();
    for (key, mut part) in results {
        if params.version >= 16 && needs_leader_hint(part.data.error_code) {
            let name = part.topic.as_deref().unwrap_or_default();
            let (leader_id, leader_epoch) = leaders.leader(name, key.partition);
            part.data.current_leader = LeaderIdAndEpoch {
                leader_id: leader_id.0,
                leader_epoch: leader_epoch.0,
                ..Default::default()
            };
        }
        if let Some(slice) = part.slice {
            record_bytes_out(part.partition.as_deref(), params, slice.len());
            let index = u32::try_from(slices.len()).expect("a response has fewer than 2^32 parts");
            let len = u32::try_from(slice.len()).expect("bytes_max is an i32");
            part.data.records = Some(Records::Slot { index, len });
            slices.push(slice);
        }
        let (topic, topic_id) = match key.topic {
            TopicKey::Id(id) => (String::new(), id),
            TopicKey::Name(name) => (name.to_string(), Uuid::ZERO),
        };
        // Adjacent partitions share a topic entry. As in Kafka, a topic is repeated if its
        // partitions are not adjacent.
        match responses.last_mut() {
            Some(last) if last.topic_id == topic_id && last.topic == topic => {
                last.partitions.push(part.data);
            }
            _ => responses.push(FetchableTopicResponse {
                topic,
                topic_id,
                partitions: vec![part.data],
                ..FetchableTopicResponse::default()
            }),
        }
    }
    // Followers already know the brokers' endpoints.
    let nodes = if params.replica.is_none() { leaders.into_nodes() } else { Vec::new() };
    let node_endpoints = nodes.into_iter().map(|node| NodeEndpoint {
        node_id: node.id.0,
        host: node.host,
        port: node.port,
        rack: node.rack,
        ..NodeEndpoint::default()
    });
    let response = FetchResponse {
        session_id,
        responses,
        node_endpoints: node_endpoints.collect(),
        ..FetchResponse::default()
    };
    FetchOutput { response, slices }
}

fn needs_leader_hint(error_code: i16) -> bool {
    error_code == ErrorCode::NotLeaderOrFollower.code()
        || error_code == ErrorCode::FencedLeaderEpoch.code()
}

fn record_bytes_out(partition: Option<&Partition>, params: &FetchParams, bytes: usize) {
    let Some(partition) = partition else { return };
    match params.replica {
        Some(replica) => partition.record_bytes_replicated(replica, bytes),
        None => Counters::add(&partition.counters().bytes_out, bytes as u64),
    }
}

/// Builds the response for a request-level error.
pub(super) fn request_error(request: &FetchRequest, version: i16, code: ErrorCode) -> FetchOutput {
    // From version 13 the error is only at the top level. Earlier versions repeat it for each
    // partition.
    let topics = request.topics.iter().filter(|_| version < 13);
    let responses = topics.map(|topic| FetchableTopicResponse {
        topic: topic.topic.clone(),
        partitions: topic
            .partitions
            .iter()
            .map(|partition| error_data(partition.partition, code))
            .collect(),
        ..FetchableTopicResponse::default()
    });
    let response = FetchResponse {
        error_code: code.code(),
        session_id: request.session_id,
        responses: responses.collect(),
        ..FetchResponse::default()
    };
    FetchOutput { response, slices: Vec::new() }
}
