//! AlterPartitionReassignments and ListPartitionReassignments.
//!
//! A reassignment adds the new replicas, waits until they are in sync, and then removes the old
//! replicas. The AlterPartition request that expands the ISR completes it. `replicas: null` cancels
//! a reassignment in progress. Version 1 adds a flag for whether the replication factor may change.

use std::collections::{BTreeMap, BTreeSet};

use ottla_ids::NodeId;
use ottla_metadata::topic_report::ProtectedTopics;
use ottla_metadata::{PartitionImage, TopicImage};
use ottla_wire::additions::{Addition as _, FixedReplication};
use ottla_wire::messages::alter_partition_reassignments_request::ReassignablePartition;
use ottla_wire::messages::alter_partition_reassignments_response::{
    ReassignablePartitionResponse, ReassignableTopicResponse,
};
use ottla_wire::messages::list_partition_reassignments_response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use ottla_wire::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse, PartitionChangeRecord,
};
use ottla_wire::{ErrorCode, TopicIdPartition, TopicPartition, Uuid};

use super::batch::ChangeBatch;
use super::change::Election;
use crate::api_error::{ApiError, code_and_message};
use crate::controller::{Controller, ControllerResult, RECORDS_PER_REQUEST_MAX};
use crate::topics::validate_manual;

impl Controller {
    pub(crate) fn alter_reassignments(
        &self,
        request: AlterPartitionReassignmentsRequest,
    ) -> ControllerResult {
        let allow_factor_change = request.allow_replication_factor_change;
        let mut changes = ChangeBatch::default();
        let mut reassigned = Vec::new();
        let mut responses = Vec::new();
        // A malformed field is ignored, like an unknown one.
        let field = FixedReplication::find(&request.unknown_tagged_fields).ok().flatten();
        let mut fixed: BTreeSet<String> = field.into_iter().flat_map(|field| field.0).collect();
        for topic in &request.topics {
            let mut partitions = Vec::new();
            for target in &topic.partitions {
                let outcome =
                    self.reassign(&topic.name, target, allow_factor_change).and_then(|record| {
                        let Some(record) = record else { return Ok(()) };
                        if changes.len() >= RECORDS_PER_REQUEST_MAX {
                            return Err(ApiError::without_message(ErrorCode::UnknownServerError));
                        }
                        changes
                            .push(record)
                            .map_err(|code| ApiError::new(code, "Duplicate partition."))
                    });
                if outcome.is_ok() && target.replicas.is_some() {
                    reassigned.push(TopicPartition::new(&*topic.name, target.partition_index));
                    if self.changes_factor(&topic.name, target) {
                        fixed.insert(topic.name.clone());
                    }
                }
                let (error_code, error_message) = code_and_message(outcome);
                partitions.push(ReassignablePartitionResponse {
                    partition_index: target.partition_index,
                    error_code,
                    error_message,
                    ..Default::default()
                });
            }
            let name = topic.name.clone();
            responses.push(ReassignableTopicResponse { name, partitions, ..Default::default() });
        }
        let response = AlterPartitionReassignmentsResponse {
            allow_replication_factor_change: allow_factor_change,
            // Kafka returns early for an empty request, leaving the default empty message.
            error_message: request.topics.is_empty().then(String::new),
            responses,
            ..Default::default()
        };
        let mut records = self.disown_moves(&reassigned);
        records.extend(fixed.iter().filter_map(|topic| self.fix_replicas(topic)));
        records.extend(changes.into_records());
        ControllerResult::new(records, response)
    }

    fn changes_factor(&self, name: &str, target: &ReassignablePartition) -> bool {
        let topic = self.image.topics.by_name(name);
        let partition = topic.and_then(|topic| topic.partition(target.partition_index));
        partition.map(replication_factor) != target.replicas.as_ref().map(Vec::len)
    }

    fn reassign(
        &self,
        name: &str,
        target: &ReassignablePartition,
        allow_factor_change: bool,
    ) -> Result<Option<PartitionChangeRecord>, ApiError> {
        let unknown = |message: String| ApiError::new(ErrorCode::UnknownTopicOrPartition, message);
        let topic = self
            .image
            .topics
            .by_name(name)
            .ok_or_else(|| unknown(format!("Unable to find a topic named {name}.")))?;
        let index = target.partition_index;
        let partition = topic
            .partition(index)
            .ok_or_else(|| unknown(format!("Unable to find partition {name}:{index}.")))?;
        match &target.replicas {
            None => self.cancel_reassignment(topic, index, partition),
            Some(replicas) => {
                let replicas: Vec<_> = NodeId::from_wire(replicas);
                self.begin_reassignment(topic, index, partition, &replicas, allow_factor_change)
            }
        }
    }

    fn cancel_reassignment(
        &self,
        topic: &TopicImage,
        index: i32,
        partition: &PartitionImage,
    ) -> Result<Option<PartitionChangeRecord>, ApiError> {
        if !partition.is_reassigning() {
            return Err(ApiError::without_message(ErrorCode::NoReassignmentInProgress));
        }
        let invalid = |message: String| ApiError::new(ErrorCode::InvalidReplicaAssignment, message);
        let keep = |ids: &[NodeId]| -> Vec<NodeId> {
            ids.iter().copied().filter(|id| !partition.adding.contains(id)).collect()
        };
        let mut isr = keep(&partition.isr);
        let replicas = keep(&partition.replicas);
        let unclean_allowed = self.unclean_election_enabled(&topic.name);
        if isr.is_empty() {
            let first = replicas.first().copied().ok_or_else(|| {
                invalid(
                    "Invalid replica assignment: addingReplicas contains all replicas.".to_owned(),
                )
            })?;
            if !unclean_allowed {
                return Err(invalid(format!(
                    "Unable to revert partition assignment for {}:{index} because it would require \
                     an unclean leader election.",
                    topic.name
                )));
            }
            isr = vec![first];
        }
        let key = TopicIdPartition::new(topic.id, index);
        let mut change = self.change(key, partition, |id| self.is_active(id));
        if unclean_allowed {
            change.election = Election::Unclean;
        }
        change.isr = isr;
        change.replicas = replicas;
        change.removing = Vec::new();
        change.adding = Vec::new();
        Ok(change.build())
    }

    fn begin_reassignment(
        &self,
        topic: &TopicImage,
        index: i32,
        partition: &PartitionImage,
        target: &[NodeId],
        allow_factor_change: bool,
    ) -> Result<Option<PartitionChangeRecord>, ApiError> {
        validate_manual(&self.image, target, None)?;
        if !allow_factor_change {
            check_factor(partition, target)?;
        }
        // A partition that is already below the minimum must stay movable.
        if target.len() < replication_factor(partition) {
            self.topic_rules.check_replication_factor(&topic.name, target.len())?;
        }
        let difference = |replicas: &[NodeId], other: &[NodeId]| -> Vec<NodeId> {
            let mut ids: Vec<NodeId> =
                replicas.iter().copied().filter(|id| !other.contains(id)).collect();
            ids.sort_unstable();
            ids
        };
        let removing = difference(&partition.replicas, target);
        let adding = difference(target, &partition.replicas);
        let key = TopicIdPartition::new(topic.id, index);
        let mut change = self.change(key, partition, |id| self.is_active(id));
        change.replicas = [target, &removing].concat();
        // A replica that an earlier reassignment was removing stays if the new target includes it.
        change.removing = removing;
        if !adding.is_empty() {
            change.adding = adding;
        }
        Ok(change.build())
    }

    pub(crate) fn list_reassignments(
        &self,
        request: ListPartitionReassignmentsRequest,
    ) -> ControllerResult {
        let mut unknown_tagged_fields = Vec::new();
        if ProtectedTopics::is_asked_for(&request.unknown_tagged_fields) {
            let names = request.topics.iter().flatten().map(|topic| &topic.name);
            let protected = names.filter(|name| {
                self.image.topics.id_of(name).is_some()
                    && self.topic_rules.check_deletion(name).is_err()
            });
            unknown_tagged_fields
                .extend(ProtectedTopics(protected.cloned().collect()).field().ok());
        }
        let mut open: BTreeMap<Uuid, Vec<i32>> = BTreeMap::new();
        match request.topics {
            None => {
                for TopicIdPartition { topic_id, partition } in &self.index.reassigning {
                    open.entry(*topic_id).or_default().push(*partition);
                }
            }
            Some(topics) => {
                for topic in topics {
                    if let Some(id) = self.image.topics.id_of(&topic.name) {
                        open.entry(id).or_default().extend(topic.partition_indexes);
                    }
                }
            }
        }
        let topics =
            open.into_iter().filter_map(|(id, partitions)| self.ongoing(id, &partitions)).collect();
        ControllerResult::build_result(ListPartitionReassignmentsResponse {
            error_message: None,
            topics,
            unknown_tagged_fields,
            ..Default::default()
        })
    }

    fn ongoing(&self, id: Uuid, indexes: &[i32]) -> Option<OngoingTopicReassignment> {
        let topic = self.image.topics.by_id(id)?;
        let partitions: Vec<_> = indexes
            .iter()
            .filter_map(|index| {
                let partition = topic.partition(*index)?;
                partition.is_reassigning().then(|| OngoingPartitionReassignment {
                    partition_index: *index,
                    replicas: NodeId::to_wire(&partition.replicas),
                    adding_replicas: NodeId::to_wire(&partition.adding),
                    removing_replicas: NodeId::to_wire(&partition.removing),
                    ..Default::default()
                })
            })
            .collect();
        let name = topic.name.to_string();
        (!partitions.is_empty()).then(|| OngoingTopicReassignment {
            name,
            partitions,
            ..Default::default()
        })
    }
}

/// Returns the number of replicas, without those that an ongoing reassignment is removing.
fn replication_factor(partition: &PartitionImage) -> usize {
    partition.replicas.iter().filter(|id| !partition.removing.contains(id)).count()
}

/// Rejects a change to the replication factor.
fn check_factor(partition: &PartitionImage, target: &[NodeId]) -> Result<(), ApiError> {
    let current = replication_factor(partition);
    if current == target.len() {
        return Ok(());
    }
    let message = format!("The replication factor is changed from {current} to {}", target.len());
    Err(ApiError::new(ErrorCode::InvalidReplicationFactor, message))
}
