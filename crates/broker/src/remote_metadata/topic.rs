//! Creates `__remote_log_metadata`, appends events to it, and waits to catch up with it.

use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use ottla_ids::NodeId;
use ottla_replicas::timestamp;
use ottla_tiered::{Event, METADATA_TOPIC, MetadataError, MetadataLog, PartitionId};
use ottla_time::ExponentialBackoff;
use ottla_wire::records::{BatchBuilder, BatchOptions};
use ottla_wire::{ErrorCode, Uuid};
use tokio::time::Instant;

use super::leader::{Leader, Led};
use super::progress::Progress;
use crate::broker::Broker;
use crate::forward::Requester;
use crate::producer::{OutgoingBatch, Producer};

/// How long a request is retried, which is enough to cover a leader election. After that, the next
/// tiering round tries again.
const RETRY_TIME: Duration = Duration::from_secs(30);
const FIRST_PAUSE: Duration = Duration::from_millis(20);
const PAUSE_MAX: Duration = Duration::from_secs(1);

const CONNECTION: &str = "events of remote segments";

/// The partition count and replication settings for creating the topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MetadataTopicShape {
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
    producer: Producer,
    progress: Arc<Progress>,
}

/// The metadata partition that holds the events of one tiered partition.
struct MetadataPartition {
    topic_id: Uuid,
    leader: NodeId,
    partition: Led,
}

#[async_trait]
impl MetadataLog for MetadataTopic {
    async fn append(&self, event: &Event) -> Result<(), MetadataError> {
        let batch = batch_of(event).map_err(|error| MetadataError(error.to_string()))?;
        // Events are idempotent, so a duplicate append is harmless.
        retried(|| self.send(event, &batch)).await?;
        self.catch_up(&event.partition).await
    }

    async fn catch_up(&self, partition: &PartitionId) -> Result<(), MetadataError> {
        let (location, end) = retried(|| self.end(partition)).await?;
        self.progress.reached(location.topic_id, location.partition.index, end).await;
        Ok(())
    }
}

impl MetadataTopic {
    pub fn new(broker: &Arc<Broker>, progress: Arc<Progress>) -> Self {
        let producer = Producer::new(broker.node_id, &broker.replicas, CONNECTION);
        Self { broker: Arc::downgrade(broker), producer, progress }
    }

    async fn send(&self, event: &Event, batch: &Bytes) -> Result<(), ErrorCode> {
        let broker = self.broker.upgrade().ok_or(ErrorCode::BrokerNotAvailable)?;
        let location = locate_partition(&broker, &event.partition).await?;
        let topic = METADATA_TOPIC.to_owned();
        let partition = location.partition.index;
        let parcel = OutgoingBatch { topic, partition, batch: batch.clone() };
        self.producer.send(location.leader, parcel, broker.clock.now_ms()).await
    }

    /// Returns a tiered partition's metadata partition and the offset after its last committed
    /// event.
    async fn end(&self, partition: &PartitionId) -> Result<(MetadataPartition, i64), ErrorCode> {
        let broker = self.broker.upgrade().ok_or(ErrorCode::BrokerNotAvailable)?;
        let location = locate_partition(&broker, partition).await?;
        let end = Leader::new(&broker, location.leader)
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
    let partition = Led { index, leader_epoch: found.leader_epoch };
    Ok(MetadataPartition { topic_id: topic.id, leader: found.leader, partition })
}

fn batch_of(event: &Event) -> Result<Bytes, Box<dyn std::error::Error + Send + Sync>> {
    let mut builder = BatchBuilder::new(BatchOptions::default());
    builder.append(event.timestamp_ms, None, Some(&event.encode()?), &[])?;
    Ok(builder.build()?.freeze())
}

async fn retried<T, F>(attempt: impl Fn() -> F) -> Result<T, MetadataError>
where
    F: Future<Output = Result<T, ErrorCode>>,
{
    let deadline = Instant::now() + RETRY_TIME;
    let mut backoff = ExponentialBackoff::new(FIRST_PAUSE, PAUSE_MAX);
    loop {
        match attempt().await {
            Ok(done) => return Ok(done),
            Err(code) if code.is_retriable() && Instant::now() < deadline => {}
            Err(code) => return Err(MetadataError(format!("{}: {}", code.name(), code.message()))),
        }
        tokio::time::sleep(backoff.next_delay()).await;
    }
}
