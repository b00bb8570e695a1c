//! Holds a sink task's partitions at a [barrier](super::barrier).
//!
//! The group's committed offsets show what the connector has applied, for this task's partitions as
//! well as for those of other tasks. They stop at the last record, so the rest of a partition up to the
//! barrier is read: it may have only transaction markers, or have been compacted or deleted.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::time::Duration;

use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_client::consumer::OffsetReset;
use ottla_client::{
    Bytes, ClientConfig, Consumer, ConsumerConfig, ConsumerRecord, Error, TopicPartition,
};
use ottla_connect_warnings::{resolve, warn};
use tokio::time::{Instant, timeout};

use super::barrier::{BARRIER_HEADER, Barrier, header_value};
use super::stall::STALL_INTERVAL;
use super::topic_reader::TopicReader;

const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// An open transaction can keep a check from reading up to the barrier.
const CHECK_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of passed barriers that are remembered.
const PASSED_MAX: usize = 4096;

/// The barriers that a task has met, by the values of their headers.
pub struct HeldPartitions {
    client: ClientConfig,
    /// Whether a partition without a committed offset is read from its start.
    reads_from_start: bool,
    waits: BTreeMap<Bytes, Wait>,
    passed: HashSet<Bytes>,
}

struct Wait {
    barrier: Barrier,
    /// The held partitions, which belong to one topic.
    partitions: BTreeSet<TopicPartition>,
    since: Instant,
    checked_at: Instant,
}

impl HeldPartitions {
    /// `consumer` is the configuration of the task's consumer.
    pub fn new(consumer: &ConsumerConfig) -> HeldPartitions {
        HeldPartitions {
            client: consumer.client.clone(),
            reads_from_start: matches!(
                consumer.offset_reset,
                OffsetReset::Earliest | OffsetReset::None
            ),
            waits: BTreeMap::new(),
            passed: HashSet::new(),
        }
    }

    pub fn is_empty(&self) -> bool {
        self.waits.is_empty()
    }

    /// Returns the partitions that must stay paused.
    pub fn partitions(&self) -> Vec<TopicPartition> {
        self.waits.values().flat_map(|wait| &wait.partitions).cloned().collect()
    }

    pub fn retain(&mut self, is_kept: impl Fn(&TopicPartition) -> bool) {
        self.waits.retain(|header, wait| {
            wait.partitions.retain(&is_kept);
            if wait.partitions.is_empty() {
                resolve(&subject(header));
            }
            !wait.partitions.is_empty()
        });
    }

    /// Returns the records that need not wait, without the barrier's header. The consumer returns to
    /// the first of each partition's other records.
    pub async fn admit(
        &mut self,
        consumer: &mut Consumer,
        polled: Vec<ConsumerRecord>,
    ) -> Result<Vec<ConsumerRecord>, Error> {
        if polled.iter().all(|record| header_value(record).is_none()) {
            return Ok(polled);
        }
        let mut admitted = Vec::with_capacity(polled.len());
        let mut held = BTreeSet::new();
        for mut record in polled {
            let partition = record.topic_partition();
            if held.contains(&partition) {
                continue;
            }
            if self.holds(consumer, &record).await {
                consumer.seek(&partition, record.offset)?;
                held.insert(partition);
                continue;
            }
            record.headers.retain(|header| header.key != BARRIER_HEADER);
            admitted.push(record);
        }
        Ok(admitted)
    }

    /// Returns true if a record must wait, and then adds its partition to the held partitions.
    async fn holds(&mut self, consumer: &mut Consumer, record: &ConsumerRecord) -> bool {
        let Some(header) = header_value(record).filter(|header| !self.passed.contains(*header))
        else {
            return false;
        };
        let partition = record.topic_partition();
        let Some(barrier) = consumer.topic_id(&partition).and_then(|id| Barrier::of(record, id))
        else {
            return false;
        };
        // A consumed header shares its memory with a whole fetch response.
        let header = Bytes::copy_from_slice(header);
        if !self.waits.contains_key(&header) {
            let Some(cause) = self.obstacle(consumer, &record.topic, &barrier).await else {
                self.pass(header);
                return false;
            };
            tracing::info!(topic = &*record.topic, cause, "records with a new key are waiting");
        }
        let now = Instant::now();
        let new = Wait { barrier, partitions: BTreeSet::new(), since: now, checked_at: now };
        self.waits.entry(header).or_insert(new).partitions.insert(partition);
        true
    }

    /// Releases the partitions whose barriers have been reached, and reports a long wait.
    pub async fn release(&mut self, consumer: &mut Consumer) {
        for (header, mut wait) in std::mem::take(&mut self.waits) {
            if wait.checked_at.elapsed() >= CHECK_INTERVAL {
                let topic = &wait.partitions.first().expect("a wait has a partition").topic;
                let Some(cause) = self.obstacle(consumer, topic, &wait.barrier).await else {
                    resolve(&subject(&header));
                    self.pass(header);
                    continue;
                };
                if wait.since.elapsed() >= STALL_INTERVAL {
                    let message = format!("records of {topic} with a new key are waiting: {cause}");
                    warn(&subject(&header), message);
                }
                wait.checked_at = Instant::now();
            }
            self.waits.insert(header, wait);
        }
    }

    fn pass(&mut self, header: Bytes) {
        if self.passed.len() >= PASSED_MAX {
            self.passed.clear();
        }
        self.passed.insert(header);
    }

    /// Describes what the records after a barrier must wait for, if anything.
    async fn obstacle(
        &self,
        consumer: &mut Consumer,
        topic: &str,
        barrier: &Barrier,
    ) -> Option<String> {
        match timeout(CHECK_TIMEOUT, self.lagging_partition(consumer, topic, barrier)).await {
            Ok(Ok(lagging)) => lagging.map(|(partition, end)| {
                format!("the connector has not committed partition {partition} up to offset {end}")
            }),
            Ok(Err(error)) => Some(format!("cannot check the earlier records: {error}")),
            Err(_) => Some("cannot read the earlier records, which may be in a transaction".into()),
        }
    }

    /// Returns a partition that has an uncommitted record before the barrier, with its end offset.
    async fn lagging_partition(
        &self,
        consumer: &mut Consumer,
        topic: &str,
        barrier: &Barrier,
    ) -> Result<Option<(i32, i64)>, Error> {
        let mut reader = TopicReader::open(&self.client, consumer.cluster(), topic).await?;
        let mut start = reader.offsets(OffsetSpec::Earliest, IsolationLevel::ReadCommitted).await?;
        let mut end = reader.offsets(OffsetSpec::Latest, IsolationLevel::ReadUncommitted).await?;
        for (partition, committed) in consumer.committed(reader.partitions()).await? {
            let index = partition.partition;
            let last =
                barrier.offsets.get(index as usize).map_or(0, |own| end.get(index).min(*own));
            let unread = if self.reads_from_start { 0 } else { last };
            let first = committed.map_or(unread, |committed| committed.offset);
            start.by_partition.insert(index, start.get(index).max(first));
            end.by_partition.insert(index, last);
        }
        reader.seek(&start, &end).await?;
        let mut lagging = None;
        while lagging.is_none()
            && let Some(records) = reader.next().await?
        {
            lagging = records.first().map(|record| (record.partition, end.get(record.partition)));
        }
        reader.close().await;
        Ok(lagging)
    }
}

/// Returns the subject of the warning about a barrier.
fn subject(header: &Bytes) -> String {
    let header = String::from_utf8_lossy(header);
    format!("key change {}", header.rsplit_once(' ').map_or("", |(name, _)| name))
}
