//! Pending offsets, which were committed in transactions that are still open.
//!
//! They take effect when the producer's commit marker is applied. Until then, clients that request
//! stable offsets get `UNSTABLE_OFFSET_COMMIT` (KIP-447).

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::Uuid;
use ottla_wire::messages::OffsetCommitKey;

use super::OffsetAndMetadata;

/// A group ID, topic name and partition index.
type GroupPartition = (String, String, i32);

/// Pending offsets by producer.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct PendingOffsets {
    by_producer: BTreeMap<i64, BTreeMap<GroupPartition, OffsetAndMetadata>>,
    producers: BTreeMap<GroupPartition, BTreeSet<i64>>,
}

impl PendingOffsets {
    pub(super) fn insert(
        &mut self,
        producer_id: i64,
        key: &OffsetCommitKey,
        offset: OffsetAndMetadata,
    ) {
        let partition = group_partition(key);
        self.producers.entry(partition.clone()).or_default().insert(producer_id);
        self.by_producer.entry(producer_id).or_default().insert(partition, offset);
    }

    /// Removes and returns the offsets of a producer whose transaction has ended.
    pub(super) fn end(&mut self, producer_id: i64) -> BTreeMap<GroupPartition, OffsetAndMetadata> {
        let ended = self.by_producer.remove(&producer_id).unwrap_or_default();
        for partition in ended.keys() {
            if let Some(producers) = self.producers.get_mut(partition) {
                producers.remove(&producer_id);
                if producers.is_empty() {
                    self.producers.remove(partition);
                }
            }
        }
        ended
    }

    /// Drops a partition's pending offsets for all producers.
    pub(super) fn forget(&mut self, key: &OffsetCommitKey) {
        let partition = group_partition(key);
        for producer_id in self.producers.remove(&partition).unwrap_or_default() {
            if let Some(partitions) = self.by_producer.get_mut(&producer_id) {
                partitions.remove(&partition);
                if partitions.is_empty() {
                    self.by_producer.remove(&producer_id);
                }
            }
        }
    }

    /// Returns true if an open transaction has an offset for this partition.
    pub(crate) fn has(&self, group_id: &str, topic: &str, partition: i32) -> bool {
        !self.producers.is_empty()
            && self.producers.contains_key(&(group_id.to_owned(), topic.to_owned(), partition))
    }

    /// Returns the offsets that open transactions have for this partition.
    pub(crate) fn get(
        &self,
        group_id: &str,
        topic: &str,
        partition: i32,
    ) -> impl Iterator<Item = &OffsetAndMetadata> {
        let key = (group_id.to_owned(), topic.to_owned(), partition);
        let producers = self.producers.get(&key).into_iter().flatten();
        producers.filter_map(move |producer_id| self.by_producer.get(producer_id)?.get(&key))
    }

    /// Returns the group's partitions whose pending offsets all belong to deleted topics.
    ///
    /// A tombstone drops the pending offsets of every transaction, so a partition is skipped if
    /// even one of its offsets belongs to a recreated topic with the same name.
    pub(crate) fn gone(
        &self,
        group_id: &str,
        is_gone: impl Fn(&str, Uuid) -> bool,
    ) -> impl Iterator<Item = (&str, i32)> {
        self.for_group(group_id).filter(move |(topic, index)| {
            let partition = (group_id.to_owned(), (*topic).to_owned(), *index);
            self.producers.get(&partition).into_iter().flatten().all(|producer| {
                let pending = self.by_producer.get(producer).and_then(|all| all.get(&partition));
                pending.is_none_or(|pending| is_gone(topic, pending.topic_id))
            })
        })
    }

    /// Returns the group's partitions that have pending offsets.
    pub(crate) fn for_group(&self, group_id: &str) -> impl Iterator<Item = (&str, i32)> {
        let first = (group_id.to_owned(), String::new(), i32::MIN);
        let partitions = self.producers.range(first..).map(|(partition, _)| partition);
        let group_id = group_id.to_owned();
        partitions
            .take_while(move |(group, _, _)| *group == group_id)
            .map(|(_, topic, partition)| (topic.as_str(), *partition))
    }
}

fn group_partition(key: &OffsetCommitKey) -> GroupPartition {
    (key.group.clone(), key.topic.clone(), key.partition)
}
