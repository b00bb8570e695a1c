//! Stores the start offsets that a cluster mirror copies from its source.
//!
//! A copy is an initialization in a new group epoch, which fences earlier copies. The offset is
//! recorded first, and the partition counts as uninitialized until the share coordinator has stored
//! it. A member that joins in between therefore waits, and its heartbeats complete an interrupted
//! copy.
//!
//! The group coordinator does not see acknowledgments. A partition is therefore claimed for this
//! cluster as soon as a member subscribes to its topic or an operator sets its offset.

use ottla_state_machine::{Decision, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::{TopicPartition, Uuid};

use super::partitions::{Offsets, UNSET};
use super::state::{Draft, Share, ShareGroup};
use crate::coordinator::GroupCoordinator;
use crate::group::Group;
use crate::mirrored::{CopyOffsets, CopyOutcome};
use crate::modern::TopicProtocol;
use crate::request::Response;

impl GroupCoordinator {
    /// Returns the partitions whose start offsets are copies, or may count truncated records.
    pub(crate) fn copied_share_partitions(&self, group: &ShareGroup) -> Vec<TopicPartition> {
        let Some(state) = &group.details.state_partitions else { return Vec::new() };
        let mut partitions: Vec<_> = state
            .mirrored
            .partitions()
            .filter_map(|(id, index)| {
                Some(TopicPartition::new(self.metadata().name_of(id)?, index))
            })
            .collect();
        for topic in state.initialized.values() {
            let history = self.metadata().mirror_history(&topic.name);
            let truncated = topic.partitions.iter().filter(|index| history.was_truncated(**index));
            partitions
                .extend(truncated.map(|index| TopicPartition::new(topic.name.as_str(), *index)));
        }
        partitions
    }

    pub(crate) fn copy_share_offsets(
        &self,
        token: Token,
        request: &CopyOffsets,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let group = match self.group(&request.group_id) {
            Some(Group::Share(group)) => group.clone(),
            _ => ShareGroup::new(request.group_id.clone()),
        };
        let mut draft = Draft::new(self, now, group);
        let mut state = draft.state_partitions();
        let subscribed = Share::subscribed_topics(&draft.group);
        let mut changed = Offsets::new();
        let outcomes = self.map_mirrored(request, |copy, started_ms| {
            let name = &*copy.partition.topic;
            let index = copy.partition.partition;
            let topic = state.mirrored.get(copy.topic_id, started_ms);
            let copied = topic.and_then(|topic| topic.copied.get(&index).copied());
            let stored = copied.filter(|_| state.is_initialized(copy.topic_id, index));
            if topic.is_some_and(|topic| topic.claimed.contains(&index))
                || subscribed.contains(name)
                    && !self.metadata().mirror_history(name).is_reversed_since(index, None)
            {
                CopyOutcome::Moved
            } else if stored.unwrap_or(UNSET) == copy.offset {
                CopyOutcome::Equal
            } else if !draft.group.is_empty() {
                CopyOutcome::HasMembers
            } else if request.only_compares || copy.offset == UNSET {
                // Apache Kafka also reports no start offset if its share coordinator is unavailable.
                CopyOutcome::Differs(stored)
            } else {
                state.mirrored.entry(copy.topic_id, started_ms).copied.insert(index, copy.offset);
                state.reinitialize(copy.topic_id, &copy.partition);
                changed.entry(copy.topic_id).or_default().insert(index, copy.offset);
                CopyOutcome::Equal
            }
        });
        if changed.is_empty() {
            return Decision::answer(token, Response::CopyOffsets(outcomes, None));
        }
        draft.bump_epoch();
        draft.write_state_partitions(&state);
        let initialize = draft.initialize(&changed);
        draft.into_decision().and_answer(token, Response::CopyOffsets(outcomes, Some(initialize)))
    }
}

impl Draft<'_> {
    /// Keeps the mirror from changing these partitions, if their topics are mirrored.
    pub(super) fn claim(
        &mut self,
        topics: impl Iterator<Item = (Uuid, impl Iterator<Item = i32>)>,
    ) {
        let mut changed = None;
        for (topic, partitions) in topics {
            if let Some(started_ms) = self.metadata.mirrored_since(topic) {
                let state = changed.get_or_insert_with(|| self.state_partitions());
                state.mirrored.entry(topic, started_ms).claimed.extend(partitions);
            }
        }
        if let Some(state) = changed
            && self.group.details.state_partitions.as_deref() != Some(&state)
        {
            self.write_state_partitions(&state);
        }
    }
}
