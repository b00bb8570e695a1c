//! Handles AlterShareGroupOffsets, DeleteShareGroupOffsets and the deletion of share groups.
//!
//! The share coordinators store the offsets. A topic is marked as `deleting` before its state is
//! deleted, so that an interrupted deletion can be retried.

use std::collections::{BTreeMap, BTreeSet};

use ottla_state_machine::{Decision, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::messages::alter_share_group_offsets_request::AlterShareGroupOffsetsRequestTopic;
use ottla_wire::messages::alter_share_group_offsets_response::{
    AlterShareGroupOffsetsResponsePartition, AlterShareGroupOffsetsResponseTopic,
};
use ottla_wire::messages::delete_share_group_offsets_response::DeleteShareGroupOffsetsResponseTopic;
use ottla_wire::messages::delete_share_group_state_request::{DeleteStateData, PartitionData};
use ottla_wire::messages::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse, DeleteShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsResponse, DeleteShareGroupStateRequest,
};
use ottla_wire::{ErrorCode, Uuid};

use super::partitions::{Offsets, UNSET};
use super::state::{Draft, Share, ShareGroup};
use crate::coordinator::GroupCoordinator;
use crate::group::Group;
use crate::modern::GroupError;
use crate::request::Response;

/// The partitions whose state is to be deleted, by topic.
type Partitions = BTreeMap<Uuid, BTreeSet<i32>>;

impl GroupCoordinator {
    /// Sets start offsets, creating the group if it does not exist.
    pub(crate) fn alter_share_offsets(
        &self,
        token: Token,
        request: &AlterShareGroupOffsetsRequest,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let group = match self.group(&request.group_id) {
            None => Ok(ShareGroup::new(request.group_id.clone())),
            Some(Group::Share(group)) => require_empty(group).cloned(),
            Some(_) => Err(GroupError::wrong_type::<Share>(&request.group_id)),
        };
        let group = match group {
            Ok(group) => group,
            Err(error) => {
                let response = AlterShareGroupOffsetsResponse {
                    error_code: error.code.code(),
                    error_message: Some(error.message),
                    ..AlterShareGroupOffsetsResponse::default()
                };
                return Decision::answer(token, Response::AlterShareGroupOffsets(response, None));
            }
        };
        let mut draft = Draft::new(self, now, group);
        let mut offsets = Offsets::new();
        let responses =
            request.topics.iter().map(|topic| draft.accept(topic, &mut offsets)).collect();
        draft.claim(offsets.iter().map(|(topic, partitions)| (*topic, partitions.keys().copied())));
        let has_copies = draft.state_partitions().mirrored.partitions().next().is_some();
        // Without a new epoch, the share coordinator would accept a mirror's delayed copy, or take an
        // unset offset for a repeated request.
        if has_copies || offsets.values().flat_map(BTreeMap::values).any(|offset| *offset == UNSET)
        {
            draft.bump_epoch();
        }
        let initialize = (!offsets.is_empty()).then(|| draft.initialize(&offsets));
        let response = AlterShareGroupOffsetsResponse {
            responses,
            ..AlterShareGroupOffsetsResponse::default()
        };
        let response = Response::AlterShareGroupOffsets(response, initialize);
        draft.into_decision().and_answer(token, response)
    }

    /// Starts deleting all offsets for the requested topics.
    pub(crate) fn delete_share_offsets(
        &self,
        token: Token,
        request: &DeleteShareGroupOffsetsRequest,
        now: MonotonicMillis,
    ) -> Decision<Self> {
        let group = match self.modern_group::<Share>(&request.group_id).and_then(require_empty) {
            Ok(group) => group,
            Err(error) => {
                let response = DeleteShareGroupOffsetsResponse {
                    error_code: error.code.code(),
                    error_message: Some(error.message),
                    ..DeleteShareGroupOffsetsResponse::default()
                };
                return Decision::answer(token, Response::DeleteShareGroupOffsets(response, None));
            }
        };
        let mut draft = Draft::new(self, now, group.clone());
        let mut response = DeleteShareGroupOffsetsResponse::default();
        let mut partitions = Partitions::new();
        if group.details.state_partitions.is_some() {
            for topic in &request.topics {
                match draft.deletable(&topic.topic_name) {
                    Ok((id, topic_partitions)) => drop(partitions.insert(id, topic_partitions)),
                    Err(message) => response.responses.push(DeleteShareGroupOffsetsResponseTopic {
                        topic_name: topic.topic_name.clone(),
                        error_code: ErrorCode::UnknownTopicOrPartition.code(),
                        error_message: Some(message.to_owned()),
                        ..DeleteShareGroupOffsetsResponseTopic::default()
                    }),
                }
            }
        }
        let delete = draft.delete(&partitions);
        let response = Response::DeleteShareGroupOffsets(response, delete);
        draft.into_decision().and_answer(token, response)
    }

    /// Starts deleting an empty group's share state. Returns `None` if no state is left, in which
    /// case the group can be deleted.
    pub(crate) fn delete_share_state(
        &self,
        token: Token,
        group: &ShareGroup,
        now: MonotonicMillis,
    ) -> Option<Decision<Self>> {
        let mut draft = Draft::new(self, now, group.clone());
        let state = draft.state_partitions();
        // Deleted topics have no state left.
        let topics = state.topics().into_iter().filter(|id| self.metadata().name_of(*id).is_some());
        let partitions: Partitions =
            topics.map(|topic| (topic, draft.partitions_with_state(topic))).collect();
        let delete = draft.delete(&partitions)?;
        Some(draft.into_decision().and_answer(token, Response::DeleteShareGroupState(delete)))
    }
}

fn require_empty(group: &ShareGroup) -> Result<&ShareGroup, GroupError> {
    if group.is_empty() {
        Ok(group)
    } else {
        Err(GroupError::new(ErrorCode::NonEmptyGroup, "The group is not empty."))
    }
}

impl Draft<'_> {
    /// Adds the start offsets of existing partitions to `offsets`, and returns a result for every
    /// requested partition.
    fn accept(
        &self,
        topic: &AlterShareGroupOffsetsRequestTopic,
        offsets: &mut Offsets,
    ) -> AlterShareGroupOffsetsResponseTopic {
        let id = self.metadata.id_of(&topic.topic_name);
        let count = id.map_or(0, |id| self.metadata.partition_count(id));
        let partitions = topic.partitions.iter().map(|partition| {
            let index = partition.partition_index;
            let mut response = AlterShareGroupOffsetsResponsePartition {
                partition_index: index,
                ..AlterShareGroupOffsetsResponsePartition::default()
            };
            match id.filter(|_| (0..count).contains(&index)) {
                Some(id) => {
                    offsets.entry(id).or_default().insert(index, partition.start_offset);
                }
                None => {
                    response.error_code = ErrorCode::UnknownTopicOrPartition.code();
                    response.error_message = Some(UNKNOWN_TOPIC.to_owned());
                }
            }
            response
        });
        AlterShareGroupOffsetsResponseTopic {
            partitions: partitions.collect(),
            topic_name: topic.topic_name.clone(),
            topic_id: id.unwrap_or(Uuid::ZERO),
            ..AlterShareGroupOffsetsResponseTopic::default()
        }
    }

    /// Returns the topic's partitions whose state can be deleted.
    ///
    /// # Errors
    /// Returns the error message if the topic is unknown or has no state.
    fn deletable(&self, name: &str) -> Result<(Uuid, BTreeSet<i32>), &'static str> {
        let topic = self.metadata.id_of(name).ok_or(UNKNOWN_TOPIC)?;
        let state = self.state_partitions();
        if !state.initialized.contains_key(&topic) && !state.deleting.contains_key(&topic) {
            return Err("There is no offset information to delete.");
        }
        Ok((topic, self.partitions_with_state(topic)))
    }

    /// Returns the topic's partitions that may have state. After an interrupted deletion, that is
    /// all of them.
    fn partitions_with_state(&self, topic: Uuid) -> BTreeSet<i32> {
        let state = self.state_partitions();
        if state.deleting.contains_key(&topic) {
            return (0..self.metadata.partition_count(topic)).collect();
        }
        let known = [state.initializing.get(&topic), state.initialized.get(&topic)];
        known.into_iter().flatten().flat_map(|state| state.partitions.iter().copied()).collect()
    }

    /// Marks topics as `deleting` and returns the request to send to the share coordinators.
    fn delete(&mut self, partitions: &Partitions) -> Option<DeleteShareGroupStateRequest> {
        if partitions.is_empty() {
            return None;
        }
        let mut state = self.state_partitions();
        for topic in partitions.keys() {
            state.forget(*topic);
            let name = self.metadata.name_of(*topic).unwrap_or_default().to_owned();
            state.awaited.remove(&name);
            state.deleting.insert(*topic, name);
        }
        if self.group.details.state_partitions.as_deref() != Some(&state) {
            self.write_state_partitions(&state);
        }
        let topics = partitions.iter().map(|(topic, partitions)| DeleteStateData {
            topic_id: *topic,
            partitions: partitions
                .iter()
                .map(|partition| PartitionData { partition: *partition, ..Default::default() })
                .collect(),
            ..DeleteStateData::default()
        });
        Some(DeleteShareGroupStateRequest {
            group_id: self.group.id.clone(),
            topics: topics.collect(),
            ..DeleteShareGroupStateRequest::default()
        })
    }
}

/// Kafka's message for `UNKNOWN_TOPIC_OR_PARTITION`.
const UNKNOWN_TOPIC: &str = "This server does not host this topic-partition.";
