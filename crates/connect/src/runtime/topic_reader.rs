//! Reads parts of a topic that a task writes or consumes, as the task's own principal.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::consumer::OffsetReset;
use ottla_client::{
    Admin, ClientConfig, Cluster, Consumer, ConsumerConfig, ConsumerRecord, Error, TopicPartition,
    Uuid,
};

/// Timeout of a poll, after which the positions may have passed transaction markers.
const POLL_TIMEOUT: Duration = Duration::from_millis(50);
/// Time allowed for a broker to learn of a topic that the task already knows.
const METADATA_TIMEOUT: Duration = Duration::from_secs(10);

/// An offset for each partition of a topic.
#[derive(Clone)]
pub struct Offsets {
    pub topic_id: Uuid,
    pub by_partition: BTreeMap<i32, i64>,
}

impl Offsets {
    /// Returns a partition's offset, which is 0 for a partition that was added later.
    pub fn get(&self, partition: i32) -> i64 {
        self.by_partition.get(&partition).copied().unwrap_or(0)
    }
}

/// A consumer of one topic's committed records.
pub struct TopicReader {
    consumer: Consumer,
    topic_id: Uuid,
    partitions: Vec<TopicPartition>,
    /// The end offsets of the partitions that have records left to read.
    unread: Vec<(TopicPartition, i64)>,
}

impl TopicReader {
    /// Looks up a topic, which has no partitions if it does not exist. `known` is the cluster of the
    /// task's own client.
    pub async fn open(
        client: &ClientConfig,
        known: &Cluster,
        topic: &str,
    ) -> Result<TopicReader, Error> {
        let consumer = Consumer::new(ConsumerConfig {
            client: client.clone(),
            auto_commit: None,
            offset_reset: OffsetReset::Earliest,
            isolation: IsolationLevel::ReadCommitted,
            create_topics: false,
            ..ConsumerConfig::new("", None)
        })?;
        let is_written = !known.metadata().partitions_of(topic).is_empty();
        let image = if is_written {
            consumer.cluster().metadata_once_known(&[topic], METADATA_TIMEOUT).await?
        } else {
            consumer.cluster().metadata_of(&[topic]).await?
        };
        if let Some(refusal) = image.refusal(std::iter::once(topic)) {
            return Err(Error::Api(refusal));
        }
        let topic_id = image.topic_id(topic);
        let partitions = image.partitions_of(topic);
        Ok(TopicReader { consumer, topic_id, partitions, unread: Vec::new() })
    }

    pub fn topic_id(&self) -> Uuid {
        self.topic_id
    }

    pub fn partitions(&self) -> &[TopicPartition] {
        &self.partitions
    }

    /// Returns the start or end offsets.
    pub async fn offsets(
        &mut self,
        spec: OffsetSpec,
        isolation: IsolationLevel,
    ) -> Result<Offsets, Error> {
        let queries: Vec<_> =
            self.partitions.iter().map(|partition| (partition.clone(), spec)).collect();
        let admin = Admin::new(self.consumer.cluster().clone());
        let found = admin.list_offsets(&queries, isolation).await?;
        let mut by_partition = BTreeMap::new();
        for (partition, resolved) in found {
            by_partition.insert(partition.partition, resolved.map_err(Error::Api)?.offset);
        }
        Ok(Offsets { topic_id: self.topic_id, by_partition })
    }

    /// Starts to read the records between two offsets.
    pub async fn seek(&mut self, start: &Offsets, end: &Offsets) -> Result<(), Error> {
        let mut partitions = self.partitions.clone();
        partitions.retain(|one| start.get(one.partition) < end.get(one.partition));
        self.consumer.assign(&partitions).await?;
        self.consumer.resume(&partitions)?;
        self.unread.clear();
        for partition in partitions {
            self.consumer.seek(&partition, start.get(partition.partition))?;
            let last = end.get(partition.partition);
            self.unread.push((partition, last));
        }
        Ok(())
    }

    /// Returns the next records, or `None` at the end.
    pub async fn next(&mut self) -> Result<Option<Vec<ConsumerRecord>>, Error> {
        if self.unread.is_empty() {
            return Ok(None);
        }
        let mut records = self.consumer.poll(POLL_TIMEOUT).await?;
        for (partition, end) in std::mem::take(&mut self.unread) {
            if self.consumer.position(&partition).await? < end {
                self.unread.push((partition, end));
            } else {
                records.retain(|one| one.partition != partition.partition || one.offset < end);
                self.consumer.pause(&[partition])?;
            }
        }
        Ok(Some(records))
    }

    /// Disconnects.
    pub async fn close(self) {
        // The consumer has no group and no offsets, so nothing can be lost.
        let _ = self.consumer.close(Duration::ZERO).await;
    }
}
