//! Sets committed offsets back when a mirror has truncated the records that they count.
//!
//! The source's records take those offsets, and the group would skip them. The correction is applied
//! when an offset is read, so it depends on neither the source nor the mirror's next round.

use ottla_ids::LeaderEpoch;
use ottla_metadata::MetadataImage;
use ottla_mirror::state::{MirrorPartition, MirrorTopic, Truncation};
use ottla_state_machine::Millis;
use ottla_wire::{TopicIdPartition, Uuid};

use crate::offsets::OffsetAndMetadata;

/// The truncations of one topic.
pub(crate) struct Truncations<'a> {
    image: &'a MetadataImage,
    /// `None` if the topic was never mirrored.
    topic_id: Option<Uuid>,
}

impl<'a> Truncations<'a> {
    pub(crate) fn new(image: &'a MetadataImage, topic: &str) -> Self {
        Self { image, topic_id: MirrorTopic::current(image, topic).map(|entry| entry.topic_id) }
    }

    /// Returns the offset and leader epoch at which the group continues.
    pub(crate) fn position(&self, index: i32, committed: &OffsetAndMetadata) -> (i64, LeaderEpoch) {
        let truncations = self.of_partition(index);
        match truncations.iter().find(|truncation| committed.committed_at < truncation.at_ms) {
            Some(next) if next.offset < committed.offset => (next.offset, LeaderEpoch::NONE),
            _ => (committed.offset, committed.leader_epoch),
        }
    }

    /// Returns the timestamp for a new commit, which follows every truncation even if this broker's
    /// clock is behind the controller's.
    pub(crate) fn commit_time(&self, index: i32, now: Millis) -> Millis {
        self.of_partition(index).last().map_or(now, |last| last.at_ms.max(now))
    }

    pub(crate) fn of_partition(&self, index: i32) -> Vec<Truncation> {
        let id = self.topic_id.map(|topic_id| TopicIdPartition::new(topic_id, index));
        let state = id.and_then(|id| MirrorPartition::find(self.image, id));
        state.map(|state| state.truncations).unwrap_or_default()
    }
}
