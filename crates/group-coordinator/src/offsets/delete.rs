//! Handles OffsetDelete (KIP-496) and cleans up the offsets of deleted topics.

use std::collections::BTreeSet;

use ottla_state_machine::{Decision, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::messages::offset_delete_request::OffsetDeleteRequestTopic;
use ottla_wire::messages::offset_delete_response::{
    OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
};
use ottla_wire::messages::{OffsetDeleteRequest, OffsetDeleteResponse};
use ottla_wire::{ErrorCode, Uuid};

use crate::coordinator::{GroupCoordinator, SoftStateUpdate};
use crate::group::{Group, GroupCounters};
use crate::record::Record;
use crate::request::{DeletedTopic, Response};

impl GroupCoordinator {
    pub(crate) fn delete_offsets(
        &self,
        token: Token,
        request: OffsetDeleteRequest,
    ) -> Decision<Self> {
        let group = match self.validate_delete(&request) {
            Ok(group) => group,
            Err(error) => {
                let error_code = error.code();
                let response =
                    OffsetDeleteResponse { error_code, ..OffsetDeleteResponse::default() };
                return Decision::answer(token, Response::OffsetDelete(response));
            }
        };
        let mut decision = Decision::nothing();
        let mut topics = Vec::with_capacity(request.topics.len());
        for topic in request.topics {
            if !group.is_subscribed_to(&topic.name) {
                decision.records.extend(self.tombstones(&request.group_id, &topic));
            }
            topics.push(outcome(group, topic));
        }
        let counters = GroupCounters {
            offset_deletions: decision.records.len() as u64,
            ..GroupCounters::default()
        };
        decision.touches.extend(SoftStateUpdate::add_counters(counters));
        let response = OffsetDeleteResponse { topics, ..OffsetDeleteResponse::default() };
        decision.and_answer(token, Response::OffsetDelete(response))
    }

    fn validate_delete(&self, request: &OffsetDeleteRequest) -> Result<&Group, ErrorCode> {
        let group = self.group(&request.group_id).ok_or(ErrorCode::GroupIdNotFound)?;
        group.validate_offset_delete()?;
        Ok(group)
    }

    fn tombstones(
        &self,
        group_id: &str,
        topic: &OffsetDeleteRequestTopic,
    ) -> impl Iterator<Item = Record> {
        topic
            .partitions
            .iter()
            .map(|partition| partition.partition_index)
            .filter(|index| {
                self.offsets().get(group_id, &topic.name, *index).is_some()
                    || self.offsets().pending().has(group_id, &topic.name, *index)
            })
            .map(|index| Record::offset_tombstone(group_id, &topic.name, index))
    }

    /// Deletes the offsets for deleted topics, but keeps those for a recreated topic with the same
    /// name. Pending transactional offsets are also deleted, whether or not their transactions
    /// later commit.
    pub(crate) fn forget_topics(
        &self,
        token: Token,
        topics: &[DeletedTopic],
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let is_gone = |topic: &str, id: Uuid| {
            let mut deleted = topics.iter().filter(|deleted| deleted.name == topic);
            deleted.any(|deleted| id == Uuid::ZERO || id == deleted.id)
        };
        let mut decision = self.forget(is_gone);
        let is_deleted = |id| topics.iter().any(|deleted| deleted.id == id);
        decision.extend(self.forget_share_topics(is_deleted, now));
        decision.and_answer(token, Response::TopicsDeleted)
    }

    /// Deletes the offsets for topics that no longer exist or have been recreated.
    pub(crate) fn forget_missing_topics(
        &self,
        token: Token,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        if !self.metadata().is_loaded() {
            return Decision::nothing().and_answer(token, Response::TopicsDeleted);
        }
        let is_gone = |topic: &str, topic_id: Uuid| {
            let id = self.metadata().id_of(topic);
            id.is_none_or(|id| topic_id != Uuid::ZERO && topic_id != id)
        };
        let mut decision = self.forget(is_gone);
        let is_missing = |id| self.metadata().name_of(id).is_none();
        decision.extend(self.forget_share_topics(is_missing, now));
        decision.and_answer(token, Response::TopicsDeleted)
    }

    /// Deletes committed and pending offsets of topics for which `is_gone` returns true.
    fn forget(&self, is_gone: impl Fn(&str, Uuid) -> bool) -> Decision<Self> {
        let mut decision = Decision::nothing();
        for group in self.groups() {
            let committed = self.offsets().for_group(group.id()).into_iter().flatten().flat_map(
                |(topic, partitions)| {
                    let gone = partitions.iter().filter(|(_, each)| is_gone(topic, each.topic_id));
                    gone.map(|(index, _)| (topic.as_str(), *index))
                },
            );
            let mut gone: BTreeSet<(&str, i32)> = committed.collect();
            gone.extend(self.offsets().pending().gone(group.id(), &is_gone));
            let tombstone = |(topic, index)| Record::offset_tombstone(group.id(), topic, index);
            decision.records.extend(gone.into_iter().map(tombstone));
        }
        decision
    }
}

fn outcome(group: &Group, topic: OffsetDeleteRequestTopic) -> OffsetDeleteResponseTopic {
    let error = if group.is_subscribed_to(&topic.name) {
        ErrorCode::GroupSubscribedToTopic
    } else {
        ErrorCode::None
    };
    let partitions = topic
        .partitions
        .iter()
        .map(|partition| OffsetDeleteResponsePartition {
            partition_index: partition.partition_index,
            error_code: error.code(),
        })
        .collect();
    OffsetDeleteResponseTopic { name: topic.name, partitions }
}
