//! A remote segment, its partition and its states. Performs no I/O.
use std::fmt;

use ottla_ids::LeaderEpoch;
use ottla_log::EpochStart;
use ottla_wire::murmur2::partition_for_key;
use ottla_wire::{TopicIdPartition, Uuid};

/// A topic partition with its topic ID. The ID identifies the segments, and the name is part of
/// their object keys.
#[derive(Clone, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct PartitionId {
    pub topic_id: Uuid,
    pub partition: i32,
    pub topic: String,
}

impl PartitionId {
    /// Returns the topic ID and partition index, without the topic name.
    #[must_use]
    pub fn key(&self) -> TopicIdPartition {
        TopicIdPartition::new(self.topic_id, self.partition)
    }

    /// Returns the `__remote_log_metadata` partition that holds this partition's events.
    /// `partition_count` must be at least 1.
    #[must_use]
    pub fn metadata_partition(&self, partition_count: i32) -> i32 {
        let id = u128::from_be_bytes(*self.topic_id.as_bytes());
        let long_hash = |half: u64| (half ^ (half >> 32)) as i32;
        // Java's `Objects.hash`.
        let parts = [long_hash(id as u64), long_hash((id >> 64) as u64), self.partition];
        let hash = parts.iter().fold(1_i32, |hash, part| hash.wrapping_mul(31).wrapping_add(*part));
        partition_for_key(&hash.to_be_bytes(), partition_count)
    }
}

impl fmt::Display for PartitionId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{}-{}", self.topic, self.partition)
    }
}

/// The state of a remote segment, with Kafka's codes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum SegmentState {
    CopyStarted = 0,
    /// The only state in which a segment is read.
    CopyFinished = 1,
    DeleteStarted = 2,
    DeleteFinished = 3,
}

impl SegmentState {
    pub(super) fn from_id(id: i8) -> Option<Self> {
        [Self::CopyStarted, Self::CopyFinished, Self::DeleteStarted, Self::DeleteFinished]
            .into_iter()
            .find(|state| *state as i8 == id)
    }

    pub(super) fn may_become(self, next: Self) -> bool {
        (0..=1).contains(&(next as i8 - self as i8))
            || (self, next) == (Self::CopyStarted, Self::DeleteStarted)
    }
}

/// One attempt to copy a segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteSegment {
    /// A random ID, unique to each attempt.
    pub id: Uuid,
    /// Base offset.
    pub start_offset: i64,
    /// The offset just before the next segment's base offset.
    pub end_offset: i64,
    pub max_timestamp_ms: i64,
    /// The leader epochs of the segment's records, in ascending order.
    pub leader_epochs: Vec<EpochStart>,
    /// Size of the records, in bytes.
    pub bytes: u64,
    /// Whether the segment is known to contain no abort markers.
    pub is_transaction_index_empty: bool,
}

impl RemoteSegment {
    /// Returns the offset after the segment.
    #[must_use]
    pub fn next_offset(&self) -> i64 {
        self.end_offset.saturating_add(1)
    }

    pub(crate) fn last_epoch(&self) -> LeaderEpoch {
        self.leader_epochs.last().map_or(LeaderEpoch::NONE, |last| last.leader_epoch)
    }
}
