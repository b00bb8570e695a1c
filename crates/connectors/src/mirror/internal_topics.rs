//! Creates and reads MirrorMaker's internal topics, each of which has a single compacted partition.

use std::time::Duration;

use ottla_client::admin::{CreateTopicsOptions, NewTopic};
use ottla_client::{Admin, Consumer, ConsumerRecord, Error, ErrorCode, TopicPartition};

/// How long to wait for records before checking the position again.
const POLL_TIMEOUT: Duration = Duration::from_millis(500);

/// Creates a topic if it does not exist. A rejection is only logged, because someone else may
/// create the topic.
pub async fn ensure(admin: &Admin, name: &str, replication_factor: i64) -> Result<(), Error> {
    let topic = NewTopic {
        name: name.to_owned(),
        partitions: Some(1),
        replication_factor: i16::try_from(replication_factor).ok().filter(|factor| *factor > 0),
        configs: [("cleanup.policy".to_owned(), "compact".to_owned())].into(),
        ..NewTopic::default()
    };
    create(admin, vec![topic]).await
}

/// Creates topics. If a replication factor exceeds the number of brokers, the cluster's default is
/// used instead.
pub async fn create(admin: &Admin, topics: Vec<NewTopic>) -> Result<(), Error> {
    let mut again = Vec::new();
    for (name, outcome) in admin.create_topics(&topics, CreateTopicsOptions::default()).await? {
        match outcome {
            Ok(_) => tracing::info!(topic = name, "topic created"),
            Err(refusal) if refusal.code == ErrorCode::TopicAlreadyExists => {}
            Err(refusal) if refusal.code == ErrorCode::InvalidReplicationFactor => {
                let Some(topic) = topics.iter().find(|topic| topic.name == name) else { continue };
                if topic.replication_factor.is_some() {
                    let factor = topic.replication_factor.unwrap_or_default();
                    tracing::warn!(
                        topic = name,
                        "the cluster has fewer than {factor} brokers: the topic gets the cluster's default number of replicas"
                    );
                    again.push(NewTopic { replication_factor: None, ..topic.clone() });
                } else {
                    tracing::warn!(topic = name, %refusal, "topic not created");
                }
            }
            Err(refusal) => tracing::warn!(topic = name, %refusal, "topic not created"),
        }
    }
    if again.is_empty() {
        return Ok(());
    }
    Box::pin(create(admin, again)).await
}

/// Reads the only partition of a topic.
pub struct TopicReader {
    consumer: Consumer,
    partition: TopicPartition,
    /// Offset of the next record.
    position: i64,
    /// Records that were consumed by a read that then failed. The next read returns them.
    records: Vec<ConsumerRecord>,
}

impl TopicReader {
    /// Creates a reader at the beginning of the topic.
    pub fn new(consumer: Consumer, topic: &str) -> TopicReader {
        TopicReader {
            consumer,
            partition: TopicPartition::new(topic, 0),
            position: 0,
            records: Vec::new(),
        }
    }

    /// Returns the records from the current position to the end of the topic.
    pub async fn read_to_end(&mut self) -> Result<Vec<ConsumerRecord>, Error> {
        let only = std::slice::from_ref(&self.partition);
        if self.consumer.assignment().is_empty() {
            self.consumer.assign(only).await?;
        }
        let ends = self.consumer.end_offsets(only).await?;
        let end = ends.first().map_or(0, |(_, end)| *end);
        while self.position < end {
            let polled = self.consumer.poll(POLL_TIMEOUT).await?;
            self.records.extend(polled);
            // Compaction and transaction markers leave gaps in the offsets.
            self.position = self.consumer.position(&self.partition).await?;
        }
        Ok(std::mem::take(&mut self.records))
    }
}
