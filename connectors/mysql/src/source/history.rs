//! The schema history topic, which has one partition and unlimited retention.
//!
//! Rows in the binary log have no column names. The connector tracks DDL statements and stores them
//! in this topic, so that each row is decoded with the schema that applied when it was written.

use std::time::Duration;

use ottla_client::admin::NewTopic;
use ottla_client::{
    Admin, ClientConfig, Cluster, Consumer, ConsumerConfig, Error, Producer, ProducerConfig,
    ProducerRecord, TopicPartition,
};
use ottla_connect_api::ConnectError;
use ottla_connect_api::json::Json;
use ottla_connect_warnings as warnings;
use ottla_connectors_common::topics::create;

use super::config::HistoryConfig;

/// Maximum time to wait for records before checking the position again.
const POLL_TIMEOUT: Duration = Duration::from_millis(500);
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);

/// The schema history topic and its producer, which is created on the first write.
pub struct History {
    config: HistoryConfig,
    is_created: bool,
    producer: Option<Producer>,
}

fn config_error(error: impl std::fmt::Display) -> ConnectError {
    ConnectError::config(format!("invalid schema history settings: {error}"))
}

impl History {
    pub fn new(config: HistoryConfig) -> History {
        History { config, is_created: false, producer: None }
    }

    /// Passes each record to `apply`, in order.
    ///
    /// # Errors
    /// The topic cannot be read.
    pub async fn read(&mut self, mut apply: impl FnMut(&Json)) -> Result<(), ConnectError> {
        self.create().await?;
        let configured =
            ConsumerConfig::from_properties(&self.config.consumer).map_err(config_error)?;
        let mut consumer =
            Consumer::new(configured.with_logged_warnings()).map_err(config_error)?;
        let only = [TopicPartition::new(self.config.topic.as_str(), 0)];
        let read = async {
            consumer.assign(&only).await?;
            let end = consumer.end_offsets(&only).await?.first().map_or(0, |(_, end)| *end);
            while consumer.position(&only[0]).await? < end {
                for record in consumer.poll(POLL_TIMEOUT).await? {
                    // Skipping an invalid record leaves a table unknown, or with a definition that
                    // does not match its rows.
                    match Json::parse(record.value.as_deref().unwrap_or_default()) {
                        Ok(json) => apply(&json),
                        Err(error) => {
                            let offset = record.offset;
                            let message =
                                format!("skipped invalid schema history record {offset}: {error}");
                            warnings::skipped("schema history", message);
                        }
                    }
                }
            }
            Ok(())
        };
        let read = read.await;
        // Errors can be ignored because the consumer has nothing to commit.
        let _ = consumer.close(CLOSE_TIMEOUT).await;
        read.map_err(|error: Error| self.failed("read", &error))
    }

    /// Appends records and waits until they are acknowledged.
    ///
    /// # Errors
    /// A record could not be written.
    pub async fn write(&mut self, records: Vec<Json>) -> Result<(), ConnectError> {
        if records.is_empty() {
            return Ok(());
        }
        self.create().await?;
        let producer = match self.producer.take() {
            Some(producer) => producer,
            None => {
                let config =
                    ProducerConfig::from_properties(&self.config.producer).map_err(config_error)?;
                Producer::new(config.with_logged_warnings()).map_err(config_error)?
            }
        };
        let failed = |error: Error| self.failed("write to", &error);
        let mut deliveries = Vec::new();
        for record in records {
            let mut record = ProducerRecord::new(self.config.topic.as_str(), record.to_string());
            record.partition = Some(0);
            deliveries.push(producer.send(record).await.map_err(failed)?);
        }
        for delivery in deliveries {
            delivery.await.map_err(failed)?;
        }
        self.producer = Some(producer);
        Ok(())
    }

    /// Creates the topic explicitly, because records in an auto-created topic would expire.
    async fn create(&mut self) -> Result<(), ConnectError> {
        if self.is_created {
            return Ok(());
        }
        let configured =
            ClientConfig::from_properties(&self.config.producer).map_err(config_error)?;
        let cluster = Cluster::new(configured.with_logged_warnings()).map_err(config_error)?;
        let kept =
            [("cleanup.policy", "delete"), ("retention.ms", "-1"), ("retention.bytes", "-1")];
        let topic = NewTopic {
            name: self.config.topic.clone(),
            partitions: Some(1),
            configs: kept.map(|(name, value)| (name.to_owned(), value.to_owned())).into(),
            ..NewTopic::default()
        };
        let created = create(&Admin::new(cluster.clone()), vec![topic]).await;
        cluster.close().await;
        self.is_created = created.is_ok();
        created.map_err(|error| self.failed("create", &error))
    }

    fn failed(&self, action: &str, error: &Error) -> ConnectError {
        let topic = &self.config.topic;
        let message = format!("cannot {action} the schema history topic {topic}: {error}");
        let is_permanent = error.code().is_some() && !error.is_retriable();
        if is_permanent { ConnectError::connect(message) } else { ConnectError::retriable(message) }
    }
}
