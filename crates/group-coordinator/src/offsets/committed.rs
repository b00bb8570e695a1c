//! The committed offsets of all groups. This is hard state, so only records change it.

use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

use ottla_ids::LeaderEpoch;
use ottla_state_machine::{Millis, Offset};
use ottla_wire::Uuid;
use ottla_wire::messages::{OffsetCommitKey, OffsetCommitValue};

use super::pending::PendingOffsets;
use super::rate::Samples;
use crate::coordinator::CommittedOffset;
use crate::record::Record;

/// A partition's committed offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct OffsetAndMetadata {
    pub(crate) offset: i64,
    /// `NONE` if the client did not send it.
    pub(crate) leader_epoch: LeaderEpoch,
    pub(crate) committed_at: Millis,
    /// Zero if the client committed by topic name.
    pub(crate) topic_id: Uuid,
    /// The commit record's log offset. The later commit in the log wins.
    pub(crate) record_offset: Offset,
    /// True if a cluster mirror has copied the offset from its source.
    pub(crate) is_copy: bool,
    metadata: Option<Box<CommitMetadata>>,
    /// Earlier commits, for the consumption rate.
    samples: Option<Box<Samples>>,
}

/// Rarely used fields, boxed to save memory because there may be a million offsets.
#[derive(Clone, Debug, PartialEq, Eq)]
struct CommitMetadata {
    metadata: String,
    expires_at: Option<Millis>,
    mirror_stamp: Option<i32>,
}

impl OffsetAndMetadata {
    pub(crate) fn new(record_offset: Offset, value: &OffsetCommitValue) -> Self {
        let expires_at = Some(value.expire_timestamp).filter(|at| *at != -1);
        let mirror_stamp = crate::mirrored::read_stamp(&value.unknown_tagged_fields);
        let has_metadata =
            expires_at.is_some() || mirror_stamp.is_some() || !value.metadata.is_empty();
        let metadata = || {
            Box::new(CommitMetadata { metadata: value.metadata.clone(), expires_at, mirror_stamp })
        };
        Self {
            offset: value.offset,
            leader_epoch: LeaderEpoch(value.leader_epoch),
            committed_at: value.commit_timestamp,
            topic_id: value.topic_id,
            record_offset,
            is_copy: value.unknown_tagged_fields.iter().any(|field| field.tag == ottla_mirror::TAG),
            metadata: has_metadata.then(metadata),
            samples: None,
        }
    }

    pub(crate) fn metadata(&self) -> &str {
        self.metadata.as_ref().map_or("", |metadata| &metadata.metadata)
    }

    /// Returns the commit's place in its partition's [`MirrorHistory`](crate::mirrored::MirrorHistory).
    pub(crate) fn mirror_stamp(&self) -> Option<i32> {
        self.metadata.as_ref()?.mirror_stamp
    }

    /// Returns the explicit expiration time, which only OffsetCommit v2 to v4 can set. Other
    /// commits expire after `offsets.retention.minutes`.
    pub(crate) fn expires_at(&self) -> Option<Millis> {
        self.metadata.as_ref()?.expires_at
    }

    /// Returns the consumption rate over the last minute, in thousandths of a record per second.
    pub(crate) fn rate_millis(&self, now: Millis) -> i64 {
        let last = (self.committed_at, self.offset);
        self.samples.as_ref().map_or(0, |samples| samples.rate_millis(last, now))
    }

    #[cfg(test)]
    pub(crate) fn without_rate(self) -> Self {
        Self { samples: None, ..self }
    }

    /// Carries over the rate samples from `previous`, the commit that this commit replaces.
    fn inherit_samples(&mut self, previous: &mut Self) {
        let before = previous.samples.take();
        let from = (previous.committed_at, previous.offset);
        let to = (self.committed_at, self.offset);
        self.samples = Samples::after(before, from, to);
    }
}

type ByPartition = BTreeMap<i32, OffsetAndMetadata>;
type ByTopic = BTreeMap<String, ByPartition>;

/// Committed offsets by group, topic and partition.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Offsets {
    by_group: BTreeMap<String, ByTopic>,
    pending: PendingOffsets,
}

impl Offsets {
    /// Applies offsets for one group and topic, in log order.
    pub(crate) fn insert_all(
        &mut self,
        group_id: &str,
        topic: &str,
        mut commits: Vec<(i32, OffsetAndMetadata)>,
    ) {
        let partitions = get_or_insert(get_or_insert(&mut self.by_group, group_id), topic);
        commits.sort_by_key(|(partition, _)| *partition);
        if partitions.is_empty() && commits.is_sorted_by(|(one, _), (next, _)| one < next) {
            // A bulk-built map has no unused capacity.
            *partitions = commits.into_iter().collect();
            return;
        }
        for (partition, mut offset) in commits {
            match partitions.entry(partition) {
                Entry::Vacant(slot) => drop(slot.insert(offset)),
                Entry::Occupied(mut known) => {
                    offset.inherit_samples(known.get_mut());
                    known.insert(offset);
                }
            }
        }
    }

    /// Adds a pending offset from an open transaction.
    pub(crate) fn insert_pending(
        &mut self,
        producer_id: i64,
        key: &OffsetCommitKey,
        offset: OffsetAndMetadata,
    ) {
        self.pending.insert(producer_id, key, offset);
    }

    /// Ends a transaction. On commit, its offsets take effect unless newer offsets have been
    /// written since. On abort, they are discarded.
    pub(crate) fn end_transaction(&mut self, producer_id: i64, is_commit: bool) {
        for (slot, pending) in self.pending.end(producer_id) {
            let (group_id, topic, partition) = &slot;
            let current = self.get(group_id, topic, *partition);
            if is_commit
                && current.is_none_or(|current| current.record_offset < pending.record_offset)
            {
                self.insert_all(group_id, topic, vec![(*partition, pending)]);
            }
        }
    }

    /// Returns the pending offsets of open transactions.
    pub(crate) fn pending(&self) -> &PendingOffsets {
        &self.pending
    }

    /// Returns true if the group has committed or pending offsets.
    pub(crate) fn has_any(&self, group_id: &str) -> bool {
        self.by_group.contains_key(group_id) || self.pending.for_group(group_id).next().is_some()
    }

    /// Returns a group's committed offsets by topic and partition.
    pub(crate) fn for_group(&self, group_id: &str) -> Option<&ByTopic> {
        self.by_group.get(group_id)
    }

    pub(crate) fn get(
        &self,
        group_id: &str,
        topic: &str,
        partition: i32,
    ) -> Option<&OffsetAndMetadata> {
        self.by_group.get(group_id)?.get(topic)?.get(&partition)
    }

    /// Iterates over the offsets of all groups.
    pub(crate) fn iter(&self) -> impl Iterator<Item = CommittedOffset<'_>> {
        self.by_group.iter().flat_map(|(group_id, topics)| {
            topics.iter().flat_map(move |(topic, partitions)| {
                partitions.iter().map(move |(partition, committed)| CommittedOffset {
                    group_id,
                    topic,
                    partition: *partition,
                    offset: committed.offset,
                    committed,
                })
            })
        })
    }

    /// Returns tombstones for all of a group's offsets.
    pub(crate) fn tombstones_of(&self, group_id: &str) -> impl Iterator<Item = Record> {
        let committed =
            self.for_group(group_id).into_iter().flatten().flat_map(move |(topic, partitions)| {
                partitions
                    .keys()
                    .map(move |partition| Record::offset_tombstone(group_id, topic, *partition))
            });
        let pending = self.pending.for_group(group_id);
        let only_pending = pending
            .filter(move |(topic, index)| self.get(group_id, topic, *index).is_none())
            .map(move |(topic, index)| Record::offset_tombstone(group_id, topic, index));
        committed.chain(only_pending)
    }

    /// Applies an offset tombstone.
    pub(crate) fn remove(&mut self, key: &OffsetCommitKey) {
        self.pending.forget(key);
        let Some(topics) = self.by_group.get_mut(&key.group) else { return };
        if let Some(partitions) = topics.get_mut(&key.topic) {
            partitions.remove(&key.partition);
            if partitions.is_empty() {
                topics.remove(&key.topic);
            }
        }
        if topics.is_empty() {
            self.by_group.remove(&key.group);
        }
    }
}

/// Returns the value for `name`, inserting a default if necessary. The name is copied only on
/// insertion.
fn get_or_insert<'a, V: Default>(map: &'a mut BTreeMap<String, V>, name: &str) -> &'a mut V {
    if !map.contains_key(name) {
        map.insert(name.to_owned(), V::default());
    }
    map.get_mut(name).expect("the entry exists or was just inserted")
}
