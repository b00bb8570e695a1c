//! Produce, versions 3 to 13.
//!
//! A request passes through two stages. It is *appended* once its records are in the log and their
//! order is fixed, and *durable* once as many replicas have them as `acks` requires. A connection
//! can append its next request before the previous request is durable.
//!
//! - v5: log start offset
//! - v7: zstd
//! - v8: record errors
//! - v10: current leader
//! - v13: topic IDs

use std::collections::HashMap;
use std::collections::hash_map::Entry::{Occupied, Vacant};
use std::sync::Arc;
use std::time::Duration;

use ottla_log::{AppendOrigin, AppendRejection};
use ottla_replicas::{AppendOptions, Counters, Partition, PartitionAppendError, Predecessor};
use ottla_security::acl::{Operation, ResourceType};
use ottla_wire::messages::produce_response::{PartitionProduceResponse, TopicProduceResponse};
use ottla_wire::messages::{ProduceRequest, ProduceResponse};
use ottla_wire::records::CompressionType;
use ottla_wire::{ErrorCode, TopicIdPartition, Uuid};
use tokio::time::{Instant, timeout_at};

use super::incoming_batch::{IncomingBatch, IncomingTopic, parse_topics};
use super::produce_appended::{PendingProduce, ResponseIndex, error_result, is_expected};
use super::produce_batch::first_header;
use super::produce_order::hold_back;
use super::produce_schemas::SchemaCheck;
use super::produce_verify::{verification_failure, verify_batches};
use crate::broker::Broker;
use crate::request::RequestContext;

/// The client ID used by Kafka's own tools, which may write to internal topics.
const ADMIN_CLIENT_ID: &str = "__admin_client";

/// Appends a request's records. Records from consecutive calls are appended in call order.
pub(crate) async fn produce(
    broker: &Broker,
    context: &RequestContext,
    request: ProduceRequest,
) -> PendingProduce {
    let ProduceRequest { transactional_id, acks, timeout_ms, topic_data, .. } = request;
    let appended = PendingProduce::new(acks, context.version, timeout_ms);
    let mut topics = parse_topics(broker, context, topic_data);
    let mut checked = check_request(&topics, || {
        let operation = Operation::Write;
        let resource = ResourceType::TransactionalId;
        let id = transactional_id.as_ref();
        id.is_some_and(|id| context.is_allowed(broker, operation, resource, id))
    });
    if checked.is_ok() && withheld_partitions(&topics).next().is_some() {
        Box::pin(wait_for_failovers(&topics, timeout_ms)).await;
    }
    if let (Ok(()), Some(id)) = (&checked, &transactional_id) {
        checked = verify_batches(broker, context.version, id, &mut topics).await;
    }
    if let Err(error) = checked {
        return appended.with_response(error_response(context, &topics, &error));
    }
    let schemas = SchemaCheck::new(broker, context, timeout_ms);
    append_all(broker, context, acks, topics, schemas, appended).await
}

/// Runs the request-level checks that Kafka performs before it looks at individual partitions.
/// `may_use_id` returns whether the client is authorized to write with the request's transactional
/// ID.
fn check_request(
    topics: &[IncomingTopic],
    may_use_id: impl Fn() -> bool,
) -> Result<(), AppendRejection> {
    let error = |code, message| AppendRejection { code, message, record_errors: Vec::new() };
    let mut has_null = false;
    for batch in topics.iter().flat_map(|topic| &topic.batches) {
        has_null |= batch.bytes.is_none() && batch.is_known();
        match &batch.header {
            Err(message) => {
                return Err(error(ErrorCode::CorruptMessage, message.clone()));
            }
            Ok(Some(header)) if header.is_transactional => {
                if !may_use_id() {
                    let code = ErrorCode::TransactionalIdAuthorizationFailed;
                    return Err(error(code, String::new()));
                }
                break;
            }
            Ok(_) => {}
        }
    }
    // Apache Kafka fails the whole request if a records field is null.
    if has_null { Err(error(ErrorCode::UnknownServerError, String::new())) } else { Ok(()) }
}

/// Returns the request's partitions that the leader is not serving yet.
fn withheld_partitions(topics: &[IncomingTopic]) -> impl Iterator<Item = &Arc<Partition>> {
    let batches = topics.iter().flat_map(|topic| &topic.batches);
    batches
        .filter_map(|batch| batch.partition.as_ref().ok())
        .filter(|entry| entry.is_serving_blocked())
}

/// Waits briefly for partitions that are being recovered from object storage. Otherwise a new
/// diskless topic would reject its first records, and a producer without idempotence would reorder
/// them.
async fn wait_for_failovers(topics: &[IncomingTopic], timeout_ms: i32) {
    let started_at = Instant::now();
    let timeout = Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0));
    let partitions: Vec<_> = withheld_partitions(topics)
        .map(|entry| (entry, entry.remaining_failover_wait().min(timeout)))
        .collect();
    for (partition, wait_limit) in partitions {
        let _ = timeout_at(started_at + wait_limit, partition.serving_unblocked()).await;
    }
}

/// Builds a response with the same error for every partition.
fn error_response(
    context: &RequestContext,
    topics: &[IncomingTopic],
    error: &AppendRejection,
) -> ProduceResponse {
    let message = (!error.message.is_empty()).then_some(&error.message);
    let partition = |batch: &IncomingBatch| PartitionProduceResponse {
        error_message: message.cloned(),
        ..reject(context, batch, error.code)
    };
    let topics = topics.iter().map(|topic| TopicProduceResponse {
        name: topic.name.clone(),
        topic_id: topic.topic_id,
        partition_responses: topic.batches.iter().map(partition).collect(),
        ..TopicProduceResponse::default()
    });
    ProduceResponse { responses: topics.collect(), ..ProduceResponse::default() }
}

/// Returns the result for a batch that is rejected before it reaches its partition.
fn reject(
    context: &RequestContext,
    batch: &IncomingBatch,
    code: ErrorCode,
) -> PartitionProduceResponse {
    if let Some(position) = batch.position {
        context.connection.unacknowledged.record(position, code);
    }
    error_result(batch.index, code)
}

async fn append_all(
    broker: &Broker,
    context: &RequestContext,
    acks: i16,
    topics: Vec<IncomingTopic>,
    mut schemas: SchemaCheck<'_>,
    appended: PendingProduce,
) -> PendingProduce {
    let (response, entries) = split_valid(context, topics);
    let mut appended = appended.with_response(response);
    let internal_allowed = context.client_id() == ADMIN_CLIENT_ID;
    let mut now_ms = broker.clock.now_ms();
    for ValidBatch { response_index, topic, batch } in entries {
        let tracked = batch.position.map(|position| (&context.connection.unacknowledged, position));
        let admitted = match batch.verification {
            _ if !(-1..=1).contains(&acks) => {
                Err(PartitionAppendError::from_code(ErrorCode::InvalidRequiredAcks))
            }
            Err(code) => Err(verification_failure(context.version, code)),
            Ok(verification) => {
                writable_partition(broker, &topic, batch.partition, internal_allowed)
                    .map(|partition| (partition, verification))
                    .map_err(PartitionAppendError::from_code)
            }
        };
        let (partition, verification) = match admitted {
            Ok(admitted) => admitted,
            Err(failure) => {
                appended.record_append(response_index, Err(failure), tracked);
                continue;
            }
        };
        if partition.delays_appends() {
            Box::pin(partition.ready_for_append()).await;
            now_ms = broker.clock.now_ms();
        }
        let append = AppendOptions {
            origin: AppendOrigin::Client,
            required_acks: acks,
            now_ms,
            transaction_version: 0,
            verification,
            predecessor: tracked
                .map_or(Predecessor::Settled, |(batches, position)| batches.predecessor(position)),
        };
        let records = batch.bytes.unwrap_or_default();
        let len = records.len();
        let outcome = match schemas.validated_topic(&topic) {
            None => partition.append(records, append),
            Some(topic) => {
                let outcome = Box::pin(schemas.append(&topic, &partition, records, append)).await;
                // The batch may have waited for the schema registry.
                now_ms = broker.clock.now_ms();
                outcome
            }
        };
        let outcome = outcome.map_err(|failure| hold_back(failure, append.predecessor));
        if let Err(failure) = &outcome {
            count_failure(partition.counters(), failure, len);
        }
        let outcome = outcome.map(|info| (partition, info));
        appended.record_append(response_index, outcome, tracked);
    }
    appended
}

/// A batch that can be appended.
struct ValidBatch {
    response_index: ResponseIndex,
    topic: Arc<str>,
    batch: IncomingBatch,
}

/// Prepares the response, with errors for invalid batches, and lists the batches to append. If a
/// partition is listed twice, only its last records are appended and it gets one result.
fn split_valid(
    context: &RequestContext,
    topics: Vec<IncomingTopic>,
) -> (ProduceResponse, Vec<ValidBatch>) {
    let mut response = ProduceResponse::default();
    let mut entries: Vec<ValidBatch> = Vec::new();
    let is_single_batch = matches!(&topics[..], [topic] if topic.batches.len() == 1);
    let mut seen: HashMap<TopicIdPartition, usize, foldhash::fast::RandomState> =
        HashMap::default();
    for IncomingTopic { name, topic_id, metadata: known, batches } in merge_duplicates(topics) {
        let mut results = Vec::with_capacity(batches.len());
        for batch in batches {
            let index = batch.index;
            let known = match &known {
                Ok(known) => known,
                Err(code) => {
                    results.push(reject(context, &batch, *code));
                    continue;
                }
            };
            if let Err(code) = check_batch(context.version, &batch) {
                results.push(reject(context, &batch, code));
                continue;
            }
            let next = entries.len();
            let entry = if is_single_batch {
                next
            } else {
                *seen.entry(TopicIdPartition::new(known.id, index)).or_insert(next)
            };
            if let Some(earlier) = entries.get_mut(entry) {
                earlier.batch = batch;
                continue;
            }
            let response_index =
                ResponseIndex { topic: response.responses.len(), partition: results.len() };
            entries.push(ValidBatch { response_index, topic: Arc::clone(&known.name), batch });
            results.push(error_result(index, ErrorCode::None));
        }
        response.responses.push(TopicProduceResponse {
            name,
            topic_id,
            partition_responses: results,
            ..TopicProduceResponse::default()
        });
    }
    (response, entries)
}

/// Merges duplicate topic entries.
fn merge_duplicates(topics: Vec<IncomingTopic>) -> Vec<IncomingTopic> {
    if topics.len() < 2 {
        return topics;
    }
    let mut merged: Vec<IncomingTopic> = Vec::with_capacity(topics.len());
    let mut indexes: HashMap<(Uuid, String), usize, foldhash::fast::RandomState> =
        HashMap::default();
    for topic in topics {
        match indexes.entry((topic.topic_id, topic.name.clone())) {
            Occupied(earlier) => merged[*earlier.get()].batches.extend(topic.batches),
            Vacant(slot) => {
                slot.insert(merged.len());
                merged.push(topic);
            }
        }
    }
    merged
}

/// Checks that there is exactly one batch, with magic 2 and a codec that the request version
/// allows.
fn check_batch(version: i16, batch: &IncomingBatch) -> Result<(), ErrorCode> {
    if !batch.is_known() {
        return Err(ErrorCode::UnknownTopicOrPartition);
    }
    let records = batch.bytes.as_ref().ok_or(ErrorCode::UnknownServerError)?;
    let header = batch
        .header
        .as_ref()
        .map_err(|_| ErrorCode::CorruptMessage)?
        .ok_or(ErrorCode::InvalidRecord)?;
    if header.magic != 2 {
        return Err(ErrorCode::InvalidRecord);
    }
    if version < 7 && header.compression == Some(CompressionType::Zstd) {
        return Err(ErrorCode::UnsupportedCompressionType);
    }
    let rest = first_header(&records[header.len..]).map_err(|_| ErrorCode::CorruptMessage)?;
    if rest.is_some() { Err(ErrorCode::InvalidRecord) } else { Ok(()) }
}

/// Counts the request, and returns the partition if the client may append to it.
fn writable_partition(
    broker: &Broker,
    topic: &str,
    partition: Result<Arc<Partition>, ErrorCode>,
    internal_allowed: bool,
) -> Result<Arc<Partition>, ErrorCode> {
    let counters = match &partition {
        Ok(partition) => partition.counters(),
        Err(_) => broker.replicas.unknown_partitions(),
    };
    Counters::add(&counters.produce_requests, 1);
    if crate::internal_topics::is_internal(topic) && !internal_allowed {
        return Err(ErrorCode::InvalidTopicException);
    }
    partition
}

fn count_failure(counters: &Counters, failure: &PartitionAppendError, bytes: usize) {
    match failure.code {
        ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge => {
            Counters::add(&counters.bytes_rejected, bytes as u64);
        }
        ErrorCode::CorruptMessage => Counters::add(&counters.invalid_crc, 1),
        code if is_expected(code) => {}
        code => {
            Counters::add(&counters.failed_produce_requests, 1);
            tracing::debug!(?code, reason = %failure.message, "rejected produced records");
        }
    }
}
