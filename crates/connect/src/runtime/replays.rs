//! Repeats an interrupted batch with the same boundaries, so that the external system can recognize
//! it. Performs no I/O.
//!
//! Before a sink that asks for this receives a batch, the worker commits each partition's first
//! offset, with the end of the batch as its metadata. The partition's next owner holds its records
//! back until it has read up to that end. Any other commit, such as a reset by the user, replaces
//! the metadata, so no record is ever skipped.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::admin::OffsetAndMetadata;
use ottla_client::{ConsumerRecord, TopicPartition};
use tokio::time::Instant;

const END_PREFIX: &str = "batch-end=";
/// The time for which records wait for the rest of their batch, which a truncated log has lost.
const REST_TIMEOUT: Duration = Duration::from_secs(60);

/// Returns the offsets to commit before a batch is delivered.
pub fn bounds(batch: &[ConsumerRecord]) -> BTreeMap<TopicPartition, OffsetAndMetadata> {
    let mut bounds = BTreeMap::new();
    for run in batch.chunk_by(|a, b| a.partition == b.partition && a.topic == b.topic) {
        let start = OffsetAndMetadata { offset: run[0].offset, ..OffsetAndMetadata::default() };
        let bound = bounds.entry(run[0].topic_partition()).or_insert(start);
        bound.metadata = format!("{END_PREFIX}{}", run[run.len() - 1].offset + 1);
    }
    bounds
}

/// The assigned partitions whose first batch is not complete yet.
#[derive(Default)]
pub struct Replays(BTreeMap<TopicPartition, Replay>);

#[derive(Default)]
struct Replay {
    /// `None` until the committed metadata is known, and 0 if no batch was interrupted.
    end: Option<i64>,
    records: Vec<ConsumerRecord>,
    /// The time at which the last record arrived.
    read_at: Option<Instant>,
}

impl Replays {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn assign(&mut self, partition: TopicPartition) {
        self.0.insert(partition, Replay::default());
    }

    pub fn retain(&mut self, is_kept: impl Fn(&TopicPartition) -> bool) {
        self.0.retain(|partition, _| is_kept(partition));
    }

    /// Holds back the records of these partitions, and returns the others.
    pub fn hold(&mut self, polled: Vec<ConsumerRecord>, now: Instant) -> Vec<ConsumerRecord> {
        let mut others = Vec::new();
        for record in polled {
            match self.0.get_mut(&record.topic_partition()) {
                Some(replay) => {
                    replay.records.push(record);
                    replay.read_at = Some(now);
                }
                None => others.push(record),
            }
        }
        others
    }

    /// Returns the partitions that have records, and whose committed metadata is needed.
    pub fn unknown(&self) -> Vec<TopicPartition> {
        let unknown =
            self.0.iter().filter(|(_, replay)| replay.end.is_none() && replay.read_at.is_some());
        unknown.map(|(partition, _)| partition.clone()).collect()
    }

    pub fn set_metadata(&mut self, partition: &TopicPartition, metadata: &str) {
        if let Some(replay) = self.0.get_mut(partition) {
            let end = metadata.strip_prefix(END_PREFIX).and_then(|end| end.parse().ok());
            replay.end = Some(end.unwrap_or(0));
        }
    }

    /// Moves each complete batch to `ready`, given the consumer's positions. Returns the offsets to
    /// seek to, because the records after a batch must not join it.
    pub fn release(
        &mut self,
        ready: &mut Vec<ConsumerRecord>,
        mut position: impl FnMut(&TopicPartition) -> Option<i64>,
        now: Instant,
    ) -> Vec<(TopicPartition, i64)> {
        let mut seeks = Vec::new();
        self.0.retain(|partition, Replay { end, records, read_at }| {
            let (Some(end), Some(read_at)) = (*end, *read_at) else { return true };
            if position(partition) < Some(end) && now - read_at < REST_TIMEOUT {
                return true;
            }
            let count = records.partition_point(|record| record.offset < end);
            if let Some(next) = records.get(count).filter(|_| count > 0) {
                seeks.push((partition.clone(), next.offset));
                records.truncate(count);
            }
            ready.append(records);
            false
        });
        seeks
    }
}
