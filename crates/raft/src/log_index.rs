//! An in-memory index of the metadata log: its start and end offsets, epochs, snapshots and quorum
//! control records.
//!
//! The driver stores the records themselves. A voter set takes effect as soon as it is appended,
//! and is reverted if it is truncated.

use std::collections::BTreeMap;

use ottla_ids::LeaderEpoch;
use ottla_wire::codec::Message;
use ottla_wire::messages::{KRaftVersionRecord, VotersRecord};
use ottla_wire::records::{BatchError, BatchView, ControlType};

use crate::voter_set::VoterSet;

/// Maximum decompressed size of a control batch.
const CONTROL_BATCH_BYTES_MAX: usize = 8 * 1024 * 1024;

/// A log end offset and the epoch of the last record. Also identifies a snapshot.
///
/// A greater position means a more up-to-date log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LogPosition {
    pub epoch: LeaderEpoch,
    pub offset: i64,
}

/// Snapshot with the bootstrap records that `format` writes. It is not sent to other replicas.
pub(crate) const BOOTSTRAP_SNAPSHOT: LogPosition = LogPosition { epoch: LeaderEpoch(0), offset: 0 };

/// Why a batch cannot be appended to the log.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum IndexError {
    /// The batch does not start at the log end offset.
    #[error("batch at offset {offset}, expected {expected}")]
    Offset { offset: i64, expected: i64 },
    /// The batch is corrupt.
    #[error(transparent)]
    Batch(#[from] BatchError),
    /// A control record that can't be decoded.
    #[error("control record at offset {offset}: {detail}")]
    ControlRecord { offset: i64, detail: String },
}

/// Comparison of a fetch position with the leader's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FetchPosition {
    /// The position matches the leader's log.
    Valid,
    /// The follower must truncate to this position and fetch again.
    Diverging(LogPosition),
    /// The log no longer covers the position, so the follower needs this snapshot.
    Snapshot(LogPosition),
}

/// Positions in the metadata log.
#[derive(Clone, Debug)]
pub struct LogIndex {
    start: i64,
    end: i64,
    /// Epochs with their first offsets, ascending.
    epochs: Vec<LogPosition>,
    /// Snapshots with their sizes.
    snapshots: BTreeMap<LogPosition, u64>,
    static_voters: VoterSet,
    voters: History<VoterSet>,
    kraft_version: History<i16>,
}

impl LogIndex {
    /// Creates an empty index. `static_voters` comes from `controller.quorum.voters` and applies
    /// until the log defines a voter set.
    pub fn new(static_voters: VoterSet) -> Self {
        Self::recovered(static_voters, 0, Vec::new())
    }

    /// Creates an index for a log that starts at `start` and has the given epochs. The caller then
    /// loads the latest snapshot, if any, and appends the batches that follow it.
    pub fn recovered(static_voters: VoterSet, start: i64, epochs: Vec<LogPosition>) -> Self {
        Self {
            start,
            end: start,
            epochs,
            snapshots: BTreeMap::new(),
            static_voters,
            voters: History::default(),
            kraft_version: History::default(),
        }
    }

    /// Loads a snapshot's control records from its first batch.
    ///
    /// # Errors
    /// The batch is corrupt.
    pub fn load_snapshot(
        &mut self,
        id: LogPosition,
        bytes: u64,
        first: &BatchView<'_>,
    ) -> Result<(), IndexError> {
        let mut voters = History::default();
        let mut kraft_version = History::default();
        let offset = id.offset - 1;
        read_control_records(first, |_, record| match record {
            QuorumRecord::Voters(set) => voters.add(offset, set),
            QuorumRecord::KRaftVersion(version) => kraft_version.add(offset, version),
        })?;
        self.voters = voters;
        self.kraft_version = kraft_version;
        self.snapshots.insert(id, bytes);
        self.end = id.offset;
        Ok(())
    }

    /// Registers a snapshot of records that are in the log.
    pub fn add_snapshot(&mut self, id: LogPosition, bytes: u64) {
        self.snapshots.insert(id, bytes);
    }

    /// Appends a batch.
    ///
    /// # Errors
    /// The batch is corrupt or does not start at the log end offset. The index is left unchanged.
    pub fn append(&mut self, batch: &BatchView<'_>) -> Result<(), IndexError> {
        let header = *batch.header();
        if header.base_offset != self.end {
            return Err(IndexError::Offset { offset: header.base_offset, expected: self.end });
        }
        if header.is_control() {
            let mut records = Vec::new();
            read_control_records(batch, |offset, record| records.push((offset, record)))?;
            for (offset, record) in records {
                match record {
                    QuorumRecord::Voters(set) => self.voters.add(offset, set),
                    QuorumRecord::KRaftVersion(version) => self.kraft_version.add(offset, version),
                }
            }
        }
        let epoch = header.partition_leader_epoch;
        if self.epochs.last().is_none_or(|last| last.epoch < LeaderEpoch(epoch)) {
            self.epochs.push(LogPosition { epoch: LeaderEpoch(epoch), offset: header.base_offset });
        }
        self.end = header.next_offset();
        Ok(())
    }

    /// Removes the records at and after `end`.
    pub(crate) fn truncate(&mut self, end: i64) {
        self.end = self.end.min(end);
        self.epochs.retain(|epoch| epoch.offset < end);
        self.voters.truncate(end);
        self.kraft_version.truncate(end);
    }

    /// Replaces the log with a snapshot.
    pub(crate) fn replace(
        &mut self,
        id: LogPosition,
        bytes: u64,
        first: &BatchView<'_>,
    ) -> Result<(), IndexError> {
        self.load_snapshot(id, bytes, first)?;
        self.start = id.offset;
        self.epochs.clear();
        self.snapshots.retain(|snapshot, _| *snapshot >= id);
        Ok(())
    }

    /// Removes the records before `start`, where a snapshot ends.
    pub(crate) fn remove_before(&mut self, start: i64) {
        self.start = self.start.max(start);
        let first = self.epochs.iter().rposition(|epoch| epoch.offset <= self.start).unwrap_or(0);
        self.epochs.drain(..first);
        if let Some(first) = self.epochs.first_mut() {
            first.offset = first.offset.max(self.start);
        }
        if self.epochs.first().is_some_and(|first| first.offset >= self.end) {
            self.epochs.clear();
        }
        self.snapshots.retain(|snapshot, _| snapshot.offset >= self.start);
        self.voters.remove_before(self.start);
        self.kraft_version.remove_before(self.start);
    }

    /// Returns the log start offset.
    pub fn start(&self) -> i64 {
        self.start
    }

    /// Returns the log end offset.
    pub fn end(&self) -> i64 {
        self.end
    }

    /// Returns the log end offset and the epoch of the last record.
    pub fn last_position(&self) -> LogPosition {
        let snapshot = || self.snapshots.keys().rfind(|snapshot| snapshot.offset == self.end);
        let epoch = self.epochs.last().or_else(snapshot).map_or(LeaderEpoch(0), |last| last.epoch);
        LogPosition { epoch, offset: self.end }
    }

    /// Returns the latest voter set in the log, committed or not, or else the static voters.
    pub fn voters(&self) -> &VoterSet {
        self.voters.last().map_or(&self.static_voters, |(_, voters)| voters)
    }

    /// Returns the offset of the latest voters record: -1 if it is in the bootstrap snapshot, or
    /// `None` if there is no such record.
    pub fn voters_offset(&self) -> Option<i64> {
        self.voters.last().map(|(offset, _)| *offset)
    }

    /// Returns the voter set for a snapshot that ends at `end`, or `None` if the log defines none.
    pub fn voters_before(&self, end: i64) -> Option<&VoterSet> {
        self.voters.before(end)
    }

    /// Returns the voter set that the latest voters record replaced.
    pub(crate) fn replaced_voters(&self) -> Option<&VoterSet> {
        self.voters.0.iter().nth_back(1).map(|(_, voters)| voters)
    }

    /// Returns the current `kraft.version`.
    pub fn kraft_version(&self) -> i16 {
        self.kraft_version.last().map_or(0, |(_, version)| *version)
    }

    /// Returns the `kraft.version` for a snapshot that ends at `end`.
    pub fn kraft_version_before(&self, end: i64) -> i16 {
        self.kraft_version.before(end).copied().unwrap_or(0)
    }

    /// Returns the end offset of the latest snapshot, whose records are known to be committed.
    pub(crate) fn committed_end(&self) -> Option<i64> {
        self.snapshots.keys().next_back().map(|id| id.offset).filter(|end| *end > 0)
    }

    pub(crate) fn static_voters(&self) -> &VoterSet {
        &self.static_voters
    }

    pub(crate) fn snapshot_bytes(&self, id: LogPosition) -> Option<u64> {
        self.snapshots.get(&id).copied()
    }

    /// Validates a follower's fetch position against this log.
    pub(crate) fn check(&self, follower: LogPosition) -> FetchPosition {
        let newest = self.snapshots.keys().next_back().filter(|id| **id != BOOTSTRAP_SNAPSHOT);
        if let (0, Some(newest)) = (follower.offset, newest) {
            return FetchPosition::Snapshot(*newest);
        }
        if self.start == 0 && follower.offset == 0 {
            return FetchPosition::Valid;
        }
        if let (Some(oldest), Some(newest)) = (self.snapshots.keys().next(), newest) {
            let is_before = follower.offset < self.start
                || (follower.offset == self.start && follower.epoch != oldest.epoch)
                || follower.epoch < oldest.epoch;
            if is_before {
                return FetchPosition::Snapshot(*newest);
            }
        }
        let known = self.end_of(follower.epoch);
        if known.epoch == follower.epoch && known.offset >= follower.offset {
            FetchPosition::Valid
        } else {
            FetchPosition::Diverging(known)
        }
    }

    /// Returns the offset to truncate to when the leader reports divergence at `diverging`.
    pub(crate) fn truncation_offset(&self, diverging: LogPosition) -> i64 {
        if diverging.epoch == LeaderEpoch(0) {
            return diverging.offset.min(self.end);
        }
        let known = self.end_of(diverging.epoch);
        if known.epoch == diverging.epoch {
            known.offset.min(diverging.offset)
        } else {
            known.offset
        }
    }

    /// Returns the end position of the largest epoch that is at most `epoch`.
    fn end_of(&self, epoch: LeaderEpoch) -> LogPosition {
        let last = self.last_position();
        let next = self.epochs.partition_point(|known| known.epoch <= epoch);
        let Some(later) = self.epochs.get(next) else { return last };
        let found = match next.checked_sub(1).and_then(|index| self.epochs.get(index)) {
            Some(known) => LogPosition { epoch: known.epoch, offset: later.offset },
            None => LogPosition { epoch, offset: later.offset },
        };
        // The start of the log follows a snapshot, whose epoch may be older.
        match self.snapshots.keys().next() {
            Some(oldest) if oldest.offset == found.offset && found.epoch == epoch => *oldest,
            _ => found,
        }
    }
}

/// A control record about the quorum.
enum QuorumRecord {
    Voters(VoterSet),
    KRaftVersion(i16),
}

fn read_control_records(
    batch: &BatchView<'_>,
    mut add: impl FnMut(i64, QuorumRecord),
) -> Result<(), IndexError> {
    for record in batch.records(CONTROL_BATCH_BYTES_MAX)?.iter() {
        let record = record?;
        let offset = record.offset;
        let failed = |error: &dyn std::fmt::Display| IndexError::ControlRecord {
            offset,
            detail: error.to_string(),
        };
        let kind = ControlType::from_key(record.key.as_deref()).map_err(|error| failed(&error))?;
        let value = record.value.unwrap_or_default();
        match kind {
            Some(ControlType::KRaftVoters) => {
                let voters =
                    VotersRecord::decode_exact(&value, 0).map_err(|error| failed(&error))?;
                add(offset, QuorumRecord::Voters(VoterSet::from_record(&voters)));
            }
            Some(ControlType::KRaftVersion) => {
                let version =
                    KRaftVersionRecord::decode_exact(&value, 0).map_err(|error| failed(&error))?;
                add(offset, QuorumRecord::KRaftVersion(version.k_raft_version));
            }
            _ => {}
        }
    }
    Ok(())
}

/// Values with the offsets at which they were appended.
#[derive(Clone, Debug)]
struct History<T>(Vec<(i64, T)>);

impl<T> Default for History<T> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<T> History<T> {
    fn add(&mut self, offset: i64, value: T) {
        self.0.push((offset, value));
    }

    fn last(&self) -> Option<&(i64, T)> {
        self.0.last()
    }

    fn before(&self, end: i64) -> Option<&T> {
        self.0.iter().rfind(|(offset, _)| *offset < end).map(|(_, value)| value)
    }

    fn truncate(&mut self, end: i64) {
        self.0.retain(|(offset, _)| *offset < end);
    }

    /// Removes old values, but keeps the last value before `start`, which is still in effect there.
    fn remove_before(&mut self, start: i64) {
        let first = self.0.iter().rposition(|(offset, _)| *offset < start).unwrap_or(0);
        self.0.drain(..first);
    }
}

#[cfg(test)]
mod tests {
    use ottla_wire::records::{BatchBuilder, BatchOptions};

    use super::*;

    fn at(epoch: i32, offset: i64) -> LogPosition {
        LogPosition { epoch: LeaderEpoch(epoch), offset }
    }

    /// Builds a log with the given number of single-record batches in each epoch.
    fn log(epochs: &[(i32, i64)]) -> LogIndex {
        let mut log = LogIndex::new(VoterSet::default());
        for (epoch, count) in epochs {
            for _ in 0..*count {
                append(&mut log, *epoch);
            }
        }
        log
    }

    fn append(log: &mut LogIndex, epoch: i32) {
        let options = BatchOptions {
            base_offset: log.end(),
            partition_leader_epoch: epoch,
            ..BatchOptions::default()
        };
        let mut batch = BatchBuilder::new(options);
        batch.append(0, None, Some(b"x"), &[]).unwrap();
        log.append(&BatchView::first(&batch.build().unwrap()).unwrap()).unwrap();
    }

    #[test]
    fn follower_truncates_to_the_end_of_the_last_common_epoch() {
        let leader = log(&[(1, 10), (3, 10)]);
        let cases = [
            (at(1, 10), FetchPosition::Valid),
            (at(3, 20), FetchPosition::Valid),
            (at(1, 12), FetchPosition::Diverging(at(1, 10))),
            (at(2, 12), FetchPosition::Diverging(at(1, 10))),
            (at(3, 21), FetchPosition::Diverging(at(3, 20))),
            (at(4, 15), FetchPosition::Diverging(at(3, 20))),
            (at(0, 5), FetchPosition::Diverging(at(0, 0))),
        ];
        for (follower, expected) in cases {
            // An epoch that the leader never had ends where the next one begins.
            match (leader.check(follower), expected) {
                (FetchPosition::Diverging(found), FetchPosition::Diverging(expected)) => {
                    assert_eq!(found, expected, "{follower:?}");
                }
                (found, expected) => assert_eq!(found, expected, "{follower:?}"),
            }
        }
        let follower = log(&[(1, 12), (2, 5)]);
        assert_eq!(follower.truncation_offset(at(1, 10)), 10);
        assert_eq!(follower.truncation_offset(at(3, 20)), 17, "the closest earlier epoch is kept");
        assert_eq!(follower.truncation_offset(at(0, 0)), 0);
    }

    #[test]
    fn fetch_before_the_log_start_gets_a_snapshot() {
        let mut leader = log(&[(1, 10), (3, 10)]);
        leader.add_snapshot(at(1, 10), 100);
        leader.remove_before(10);
        let snapshot = FetchPosition::Snapshot(at(1, 10));
        assert_eq!(leader.check(at(1, 5)), snapshot);
        assert_eq!(leader.check(at(0, 0)), snapshot);
        assert_eq!(leader.check(at(2, 10)), snapshot);
        assert_eq!(leader.check(at(1, 10)), FetchPosition::Valid);
        assert_eq!(leader.check(at(3, 15)), FetchPosition::Valid);
        assert_eq!((leader.start(), leader.last_position()), (10, at(3, 20)));
    }

    #[test]
    fn empty_log_after_a_snapshot_continues_its_epoch() {
        let mut log = log(&[(1, 10)]);
        log.add_snapshot(at(1, 10), 100);
        log.remove_before(10);
        assert_eq!(log.last_position(), at(1, 10));
        assert_eq!(log.check(at(1, 10)), FetchPosition::Valid);
    }
}
