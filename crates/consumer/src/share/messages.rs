//! Builds ShareFetch and ShareAcknowledge requests and parses their responses. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;
use std::time::Duration;

use ottla_client_core::{ApiError, Error};
use ottla_wire::messages::share_acknowledge_request::{
    self, AcknowledgePartition, AcknowledgeTopic,
};
use ottla_wire::messages::share_fetch_request::{self, FetchPartition, FetchTopic, ForgottenTopic};
use ottla_wire::messages::{
    ShareAcknowledgeRequest, ShareAcknowledgeResponse, ShareFetchRequest, ShareFetchResponse,
};
use ottla_wire::{Message, TopicIdPartition, Uuid};

use super::acknowledgements::AckRange;
use super::acquired::Decoder;
use super::config::{AcquireMode, ShareConsumerConfig};
use super::record::AcknowledgeType;
use super::sessions::{Fetch, Request, Response};

/// The first version of both requests to support renewals and `record_limit`.
const RENEWAL_VERSION: i16 = 2;

/// Builds a ShareFetch request and returns it with the versions that can represent it.
pub(super) fn fetch_request(
    config: &ShareConsumerConfig,
    member_id: &str,
    request: &Request,
    fetch: &Fetch,
) -> (ShareFetchRequest, RangeInclusive<i16>) {
    let batch = |ack: &AckRange| share_fetch_request::AcknowledgementBatch {
        first_offset: ack.first_offset,
        last_offset: ack.last_offset,
        acknowledge_types: vec![code(ack)],
        ..Default::default()
    };
    let acknowledged = &request.acknowledged.0;
    let named: BTreeSet<&TopicIdPartition> =
        fetch.added.iter().chain(acknowledged.keys()).collect();
    let topics = by_topic_id(named, |id| FetchPartition {
        partition_index: id.partition,
        acknowledgement_batches: (acknowledged.get(id).into_iter())
            .flat_map(|acks| acks.values().map(batch))
            .collect(),
        ..FetchPartition::default()
    });
    let topic = |(topic_id, partitions)| FetchTopic { topic_id, partitions, ..Default::default() };
    let forgotten =
        |(topic_id, partitions)| ForgottenTopic { topic_id, partitions, ..Default::default() };
    let is_limited = config.acquire_mode == AcquireMode::RecordLimit;
    let records_max = i32::try_from(config.poll_records_max).unwrap_or(i32::MAX);
    let message = ShareFetchRequest {
        group_id: Some(config.group_id.clone()),
        member_id: Some(member_id.to_owned()),
        share_session_epoch: request.epoch,
        max_wait_ms: i32::try_from(fetch.wait_max.as_millis()).unwrap_or(i32::MAX),
        min_bytes: config.fetch_bytes_min,
        max_bytes: config.fetch_bytes_max,
        max_records: records_max,
        batch_size: records_max,
        share_acquire_mode: i8::from(is_limited),
        topics: topics.into_iter().map(topic).collect(),
        forgotten_topics_data: (by_topic_id(&fetch.forgotten, |id| id.partition).into_iter())
            .map(forgotten)
            .collect(),
        ..ShareFetchRequest::default()
    };
    (message, versions::<ShareFetchRequest>(is_limited))
}

/// Builds a ShareAcknowledge request and returns it with the versions that can represent it.
pub(super) fn acknowledge_request(
    config: &ShareConsumerConfig,
    member_id: &str,
    request: &Request,
) -> (ShareAcknowledgeRequest, RangeInclusive<i16>) {
    let batch = |ack: &AckRange| share_acknowledge_request::AcknowledgementBatch {
        first_offset: ack.first_offset,
        last_offset: ack.last_offset,
        acknowledge_types: vec![code(ack)],
        ..Default::default()
    };
    let acknowledged = &request.acknowledged.0;
    let topics = by_topic_id(acknowledged.keys(), |id| AcknowledgePartition {
        partition_index: id.partition,
        acknowledgement_batches: acknowledged[id].values().map(batch).collect(),
        ..AcknowledgePartition::default()
    });
    let topic =
        |(topic_id, partitions)| AcknowledgeTopic { topic_id, partitions, ..Default::default() };
    let is_renew_ack = request.acknowledged.has_renewals();
    let message = ShareAcknowledgeRequest {
        group_id: Some(config.group_id.clone()),
        member_id: Some(member_id.to_owned()),
        share_session_epoch: request.epoch,
        is_renew_ack,
        topics: topics.into_iter().map(topic).collect(),
        ..ShareAcknowledgeRequest::default()
    };
    (message, versions::<ShareAcknowledgeRequest>(is_renew_ack))
}

/// Parses the response to `fetch` without decoding its batches.
pub(super) fn fetch_response(
    message: ShareFetchResponse,
    fetch: &Fetch,
    check_crcs: bool,
) -> Result<Response, Error> {
    ApiError::check(message.error_code, message.error_message)?;
    let lock_timeout = lock_timeout(message.acquisition_lock_timeout_ms);
    let mut response = Response { lock_timeout, ..Response::default() };
    for topic in message.responses {
        for data in topic.partitions {
            let id = TopicIdPartition::new(topic.topic_id, data.partition_index);
            let Some(partition) = fetch.partitions.get(&id) else { continue };
            let result =
                ApiError::check(data.acknowledge_error_code, data.acknowledge_error_message);
            response.acknowledged.insert(id, result);
            let decoder = ApiError::check(data.error_code, data.error_message).map(|()| {
                let bytes = data.records.and_then(|records| records.bytes().cloned());
                Decoder::new(
                    partition.clone(),
                    bytes.unwrap_or_default(),
                    data.acquired_records,
                    check_crcs,
                )
            });
            response.fetched.push((id, partition.clone(), decoder));
        }
    }
    Ok(response)
}

/// Parses a ShareAcknowledge response.
pub(super) fn acknowledge_response(message: ShareAcknowledgeResponse) -> Result<Response, Error> {
    ApiError::check(message.error_code, message.error_message)?;
    let lock_timeout = lock_timeout(message.acquisition_lock_timeout_ms);
    let mut response = Response { lock_timeout, ..Response::default() };
    for topic in message.responses {
        for data in topic.partitions {
            let result = ApiError::check(data.error_code, data.error_message);
            let id = TopicIdPartition::new(topic.topic_id, data.partition_index);
            response.acknowledged.insert(id, result);
        }
    }
    Ok(response)
}

fn code(ack: &AckRange) -> i8 {
    match ack.kind {
        None => 0,
        Some(AcknowledgeType::Accept) => 1,
        Some(AcknowledgeType::Release) => 2,
        Some(AcknowledgeType::Reject) => 3,
        Some(AcknowledgeType::Renew) => 4,
    }
}

fn by_topic_id<'a, T>(
    ids: impl IntoIterator<Item = &'a TopicIdPartition>,
    entry: impl Fn(&TopicIdPartition) -> T,
) -> BTreeMap<Uuid, Vec<T>> {
    let mut topics: BTreeMap<Uuid, Vec<T>> = BTreeMap::new();
    for id in ids {
        topics.entry(id.topic_id).or_default().push(entry(id));
    }
    topics
}

fn versions<M: Message>(needs_renewal_version: bool) -> RangeInclusive<i16> {
    if needs_renewal_version { RENEWAL_VERSION..=*M::VERSIONS.end() } else { M::VERSIONS }
}

/// Returns the lock timeout, or `None` if the response omits it.
fn lock_timeout(timeout_ms: i32) -> Option<Duration> {
    u64::try_from(timeout_ms).ok().filter(|ms| *ms > 0).map(Duration::from_millis)
}
