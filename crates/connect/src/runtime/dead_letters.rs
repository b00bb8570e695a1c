//! The dead-letter queue (`errors.deadletterqueue.*`), a topic for records that a sink could not
//! process.

use std::time::Duration;

use ottla_client::admin::NewTopic;
use ottla_client::{Admin, Cluster, ConsumerRecord, Producer, ProducerRecord, RecordHeader, Uuid};
use ottla_connect_api::ConnectError;
use ottla_connect_api::config::Properties;
use ottla_state_topic::Replication;

use super::errors::RecordFailure;
use super::stall::StallWatch;
use crate::client_settings;
use crate::settings::WorkerConfig;
use crate::store::TaskId;

const HEADER: &str = "__connect.errors.";
/// How long to wait for in-flight records when closing.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(5);

/// Writes a task's failed records to the dead-letter queue.
pub struct DeadLetterQueue {
    producer: Producer,
    topic: String,
    task: TaskId,
    has_context: bool,
}

impl DeadLetterQueue {
    /// Creates the topic if it does not exist. Returns `None` if no dead-letter queue is
    /// configured.
    ///
    /// # Errors
    /// Fails if the cluster is unreachable or the topic cannot be created.
    pub async fn open(
        worker: &WorkerConfig,
        config: &Properties,
        task: &TaskId,
    ) -> Result<Option<DeadLetterQueue>, ConnectError> {
        const NAME: &str = "errors.deadletterqueue.topic.name";
        let Some(topic) = config.get(NAME).map(|name| name.trim()).filter(|name| !name.is_empty())
        else {
            return Ok(None);
        };
        let failed = |error: &dyn std::fmt::Display| {
            ConnectError::connect(format!(
                "Could not initialize dead letter queue with topic={topic}"
            ))
            .caused_by(ConnectError::connect(error.to_string()))
        };
        let factor = config.get("errors.deadletterqueue.topic.replication.factor");
        let factor = factor.and_then(|factor| factor.trim().parse().ok());
        let new = NewTopic {
            name: topic.to_owned(),
            partitions: Some(1),
            replication_factor: factor,
            ..NewTopic::default()
        };
        let cluster = Cluster::new(client_settings::admin(worker, Some(config))?)
            .map_err(|error| failed(&error))?;
        let admin = Admin::new(cluster);
        let known = admin.list_topics(false).await.map_err(|error| failed(&error))?;
        if !known.iter().any(|known| known.name == topic) {
            let replication = factor.map_or(Replication::Default, |_| Replication::Requested);
            let created = ottla_state_topic::create(&admin, new, replication).await;
            created.map_err(|error| failed(&error))?;
        }
        let client_id = format!("connector-dlq-producer-{task}");
        let settings = client_settings::producer(worker, &client_id, Some(config))?;
        let enable = config.get("errors.deadletterqueue.context.headers.enable");
        Ok(Some(DeadLetterQueue {
            producer: Producer::new(settings).map_err(|error| failed(&error))?,
            topic: topic.to_owned(),
            task: task.clone(),
            has_context: enable.is_some_and(|enable| enable.trim().eq_ignore_ascii_case("true")),
        }))
    }

    /// Builds a dead-letter record: the original record plus, if enabled, headers that describe the
    /// failure.
    pub fn dead_letter_record(
        &self,
        record: &ConsumerRecord,
        topic_id: Option<Uuid>,
        failure: &RecordFailure<'_>,
    ) -> ProducerRecord {
        let mut headers = record.headers.clone();
        if self.has_context {
            let error = failure.error.clone().revealed();
            let context = [
                ("topic", record.topic.to_string()),
                ("partition", record.partition.to_string()),
                ("offset", record.offset.to_string()),
                ("connector.name", self.task.connector.clone()),
                ("task.id", self.task.task.to_string()),
                ("stage", failure.stage.name().to_owned()),
                ("class.name", failure.class.to_owned()),
                ("exception.class.name", error.class.to_string()),
                ("exception.message", error.message.clone()),
                ("exception.stacktrace", error.trace()),
            ];
            let topic_id = topic_id.map(|id| ("topic.id", id.to_string()));
            headers.extend(context.into_iter().chain(topic_id).map(|(name, value)| RecordHeader {
                key: format!("{HEADER}{name}").into(),
                value: Some(value.into()),
            }));
        }
        ProducerRecord {
            topic: self.topic.clone(),
            partition: None,
            timestamp: (record.timestamp >= 0).then_some(record.timestamp),
            key: record.key.clone(),
            value: record.value.clone(),
            headers,
        }
    }

    /// Writes dead-letter records and waits for their acknowledgment, which must precede committing
    /// the original offsets.
    ///
    /// # Errors
    /// Fails if a record could not be written.
    pub async fn write(&self, records: Vec<ProducerRecord>) -> Result<(), ConnectError> {
        let failed = |error| {
            ConnectError::connect(format!(
                "cannot write to the dead letter topic {}: {error}",
                self.topic
            ))
        };
        let mut stall = StallWatch::new("the dead-letter records");
        let mut deliveries = Vec::with_capacity(records.len());
        for record in records {
            deliveries.push(stall.wait(self.producer.send(record)).await.map_err(failed)?);
        }
        for delivery in deliveries {
            stall.wait(delivery).await.map_err(failed)?;
        }
        Ok(())
    }

    /// Closes the producer.
    pub async fn close(&self) {
        if let Err(error) = self.producer.close(CLOSE_TIMEOUT).await {
            tracing::warn!(task = %self.task, %error, "cannot close the dead-letter queue producer cleanly");
        }
    }
}
