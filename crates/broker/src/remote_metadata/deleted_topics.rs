//! Deletes the remote segments of deleted topics. The leader of each `__remote_log_metadata`
//! partition deletes the segments listed in that partition, so no replica has to outlive its topic.
//!
//! A topic that is missing from this broker's metadata might just be new. Nothing is deleted until
//! the active controller confirms that the topic ID is unknown. A deposed controller could respond
//! from stale metadata, so the broker first makes the controller commit a record to prove that it
//! is still active.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use ottla_metadata::config::broker::REMOTE_LOG_MANAGER_TASK_INTERVAL_MS;
use ottla_supervision::JobKind;
use ottla_tiered::{Deleter, Error, METADATA_TOPIC, PartitionId, RemoteStorage};
use ottla_wire::messages::alter_partition_request::{PartitionData, TopicData};
use ottla_wire::messages::{AlterPartitionRequest, RequestBody, ResponseBody};
use ottla_wire::{ErrorCode, Uuid};

use super::follow::{current_topic, partition_count};
use crate::api::transactions::allocate_producer_ids;
use crate::broker::Broker;
use crate::forward::Requester;

/// An AlterPartition version that identifies topics by ID.
const ALTER_PARTITION_VERSION: i16 = 3;

const DELETED_TOPICS: JobKind = JobKind {
    name: "remote-delete-topic",
    summary: "Remote segments of deleted topics cannot be deleted",
    hint: "Their records stay in object storage. Check the bucket and the broker's permission to delete objects.",
    // Longer than the default retry interval, so that a single failure is not listed.
    grace: Duration::from_secs(40),
};

/// Runs the deletion loop until the future is dropped.
pub(super) async fn run(broker: Arc<Broker>, storage: Arc<RemoteStorage>) {
    let interval =
        broker.values().duration(REMOTE_LOG_MANAGER_TASK_INTERVAL_MS).unwrap_or_default();
    let mut deleters: BTreeMap<PartitionId, Deleter> = BTreeMap::new();
    let mut has_warned = false;
    let job = broker.replicas.jobs().job(&DELETED_TOPICS);
    loop {
        tokio::time::sleep(interval).await;
        let unknown = partitions_of_unknown_topics(&broker, &storage);
        deleters.retain(|partition, _| unknown.contains(partition));
        let new: Vec<PartitionId> =
            unknown.into_iter().filter(|partition| !deleters.contains_key(partition)).collect();
        let topic_ids: BTreeSet<Uuid> = new.iter().map(|partition| partition.topic_id).collect();
        let deleted = confirm_deleted(&broker, topic_ids).await.unwrap_or_else(|code| {
            tracing::debug!(code = code.name(), "cannot ask the controller for deleted topics");
            BTreeSet::new()
        });
        for partition in new.into_iter().filter(|partition| deleted.contains(&partition.topic_id)) {
            deleters.insert(
                partition.clone(),
                Deleter::for_deleted_topic(Arc::clone(&storage), partition),
            );
        }
        let mut failures = Vec::new();
        for (partition, deleter) in &mut deleters {
            match deleter.delete_all().await {
                Ok(()) | Err(Error::Cancelled) => {}
                Err(error) => failures.push((partition, error)),
            }
        }
        if let Some((partition, error)) = failures.last().filter(|_| !has_warned) {
            tracing::warn!(%partition, %error, "cannot delete remote segments of a deleted topic yet");
        }
        has_warned = !failures.is_empty();
        job.finish_round(failures);
    }
}

/// Returns the partitions that this broker is responsible for and whose topics are not in its
/// metadata.
fn partitions_of_unknown_topics(broker: &Broker, storage: &RemoteStorage) -> BTreeSet<PartitionId> {
    let Some(count) = current_topic(broker).map(|topic| partition_count(&topic)) else {
        return BTreeSet::new();
    };
    let image = broker.image();
    let catalog = storage.catalog();
    let is_led_here = |partition: &PartitionId| {
        let listing = broker.replicas.get(METADATA_TOPIC, partition.metadata_partition(count));
        listing.is_some_and(|listing| listing.is_leader())
    };
    let unknown = catalog
        .partitions()
        .into_iter()
        .filter(|partition| image.topics.by_id(partition.topic_id).is_none());
    unknown.filter(|partition| catalog.is_loaded(partition) && is_led_here(partition)).collect()
}

/// Returns the topics that are confirmed to be deleted. Every topic must have existed before this
/// call.
async fn confirm_deleted(
    broker: &Broker,
    topic_ids: BTreeSet<Uuid>,
) -> Result<BTreeSet<Uuid>, ErrorCode> {
    if topic_ids.is_empty() {
        return Ok(topic_ids);
    }
    // A controller that does not know it was deposed would respond from stale metadata, but it
    // cannot commit a record. Allocating producer IDs commits a record and has no other side
    // effects.
    allocate_producer_ids(broker).await?;
    // Partition -1 never exists, so nothing changes. The error code reveals whether the topic is
    // known.
    let partitions = vec![PartitionData { partition_index: -1, ..Default::default() }];
    let topic =
        |topic_id| TopicData { topic_id, partitions: partitions.clone(), ..Default::default() };
    let request = AlterPartitionRequest {
        broker_id: broker.node_id.0,
        broker_epoch: broker.image().broker(broker.node_id).map_or(-1, |own| own.epoch.0),
        topics: topic_ids.into_iter().map(topic).collect(),
        ..Default::default()
    };
    let request = RequestBody::AlterPartition(Box::new(request));
    let response =
        broker.controller.send(request, ALTER_PARTITION_VERSION, Requester::BROKER).await?;
    let ResponseBody::AlterPartition(response) = response else {
        return Err(ErrorCode::UnknownServerError);
    };
    let unknown = ErrorCode::UnknownTopicId.code();
    let topics = response.topics.into_iter();
    let deleted = topics
        .filter(|topic| topic.partitions.iter().any(|partition| partition.error_code == unknown));
    Ok(deleted.map(|topic| topic.topic_id).collect())
}
