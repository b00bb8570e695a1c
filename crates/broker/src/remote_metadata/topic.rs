//! Creates `__remote_log_metadata`, appends events to it, and waits to catch up with it.

use std::sync::{Arc, Weak};
use std::time::Duration;

use bytes::Bytes;
use futures_core::future::BoxFuture;
use ottla_ids::NodeId;
use ottla_replicas::timestamp;
use ottla_tiered::{METADATA_TOPIC, MetadataError, MetadataLog, PartitionId, SegmentEvent};
use ottla_time::ExponentialBackoff;
use ottla_wire::records::{BatchBuilder, BatchOptions};
use ottla_wire::{ErrorCode, Uuid};
use tokio::time::Instant;

use super::leader::{LeaderClient, LedPartition};
use super::progress::CatalogProgress;
use crate::broker::Broker;
use crate::forward::Requester;
use crate::producer::{InternalProducer, OutgoingBatch};

/// How long a request is retried, which is enough to cover a leader election. After that, the next
/// tiering round tries again.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
const INITIAL_BACKOFF: Duration = Duration::from_millis(20);
const BACKOFF_MAX: Duration = Duration::from_secs(1);

const CONNECTION: &str = "events of remote segments";

/// The partition count and replication settings for creating the topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MetadataTopicConfig {
    pub partitions: i32,
    /// `None` uses the same default as the offsets topic.
    pub replication: Option<i16>,
    /// `None` uses the same default as the transaction state topic.
    pub min_isr: Option<i32>,
}

/// The topic's interface for the copy and expiration tasks.
pub(super) struct MetadataTopic {
    /// Weak because the broker's replica manager owns this value.
    broker: Weak<Broker>,
    producer: InternalProducer,
    progress: Arc<CatalogProgress>,
}

/// The metadata partition that holds a tiered partition's events.
struct MetadataPartition {
    topic_id: Uuid,
    leader: NodeId,
    partition: LedPartition,
}

impl MetadataLog for MetadataTopic {
    fn append<'a>(&'a self, event: &'a SegmentEvent) -> BoxFuture<'a, Result<(), MetadataError>> {
        Box::pin(async move {
            let batch = encode_batch(event).map_err(|error| MetadataError(error.to_string()))?;
            // Events are idempotent, so a duplicate append is harmless.
            with_retries(|| self.send(event, &batch)).await?;
            self.catch_up(&event.partition).await
        })
    }

    fn catch_up<'a>(
        &'a self,
        partition: &'a PartitionId,
    ) -> BoxFuture<'a, Result<(), MetadataError>> {
        Box::pin(async move {
            let (location, end) = with_retries(|| self.end(partition)).await?;
            self.progress.wait_for_offset(location.topic_id, location.partition.index, end).await;
            Ok(())
        })
    }
}

impl MetadataTopic {
    pub fn new(broker: &Arc<Broker>, progress: Arc<CatalogProgress>) -> Self {
        let producer = InternalProducer::new(broker.node_id, &broker.replicas, CONNECTION);
        Self { broker: Arc::downgrade(broker), producer, progress }
    }

    async fn send(&self, event: &SegmentEvent, batch: &Bytes) -> Result<(), ErrorCode> {
        let broker = self.broker.upgrade().ok_or(ErrorCode::BrokerNotAvailable)?;
        let location = locate_partition(&broker, &event.partition).await?;
        let topic = METADATA_TOPIC.to_owned();
        let partition = location.partition.index;
        let outgoing = OutgoingBatch { topic, partition, batch: batch.clone() };
        self.producer.send(location.leader, outgoing, broker.clock.now_ms()).await
    }

    /// Returns a tiered partition's metadata partition and the offset after its last committed
    /// event.
    async fn end(&self, partition: &PartitionId) -> Result<(MetadataPartition, i64), ErrorCode> {
        let broker = self.broker.upgrade().ok_or(ErrorCode::BrokerNotAvailable)?;
        let location = locate_partition(&broker, partition).await?;
        let end = LeaderClient::new(&broker, location.leader)
            .offset(location.partition, timestamp::LATEST)
            .await?;
        Ok((location, end))
    }
}

async fn locate_partition(
    broker: &Broker,
    partition: &PartitionId,
) -> Result<MetadataPartition, ErrorCode> {
    broker.topics.create_missing(METADATA_TOPIC, Requester::BROKER).await;
    let image = broker.image();
    let topic = image.topics.by_name(METADATA_TOPIC).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let index = partition.metadata_partition(super::follow::partition_count(topic));
    let found = topic.partition(index).ok_or(ErrorCode::UnknownTopicOrPartition)?;
    let partition = LedPartition { index, leader_epoch: found.leader_epoch };
    Ok(MetadataPartition { topic_id: topic.id, leader: found.leader, partition })
}

fn encode_batch(event: &SegmentEvent) -> Result<Bytes, Box<dyn std::error::Error + Send + Sync>> {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(event.timestamp_ms, None, Some(&event.encode()?), &[])?;
    Ok(builder.build()?.freeze())
}

async fn with_retries<T, F>(attempt: impl Fn() -> F) -> Result<T, MetadataError>
where
    F: Future<Output = Result<T, ErrorCode>>,
{
    let deadline = Instant::now() + RETRY_TIMEOUT;
    let mut backoff = ExponentialBackoff::new(INITIAL_BACKOFF, BACKOFF_MAX);
    loop {
        match attempt().await {
            Ok(done) => return Ok(done),
            Err(code) if code.is_retriable() && Instant::now() < deadline => {}
            Err(code) => return Err(MetadataError(format!("{}: {}", code.name(), code.message()))),
        }
        tokio::time::sleep(backoff.next_delay()).await;
    }
}
