//! Producers that record their sends, and the workload of a non-transactional producer.

use std::time::Duration;

use anyhow::Result;
use ottla_client::producer::Acks;
use ottla_client::{Compression, CompressionType, Error, Producer, ProducerConfig, TopicPartition};
use tokio::task::JoinHandle;

use super::actor::{API_TIMEOUT, Actor, IsDone, REQUEST_TIMEOUT};
use super::payload;
use crate::history::{Event, Session, Source, Value, Write};
use crate::scenario::{BULK_TOPIC, ProducerMode};

/// Sends bursts of records without waiting for their acknowledgments.
pub(super) async fn run(
    actor: &Actor,
    topic: &str,
    mode: ProducerMode,
    is_done: IsDone<'_>,
) -> Result<()> {
    let mut config = config(actor);
    config.idempotence = mode == ProducerMode::Idempotent;
    if mode == ProducerMode::LeaderOnly {
        config.acks = Acks::Leader;
    }
    if topic == BULK_TOPIC {
        config.compression = Compression::new(CompressionType::None);
    }
    let writer = Writer::new(actor, config);
    let result = async {
        actor.pause_writes().await;
        while !is_done() {
            writer.send_burst(topic, None).await?;
            actor.pause_writes().await;
        }
        Ok(())
    }
    .await;
    writer.close().await;
    result
}

pub(super) fn config(actor: &Actor) -> ProducerConfig {
    use CompressionType::{Gzip, Lz4, Snappy, Zstd};
    let codec = if actor.rng.one_in(3) {
        actor.rng.pick(&[Gzip, Lz4, Snappy, Zstd])
    } else {
        CompressionType::None
    };
    ProducerConfig {
        client: actor.client_config(),
        // A batch must fit in the smallest segment.
        batch_size: actor.rng.pick(&[256, 1024]),
        linger: Duration::from_millis(actor.rng.pick(&[0, 5, 50])),
        compression: Compression::new(codec),
        in_flight_max: actor.rng.pick(&[1, 5, 5]),
        delivery_timeout: actor.millis(3_000..actor.scenario().delivery_timeout_max_ms),
        // Some scenarios lower `socket.request.max.bytes`.
        request_size_max: 50_000,
        max_block: API_TIMEOUT,
        create_topics: false,
        ..ProducerConfig::new("")
    }
}

/// A producer that adds every send and its outcome to the history.
pub(super) struct Writer<'a> {
    pub actor: &'a Actor,
    pub producer: Producer,
    session: Session,
    is_idempotent: bool,
    /// Whether an acknowledged record must survive.
    is_durable: bool,
}

impl<'a> Writer<'a> {
    pub fn new(actor: &'a Actor, config: ProducerConfig) -> Self {
        let (session, cluster) = actor.connect(&config.client);
        let is_idempotent = config.idempotence;
        let is_durable = config.acks == Acks::All;
        let producer = Producer::with_cluster(cluster, config);
        Self { actor, producer, session, is_idempotent, is_durable }
    }

    pub async fn send_burst(&self, topic: &str, transaction: Option<u64>) -> Result<()> {
        let partition = self.choose_partition(topic).await?;
        for _ in 0..self.actor.rng.between(1, 6) {
            self.send(&partition, transaction, None).await?;
        }
        Ok(())
    }

    /// Chooses a random partition. In half of the topics, the last partition is mostly idle.
    pub async fn choose_partition(&self, topic: &str) -> Result<TopicPartition> {
        let mut count = self.producer.partitions_of(topic).await?;
        if count > 1 && self.actor.shared_choice(topic) && !self.actor.rng.one_in(10) {
            count -= 1;
        }
        Ok(TopicPartition::new(topic, self.actor.rng.between(0, count.into()) as i32))
    }

    /// Sends a new value. Its outcome is recorded whether or not the caller awaits the handle.
    pub async fn send(
        &self,
        partition: &TopicPartition,
        transaction: Option<u64>,
        source: Option<Source>,
    ) -> Result<JoinHandle<Result<(), Error>>> {
        let history = self.actor.history().clone();
        let value = Value(self.actor.next_id());
        let write = Write {
            session: self.session,
            partition: partition.clone(),
            is_idempotent: self.is_idempotent,
            transaction,
            source,
        };
        history.record(Event::Sent(value, write));
        let delivery = self.producer.send(payload::encode(value, partition)).await;
        let delivery = delivery.inspect_err(|_| history.record(Event::SendFailed(value)))?;
        let is_durable = self.is_durable;
        Ok(tokio::spawn(async move {
            let result = delivery.await.map(|metadata| metadata.offset);
            match result {
                // A broker may recognize a retry without remembering its offset.
                Ok(offset) if offset >= 0 && is_durable => {
                    history.record(Event::Acknowledged { value, offset })
                }
                Err(Error::TransactionAborted) => history.record(Event::SendFailed(value)),
                // Other errors describe only the last attempt.
                _ => tracing::debug!(?value, ?result, "the outcome of the send is unknown"),
            }
            result.map(drop)
        }))
    }

    /// Closes the producer. A producer that is only dropped keeps sending.
    pub async fn close(self) {
        if let Err(error) = self.producer.close(REQUEST_TIMEOUT).await {
            tracing::debug!(%error, "the producer closed with unfinished sends");
        }
    }
}
