//! A model of the persisted state, which merges writes as Kafka's share coordinator does.

use std::collections::BTreeMap;

use ottla_share_partition::{NO_START_OFFSET, StateBatch, StateWrite, StoredState, StoredWindow};

#[derive(Debug)]
pub struct Coordinator {
    pub leader_epoch: u32,
    start_offset: i64,
    /// Number of finished records after the start offset, as reported by the last write.
    delivered: i64,
    /// The higher delivery count wins, then the higher state.
    records: BTreeMap<i64, (i16, StoredState)>,
}

impl Coordinator {
    pub fn new() -> Self {
        Self {
            leader_epoch: 0,
            start_offset: NO_START_OFFSET,
            delivered: 0,
            records: BTreeMap::new(),
        }
    }

    /// Reads the state for a new leader and fences earlier leaders.
    pub fn read(&mut self) -> StoredWindow {
        self.leader_epoch += 1;
        self.state()
    }

    /// Returns the offset from which the group's lag is computed.
    pub fn progress(&self) -> i64 {
        self.start_offset + self.delivered
    }

    pub fn state(&self) -> StoredWindow {
        let batches = self.records.iter().map(|(offset, (delivery_count, state))| StateBatch {
            first_offset: *offset,
            last_offset: *offset,
            state: *state,
            delivery_count: *delivery_count,
        });
        StoredWindow { start_offset: self.start_offset, batches: batches.collect() }
    }

    /// Returns true if no leader will redeliver the record.
    pub fn is_finished(&self, offset: i64) -> bool {
        let state = self.records.get(&offset).map(|(_, state)| *state);
        offset < self.start_offset || state.is_some_and(|state| state != StoredState::Available)
    }

    pub fn start_offset(&self) -> i64 {
        self.start_offset
    }

    /// Applies a write. Returns false if the leader is fenced.
    pub fn write(&mut self, leader_epoch: u32, write: &StateWrite) -> bool {
        if leader_epoch != self.leader_epoch {
            return false;
        }
        assert!(write.start_offset >= self.start_offset, "the start offset never decreases");
        let kept = if write.start_offset == self.start_offset { self.delivered } else { 0 };
        self.delivered = kept.max(write.delivered);
        self.start_offset = write.start_offset;
        for batch in &write.batches {
            assert!(batch.first_offset <= batch.last_offset);
            for offset in batch.first_offset..=batch.last_offset {
                let new = (batch.delivery_count, batch.state);
                let record = self.records.entry(offset).or_insert(new);
                *record = new.max(*record);
            }
        }
        self.records = self.records.split_off(&self.start_offset);
        true
    }
}
