//! Rewinds the state of share partitions whose records a cluster mirror has replaced.
//!
//! A truncation ends a leader epoch, so the state's leader epoch tells whether it is older. Older
//! state is corrected whenever it is read, and the first read by a later leader stores the result.

use ottla_ids::LeaderEpoch;
use ottla_mirror::state::{MirrorPartition, Truncation};
use ottla_wire::{ErrorCode, TopicIdPartition};

use super::coordinator::ShareCoordinator;
use super::partition::SharePartition;
use super::request::{PartitionKey, ShareStateError};

impl ShareCoordinator {
    /// Returns the corrected state if `known` refers to records that have been replaced.
    pub(super) fn rewound(
        &self,
        key: &PartitionKey,
        known: &SharePartition,
    ) -> Option<SharePartition> {
        let (_, truncations) = self.mirror_history(key)?;
        let next =
            truncations.iter().find(|truncation| known.leader_epoch.0 <= truncation.epoch)?;
        let is_affected = known.start_offset > next.offset
            || known.batches.iter().any(|batch| batch.last_offset >= next.offset);
        is_affected.then(|| {
            let batches = known.batches.before(next.offset);
            SharePartition {
                start_offset: known.start_offset.min(next.offset),
                delivery_complete_count: batches.finished_count(),
                batches,
                ..*known
            }
        })
    }

    /// Returns the leader epoch for an initialization. Kafka's is always 0, which would make a new
    /// start offset look older than every truncation.
    pub(super) fn initial_leader_epoch(&self, key: &PartitionKey) -> LeaderEpoch {
        match self.mirror_history(key) {
            Some((current, truncations)) if !truncations.is_empty() => current,
            _ => LeaderEpoch(0),
        }
    }

    /// Makes a leader retry if it may know of a truncation that this coordinator has not seen yet.
    pub(super) fn check_truncations_known(
        &self,
        key: &PartitionKey,
        leader_epoch: LeaderEpoch,
    ) -> Result<(), ShareStateError> {
        match self.mirror_history(key) {
            Some((current, _)) if current < leader_epoch => {
                Err(ErrorCode::CoordinatorLoadInProgress.into())
            }
            _ => Ok(()),
        }
    }

    /// Returns a partition's leader epoch and truncations, or `None` if it was never mirrored.
    fn mirror_history(&self, key: &PartitionKey) -> Option<(LeaderEpoch, Vec<Truncation>)> {
        let id = TopicIdPartition::new(key.topic_id, key.partition);
        let state = MirrorPartition::find(&self.metadata, id)?;
        let partition = self.metadata.topics.by_id(key.topic_id)?.partition(key.partition)?;
        Some((partition.leader_epoch, state.truncations))
    }
}
