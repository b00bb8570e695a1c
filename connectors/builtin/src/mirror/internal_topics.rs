//! Creates and reads MirrorMaker's internal topics, each of which has a single compacted partition.

use std::time::Duration;

use ottla_client::admin::NewTopic;
use ottla_client::{Admin, Consumer, ConsumerRecord, Error, TopicPartition};
use ottla_connectors_common::topics;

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
    topics::create(admin, vec![topic]).await
}

/// Reads a single-partition topic.
pub struct TopicReader {
    consumer: Consumer,
    partition: TopicPartition,
    /// Offset of the next record.
    position: i64,
    /// Records consumed by a read that later failed. The next read returns them.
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
