//! A push query's source partitions. This module tracks offsets and lag, but knows nothing about
//! how records are processed.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use ottla_client::consumer::OffsetReset;
use ottla_client::wire::Uuid;
use ottla_client::{Cluster, Consumer, ConsumerConfig, ConsumerRecord, Error, TopicPartition};
use ottla_sql::cuts::Offsets;
use ottla_sql::engine::InputTopic;
use ottla_sql::processing_errors::{ErrorReporter, ProcessingError};
use ottla_streams::StreamsConfig;
use ottla_streams::topology::PartitionCounts;
use tokio::time::Instant;

use crate::error::{ApiError, BAD_REQUEST};
use crate::select::missing_topic;
use crate::select::{consumer_config, partitions_of};
use crate::server::Server;

/// Default for `buffered.records.per.partition`.
const BUFFERED_RECORDS: i64 = 1000;
/// Upper bound for `metadata.max.age.ms`, which determines how soon a new partition is read.
const METADATA_AGE_MAX: Duration = Duration::from_secs(5);

/// A consumer for all of a query's source partitions.
pub(in crate::select) struct Inputs {
    consumer: Consumer,
    partitions: BTreeMap<TopicPartition, Input>,
    counts: PartitionCounts,
    topic_ids: BTreeMap<Arc<str>, Uuid>,
    /// True while the priority tables are loading and all other partitions are paused.
    is_loading: bool,
    /// Number of unprocessed records at which a partition is paused.
    buffered_max: usize,
    /// How long a task waits for a partition that has no lag (`max.task.idle.ms`), or `None` to
    /// never wait.
    idle: Option<Duration>,
}

struct Input {
    /// The end offset when the query started. Cleared once the consumer reaches it.
    backlog_end: Option<i64>,
    /// True if this partition's backlog must be read before the other topics.
    is_read_first: bool,
    /// When the tasks last ran out of records for the partition.
    empty_since: Option<Instant>,
}

impl Inputs {
    /// Positions a consumer at the first record that the query reads in each partition.
    pub async fn open(
        server: &Server,
        topics: &[InputTopic],
        config: &StreamsConfig,
    ) -> Result<Self, ApiError> {
        let setting =
            |key| config.number(key).map_err(|error| ApiError::new(BAD_REQUEST, error.message()));
        let buffered_max = setting("buffered.records.per.partition")?.unwrap_or(BUFFERED_RECORDS);
        let idle_ms = u64::try_from(setting("max.task.idle.ms")?.unwrap_or(0)).ok();
        let is_join = topics.len() > 1;
        let mut config = consumer_config(server, config)?;
        config.client.metadata_max_age = config.client.metadata_max_age.min(METADATA_AGE_MAX);
        let consumer =
            Consumer::new(ConsumerConfig { offset_reset: OffsetReset::Earliest, ..config })?;
        let mut inputs = Self {
            consumer,
            partitions: BTreeMap::new(),
            counts: PartitionCounts::new(),
            topic_ids: BTreeMap::new(),
            is_loading: false,
            buffered_max: usize::try_from(buffered_max).unwrap_or(0).max(1),
            idle: idle_ms.map(|ms| Duration::from_millis(if is_join { ms } else { 0 })),
        };
        let mut starts = Vec::new();
        for topic in topics {
            starts.extend(inputs.add_topic(topic).await?);
        }
        inputs.assign().await?;
        for (partition, offset) in &starts {
            // The topic may be recreated before its first fetch.
            let topic_id = inputs.topic_ids.get(&partition.topic).copied().unwrap_or_default();
            inputs.consumer.seek_in_topic(partition, topic_id, *offset)?;
        }
        Ok(inputs)
    }

    /// Adds a topic's partitions and returns their start offsets.
    async fn add_topic(
        &mut self,
        topic: &InputTopic,
    ) -> Result<BTreeMap<TopicPartition, i64>, ApiError> {
        let partitions = partitions_of(self.consumer.cluster(), &topic.name).await?;
        if partitions.is_empty() {
            return Err(missing_topic(&topic.name));
        }
        if let Some(found) = self.cluster().metadata().topic(&topic.name) {
            self.topic_ids.insert(Arc::from(topic.name.as_str()), found.topic_id);
        }
        let ends = self.consumer.end_offsets(&partitions).await?;
        let starts = if topic.is_from_beginning {
            self.consumer.beginning_offsets(&partitions).await?
        } else {
            ends.clone()
        };
        let starts: BTreeMap<_, _> = starts.into_iter().collect();
        for (partition, end) in ends {
            let has_backlog = starts.get(&partition).is_none_or(|start| *start < end);
            let input = Input {
                backlog_end: has_backlog.then_some(end),
                is_read_first: topic.is_read_first,
                empty_since: None,
            };
            self.partitions.insert(partition, input);
        }
        let count = i32::try_from(partitions.len()).unwrap_or(i32::MAX);
        self.counts.insert(Arc::from(topic.name.as_str()), count);
        Ok(starts)
    }

    /// Skips a topic's records before these offsets.
    pub fn skip_to(&mut self, topic: &str, offsets: &Offsets) -> Result<(), Error> {
        let topic_id = self.topic_ids.get(topic).copied().unwrap_or_default();
        let mut partitions = self.partitions.keys().filter(|key| *key.topic == *topic);
        partitions.try_for_each(|key| {
            self.consumer.seek_in_topic(key, topic_id, offsets.get(key.partition))
        })
    }

    async fn assign(&mut self) -> Result<(), Error> {
        let partitions: Vec<_> = self.partitions.keys().cloned().collect();
        self.consumer.assign(&partitions).await
    }

    /// Returns the number of partitions being read, by topic.
    pub fn partition_counts(&self) -> PartitionCounts {
        self.counts.clone()
    }

    pub fn partitions(&self) -> Vec<TopicPartition> {
        self.partitions.keys().cloned().collect()
    }

    /// Returns true if the partition's records that existed when the query started have been polled.
    pub fn has_read_backlog(&self, partition: &TopicPartition) -> bool {
        self.partitions.get(partition).is_none_or(|input| input.backlog_end.is_none())
    }

    pub fn compaction_horizon(&self, partition: &TopicPartition) -> i64 {
        self.consumer.compaction_horizon(partition)
    }

    /// Returns the client whose metadata determines the partitions to read.
    pub fn cluster(&self) -> &Cluster {
        self.consumer.cluster()
    }

    /// Returns the offset of the next record to poll, if it is known.
    pub fn position(&mut self, partition: &TopicPartition) -> Option<i64> {
        let current_id = self.topic_ids.get(&partition.topic);
        if self.consumer.topic_id(partition).zip(current_id).is_some_and(|(read, id)| read != *id) {
            // The consumer keeps its offset in a deleted topic until it fetches from the new one.
            return Some(0);
        }
        self.consumer.position(partition).now_or_never()?.ok()
    }

    /// Returns true if the partition is being read.
    pub fn contains(&self, partition: &TopicPartition) -> bool {
        self.partitions.contains_key(partition)
    }

    /// Starts reading added partitions from the beginning, and drops those that a recreated topic
    /// lacks. Returns true if a partition count has changed.
    pub async fn update_partitions(&mut self) -> Result<bool, Error> {
        let image = self.consumer.cluster().metadata();
        let mut has_changed = false;
        for (topic, count) in &mut self.counts {
            let Some(found) = image.topic(topic).filter(|found| !found.partitions.is_empty())
            else {
                continue;
            };
            let current = i32::try_from(found.partitions.len()).unwrap_or(i32::MAX);
            if self
                .topic_ids
                .insert(Arc::clone(topic), found.topic_id)
                .is_some_and(|id| id != found.topic_id)
            {
                self.partitions.retain(|key, _| key.topic != *topic || key.partition < current);
                for (_, input) in self.partitions.iter_mut().filter(|(key, _)| key.topic == *topic)
                {
                    input.backlog_end = None;
                }
            } else if current < *count {
                // A topic never loses partitions, so this metadata is outdated.
                continue;
            }
            for partition in *count..current {
                let input = Input { backlog_end: None, is_read_first: false, empty_since: None };
                self.partitions.insert(TopicPartition::new(Arc::clone(topic), partition), input);
            }
            has_changed |= current != *count;
            *count = current;
        }
        if has_changed {
            self.assign().await?;
        }
        Ok(has_changed)
    }

    /// Updates each partition's count of unprocessed records, and pauses partitions whose buffer is
    /// full.
    pub fn update_buffered(
        &mut self,
        buffered: impl Fn(&TopicPartition) -> usize,
    ) -> Result<(), Error> {
        // The records from the previous poll have been processed, because no task was waiting on a
        // partition at the end of the backlog.
        self.is_loading = self.has_tables_to_load();
        let mut paused = Vec::new();
        let mut resumed = Vec::new();
        for (partition, input) in &mut self.partitions {
            let buffered = buffered(partition);
            if buffered == 0 {
                input.empty_since.get_or_insert_with(Instant::now);
            }
            let is_deferred = self.is_loading && !input.is_read_first;
            if is_deferred || buffered >= self.buffered_max {
                paused.push(partition.clone());
            } else {
                resumed.push(partition.clone());
            }
        }
        self.consumer.pause(&paused)?;
        self.consumer.resume(&resumed)
    }

    /// Pauses the partitions that a standard query cannot process yet. Tables that are loading are never
    /// paused, because the other topics wait for them.
    pub fn pause_blocked(
        &mut self,
        is_blocked: impl Fn(&TopicPartition) -> bool,
    ) -> Result<(), Error> {
        let may_block = !self.has_tables_to_load();
        let full = self.buffered_max;
        self.update_buffered(|partition| if may_block && is_blocked(partition) { full } else { 0 })
    }

    fn has_tables_to_load(&self) -> bool {
        self.partitions.values().any(|input| input.is_read_first && input.backlog_end.is_some())
    }

    /// Returns the next records, or none after `timeout`.
    pub async fn poll(&mut self, timeout: Duration) -> Result<Vec<ConsumerRecord>, Error> {
        self.poll_until(timeout, std::future::pending()).await
    }

    /// Like [`poll`](Self::poll), but also ends when `interruption` completes.
    pub async fn poll_until(
        &mut self,
        timeout: Duration,
        interruption: impl Future<Output = ()>,
    ) -> Result<Vec<ConsumerRecord>, Error> {
        let mut records = tokio::select! {
            biased;
            records = self.consumer.poll(timeout) => records?,
            () = interruption => Vec::new(),
        };
        records.retain(|record| {
            let Some(input) = self.partitions.get_mut(&record.topic_partition()) else {
                return false;
            };
            input.empty_since = None;
            true
        });
        for (partition, input) in &mut self.partitions {
            if let Some(end) = input.backlog_end
                && self.consumer.position(partition).await? >= end
            {
                input.backlog_end = None;
            }
        }
        Ok(records)
    }

    /// Reports the records and topics that were deleted unread since the last call.
    pub fn report_gaps(&mut self, reporter: &ErrorReporter) {
        for gap in self.consumer.take_discontinuities() {
            // The reporter adds the query ID. An empty value counts as an unreadable record.
            reporter(ProcessingError {
                query: String::new(),
                message: gap.to_string(),
                location: None,
                dropped: None,
                raw_value: Some(Bytes::new()),
            });
        }
    }

    /// Returns the number of unread records in each partition for which it is known.
    /// Given its high watermark, that includes the records that an open transaction hides.
    pub fn backlogs(
        &mut self,
        high_watermark: impl Fn(&TopicPartition) -> Option<i64>,
    ) -> BTreeMap<TopicPartition, i64> {
        let backlog = |(partition, input): (&TopicPartition, &Input)| {
            let before_first_fetch = input.backlog_end.is_none().then_some(0);
            let mut backlog = self.consumer.lag(partition).or(before_first_fetch)?;
            if let Some(end) = high_watermark(partition) {
                let position = self.consumer.position(partition).now_or_never()?.ok()?;
                backlog = backlog.max(end - position);
            }
            Some((partition.clone(), backlog))
        };
        self.partitions.iter().filter_map(backlog).collect()
    }

    /// Partitions whose next record must be fetched before records from other partitions can be
    /// processed (KIP-695).
    pub fn awaited(&self) -> BTreeSet<TopicPartition> {
        let Some(idle) = self.idle else { return BTreeSet::new() };
        let is_awaited = |partition: &TopicPartition, input: &Input| {
            if self.is_loading {
                return input.is_read_first && input.backlog_end.is_some();
            }
            let idle_for = input.empty_since.map_or(Duration::ZERO, |since| since.elapsed());
            input.backlog_end.is_some()
                || self.consumer.lag(partition).is_some_and(|lag| lag > 0)
                || idle_for < idle
        };
        self.partitions
            .iter()
            .filter(|(partition, input)| is_awaited(partition, input))
            .map(|(partition, _)| partition.clone())
            .collect()
    }
}
