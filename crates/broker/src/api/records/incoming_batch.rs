//! The batches in a produce request. Each batch's header is parsed and its partition is looked up
//! only once, then shared by transaction verification, validation and the append.

use std::sync::Arc;

use bytes::Bytes;
use ottla_log::Verification;
use ottla_metadata::{MetadataImage, TopicImage};
use ottla_replicas::Partition;
use ottla_security::acl::Operation;
use ottla_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_wire::{ErrorCode, Records, Uuid};

use super::produce_batch::{BatchHeader, first_header};
use super::produce_order::{BatchPosition, TopicKey};
use crate::broker::Broker;
use crate::request::RequestContext;

/// First version that identifies topics by ID.
pub(super) const FIRST_VERSION_WITH_TOPIC_IDS: i16 = 13;

/// A topic in a produce request.
pub(super) struct IncomingTopic {
    /// The name from the request, which is empty if the request uses topic IDs.
    pub name: String,
    pub topic_id: Uuid,
    /// The topic in the cluster's metadata, if the client may write to it.
    pub metadata: Result<Arc<TopicImage>, ErrorCode>,
    pub batches: Vec<IncomingBatch>,
}

/// The records for one partition.
pub(super) struct IncomingBatch {
    pub index: i32,
    /// `None` if the records field is null.
    pub bytes: Option<Bytes>,
    /// The header of the first batch, or `None` if there is no complete batch.
    pub header: Result<Option<BatchHeader>, String>,
    /// `None` unless the producer is idempotent.
    pub position: Option<BatchPosition>,
    /// `UNKNOWN_TOPIC_OR_PARTITION` means that the cluster has no such partition.
    pub partition: Result<Arc<Partition>, ErrorCode>,
    /// Evidence for the log that the coordinator has added the partition to the transaction.
    pub verification: Result<Verification, ErrorCode>,
}

/// Parses a request's batch headers and looks up its topics and partitions.
pub(super) fn parse_topics(
    broker: &Broker,
    context: &RequestContext,
    topics: Vec<TopicProduceData>,
) -> Vec<IncomingTopic> {
    let image = broker.image();
    let topic = |topic: TopicProduceData| {
        let metadata = writable_topic(broker, context, &image, &topic);
        let key = TopicKey::new(&topic);
        let data = topic.partition_data.into_iter();
        let known_topic: Option<&TopicImage> = metadata.as_ref().ok().map(AsRef::as_ref);
        let batches = data.map(|data| IncomingBatch::new(broker, &image, known_topic, key, data));
        IncomingTopic {
            batches: batches.collect(),
            metadata,
            name: topic.name,
            topic_id: topic.topic_id,
        }
    };
    topics.into_iter().map(topic).collect()
}

/// Looks up a requested topic and checks that the client may write to it.
fn writable_topic(
    broker: &Broker,
    context: &RequestContext,
    image: &MetadataImage,
    topic: &TopicProduceData,
) -> Result<Arc<TopicImage>, ErrorCode> {
    let (metadata, name, missing) = if context.version >= FIRST_VERSION_WITH_TOPIC_IDS {
        let metadata = image.topics.by_id(topic.topic_id).ok_or(ErrorCode::UnknownTopicId)?;
        (Some(metadata), &*metadata.name, ErrorCode::UnknownTopicId)
    } else {
        let metadata = image.topics.by_name(&topic.name);
        (metadata, topic.name.as_str(), ErrorCode::UnknownTopicOrPartition)
    };
    let count = topic.partition_data.len();
    if !broker.is_audit_write(name, &topic.unknown_tagged_fields)
        && !context.is_allowed_on_topic(broker, Operation::Write, name, count)
    {
        return Err(ErrorCode::TopicAuthorizationFailed);
    }
    metadata.cloned().ok_or(missing)
}

impl IncomingBatch {
    fn new(
        broker: &Broker,
        image: &MetadataImage,
        topic: Option<&TopicImage>,
        key: TopicKey,
        data: PartitionProduceData,
    ) -> Self {
        let index = data.index;
        let bytes = match data.records {
            Some(Records::Bytes(bytes)) => Some(bytes),
            // Requests always contain bytes. Slots occur only in responses.
            Some(Records::Slot { .. }) | None => None,
        };
        let header = bytes.as_deref().map_or(Ok(None), first_header);
        let is_transactional = matches!(header, Ok(Some(header)) if header.is_transactional);
        let position = match &header {
            Ok(Some(header)) => BatchPosition::new(key, index, header),
            Ok(None) | Err(_) => None,
        };
        let metadata = topic.filter(|topic| topic.partition(index).is_some());
        Self {
            index,
            bytes,
            header,
            position,
            partition: match metadata {
                Some(topic) => broker.replicas.find(&topic.name, index, image),
                None => Err(ErrorCode::UnknownTopicOrPartition),
            },
            verification: Ok(if is_transactional {
                Verification::Required(None)
            } else {
                Verification::NotRequired
            }),
        }
    }

    /// Returns true if the partition exists and the client may write to it.
    pub(super) fn is_known(&self) -> bool {
        !matches!(self.partition, Err(ErrorCode::UnknownTopicOrPartition))
    }
}
