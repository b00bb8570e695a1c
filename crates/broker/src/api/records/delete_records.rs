//! DeleteRecords, versions 0 to 2.
//!
//! Advances the log start offset and waits until every replica has done the same. An offset of −1
//! means the high watermark. The new log start offset is checkpointed before the response is sent,
//! so deleted records do not reappear after a crash.

use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;

use ottla_replicas::{Partition, Registration, Waiter, WakeCondition};
use ottla_security::acl::{Operation, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use ottla_wire::messages::delete_records_response::{
    DeleteRecordsPartitionResult, DeleteRecordsTopicResult,
};
use ottla_wire::messages::{DeleteRecordsRequest, DeleteRecordsResponse};

use crate::activity::Changes;
use crate::broker::Broker;
use crate::request::RequestContext;

/// A partition whose replicas have not all advanced their log start offset yet.
struct IncompleteDeletion {
    response_index: (usize, usize),
    partition: Arc<Partition>,
    requested: i64,
}

/// Deletes records from the start of logs.
pub(crate) async fn delete_records(
    broker: &Broker,
    context: &RequestContext,
    request: DeleteRecordsRequest,
) -> DeleteRecordsResponse {
    let mut response = DeleteRecordsResponse::default();
    let mut pending = Vec::new();
    let mut to_checkpoint = Vec::new();
    for (topic_position, topic) in merge_duplicates(request.topics).into_iter().enumerate() {
        let is_allowed =
            context.is_allowed(broker, Operation::Delete, ResourceType::Topic, &topic.name);
        let mut partitions = Vec::with_capacity(topic.partitions.len());
        for (partition_position, entry) in topic.partitions.into_iter().enumerate() {
            let index = entry.partition_index;
            let mut result = DeleteRecordsPartitionResult {
                partition_index: index,
                low_watermark: -1,
                ..DeleteRecordsPartitionResult::default()
            };
            let deletion = if is_allowed {
                delete(broker, &topic.name, index, entry.offset).await
            } else {
                Err(ErrorCode::TopicAuthorizationFailed)
            };
            match deletion {
                Ok((partition, requested, low_watermark)) => {
                    result.low_watermark = low_watermark;
                    let response_index = (topic_position, partition_position);
                    to_checkpoint.push((response_index, Arc::clone(&partition)));
                    if low_watermark < requested {
                        result.error_code = ErrorCode::RequestTimedOut.code();
                        pending.push(IncompleteDeletion { response_index, partition, requested });
                    }
                }
                Err(code) => result.error_code = code.code(),
            }
            partitions.push(result);
        }
        let name = topic.name;
        response.topics.push(DeleteRecordsTopicResult { name, partitions, ..Default::default() });
    }
    if !pending.is_empty() {
        let timeout = Duration::from_millis(u64::try_from(request.timeout_ms).unwrap_or(0));
        // Partitions that are still incomplete keep their `REQUEST_TIMED_OUT` error.
        let _ = tokio::time::timeout(timeout, wait_for_replicas(pending, &mut response)).await;
    }
    if !to_checkpoint.is_empty() {
        checkpoint(broker, &to_checkpoint, &mut response).await;
    }
    broker.activity.record_changes(context.requester(), Changes::for_deleted_records(&response));
    response
}

/// Checkpoints the log start offsets. If a directory's checkpoint fails, its partitions get an
/// error.
async fn checkpoint(
    broker: &Broker,
    to_checkpoint: &[((usize, usize), Arc<Partition>)],
    response: &mut DeleteRecordsResponse,
) {
    let mut written = BTreeMap::new();
    for ((topic, partition), replica) in to_checkpoint {
        let directory = replica.directory();
        let is_persisted = match written.get(&directory) {
            Some(is_persisted) => *is_persisted,
            None => broker.replicas.checkpoint_log_start_of(replica).await,
        };
        written.insert(directory, is_persisted);
        if !is_persisted {
            let result = &mut response.topics[*topic].partitions[*partition];
            result.low_watermark = -1;
            result.error_code = ErrorCode::KafkaStorageError.code();
        }
    }
}

/// Merges duplicate topics and partitions. The last offset in the request wins.
fn merge_duplicates(topics: Vec<DeleteRecordsTopic>) -> Vec<DeleteRecordsTopic> {
    let mut merged: Vec<DeleteRecordsTopic> = Vec::with_capacity(topics.len());
    let mut indexes: HashMap<String, usize> = HashMap::new();
    for topic in topics {
        let position = *indexes.entry(topic.name.clone()).or_insert(merged.len());
        if position == merged.len() {
            merged.push(DeleteRecordsTopic { name: topic.name, ..Default::default() });
        }
        let mut offsets: BTreeMap<i32, DeleteRecordsPartition> = BTreeMap::new();
        let known = std::mem::take(&mut merged[position].partitions);
        for partition in known.into_iter().chain(topic.partitions) {
            offsets.insert(partition.partition_index, partition);
        }
        merged[position].partitions = offsets.into_values().collect();
    }
    merged
}

async fn delete(
    broker: &Broker,
    topic: &str,
    index: i32,
    offset: i64,
) -> Result<(Arc<Partition>, i64, i64), ErrorCode> {
    let image = broker.image();
    let known = image.topics.by_name(topic).is_some_and(|topic| topic.partition(index).is_some());
    if !known {
        return Err(ErrorCode::UnknownTopicOrPartition);
    }
    if crate::internal_topics::is_internal(topic) {
        return Err(ErrorCode::InvalidTopicException);
    }
    let partition = broker.replicas.find(topic, index, &image)?;
    partition.earlier_appends_synced().await;
    let deletion = partition.write_unless_replaced(move |own| own.delete_records(offset)).await??;
    Ok((partition, deletion.requested, deletion.low_watermark))
}

/// Waits until every replica has advanced its log start offset.
async fn wait_for_replicas(
    mut pending: Vec<IncompleteDeletion>,
    response: &mut DeleteRecordsResponse,
) {
    loop {
        let waiter = Waiter::for_commit();
        let join = |deletion: &IncompleteDeletion| {
            deletion
                .partition
                .waiters()
                .register(&waiter, WakeCondition::Deleted(deletion.requested))
        };
        let _registrations: Vec<Registration> = pending.iter().map(join).collect();
        pending.retain(|deletion| {
            let (topic, partition) = deletion.response_index;
            let result = &mut response.topics[topic].partitions[partition];
            match deletion.partition.low_watermark() {
                Ok(low_watermark) if low_watermark < deletion.requested => true,
                Ok(low_watermark) => {
                    result.low_watermark = low_watermark;
                    result.error_code = ErrorCode::None.code();
                    false
                }
                Err(code) => {
                    result.low_watermark = -1;
                    result.error_code = code.code();
                    false
                }
            }
        });
        if pending.is_empty() {
            return;
        }
        waiter.woken().await;
    }
}
