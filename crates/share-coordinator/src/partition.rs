//! The state of a share partition.

use ottla_ids::LeaderEpoch;
use ottla_state_machine::{Millis, Offset};
use ottla_wire::messages::{ShareSnapshotValue, ShareUpdateValue};

use super::batches::{StateBatch, StateBatches};

/// The state of a share partition, built by applying its records.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct SharePartition {
    /// Sequence number of the last snapshot.
    pub snapshot_epoch: i32,
    /// Increases when the state is reinitialized. Writes with an older epoch are rejected.
    pub state_epoch: i32,
    /// Epoch of the last leader that read the state.
    pub leader_epoch: LeaderEpoch,
    /// −1 until the leader has chosen a start offset.
    pub start_offset: i64,
    /// Number of records at or after the start offset whose delivery is complete, or −1 if unknown.
    pub delivery_complete_count: i32,
    /// Wall-clock time of the last snapshot triggered by a request.
    pub created_at: Millis,
    /// Wall-clock time of the last snapshot, including cold snapshots.
    pub written_at: Millis,
    pub batches: StateBatches,
    /// The highest epochs ever recorded. A snapshot can have lower epochs if the group's offsets
    /// were altered.
    pub leader_epoch_max: LeaderEpoch,
    pub state_epoch_max: i32,
    /// Number of updates that count toward the next snapshot.
    pub updates: i32,
    /// Offset of the first record needed to load the state.
    pub needed_from: Offset,
}

impl SharePartition {
    /// Builds the state from a snapshot record.
    pub(crate) fn snapshot(
        before: Option<&Self>,
        offset: Offset,
        value: &ShareSnapshotValue,
        updates_per_snapshot: i32,
    ) -> Self {
        let mut batches = StateBatches::default();
        batches.add(value.state_batches.iter().map(StateBatch::from), -1);
        // As in Kafka, only a snapshot triggered by the update count resets that count.
        let updates = before.map_or(0, |before| before.updates);
        let leader_epoch = LeaderEpoch(value.leader_epoch);
        Self {
            snapshot_epoch: value.snapshot_epoch,
            state_epoch: value.state_epoch,
            leader_epoch,
            start_offset: value.start_offset,
            delivery_complete_count: value.delivery_complete_count,
            created_at: value.create_timestamp,
            written_at: value.write_timestamp,
            batches,
            leader_epoch_max: before
                .map_or(leader_epoch, |before| before.leader_epoch_max.max(leader_epoch)),
            state_epoch_max: before
                .map_or(value.state_epoch, |before| before.state_epoch_max.max(value.state_epoch)),
            updates: if updates >= updates_per_snapshot { 0 } else { updates },
            needed_from: offset,
        }
    }

    /// Creates the initial state for an update whose snapshot has been pruned.
    pub(crate) fn without_snapshot(offset: Offset) -> Self {
        Self {
            state_epoch: -1,
            state_epoch_max: -1,
            leader_epoch: LeaderEpoch::NONE,
            leader_epoch_max: LeaderEpoch::NONE,
            start_offset: -1,
            delivery_complete_count: -1,
            needed_from: offset,
            ..Self::default()
        }
    }

    /// Applies an update.
    pub(crate) fn update(&mut self, value: &ShareUpdateValue) {
        if value.start_offset != -1 {
            self.start_offset = value.start_offset;
        }
        let leader_epoch = LeaderEpoch(value.leader_epoch);
        if leader_epoch != LeaderEpoch::NONE {
            self.leader_epoch = leader_epoch;
            self.leader_epoch_max = self.leader_epoch_max.max(leader_epoch);
        }
        self.delivery_complete_count = value.delivery_complete_count;
        self.batches.add(value.state_batches.iter().map(StateBatch::from), self.start_offset);
        self.updates = self.updates.saturating_add(1);
    }

    pub(crate) fn check_consistency(&self) -> Result<(), String> {
        if self.leader_epoch > self.leader_epoch_max || self.state_epoch > self.state_epoch_max {
            return Err("an epoch is above the highest recorded epoch".to_owned());
        }
        let mut next = self.start_offset;
        for batch in self.batches.iter() {
            if batch.first_offset < next || batch.last_offset < batch.first_offset {
                return Err(format!("{batch:?} is empty or starts before offset {next}"));
            }
            next = batch.last_offset.saturating_add(1);
        }
        Ok(())
    }

    /// Converts the state to a snapshot with the next snapshot epoch.
    pub(crate) fn to_snapshot(&self, created_at: Millis, written_at: Millis) -> ShareSnapshotValue {
        ShareSnapshotValue {
            snapshot_epoch: self.snapshot_epoch.saturating_add(1),
            state_epoch: self.state_epoch,
            leader_epoch: self.leader_epoch.0,
            start_offset: self.start_offset,
            delivery_complete_count: self.delivery_complete_count,
            create_timestamp: created_at,
            write_timestamp: written_at,
            state_batches: self.batches.iter().map(Into::into).collect(),
            ..ShareSnapshotValue::default()
        }
    }
}
