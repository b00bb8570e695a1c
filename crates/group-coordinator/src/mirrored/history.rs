//! Orders committed offsets against the reversals and truncations of mirrored partitions.
//!
//! Each of these events ends a leader epoch. A commit is stamped with the epoch of the latest event
//! that its coordinator knows, so the order depends on no clock.
//!
//! The source's records take the offsets of truncated records, and a group that had read those would
//! skip them. Its offset is corrected when it is read, which needs neither the source nor a round.

use bytes::Bytes;
use ottla_ids::LeaderEpoch;
use ottla_metadata::MetadataImage;
use ottla_mirror::state::{MirrorPartition, MirrorTopic, Truncation};
use ottla_wire::codec::RawTaggedField;
use ottla_wire::messages::offset_commit_request::OffsetCommitRequestPartition;
use ottla_wire::{TopicIdPartition, Uuid};

use crate::offsets::OffsetAndMetadata;

/// The tag of the stamp in an offset's record, whose value is an INT32. This is a stored format.
const STAMP_TAG: u32 = ottla_mirror::TAG + 1;

/// The reversals and truncations of one topic.
pub(crate) struct MirrorHistory<'a> {
    image: &'a MetadataImage,
    /// `None` if the topic was never mirrored.
    topic_id: Option<Uuid>,
}

impl<'a> MirrorHistory<'a> {
    pub(crate) fn new(image: &'a MetadataImage, topic: &str) -> Self {
        Self { image, topic_id: MirrorTopic::current(image, topic).map(|entry| entry.topic_id) }
    }

    /// Returns the offset and leader epoch at which the group continues.
    pub(crate) fn position(&self, index: i32, committed: &OffsetAndMetadata) -> (i64, LeaderEpoch) {
        let state = self.partition(index);
        match next_truncation(&state, committed) {
            Some(next) if next.offset < committed.offset => {
                // The log may have restarted at a later offset, and an earlier one is out of range.
                (next.offset.max(state.start_offset.unwrap_or(0)), LeaderEpoch::NONE)
            }
            _ => (committed.offset, committed.leader_epoch),
        }
    }

    /// Returns true if the partition has been mirrored back since this commit, or ever if there is none.
    pub(crate) fn is_reversed_since(
        &self,
        index: i32,
        committed: Option<&OffsetAndMetadata>,
    ) -> bool {
        committed.and_then(OffsetAndMetadata::mirror_stamp) < self.partition(index).reversed_epoch
    }

    pub(crate) fn was_truncated(&self, index: i32) -> bool {
        !self.partition(index).truncations.is_empty()
    }

    /// Returns the stamp for a new commit, or `None` if the partition has had no event.
    pub(crate) fn stamp(&self, index: i32) -> Option<RawTaggedField> {
        let state = self.partition(index);
        state.truncations.last().map(|last| last.epoch).max(state.reversed_epoch).map(stamp_field)
    }

    /// Returns the stamp for a client's commit. A consumer that runs through a truncation commits
    /// positions in the old records, which keep the old stamp. Only their unchanged leader epoch
    /// identifies them. Both clusters may have used that epoch, so after the stop, the offset must be
    /// unchanged too. Otherwise a group could be set back indefinitely.
    pub(crate) fn stamp_commit<'s>(
        &self,
        commit: &OffsetCommitRequestPartition,
        stored: impl FnOnce() -> Option<&'s OffsetAndMetadata>,
    ) -> Option<RawTaggedField> {
        let current = self.stamp(commit.partition_index)?;
        let state = self.partition(commit.partition_index);
        let offset = commit.committed_offset;
        let continued = stored().filter(|stored| {
            stored.leader_epoch.is_valid()
                && stored.leader_epoch.0 == commit.committed_leader_epoch
                && (stored.offset == offset || state.phase.follows_source())
                && next_truncation(&state, stored).is_some_and(|next| next.offset < offset)
        });
        continued.map_or(Some(current), |stored| stored.mirror_stamp().map(stamp_field))
    }

    fn partition(&self, index: i32) -> MirrorPartition {
        let id = self.topic_id.map(|topic_id| TopicIdPartition::new(topic_id, index));
        id.and_then(|id| MirrorPartition::find(self.image, id)).unwrap_or_default()
    }
}

/// Returns the first truncation since a commit.
fn next_truncation(state: &MirrorPartition, committed: &OffsetAndMetadata) -> Option<Truncation> {
    state.truncations.iter().copied().find(|next| committed.mirror_stamp() < Some(next.epoch))
}

fn stamp_field(epoch: i32) -> RawTaggedField {
    RawTaggedField { tag: STAMP_TAG, data: Bytes::copy_from_slice(&epoch.to_be_bytes()) }
}

/// Returns the stamp among the tagged fields of an offset's record.
pub(crate) fn read_stamp(fields: &[RawTaggedField]) -> Option<i32> {
    let field = fields.iter().find(|field| field.tag == STAMP_TAG)?;
    field.data.first_chunk().copied().map(i32::from_be_bytes)
}
