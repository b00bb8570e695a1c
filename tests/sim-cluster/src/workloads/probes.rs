//! Short-lived clients that test one guarantee at a moment that the simulation chooses.

use std::time::Duration;

use anyhow::Result;
use ottla_client::admin::IsolationLevel;
use ottla_client::consumer::OffsetReset;
use ottla_client::{Cluster, Consumer, ConsumerConfig, TopicPartition, Uuid};
use ottla_wire::ErrorCode;
use ottla_wire::messages::MetadataRequest;
use ottla_wire::records::BatchOptions;
use tokio::time::{sleep, timeout};

use super::actor::{Actor, POLL_TIMEOUT};
use super::reader::Reader;
use super::retry::{RETRY_BACKOFF, until_ok};
use super::{admin, payload};
use crate::Violation;
use crate::history::{Event, Session, Value, Write};
use crate::world::now_ms;

/// A batch of the bulk topic exceeds what this rate allows in all quota windows together.
const SMALL_BYTE_RATE: f64 = 1000.0;

const THROTTLED_READ_TIMEOUT: Duration = Duration::from_secs(30);

/// Sends single records to one broker, whether or not it is the leader.
pub(super) struct DirectWriter<'a> {
    actor: &'a Actor,
    broker: i32,
    session: Session,
    cluster: Cluster,
    pub acks: i16,
    pub options: BatchOptions,
    /// How far the timestamps are in the future.
    pub timestamp_lead_ms: i64,
}

impl<'a> DirectWriter<'a> {
    /// Creates a writer that uses `acks=1`.
    pub fn new(actor: &'a Actor, broker: i32) -> Self {
        let (session, cluster) = actor.connect_to(broker);
        let options = BatchOptions::default();
        Self { actor, broker, session, cluster, acks: 1, options, timestamp_lead_ms: 0 }
    }

    /// Opens the connection, which the first write would otherwise do.
    pub async fn connect(&self) -> Result<()> {
        self.cluster.call(self.broker, &MetadataRequest::default()).await?;
        Ok(())
    }

    /// Returns the record's offset, or the broker's error.
    pub async fn write(
        &self,
        topic_id: Uuid,
        partition: &TopicPartition,
    ) -> Result<Result<i64, ErrorCode>> {
        let Self { actor, session, .. } = *self;
        let value = Value(actor.next_id());
        let timestamp_ms = now_ms() + self.timestamp_lead_ms;
        let options = self.options.clone();
        let mut request = payload::request(topic_id, partition, &[value], options, timestamp_ms)?;
        request.acks = self.acks;
        let partition = partition.clone();
        let write =
            Write { session, partition, is_idempotent: false, transaction: None, source: None };
        actor.history().record(Event::Sent(value, write));
        Ok(payload::base_offset(&self.cluster.call(self.broker, &request).await?))
    }
}

/// Requires that a quota delays a consumer, but does not stop it. No partition may be empty.
pub(super) async fn read_with_small_quota(
    actor: &Actor,
    partitions: &[TopicPartition],
) -> Result<(), Violation> {
    let throttled = actor.with_name("throttled");
    let rate = Some(SMALL_BYTE_RATE);
    until_ok("set a quota", || {
        admin::set_quota(actor, &throttled.name, "consumer_byte_rate", rate)
    })
    .await;
    // The brokers learn of the quota a moment after the controller.
    sleep(RETRY_BACKOFF).await;
    let read = until_ok("read with a quota", || async {
        let mut reader = Reader::new(&throttled, false);
        reader.consumer.assign(partitions).await?;
        while reader.poll().await?.is_empty() {}
        Ok(())
    });
    timeout(THROTTLED_READ_TIMEOUT, read).await.map_err(|_| {
        Violation::new(
            "throttled consumer makes progress",
            format!("no record of {partitions:?} arrives"),
        )
    })
}

/// Reads the partitions from their start until the future is dropped, without checking the records.
pub(super) async fn read_unchecked(actor: &Actor, partitions: &[TopicPartition]) -> Result<()> {
    let config = ConsumerConfig {
        client: actor.client_config(),
        offset_reset: OffsetReset::Earliest,
        isolation: IsolationLevel::ReadUncommitted,
        create_topics: false,
        ..ConsumerConfig::new("", None)
    };
    let (_, cluster) = actor.connect(&config.client);
    let mut consumer = Consumer::with_cluster(cluster, config);
    consumer.assign(partitions).await?;
    loop {
        if consumer.poll(POLL_TIMEOUT).await.is_err() {
            sleep(RETRY_BACKOFF).await;
        }
    }
}
