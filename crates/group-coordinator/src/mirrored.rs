//! Stores the offsets that a cluster mirror copies from its source.
//!
//! A group that has moved to this cluster is empty while it restarts, and the source's old offset
//! must not set it back. The record of a copy therefore has an empty tagged field with the mirrors'
//! tag, which Apache Kafka ignores. A copy replaces only another copy, or a commit from before the
//! topic was mirrored back. The same decision checks that the topic has not stopped.

mod history;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_ids::LeaderEpoch;
use ottla_state_machine::{Decision, Millis, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::codec::RawTaggedField;
use ottla_wire::messages::OffsetCommitValue;
use ottla_wire::{TopicPartition, Uuid};

pub(crate) use self::history::{MirrorHistory, read_stamp};
use crate::coordinator::GroupCoordinator;
use crate::group::Group;
use crate::record::Record;
use crate::request::Response;

/// How often an unchanged copy is rewritten per `offsets.retention.minutes`, so that it does not
/// expire and has most of that time left after a stop.
const RENEWALS_PER_RETENTION: Millis = 8;

/// A request to copy some of a group's offsets.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CopyOffsets {
    pub group_id: String,
    pub is_share_group: bool,
    /// If true, nothing is written.
    pub only_compares: bool,
    pub offsets: Vec<MirroredOffset>,
}

/// A committed offset, or a share group's start offset.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MirroredOffset {
    pub partition: TopicPartition,
    /// The topic's ID in this cluster.
    pub topic_id: Uuid,
    /// -1 if the source reports a share partition without a start offset.
    pub offset: i64,
    pub leader_epoch: LeaderEpoch,
    pub metadata: String,
}

/// The result for one [`MirroredOffset`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum CopyOutcome {
    /// The group now has this offset.
    Equal,
    /// The group has another offset, other metadata, or no offset.
    Differs(Option<i64>),
    /// A member or an operator has taken over the partition in this cluster.
    Moved,
    /// Like `Moved`, but the source is ahead of this offset, which the group has committed here.
    Overtaken(i64),
    /// The offset differs, but the group has members, which consume other topics or may be left from
    /// before the topic was mirrored back.
    HasMembers,
    /// The group is a share group in only one of the clusters.
    WrongType,
    /// The topic is not mirrored according to the coordinator's metadata.
    NotMirrored,
}

/// The partitions whose offsets are copies or count truncated records, for each group without members.
pub type CopiedPartitions = BTreeMap<String, Vec<TopicPartition>>;

impl GroupCoordinator {
    pub(crate) fn list_copies(&self, token: Token) -> Decision<Self> {
        let mut copies = CopiedPartitions::new();
        for group in self.groups().filter(|group| group.is_empty()) {
            let mut partitions = match group {
                Group::Share(group) => self.copied_share_partitions(group),
                _ => Vec::new(),
            };
            for (topic, offsets) in self.offsets().for_group(group.id()).into_iter().flatten() {
                let history = self.metadata().mirror_history(topic);
                let copied = offsets.iter().filter(|(index, stored)| {
                    stored.is_copy || history.position(**index, stored).0 < stored.offset
                });
                partitions
                    .extend(copied.map(|(index, _)| TopicPartition::new(topic.as_str(), *index)));
            }
            copies.insert(group.id().to_owned(), partitions);
        }
        Decision::answer(token, Response::ListCopies(copies))
    }

    pub(crate) fn copy_offsets(
        &self,
        token: Token,
        request: &CopyOffsets,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let group = self.group(&request.group_id);
        if group.is_some_and(|group| matches!(group, Group::Share(_)) != request.is_share_group) {
            let outcomes = vec![CopyOutcome::WrongType; request.offsets.len()];
            return Decision::answer(token, Response::CopyOffsets(outcomes, None));
        }
        if request.is_share_group {
            return self.copy_share_offsets(token, request, now);
        }
        let wall_time = self.wall_time(now);
        let mut decision = Decision::nothing();
        let outcomes = self.map_mirrored(request, |copy, _| {
            let outcome = self.compare_offset(&request.group_id, copy);
            let is_due = match outcome {
                CopyOutcome::Differs(_) => true,
                CopyOutcome::Equal => self.needs_renewal(&request.group_id, copy, wall_time),
                _ => false,
            };
            if request.only_compares || !is_due {
                return outcome;
            }
            let TopicPartition { topic, partition } = &copy.partition;
            let stamp = self.metadata().mirror_history(topic).stamp(*partition);
            decision.records.push(copy.record(&request.group_id, wall_time, stamp));
            CopyOutcome::Equal
        });
        decision.and_answer(token, Response::CopyOffsets(outcomes, None))
    }

    /// Calls `decide` with each offset whose topic is mirrored, and the time when mirroring began.
    pub(crate) fn map_mirrored(
        &self,
        request: &CopyOffsets,
        mut decide: impl FnMut(&MirroredOffset, Millis) -> CopyOutcome,
    ) -> Vec<CopyOutcome> {
        let mut outcomes = Vec::with_capacity(request.offsets.len());
        for topic in request.offsets.chunk_by(|one, next| one.topic_id == next.topic_id) {
            let started_ms = self.metadata().mirrored_since(topic[0].topic_id);
            outcomes.extend(topic.iter().map(|copy| {
                started_ms.map_or(CopyOutcome::NotMirrored, |started_ms| decide(copy, started_ms))
            }));
        }
        outcomes
    }

    fn compare_offset(&self, group_id: &str, copy: &MirroredOffset) -> CopyOutcome {
        let TopicPartition { topic, partition } = &copy.partition;
        let stored = self.offsets().get(group_id, topic, *partition);
        let stored = stored.filter(|stored| [Uuid::ZERO, copy.topic_id].contains(&stored.topic_id));
        let active = self.group(group_id).filter(|group| !group.is_empty());
        let history = self.metadata().mirror_history(topic);
        let is_used_here = stored.is_some_and(|stored| !stored.is_copy)
            || active.is_some_and(|group| group.is_subscribed_to(topic));
        // On the way back, a commit, a member or a transaction can be left from before the group moved
        // away. If that transaction commits after all, the later copy takes precedence.
        let mut pending = self.offsets().pending().get(group_id, topic, *partition);
        if is_used_here && !history.is_reversed_since(*partition, stored)
            || pending.any(|offset| !history.is_reversed_since(*partition, Some(offset)))
        {
            return match stored {
                Some(own) if !own.is_copy && own.offset < copy.offset => {
                    CopyOutcome::Overtaken(own.offset)
                }
                _ => CopyOutcome::Moved,
            };
        }
        let offset = stored.map(|stored| history.position(*partition, stored).0);
        if offset == Some(copy.offset)
            && stored.is_some_and(|stored| stored.metadata() == copy.metadata)
        {
            CopyOutcome::Equal
        } else if active.is_some() {
            CopyOutcome::HasMembers
        } else {
            CopyOutcome::Differs(offset)
        }
    }

    /// Returns true if an equal offset has to be written again.
    fn needs_renewal(&self, group_id: &str, copy: &MirroredOffset, wall_time: Millis) -> bool {
        let age_max = self.config().offsets_retention_ms() / RENEWALS_PER_RETENTION;
        let stored = self.offsets().get(group_id, &copy.partition.topic, copy.partition.partition);
        stored.is_some_and(|stored| {
            !stored.is_copy
                || stored.leader_epoch != copy.leader_epoch
                || wall_time.saturating_sub(stored.committed_at) >= age_max
        })
    }
}

impl MirroredOffset {
    fn record(&self, group_id: &str, wall_time: Millis, stamp: Option<RawTaggedField>) -> Record {
        let mark = RawTaggedField { tag: ottla_mirror::TAG, data: Bytes::new() };
        let value = OffsetCommitValue {
            offset: self.offset,
            leader_epoch: self.leader_epoch.0,
            metadata: self.metadata.clone(),
            commit_timestamp: wall_time,
            expire_timestamp: -1,
            topic_id: self.topic_id,
            unknown_tagged_fields: [mark].into_iter().chain(stamp).collect(),
        };
        Record::offset(group_id, &self.partition.topic, self.partition.partition, value)
    }
}
