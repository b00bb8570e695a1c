//! Reconciles the groups' committed offsets, which may be newer than the restored partitions.
//!
//! A committed offset beyond the log end offset would make its consumer skip new records or fall
//! back to `auto.offset.reset`. An empty log therefore starts at the highest committed offset. For
//! any other log, such offsets are reset to the log end offset.

use std::collections::{BTreeMap, HashMap};

use bytes::Bytes;
use ottla_group_coordinator::Record;
use ottla_wire::TopicPartition;
use ottla_wire::messages::{OffsetCommitKey, OffsetCommitValue};
use ottla_wire::records::EndTransactionMarker;

use super::records::{BoxError, RestoredLog};

/// The committed offsets in `__consumer_offsets`, by topic partition and group.
#[derive(Default)]
pub(super) struct GroupOffsets(HashMap<TopicPartition, BTreeMap<String, CommittedOffset>>);

struct CommittedOffset {
    /// The partition and offset of the commit record in `__consumer_offsets`.
    position: (i32, i64),
    /// `None` for a tombstone.
    value: Option<OffsetCommitValue>,
}

/// A commit record that resets a group's offset, to be appended to a `__consumer_offsets`
/// partition.
pub(super) struct Correction {
    pub coordinator: i32,
    pub group: String,
    pub record: (Option<Bytes>, Option<Bytes>),
}

impl GroupOffsets {
    /// Reads a partition of `__consumer_offsets` that has no open transaction.
    pub(super) fn read(&mut self, log: &RestoredLog) -> Result<(), BoxError> {
        let coordinator = log.log.partition().partition;
        let mut pending: HashMap<i64, Vec<(OffsetCommitKey, CommittedOffset)>> = HashMap::new();
        log.read(|header, record| {
            if header.is_control() {
                let marker =
                    EndTransactionMarker::read(record.key.as_deref(), record.value.as_deref());
                let ended = pending.remove(&header.producer_id).unwrap_or_default();
                if marker?.is_commit {
                    ended.into_iter().for_each(|(key, committed)| self.record(key, committed));
                }
                return Ok(());
            }
            let decoded = Record::decode(record.key.unwrap_or_default(), record.value)?;
            let Record::OffsetCommit { key, value } = decoded else { return Ok(()) };
            let committed = CommittedOffset { position: (coordinator, record.offset), value };
            if header.is_transactional() {
                pending.entry(header.producer_id).or_default().push((key, committed))
            } else {
                self.record(key, committed)
            }
            Ok(())
        })
    }

    fn record(&mut self, key: OffsetCommitKey, committed: CommittedOffset) {
        let groups = self.0.entry(TopicPartition::new(key.topic, key.partition)).or_default();
        if groups.get(&key.group).is_none_or(|known| known.position < committed.position) {
            groups.insert(key.group, committed);
        }
    }

    /// Returns the highest offset that any group has committed for a partition.
    pub(super) fn highest(&self, partition: &TopicPartition) -> Option<i64> {
        let committed = self.0.get(partition)?.values();
        committed.filter_map(|committed| Some(committed.value.as_ref()?.offset)).max()
    }

    /// Builds the commits that reset offsets beyond `end` to `end`.
    pub(super) fn corrections(
        &self,
        partition: &TopicPartition,
        end: i64,
    ) -> Result<Vec<Correction>, BoxError> {
        let mut corrections = Vec::new();
        for (group, CommittedOffset { position, value }) in
            self.0.get(partition).into_iter().flatten()
        {
            let Some(value) = value.as_ref().filter(|value| value.offset > end) else { continue };
            let key = OffsetCommitKey {
                group: group.clone(),
                topic: partition.topic.to_string(),
                partition: partition.partition,
            };
            let value = Some(OffsetCommitValue { offset: end, leader_epoch: -1, ..value.clone() });
            let (key, value) = Record::OffsetCommit { key, value }.encode()?;
            let coordinator = position.0;
            let group = group.clone();
            corrections.push(Correction { coordinator, group, record: (Some(key), value) });
        }
        Ok(corrections)
    }
}
