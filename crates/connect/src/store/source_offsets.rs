//! A source's offsets. They are read from the connector's dedicated topic
//! (`offsets.storage.topic`), if it has one, and otherwise from the worker's shared store.

use std::sync::Arc;

use ottla_client::{Bytes, ConsumerRecord, Error, Producer, ProducerRecord, TopicPartition};
use ottla_connect_api::config::Properties;
use ottla_connect_api::json::Json;
use ottla_connect_api::{ConnectError, SourceOffsets};

use super::offsets::{OffsetCache, OffsetPair, OffsetStore, entry};
use super::topic_log::{LogRecord, TopicLog, record_for};
use crate::settings::{InternalTopic, WorkerConfig};

/// The connector setting that names a dedicated offsets topic.
pub const OFFSETS_TOPIC: &str = "offsets.storage.topic";

/// A source's offsets, as seen by its tasks and the REST API.
pub struct ConnectorOffsets {
    connector: String,
    shared: Arc<OffsetStore>,
    /// The worker's shared offsets topic; `None` in standalone mode.
    shared_topic: Option<String>,
    own: Option<DedicatedTopic>,
}

struct DedicatedTopic {
    name: String,
    cache: OffsetCache,
    log: TopicLog,
}

impl ConnectorOffsets {
    /// Reads the committed offsets, creating the dedicated topic if necessary.
    ///
    /// # Errors
    /// Fails if a topic cannot be read.
    pub async fn open(
        worker: &WorkerConfig,
        shared: &Arc<OffsetStore>,
        connector: &str,
        config: &Properties,
    ) -> Result<ConnectorOffsets, ConnectError> {
        shared.read_to_end().await?;
        let shared_topic = worker.cluster.as_ref().map(|cluster| &cluster.offset_topic);
        let name =
            config.get(OFFSETS_TOPIC).map(|name| name.trim()).filter(|name| !name.is_empty());
        let own = match (shared_topic, name) {
            (Some(shared), Some(name)) if shared.name != name => {
                let topic = InternalTopic { name: name.to_owned(), ..shared.clone() };
                Some(DedicatedTopic::open(worker, &topic, config).await?)
            }
            // A standalone worker keeps all offsets in its file, as Kafka's does.
            _ => None,
        };
        Ok(ConnectorOffsets {
            connector: connector.to_owned(),
            shared: Arc::clone(shared),
            shared_topic: shared_topic.map(|topic| topic.name.clone()),
            own,
        })
    }

    /// Waits until all previously committed offsets have been read, including transactional
    /// commits.
    ///
    /// Reading to the reported end offset is not enough, because an isolated broker that has not
    /// noticed that it lost leadership reports a stale end offset. The task's producer therefore
    /// commits a tombstone to every partition, which only the real leader can accept. Every earlier
    /// commit precedes these tombstones.
    ///
    /// # Errors
    /// Fails if the topic cannot be written or read.
    pub async fn catch_up(&self, producer: &Producer) -> Result<(), ConnectError> {
        let Some(log) = self.topic_log() else { return Ok(()) };
        let failed = |error: Error| log.read_error(&error);
        let start = Json::object([("start", Json::Boolean(true))]);
        let key = Bytes::from(entry(&self.connector, &start, &Json::Null).0);
        producer.begin_transaction().map_err(failed)?;
        let partition_record = |partition: &TopicPartition| {
            let record = record_for(log.topic(), (key.clone(), None));
            ProducerRecord { partition: Some(partition.partition), ..record }
        };
        let topic = &log.follower.topic;
        let records = topic.partitions.iter().map(partition_record).collect();
        let written = topic.write(producer, records).await.map_err(failed)?;
        producer.commit_transaction().await.map_err(failed)?;
        log.wait_for(written).await
    }

    /// Returns the primary offsets topic, or an empty string in standalone mode.
    pub fn topic(&self) -> &str {
        match &self.own {
            Some(own) => &own.name,
            None => self.shared_topic.as_deref().unwrap_or_default(),
        }
    }

    /// Builds the offset records to send in a transaction.
    ///
    /// # Errors
    /// Fails if the topic has been deleted and recreated.
    pub fn records(&self, pairs: &[OffsetPair]) -> Result<Vec<ProducerRecord>, Error> {
        if let Some(log) = self.topic_log() {
            log.follower.check_id()?;
        }
        Ok(self.entries(pairs).into_iter().map(|entry| record_for(self.topic(), entry)).collect())
    }

    fn topic_log(&self) -> Option<&TopicLog> {
        self.own.as_ref().map(|own| &own.log).or_else(|| self.shared.topic_log())
    }

    fn entries(&self, pairs: &[OffsetPair]) -> Vec<LogRecord> {
        let entry = |(partition, offset): &OffsetPair| {
            let (key, value) = entry(&self.connector, partition, offset);
            (Bytes::from(key), value.map(Bytes::from))
        };
        pairs.iter().map(entry).collect()
    }

    /// Commits offsets and waits until they are durable. A null offset deletes the entry.
    ///
    /// # Errors
    /// Fails if the offsets cannot be written.
    pub async fn commit(&self, pairs: Vec<OffsetPair>) -> Result<(), ConnectError> {
        let Some(own) = &self.own else { return self.shared.commit(&self.connector, pairs).await };
        let (removed, kept): (Vec<OffsetPair>, Vec<OffsetPair>) =
            pairs.iter().cloned().partition(|(_, offset)| offset.is_null());
        // Delete from the shared topic first, or reads would fall back to the old offset there.
        if !removed.is_empty() {
            self.shared.commit(&self.connector, removed).await?;
        }
        let written = own.log.write(self.entries(&pairs)).await?;
        own.log.wait_for(written).await?;
        self.copy(kept).await;
        Ok(())
    }

    /// Copies offsets from the dedicated topic to the shared topic, so that the connector resumes
    /// correctly if `offsets.storage.topic` is removed.
    pub async fn copy(&self, pairs: Vec<OffsetPair>) {
        if self.own.is_none() || pairs.is_empty() {
            return;
        }
        if let Err(error) = self.shared.commit(&self.connector, pairs).await {
            tracing::warn!(
                connector = self.connector,
                %error,
                "cannot copy offsets to the worker's topic, they are only in the connector's own topic"
            );
        }
    }

    /// Closes the dedicated topic's consumer and producer.
    pub async fn close(&self) {
        if let Some(own) = &self.own {
            own.log.close().await;
        }
    }
}

impl DedicatedTopic {
    async fn open(
        worker: &WorkerConfig,
        topic: &InternalTopic,
        config: &Properties,
    ) -> Result<DedicatedTopic, ConnectError> {
        let known = OffsetCache::default();
        let reader = known.clone();
        let reader = Box::new(move |record: &ConsumerRecord| {
            reader.apply_record(record.key.as_deref().unwrap_or_default(), record.value.as_deref());
        });
        let log = TopicLog::open(worker, Some(config), topic, OFFSETS_TOPIC, reader).await?;
        log.read_to_end().await?;
        Ok(DedicatedTopic { name: topic.name.clone(), cache: known, log })
    }
}

impl SourceOffsets for ConnectorOffsets {
    fn offset(&self, partition: &Json) -> Option<Json> {
        let own = self.own.as_ref().and_then(|own| own.cache.get(&self.connector, partition));
        own.or_else(|| self.shared.cache().get(&self.connector, partition))
    }

    fn all(&self) -> Vec<OffsetPair> {
        let mut pairs = self.shared.cache().for_connector(&self.connector);
        let own = self.own.as_ref().map(|own| own.cache.for_connector(&self.connector));
        for (partition, offset) in own.unwrap_or_default() {
            match pairs.iter_mut().find(|(known, _)| *known == partition) {
                Some((_, known)) => *known = offset,
                None => pairs.push((partition, offset)),
            }
        }
        pairs
    }
}
