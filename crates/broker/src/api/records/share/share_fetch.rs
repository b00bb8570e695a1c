//! ShareFetch, versions 1 and 2.
//!
//! Applies acknowledgments and returns records that no other member has acquired, as file slices
//! that the transport sends without copying. Epoch 0 opens the member's share session on this
//! broker, and epoch -1 closes it. Version 2 adds lock renewal and strict record limits.

use std::collections::HashMap;

use ottla_log::FileSlice;
use ottla_wire::messages::share_fetch_response::{
    AcquiredRecords as Range, LeaderIdAndEpoch, NodeEndpoint, PartitionData,
    ShareFetchableTopicResponse,
};
use ottla_wire::messages::{ShareFetchRequest, ShareFetchResponse};
use ottla_wire::{ApiKey, ErrorCode, Records, TopicIdPartition};

use super::acknowledgements::{
    AcknowledgeResult, AcknowledgedRange, PartitionAcknowledgements, acknowledge,
};
use super::caller::member;
use super::reading::{FetchLimits, PartitionRead, read};
use super::topics::TopicCache;
use crate::api::records::leaders::LeaderHints;
use crate::broker::Broker;
use crate::request::RequestContext;
use crate::shares::{FINAL_EPOCH, OpenedSession, SessionRequest};

/// A response and the file slices that its record slots refer to.
#[derive(Debug, Default)]
pub(crate) struct ShareFetchOutput {
    pub response: ShareFetchResponse,
    pub slices: Vec<FileSlice>,
}

impl ShareFetchOutput {
    fn from_error(code: ErrorCode) -> Self {
        let response =
            ShareFetchResponse { error_code: code.code(), ..ShareFetchResponse::default() };
        Self { response, slices: Vec::new() }
    }
}

/// Handles a share fetch, returning when there are records or the maximum wait time has elapsed.
pub(crate) async fn share_fetch(
    broker: &Broker,
    context: &RequestContext,
    request: ShareFetchRequest,
) -> ShareFetchOutput {
    let group_id = request.group_id.as_deref();
    let member_id = request.member_id.as_deref();
    let member = match member(broker, context, group_id, member_id) {
        Ok(member) => member,
        Err(code) => return ShareFetchOutput::from_error(code),
    };
    let limits = [request.max_wait_ms, request.min_bytes, request.max_bytes, request.max_records];
    if request.is_renew_ack && limits != [0; 4] {
        return ShareFetchOutput::from_error(ErrorCode::InvalidRequest);
    }
    let sessions_max = broker.settings().share_sessions_max;
    let open =
        || broker.share_groups.fetch(&member, session_request(context, &request), sessions_max);
    let fetch_limits = FetchLimits::from_request(broker, context, &request);
    let mut opened = open();
    if matches!(opened, Err(ErrorCode::ShareSessionLimitReached)) {
        // Delay the error, because the client would retry immediately. A slot may also free up in
        // the meantime, if the client has closed an earlier connection.
        tokio::time::sleep_until(fetch_limits.deadline).await;
        opened = open();
    }
    let opened = match opened {
        Ok(opened) => opened,
        Err(code) => return ShareFetchOutput::from_error(code),
    };
    let pending = {
        let image = broker.image();
        let mut topics = TopicCache::new(broker, context, &image);
        acknowledge(broker, &mut topics, &member, acknowledgements(&request), request.is_renew_ack)
    };
    let reads = if request.is_renew_ack {
        Vec::new()
    } else {
        read(broker, context, &member, &opened, &fetch_limits).await
    };
    if request.share_session_epoch == FINAL_EPOCH {
        broker.share_groups.close(&member);
    }
    let acknowledged = pending.results().await;
    let mut output = assemble(broker, context, &opened, reads, acknowledged);
    output.response.acquisition_lock_timeout_ms = broker.share_lock_ms(&member.group_id);
    output.response.throttle_time_ms = throttle(broker, context, &output.slices);
    output
}

fn session_request(context: &RequestContext, request: &ShareFetchRequest) -> SessionRequest {
    let added = request.topics.iter().flat_map(|topic| {
        topic
            .partitions
            .iter()
            .map(|partition| TopicIdPartition::new(topic.topic_id, partition.partition_index))
    });
    let forgotten = request.forgotten_topics_data.iter().flat_map(|topic| {
        topic.partitions.iter().map(|partition| TopicIdPartition::new(topic.topic_id, *partition))
    });
    SessionRequest {
        epoch: request.share_session_epoch,
        connection: context.connection.id,
        added: added.collect(),
        forgotten: forgotten.collect(),
        has_acknowledgements: !acknowledgements(request).is_empty(),
    }
}

fn acknowledgements(request: &ShareFetchRequest) -> Vec<PartitionAcknowledgements<'_>> {
    let partitions = request.topics.iter().flat_map(|topic| {
        let partitions = topic.partitions.iter();
        let acknowledged = partitions.filter(|entry| !entry.acknowledgement_batches.is_empty());
        acknowledged.map(|partition| PartitionAcknowledgements {
            id: TopicIdPartition::new(topic.topic_id, partition.partition_index),
            batches: partition
                .acknowledgement_batches
                .iter()
                .map(|batch| AcknowledgedRange {
                    first_offset: batch.first_offset,
                    last_offset: batch.last_offset,
                    types: &batch.acknowledge_types,
                })
                .collect(),
        })
    });
    partitions.collect()
}

/// Assembles the response. A session's first response lists every partition. Later responses list
/// only partitions with records, errors or acknowledgments.
fn assemble(
    broker: &Broker,
    context: &RequestContext,
    opened: &OpenedSession,
    reads: Vec<PartitionRead>,
    acknowledged: Vec<AcknowledgeResult>,
) -> ShareFetchOutput {
    let image = broker.image();
    let mut leaders = LeaderHints::new(&broker.replicas, &image, &context.connection.listener);
    let mut slices = Vec::new();
    let mut parts: Vec<(TopicIdPartition, PartitionData)> = Vec::new();
    for PartitionRead { id, outcome } in reads {
        let mut data = empty(id);
        match outcome {
            Err(code) => data.error_code = code.code(),
            Ok(None) if !opened.is_new => continue,
            Ok(None) => {}
            Ok(Some(found)) => {
                let index =
                    u32::try_from(slices.len()).expect("a response has fewer than 2^32 parts");
                let len = u32::try_from(found.slice.len()).expect("max_bytes is an i32");
                data.records = Some(Records::Slot { index, len });
                slices.push(found.slice);
                let ranges = found.ranges.into_iter().map(|range| Range {
                    first_offset: range.first_offset,
                    last_offset: range.last_offset,
                    delivery_count: range.delivery_count,
                    ..Range::default()
                });
                data.acquired_records = ranges.collect();
            }
        }
        parts.push((id, data));
    }
    let mut indexes: HashMap<TopicIdPartition, usize> =
        parts.iter().enumerate().map(|(index, (id, _))| (*id, index)).collect();
    for AcknowledgeResult { id, code, message } in acknowledged {
        let index = *indexes.entry(id).or_insert_with(|| {
            parts.push((id, empty(id)));
            parts.len() - 1
        });
        let data = &mut parts[index].1;
        data.acknowledge_error_code = code.code();
        data.acknowledge_error_message = message;
    }
    let mut responses: Vec<ShareFetchableTopicResponse> = Vec::new();
    for (id, mut data) in parts {
        let codes = [data.error_code, data.acknowledge_error_code].map(ErrorCode::from_code);
        let leader = codes.into_iter().find_map(|code| leaders.leader_for_error(code, id));
        if let Some((leader_id, leader_epoch)) = leader {
            data.current_leader = LeaderIdAndEpoch {
                leader_id: leader_id.0,
                leader_epoch: leader_epoch.0,
                ..LeaderIdAndEpoch::default()
            };
        }
        match responses.iter_mut().find(|topic| topic.topic_id == id.topic_id) {
            Some(topic) => topic.partitions.push(data),
            None => responses.push(ShareFetchableTopicResponse {
                topic_id: id.topic_id,
                partitions: vec![data],
                ..ShareFetchableTopicResponse::default()
            }),
        }
    }
    let node_endpoints = leaders.into_nodes().into_iter().map(|node| NodeEndpoint {
        node_id: node.id.0,
        host: node.host,
        port: node.port,
        rack: node.rack,
        ..NodeEndpoint::default()
    });
    let response = ShareFetchResponse {
        responses,
        node_endpoints: node_endpoints.collect(),
        ..ShareFetchResponse::default()
    };
    ShareFetchOutput { response, slices }
}

fn empty(id: TopicIdPartition) -> PartitionData {
    PartitionData {
        partition_index: id.partition,
        records: Some(Records::Bytes(bytes::Bytes::new())),
        ..PartitionData::default()
    }
}

/// Records the request against its quotas and returns the throttle time in milliseconds. A
/// throttled response still contains the records, because they are already locked for the member.
fn throttle(broker: &Broker, context: &RequestContext, slices: &[FileSlice]) -> i32 {
    let mut delay = broker.record_request_time(context);
    let quota = &broker.quotas.fetched_bytes;
    if quota.is_set() {
        let bytes: usize = slices.iter().map(FileSlice::len).sum();
        delay = delay.max(quota.record(context, bytes as f64, broker.monotonic_time()));
    }
    broker.throttle(context, ApiKey::ShareFetch, delay)
}
