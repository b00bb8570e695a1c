//! A compacted topic that every worker in a group writes to and reads from the beginning.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use ottla_client::admin::{IsolationLevel, NewTopic};
use ottla_client::{
    Admin, Bytes, Cluster, ConsumerRecord, Error, ErrorCode, Producer, ProducerConfig,
    ProducerRecord,
};
use ottla_connect_api::ConnectError;
use ottla_connect_api::config::Properties;
use ottla_state_topic::{Follower, Positions, Replication, StateTopic};

use crate::client_settings;
use crate::settings::{CREATES_INTERNAL_TOPICS, ExactlyOnce, InternalTopic, WorkerConfig};

/// The setting for the topic that holds the connectors' configurations.
const CONFIG_TOPIC: &str = "config.storage.topic";

const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// A callback that receives records in offset order within each partition.
pub type Reader = Box<dyn Fn(&ConsumerRecord) + Send>;

/// The topic, its reader and its writer.
pub struct TopicLog {
    pub(super) follower: Follower,
    producer: Producer,
    /// The offset after the last record, ignoring transaction markers.
    next_offset: Arc<AtomicI64>,
    /// The reader's isolation level.
    isolation: IsolationLevel,
}

/// Key and value; `None` is a tombstone.
pub type LogRecord = (Bytes, Option<Bytes>);

impl TopicLog {
    /// Creates the topic if necessary and reads its committed records. `key` is the worker or
    /// connector setting that names the topic.
    ///
    /// # Errors
    /// Fails if the cluster is unreachable or the topic is mirrored or not compacted.
    pub async fn open(
        worker: &WorkerConfig,
        connector: Option<&Properties>,
        topic: &InternalTopic,
        key: &str,
        reader: Reader,
    ) -> Result<TopicLog, ConnectError> {
        let settings = client_settings::admin(worker, connector)?;
        let cluster = Cluster::new(settings.clone())
            .map_err(|error| ConnectError::config(error.to_string()))?;
        let admin = Admin::new(cluster);
        let may_create =
            worker.cluster.as_ref().is_none_or(|cluster| cluster.creates_internal_topics);
        if may_create {
            create(&admin, topic, key).await?;
        } else {
            check_present(&admin, topic, key).await?;
            if key == CONFIG_TOPIC {
                ottla_state_topic::request_sync(&admin, &topic.name).await;
            }
        }
        check_not_mirrored(&admin, &topic.name, key).await?;
        check_compacted(&admin, &topic.name, key).await?;
        let failed = |error: Error| {
            ConnectError::connect(format!("cannot read topic {}: {error}", topic.name))
        };
        let isolation = match worker.exactly_once() {
            ExactlyOnce::Enabled => IsolationLevel::ReadCommitted,
            _ => IsolationLevel::ReadUncommitted,
        };
        let found =
            StateTopic::find(&admin, &topic.name, settings, isolation).await.map_err(|error| {
                match error.code() {
                    Some(ErrorCode::UnknownTopicOrPartition) => ConnectError::connect(format!(
                        "cannot read topic {}, the value of {key}: no broker knows it",
                        topic.name
                    )),
                    _ => failed(error),
                }
            })?;
        if key == CONFIG_TOPIC && found.partitions.len() != 1 {
            return Err(ConnectError::config(format!(
                "Topic '{}' supplied via the '{key}' property is required to have a single partition in order to \
                 guarantee consistency of connector configurations, but found {} partitions.",
                topic.name,
                found.partitions.len()
            )));
        }
        let next_offset = Arc::new(AtomicI64::new(-1));
        let counted = Arc::clone(&next_offset);
        let apply = Box::new(move |records: &[ConsumerRecord]| {
            for record in records {
                reader(record);
                counted.fetch_max(record.offset + 1, Ordering::AcqRel);
            }
        });
        let follower = Follower::start(found, apply).await.map_err(failed)?;
        let producer = client_settings::producer(worker, "", connector)?;
        // Auto-creation would recreate a deleted topic without compaction.
        let producer =
            Producer::new(ProducerConfig { create_topics: false, ..producer }).map_err(failed)?;
        let log = TopicLog { follower, producer, next_offset, isolation };
        log.read_committed().await?;
        Ok(log)
    }

    /// Reads to the current end of the topic. This waits for open transactions; a dead producer's
    /// transaction ends when its successor fences it.
    ///
    /// # Errors
    /// Fails if the cluster is unreachable.
    pub async fn read_to_end(&self) -> Result<(), ConnectError> {
        self.read_up_to(IsolationLevel::ReadUncommitted).await
    }

    /// Waits until everything before the first open transaction has been read.
    ///
    /// # Errors
    /// Fails if the cluster is unreachable.
    pub async fn read_committed(&self) -> Result<(), ConnectError> {
        self.read_up_to(self.isolation).await
    }

    async fn read_up_to(&self, isolation: IsolationLevel) -> Result<(), ConnectError> {
        let read = self.follower.read_to_end(isolation).await;
        read.map_err(|error| self.read_error(&error))
    }

    /// Waits until the reader has reached the given positions.
    ///
    /// # Errors
    /// Fails if the reader has stopped.
    pub async fn wait_for(&self, desired: Positions) -> Result<(), ConnectError> {
        self.follower.wait_for(desired).await.map_err(|error| self.read_error(&error))
    }

    /// Builds the error for a failure to read to the end.
    pub fn read_error(&self, error: &Error) -> ConnectError {
        ConnectError::connect(format!("cannot read topic {} to its end: {error}", self.topic()))
    }

    /// Returns the topic name.
    pub fn topic(&self) -> &str {
        &self.follower.topic.name
    }

    /// Returns the offset after the last record read from a single-partition topic, or -1 if none
    /// has been read.
    pub fn next_offset(&self) -> i64 {
        self.next_offset.load(Ordering::Acquire)
    }

    /// Writes records, waits for their acknowledgment, and returns the positions after them.
    ///
    /// # Errors
    /// Fails if any record cannot be written.
    pub async fn write(&self, records: Vec<LogRecord>) -> Result<Positions, ConnectError> {
        self.write_with(&self.producer, records).await
    }

    /// Like [`write`](Self::write), but uses the given producer.
    ///
    /// # Errors
    /// Fails if any record cannot be written.
    pub async fn write_with(
        &self,
        producer: &Producer,
        records: Vec<LogRecord>,
    ) -> Result<Positions, ConnectError> {
        let records = records.into_iter().map(|record| record_for(self.topic(), record));
        let written = self.follower.topic.write(producer, records.collect()).await;
        written.map_err(|error| {
            ConnectError::connect(format!("cannot write to topic {}: {error}", self.topic()))
        })
    }

    /// Flushes pending records and stops the reader.
    pub async fn close(&self) {
        if let Err(error) = self.producer.close(CLOSE_TIMEOUT).await {
            tracing::warn!(topic = self.topic(), %error, "cannot close the producer cleanly");
        }
        self.follower.stop();
    }
}

/// Builds a producer record that is partitioned by key.
pub fn record_for(topic: &str, (key, value): LogRecord) -> ProducerRecord {
    ProducerRecord {
        topic: topic.to_owned(),
        partition: None,
        timestamp: None,
        key: Some(key),
        value,
        headers: Vec::new(),
    }
}

fn setup_error(topic: &str, key: &str, error: &dyn std::fmt::Display) -> ConnectError {
    ConnectError::connect(format!("cannot prepare topic {topic}, the value of {key}: {error}"))
}

/// Creates a topic. Returns false if it already exists.
///
/// # Errors
/// Fails if the cluster is unreachable or rejects the topic.
pub async fn create(admin: &Admin, topic: &InternalTopic, key: &str) -> Result<bool, ConnectError> {
    let name = &topic.name;
    let failed = |error: &dyn std::fmt::Display| setup_error(name, key, error);
    let mut configs = topic.configs.clone();
    configs.insert("cleanup.policy".to_owned(), "compact".to_owned());
    let new = NewTopic {
        name: name.clone(),
        partitions: Some(topic.partitions),
        replication_factor: topic.replication_factor.filter(|factor| *factor > 0),
        configs,
        ..NewTopic::default()
    };
    let replication =
        topic.replication_factor.map_or(Replication::Default, |_| Replication::Requested);
    let created = if key == CONFIG_TOPIC {
        ottla_state_topic::create_synced(admin, new, replication).await
    } else {
        ottla_state_topic::create(admin, new, replication).await
    };
    let is_new = created.map_err(|error| match error.code() {
        Some(ErrorCode::InvalidReplicationFactor) => {
            let factor = key.replace(".topic", ".replication.factor");
            failed(&format_args!(
                "{error}\n  hint: set {factor} to the number of brokers, at most 3"
            ))
        }
        _ => failed(&error),
    })?;
    if is_new {
        tracing::info!(topic = name, "internal topic created");
    }
    Ok(is_new)
}

/// Checks that a topic exists, for a worker that may not create it.
async fn check_present(
    admin: &Admin,
    topic: &InternalTopic,
    key: &str,
) -> Result<(), ConnectError> {
    let name = &topic.name;
    let known = admin.list_topics(true).await.map_err(|error| setup_error(name, key, &error))?;
    if known.iter().any(|known| known.name == *name) {
        return Ok(());
    }
    Err(ConnectError::config(format!(
        "Topic '{name}' specified via the '{key}' property is missing. The config '{CREATES_INTERNAL_TOPICS}' is set to \
         'false', so automatic creation of internal topics is disabled. Either enable automatic creation or create the \
         topics manually."
    )))
}

async fn check_not_mirrored(admin: &Admin, name: &str, key: &str) -> Result<(), ConnectError> {
    let problem = match ottla_state_topic::find_mirror(admin.cluster(), name).await {
        Ok(None) => return Ok(()),
        Ok(Some(mirrored)) => format!("{mirrored}\n  hint: {}", mirrored.hint()),
        Err(error) => error.to_string(),
    };
    Err(setup_error(name, key, &problem))
}

async fn check_compacted(admin: &Admin, name: &str, key: &str) -> Result<(), ConnectError> {
    let policy = match ottla_state_topic::configs(admin, name, &["cleanup.policy"]).await {
        Ok(mut configs) => configs.remove("cleanup.policy"),
        // A worker may be authorized to use the topic but not to describe its configuration.
        Err(error) if error.code().is_some() => None,
        Err(error) => return Err(ConnectError::connect(error.to_string())),
    };
    match policy {
        Some(policy) if policy != "compact" => Err(ConnectError::config(format!(
            "Topic '{name}' supplied via the '{key}' property is required to have 'cleanup.policy=compact', but found \
             the topic currently has 'cleanup.policy={policy}': its records would be lost after a time\n  hint: ottla \
             configs --alter --entity-type topics --entity-name {name} --add-config cleanup.policy=compact"
        ))),
        _ => Ok(()),
    }
}
