//! Offsets of one source: those that the worker keeps for all, and those in a topic of its own, which
//! `offsets.storage.topic` names.

use std::sync::Arc;

use ottla_client::{Bytes, ConsumerRecord, Error, Producer, ProducerRecord, TopicPartition};
use ottla_connect_api::config::Properties;
use ottla_connect_api::json::Json;
use ottla_connect_api::{ConnectError, SourceOffsets};

use super::offsets::{KnownOffsets, OffsetPair, Offsets, entry};
use super::topic_log::{LogRecord, TopicLog, record_for};
use crate::settings::{InternalTopic, WorkerConfig};

/// Key of a connector's configuration.
const OWN_TOPIC: &str = "offsets.storage.topic";

/// Offsets of a source, for its tasks and for users.
pub struct ConnectorOffsets {
    connector: String,
    shared: Arc<Offsets>,
    /// Topic that the worker keeps the offsets of all sources in; none in a standalone worker.
    shared_topic: Option<String>,
    own: Option<OwnTopic>,
}

struct OwnTopic {
    name: String,
    known: KnownOffsets,
    log: TopicLog,
}

impl ConnectorOffsets {
    /// Reads what is committed. Creates the connector's own topic where it is missing.
    ///
    /// # Errors
    /// A topic can't be read.
    pub async fn open(
        worker: &WorkerConfig,
        shared: &Arc<Offsets>,
        connector: &str,
        config: &Properties,
    ) -> Result<ConnectorOffsets, ConnectError> {
        shared.read_to_end().await?;
        let shared_topic = worker.cluster.as_ref().map(|cluster| &cluster.offset_topic);
        let name = config.get(OWN_TOPIC).map(|name| name.trim()).filter(|name| !name.is_empty());
        let own = match (shared_topic, name) {
            (Some(shared), Some(name)) if shared.name != name => {
                let topic = InternalTopic { name: name.to_owned(), ..shared.clone() };
                Some(OwnTopic::open(worker, &topic, config).await?)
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

    /// Waits until all offsets are known that were committed before, by transactions too.
    ///
    /// The end of a partition does not tell: a broker that was cut off answers with an older one while it does not know that it
    /// leads no more. So the task's producer commits a record without a value to each partition, which only a leader can take,
    /// and what stands before these records is all there is.
    ///
    /// # Errors
    /// The topic can't be written or read.
    pub async fn catch_up(&self, producer: &Producer) -> Result<(), ConnectError> {
        let Some(log) = self.topic_log() else { return Ok(()) };
        let failed = |error: Error| log.unread(&error);
        let start = Json::object([("start", Json::Boolean(true))]);
        let key = Bytes::from(entry(&self.connector, &start, &Json::Null).0);
        producer.begin_transaction().map_err(failed)?;
        let of_partition = |partition: &TopicPartition| {
            let record = record_for(log.topic(), (key.clone(), None));
            ProducerRecord { partition: Some(partition.partition), ..record }
        };
        let topic = &log.follower.topic;
        let records = topic.partitions.iter().map(of_partition).collect();
        let written = topic.write(producer, records).await.map_err(failed)?;
        producer.commit_transaction().await.map_err(failed)?;
        log.reach(written).await
    }

    /// Topic that offsets count in; empty in a standalone worker.
    pub fn topic(&self) -> &str {
        match &self.own {
            Some(own) => &own.name,
            None => self.shared_topic.as_deref().unwrap_or_default(),
        }
    }

    /// Records that set offsets, for a transaction.
    ///
    /// # Errors
    /// The topic was deleted and created again.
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

    /// Sets offsets, and waits until they are safe; null removes one.
    ///
    /// # Errors
    /// They could not be written.
    pub async fn commit(&self, pairs: Vec<OffsetPair>) -> Result<(), ConnectError> {
        let Some(own) = &self.own else { return self.shared.commit(&self.connector, pairs).await };
        let (removed, kept): (Vec<OffsetPair>, Vec<OffsetPair>) =
            pairs.iter().cloned().partition(|(_, offset)| offset.is_null());
        // A removed offset must not come back from the worker's topic.
        if !removed.is_empty() {
            self.shared.commit(&self.connector, removed).await?;
        }
        let written = own.log.write(self.entries(&pairs)).await?;
        own.log.reach(written).await?;
        self.copy(kept).await;
        Ok(())
    }

    /// Keeps offsets that are safe in the connector's topic in the worker's as well, so that the connector continues there
    /// when its configuration names the topic no longer.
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

    /// Ends the connector's own reader and writer.
    pub async fn close(&self) {
        if let Some(own) = &self.own {
            own.log.close().await;
        }
    }
}

impl OwnTopic {
    async fn open(
        worker: &WorkerConfig,
        topic: &InternalTopic,
        config: &Properties,
    ) -> Result<OwnTopic, ConnectError> {
        let known = KnownOffsets::default();
        let reader = known.clone();
        let reader = Box::new(move |record: &ConsumerRecord| {
            reader.apply_record(record.key.as_deref().unwrap_or_default(), record.value.as_deref());
        });
        let log = TopicLog::open(worker, Some(config), topic, OWN_TOPIC, reader).await?;
        log.read_to_end().await?;
        Ok(OwnTopic { name: topic.name.clone(), known, log })
    }
}

impl SourceOffsets for ConnectorOffsets {
    fn offset(&self, partition: &Json) -> Option<Json> {
        let own = self.own.as_ref().and_then(|own| own.known.get(&self.connector, partition));
        own.or_else(|| self.shared.known().get(&self.connector, partition))
    }

    fn all(&self) -> Vec<OffsetPair> {
        let mut pairs = self.shared.known().of_connector(&self.connector);
        let own = self.own.as_ref().map(|own| own.known.of_connector(&self.connector));
        for (partition, offset) in own.unwrap_or_default() {
            match pairs.iter_mut().find(|(known, _)| *known == partition) {
                Some((_, known)) => *known = offset,
                None => pairs.push((partition, offset)),
            }
        }
        pairs
    }
}
