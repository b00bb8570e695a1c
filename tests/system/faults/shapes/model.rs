//! The writes that the cluster has acknowledged, and those that it may have applied without an acknowledgment.
//!
//! A write enters the model before it is sent. Until it is acknowledged, the cluster may or may not have it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use ottla_wire::Uuid;

use super::operation::{TopicName, active_partitions};

/// The offset that OffsetFetch returns for a partition without a committed offset.
const NO_OFFSET: i64 = -1;

/// A partition in a specific incarnation of a topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct PartitionId {
    pub topic: TopicName,
    pub topic_id: Uuid,
    pub index: i32,
}

impl fmt::Display for PartitionId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}-{} (topic ID {})", self.topic, self.index, self.topic_id)
    }
}

#[derive(Default)]
pub struct Model {
    /// The partitions of all existing non-internal topics.
    pub partitions: BTreeMap<PartitionId, Partition>,
    pub deleted_topic_ids: BTreeSet<Uuid>,
    /// Reassignment targets, by topic name and partition index.
    pub assignments: BTreeMap<(TopicName, i32), Vec<i32>>,
    /// Every batch that was sent, including to topics that have since been deleted. Records carry
    /// the index of their batch.
    pub batches: Vec<Batch>,
    pub transactions: Vec<Outcome>,
    /// The number of offset commits sent.
    pub commit_count: i64,
}

#[derive(Default)]
pub struct Partition {
    /// The highest offset in any acknowledged DeleteRecords request.
    pub min_start_offset: i64,
    /// The highest offset in any DeleteRecords request.
    pub max_start_offset: i64,
    /// The offset after the last acknowledged record.
    pub min_end_offset: i64,
    /// The offset commits sent, in order.
    pub commits: Vec<Commit>,
}

#[derive(Debug)]
pub struct Batch {
    pub partition: PartitionId,
    pub records: i32,
    /// The index of the batch's transaction.
    pub transaction: Option<usize>,
    /// The base offset, once the batch is acknowledged.
    pub base_offset: Option<i64>,
}

pub struct Commit {
    pub group: &'static str,
    pub offset: i64,
    /// The index of the commit's transaction.
    pub transaction: Option<usize>,
    pub is_acknowledged: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    Open,
    Committed,
    Aborted,
}

impl Model {
    pub fn partitions_of(&self, topic: TopicName) -> Vec<PartitionId> {
        self.partitions.keys().copied().filter(|partition| partition.topic == topic).collect()
    }

    pub fn active_partitions_of(&self, topic: TopicName) -> Vec<PartitionId> {
        let all = self.partitions_of(topic);
        active_partitions(all.len() as i32).into_iter().map(|index| all[index as usize]).collect()
    }

    pub fn topic_id(&self, topic: TopicName) -> Uuid {
        self.partitions_of(topic)[0].topic_id
    }

    pub fn partition_mut(&mut self, partition: PartitionId) -> &mut Partition {
        self.partitions.get_mut(&partition).expect("the plan uses only topics that exist")
    }

    /// Creates a topic, or adds partitions to it.
    pub fn grow_topic(&mut self, topic: TopicName, topic_id: Uuid, partitions: i32) {
        for index in 0..partitions {
            self.partitions.entry(PartitionId { topic, topic_id, index }).or_default();
        }
    }

    pub fn delete_topic(&mut self, topic: TopicName) {
        self.deleted_topic_ids.insert(self.topic_id(topic));
        self.partitions.retain(|partition, _| partition.topic != topic);
        self.assignments.retain(|(name, _), _| *name != topic);
    }

    /// Adds a batch that is about to be sent, and returns its index.
    pub fn add_batch(
        &mut self,
        partition: PartitionId,
        records: i32,
        transaction: Option<usize>,
    ) -> usize {
        self.batches.push(Batch { partition, records, transaction, base_offset: None });
        self.batches.len() - 1
    }

    pub fn acknowledge_batch(&mut self, index: usize, base_offset: i64) {
        let batch = &mut self.batches[index];
        batch.base_offset = Some(base_offset);
        let end_offset = base_offset + i64::from(batch.records);
        let partition = batch.partition;
        let partition = self.partition_mut(partition);
        partition.min_end_offset = partition.min_end_offset.max(end_offset);
    }

    /// Returns the outcome of a write's transaction. A write outside a transaction counts as committed.
    pub fn outcome(&self, transaction: Option<usize>) -> Outcome {
        transaction.map_or(Outcome::Committed, |index| self.transactions[index])
    }

    /// Whether an open transaction may hold back a partition's last stable offset.
    pub fn has_open_transaction(&self, partition: PartitionId) -> bool {
        let mut batches = self.batches.iter().filter(|batch| batch.partition == partition);
        batches.any(|batch| self.outcome(batch.transaction) == Outcome::Open)
    }

    /// Returns the offsets that a group may have: the last acknowledged one, and any whose outcome is unknown.
    pub fn possible_offsets(&self, partition: PartitionId, group: &str) -> BTreeSet<i64> {
        let mut last_acknowledged = NO_OFFSET;
        let mut possible = BTreeSet::new();
        for commit in &self.partitions[&partition].commits {
            if commit.group != group || self.outcome(commit.transaction) != Outcome::Committed {
                continue;
            }
            if commit.is_acknowledged {
                last_acknowledged = commit.offset;
            } else {
                possible.insert(commit.offset);
            }
        }
        possible.insert(last_acknowledged);
        possible
    }
}

/// A record's identity, stored in its key.
#[derive(Clone, Copy)]
pub struct RecordId {
    pub batch: usize,
    /// The position of the record in its batch.
    pub position: i32,
}

impl RecordId {
    pub fn key(self) -> String {
        format!("{}/{}", self.batch, self.position)
    }

    pub fn value(self) -> String {
        format!("{:.<48}", self.key())
    }
}
