//! Handles InitializeShareGroupState, WriteShareGroupState and DeleteShareGroupState.
//!
//! Two epochs fence stale writers. Only an initialization sets the state epoch, so a write based on
//! the state from before an offset reset is rejected. A read raises the leader epoch, so once
//! a new leader has read the state, no earlier leader can change it.
//!
//! Within those epochs, late and duplicate writes are harmless: the start offset never decreases,
//! and each offset keeps the most advanced state written for it.

use ottla_ids::LeaderEpoch;
use ottla_state_machine::{Decision, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::messages::{
    ShareSnapshotValue, ShareUpdateValue, delete_share_group_state_response,
    initialize_share_group_state_request, initialize_share_group_state_response,
    write_share_group_state_request, write_share_group_state_response,
};

use super::batches::{StateBatch, StateBatches};
use super::coordinator::ShareCoordinator;
use super::partition::SharePartition;
use super::record::{Change, Record};
use super::request::{PartitionKey, Response, ShareStateError};

pub(super) const NEGATIVE_PARTITION: &str = "The partition id cannot be a negative number.";
pub(super) const NEGATIVE_LEADER_EPOCH: &str = "The leader epoch cannot be a negative number.";
const NEGATIVE_STATE_EPOCH: &str = "The state epoch cannot be a negative number.";
const UNINITIALIZED: &str = "Write operation on uninitialized share partition not allowed.";

/// An incremental change to a share partition's state.
pub(super) struct StateUpdate<'a> {
    pub leader_epoch: LeaderEpoch,
    pub start_offset: i64,
    pub delivery_complete_count: i32,
    pub batches: &'a [write_share_group_state_request::StateBatch],
}

impl ShareCoordinator {
    pub(super) fn initialize(
        &self,
        token: Token,
        key: PartitionKey,
        part: &initialize_share_group_state_request::PartitionData,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let partition = key.partition;
        let error = self.check_initialize(&key, part.state_epoch).err();
        let (error_code, error_message) = outcome(error);
        let response = initialize_share_group_state_response::PartitionResult {
            partition,
            error_code,
            error_message,
            ..Default::default()
        };
        let mut decision = Decision::answer(token, Response::Initialized(response));
        let before = self.partitions.get(&key);
        // Only a group's first initialization has no start offset. A delayed copy of it must not
        // erase the progress that has been made since.
        let is_repeated = part.start_offset == -1
            && before.is_some_and(|before| before.state_epoch == part.state_epoch);
        if error.is_none() && !is_repeated {
            let state_epoch = before.map(|before| before.state_epoch);
            assert!(
                Some(part.state_epoch) >= state_epoch,
                "the state epoch of {key:?} must not decrease from {state_epoch:?} to {}",
                part.state_epoch
            );
            let now = self.wall_time(now);
            let value = ShareSnapshotValue {
                snapshot_epoch: before.map_or(0, |before| before.snapshot_epoch.saturating_add(1)),
                state_epoch: part.state_epoch,
                leader_epoch: self.initial_leader_epoch(&key).0,
                start_offset: part.start_offset,
                // The count is undefined without a start offset.
                delivery_complete_count: if part.start_offset == -1 { -1 } else { 0 },
                create_timestamp: now,
                write_timestamp: now,
                ..ShareSnapshotValue::default()
            };
            decision.records.push(Record { key, change: Change::Snapshot(value) });
        }
        decision
    }

    fn check_initialize(
        &self,
        key: &PartitionKey,
        state_epoch: i32,
    ) -> Result<(), ShareStateError> {
        if key.partition < 0 {
            return Err(ShareStateError::invalid(NEGATIVE_PARTITION));
        }
        if state_epoch < 0 {
            return Err(ShareStateError::invalid(NEGATIVE_STATE_EPOCH));
        }
        if self.partitions.get(key).is_some_and(|known| known.state_epoch_max > state_epoch) {
            return Err(ErrorCode::FencedStateEpoch.into());
        }
        self.check_exists(key)
    }

    pub(super) fn write(
        &self,
        token: Token,
        key: PartitionKey,
        part: &write_share_group_state_request::PartitionData,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let partition = key.partition;
        let known = self.check_write(&key, part);
        let (error_code, error_message) = outcome(known.err());
        let response = write_share_group_state_response::PartitionResult {
            partition,
            error_code,
            error_message,
            ..Default::default()
        };
        let mut decision = Decision::answer(token, Response::Written(response));
        if let Ok(known) = known {
            let update = StateUpdate {
                leader_epoch: known.leader_epoch,
                start_offset: part.start_offset,
                delivery_complete_count: part.delivery_complete_count,
                batches: &part.state_batches,
            };
            decision.records.push(self.update_record(key, known, &update, now));
        }
        decision
    }

    fn check_write(
        &self,
        key: &PartitionKey,
        part: &write_share_group_state_request::PartitionData,
    ) -> Result<&SharePartition, ShareStateError> {
        if key.partition < 0 {
            return Err(ShareStateError::invalid(NEGATIVE_PARTITION));
        }
        if part.leader_epoch < 0 {
            return Err(ShareStateError::invalid(NEGATIVE_LEADER_EPOCH));
        }
        if part.state_epoch < 0 {
            return Err(ShareStateError::invalid(NEGATIVE_STATE_EPOCH));
        }
        let known = self.partitions.get(key).ok_or(ShareStateError::invalid(UNINITIALIZED))?;
        if known.leader_epoch_max > LeaderEpoch(part.leader_epoch) {
            return Err(ErrorCode::FencedLeaderEpoch.into());
        }
        if known.state_epoch_max > part.state_epoch {
            return Err(ErrorCode::FencedStateEpoch.into());
        }
        self.check_exists(key)?;
        Ok(known)
    }

    /// Builds the record for a change: an update, or a full snapshot once enough updates have
    /// accumulated. The start offset never decreases, nor does the delivery-complete count for a
    /// given start offset.
    pub(super) fn update_record(
        &self,
        key: PartitionKey,
        known: &SharePartition,
        update: &StateUpdate<'_>,
        now: MonotonicMillis,
    ) -> Record {
        assert!(
            update.leader_epoch >= known.leader_epoch,
            "the leader epoch of {key:?} must not decrease from {} to {}",
            known.leader_epoch,
            update.leader_epoch
        );
        let start_offset = update.start_offset.max(known.start_offset);
        let delivery_complete_count = match update.start_offset.cmp(&known.start_offset) {
            std::cmp::Ordering::Less => known.delivery_complete_count,
            std::cmp::Ordering::Equal => {
                update.delivery_complete_count.max(known.delivery_complete_count)
            }
            std::cmp::Ordering::Greater => update.delivery_complete_count,
        };
        let added = update.batches.iter().map(StateBatch::from);
        if known.updates >= self.config.updates_per_snapshot {
            let mut next = SharePartition {
                leader_epoch: update.leader_epoch,
                start_offset,
                delivery_complete_count,
                ..known.clone()
            };
            next.batches.add(added, start_offset);
            let now = self.wall_time(now);
            return Record { key, change: Change::Snapshot(next.to_snapshot(now, now)) };
        }
        let mut batches = StateBatches::default();
        batches.add(added, start_offset);
        let value = ShareUpdateValue {
            snapshot_epoch: known.snapshot_epoch,
            leader_epoch: update.leader_epoch.0,
            start_offset,
            delivery_complete_count,
            state_batches: batches.iter().map(Into::into).collect(),
            ..ShareUpdateValue::default()
        };
        Record { key, change: Change::Update(value) }
    }

    /// Deletes a partition's state. Succeeds if there is no state, so that the deletion can be
    /// retried.
    pub(super) fn delete(&self, token: Token, key: PartitionKey) -> Decision<Self> {
        let error = self.check_partition(&key).err();
        let (error_code, error_message) = outcome(error);
        let response = delete_share_group_state_response::PartitionResult {
            partition: key.partition,
            error_code,
            error_message,
            ..Default::default()
        };
        let mut decision = Decision::answer(token, Response::Deleted(response));
        if error.is_none() && self.partitions.contains_key(&key) {
            decision.records.push(Record { key, change: Change::Tombstone });
        }
        decision
    }

    /// Rejects a negative or nonexistent partition.
    pub(super) fn check_partition(&self, key: &PartitionKey) -> Result<(), ShareStateError> {
        match key.partition {
            0.. => self.check_exists(key),
            _ => Err(ShareStateError::invalid(NEGATIVE_PARTITION)),
        }
    }
}

/// Returns the error code and message for a response.
pub(super) fn outcome(error: Option<ShareStateError>) -> (i16, Option<String>) {
    match error {
        Some(ShareStateError { code, message }) => (code.code(), Some(message.to_owned())),
        None => (ErrorCode::None.code(), None),
    }
}
