//! A simulated metadata directory that loses unsynced data in a crash.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use ottla_ids::LeaderEpoch;
use ottla_raft::{LogIndex, LogPosition, VoterSet};
use ottla_sim_support::SimRng;
use ottla_wire::records::{BatchView, BatchViews};

/// The log, its snapshots, and `quorum-state`.
#[derive(Clone, Debug, Default)]
pub struct Disk {
    pub quorum_state: Option<String>,
    batches: Vec<StoredBatch>,
    synced: usize,
    /// The log as it was before an unsynced truncation.
    before_truncation: Option<Vec<StoredBatch>>,
    start: i64,
    snapshots: BTreeMap<LogPosition, Bytes>,
    unfinished: BytesMut,
}

/// A batch in the log.
#[derive(Clone, Debug)]
pub struct StoredBatch {
    pub epoch: LeaderEpoch,
    pub base: i64,
    pub end: i64,
    pub bytes: Bytes,
}

impl Disk {
    pub fn append(&mut self, batches: &Bytes) {
        for batch in BatchViews::new(batches) {
            let batch = batch.expect("whole batches are appended");
            let header = batch.header();
            assert_eq!(header.base_offset, self.end(), "no gaps or duplicates");
            self.batches.push(StoredBatch {
                epoch: LeaderEpoch(header.partition_leader_epoch),
                base: header.base_offset,
                end: header.next_offset(),
                bytes: batches.slice_ref(batch.bytes()),
            });
        }
    }

    pub fn truncate(&mut self, offset: i64) {
        let kept = self.batches.partition_point(|batch| batch.end <= offset);
        self.before_truncation.get_or_insert_with(|| self.batches.clone());
        self.batches.truncate(kept);
        self.synced = self.synced.min(kept);
        assert_eq!(self.end(), offset.max(self.start), "logs diverge at batch boundaries");
    }

    pub fn flush(&mut self) {
        self.synced = self.batches.len();
        self.before_truncation = None;
    }

    /// Discards a random amount of unsynced data.
    pub fn crash(&mut self, rng: &SimRng) {
        let unsynced = self.batches.len() - self.synced;
        self.batches.truncate(self.synced + rng.below(unsynced as u64 + 1) as usize);
        if let Some(batches) = self.before_truncation.take()
            && rng.one_in(2)
        {
            self.batches = batches;
        }
        self.synced = self.batches.len();
        self.unfinished.clear();
    }

    pub fn end(&self) -> i64 {
        self.batches.last().map_or(self.start, |batch| batch.end)
    }

    /// Reads batches starting at `offset`, up to `bytes_max` bytes but at least one batch.
    pub fn read(&self, offset: i64, bytes_max: usize) -> Bytes {
        let mut read = BytesMut::new();
        for batch in self.batches_from(offset) {
            if !read.is_empty() && read.len() + batch.bytes.len() > bytes_max {
                break;
            }
            read.extend_from_slice(&batch.bytes);
        }
        read.freeze()
    }

    pub fn batches_from(&self, offset: i64) -> &[StoredBatch] {
        &self.batches[self.batches.partition_point(|batch| batch.end <= offset)..]
    }

    pub fn read_snapshot(&self, id: LogPosition, position: usize, bytes: usize) -> Bytes {
        let snapshot = &self.snapshots[&id];
        snapshot.slice(position..(position + bytes).min(snapshot.len()))
    }

    pub fn newest_snapshot(&self) -> Option<(LogPosition, &Bytes)> {
        self.snapshots.last_key_value().map(|(id, bytes)| (*id, bytes))
    }

    pub fn add_snapshot(&mut self, id: LogPosition, bytes: Bytes) {
        self.snapshots.insert(id, bytes);
    }

    pub fn write_snapshot(&mut self, position: i64, bytes: &Bytes) {
        if position == 0 {
            self.unfinished.clear();
        }
        assert_eq!(self.unfinished.len() as i64, position, "snapshot chunks are contiguous");
        self.unfinished.extend_from_slice(bytes);
    }

    pub fn install_snapshot(&mut self, id: LogPosition) {
        let snapshot = std::mem::take(&mut self.unfinished).freeze();
        self.snapshots.insert(id, snapshot);
        self.snapshots.retain(|known, _| *known >= id);
        self.batches.clear();
        self.start = id.offset;
        self.flush();
    }

    /// Deletes all but the newest snapshot, and the log before it.
    pub fn clean(&mut self) -> Option<i64> {
        let (id, _) = self.newest_snapshot().filter(|(id, _)| id.offset > self.start)?;
        let deleted = self.batches.len() - self.batches_from(id.offset).len();
        self.batches.drain(..deleted);
        self.synced = self.synced.saturating_sub(deleted);
        self.before_truncation = None;
        self.start = id.offset;
        self.snapshots.retain(|known, _| *known >= id);
        Some(id.offset)
    }

    /// Builds the log index as startup would.
    pub fn index(&mut self, static_voters: VoterSet) -> LogIndex {
        let newest = self.newest_snapshot().map(|(id, bytes)| (id, bytes.clone()));
        if let Some((id, _)) = newest.as_ref().filter(|(id, _)| id.offset > self.end()) {
            // The snapshot's records were committed, so the log must have lost some.
            self.batches.clear();
            self.start = id.offset;
        }
        let mut epochs: Vec<LogPosition> = Vec::new();
        for batch in &self.batches {
            if epochs.last().is_none_or(|last| last.epoch < batch.epoch) {
                epochs.push(LogPosition { epoch: batch.epoch, offset: batch.base });
            }
        }
        let mut index = LogIndex::recovered(static_voters, self.start, epochs);
        let mut next = self.start;
        if let Some((id, bytes)) = newest {
            let first = BatchView::first(&bytes).expect("a snapshot begins with a batch");
            index.load_snapshot(id, bytes.len() as u64, &first).expect("a valid snapshot");
            next = id.offset;
        }
        for batch in self.batches_from(next) {
            index
                .append(&BatchView::first(&batch.bytes).expect("a complete batch"))
                .expect("a valid log");
        }
        index
    }
}
