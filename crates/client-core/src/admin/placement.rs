//! Partition replicas and leaders: AlterPartitionReassignments, ListPartitionReassignments,
//! ElectLeaders.

use std::sync::Arc;

use ottla_wire::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use ottla_wire::messages::list_partition_reassignments_request::ListPartitionReassignmentsTopics;
use ottla_wire::messages::{
    AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse, ElectLeadersRequest,
    ElectLeadersResponse, ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
    elect_leaders_request,
};

use super::Admin;
use super::routing::in_order_of;
use crate::error::{ApiError, Error, PerItem};
use crate::topic_partition::{TopicPartition, by_topic};

/// The first version that can forbid changing the replication factor (KIP-860).
const FACTOR_CHECK_MIN_VERSION: i16 = 1;
/// The first version with unclean elections (KIP-460).
const ELECTION_TYPE_MIN_VERSION: i16 = 1;

/// A reassignment in progress.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PartitionReassignment {
    /// All replicas, including those being added and removed.
    pub replicas: Vec<i32>,
    /// Replicas being added.
    pub adding: Vec<i32>,
    /// Replicas being removed.
    pub removing: Vec<i32>,
}

/// The leader election type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ElectionKind {
    /// Elect the preferred (first) replica, if it is in sync.
    Preferred,
    /// Elect any replica if none is in sync. This may lose records.
    Unclean,
}

impl Admin {
    /// Reassigns partitions to the given replicas. `None` cancels a reassignment in progress. The
    /// replication factor must stay the same unless `allow_factor_change` is set.
    pub async fn alter_partition_reassignments(
        &self,
        reassignments: &[(TopicPartition, Option<Vec<i32>>)],
        allow_factor_change: bool,
    ) -> Result<PerItem<TopicPartition, ()>, Error> {
        let entry = |partition_index, replicas| ReassignablePartition {
            partition_index,
            replicas,
            ..ReassignablePartition::default()
        };
        let topics = by_topic(reassignments.iter().cloned(), entry).into_iter();
        let request = AlterPartitionReassignmentsRequest {
            timeout_ms: self.request_timeout_ms(),
            allow_replication_factor_change: allow_factor_change,
            topics: topics
                .map(|(name, partitions)| ReassignableTopic {
                    name,
                    partitions,
                    ..ReassignableTopic::default()
                })
                .collect(),
            ..AlterPartitionReassignmentsRequest::default()
        };
        let min_version = if allow_factor_change { 0 } else { FACTOR_CHECK_MIN_VERSION };
        let codes = |response: &AlterPartitionReassignmentsResponse| vec![response.error_code];
        let response = self.send_to_controller(min_version, &request, codes).await?;
        ApiError::check(response.error_code, response.error_message)?;
        let mut results = Vec::new();
        for topic in response.responses {
            let name: Arc<str> = topic.name.into();
            results.extend(topic.partitions.into_iter().map(|partition| {
                let key = TopicPartition::new(Arc::clone(&name), partition.partition_index);
                (key, ApiError::check(partition.error_code, partition.error_message))
            }));
        }
        Ok(in_order_of(reassignments.iter().map(|(key, _)| key.clone()), results))
    }

    /// Lists the reassignments in progress for `partitions`, or for all partitions if it is `None`.
    pub async fn list_partition_reassignments(
        &self,
        partitions: Option<&[TopicPartition]>,
    ) -> Result<Vec<(TopicPartition, PartitionReassignment)>, Error> {
        let topics = partitions.map(|keys| {
            let keys = keys.iter().map(|key| (key.clone(), ()));
            let topic = |(name, partition_indexes)| ListPartitionReassignmentsTopics {
                name,
                partition_indexes,
                ..ListPartitionReassignmentsTopics::default()
            };
            by_topic(keys, |partition, ()| partition).into_iter().map(topic).collect()
        });
        let request = ListPartitionReassignmentsRequest {
            timeout_ms: self.request_timeout_ms(),
            topics,
            ..ListPartitionReassignmentsRequest::default()
        };
        let codes = |response: &ListPartitionReassignmentsResponse| vec![response.error_code];
        let response = self.send_to_controller(0, &request, codes).await?;
        ApiError::check(response.error_code, response.error_message)?;
        let mut found = Vec::new();
        for topic in response.topics {
            let name: Arc<str> = topic.name.into();
            found.extend(topic.partitions.into_iter().map(|partition| {
                let reassignment = PartitionReassignment {
                    replicas: partition.replicas,
                    adding: partition.adding_replicas,
                    removing: partition.removing_replicas,
                };
                (TopicPartition::new(Arc::clone(&name), partition.partition_index), reassignment)
            }));
        }
        found.sort_by(|(left, _), (right, _)| left.cmp(right));
        Ok(found)
    }

    /// Elects leaders for `partitions`, or for all partitions that need an election if it is
    /// `None`. Returns a result for each partition considered.
    pub async fn elect_leaders(
        &self,
        kind: ElectionKind,
        partitions: Option<&[TopicPartition]>,
    ) -> Result<PerItem<TopicPartition, ()>, Error> {
        let topic_partitions = partitions.map(|keys| {
            let keys = keys.iter().map(|key| (key.clone(), ()));
            let topic = |(topic, partitions)| elect_leaders_request::TopicPartitions {
                topic,
                partitions,
                ..elect_leaders_request::TopicPartitions::default()
            };
            by_topic(keys, |partition, ()| partition).into_iter().map(topic).collect()
        });
        let request = ElectLeadersRequest {
            election_type: if kind == ElectionKind::Preferred { 0 } else { 1 },
            topic_partitions,
            timeout_ms: self.request_timeout_ms(),
            ..ElectLeadersRequest::default()
        };
        let min_version =
            if kind == ElectionKind::Preferred { 0 } else { ELECTION_TYPE_MIN_VERSION };
        let codes = |response: &ElectLeadersResponse| {
            let results = response.replica_election_results.iter();
            let each = results.flat_map(|topic| &topic.partition_result).map(|one| one.error_code);
            each.chain([response.error_code]).collect()
        };
        let response = self.send_to_controller(min_version, &request, codes).await?;
        ApiError::check(response.error_code, None)?;
        let mut results = Vec::new();
        for topic in response.replica_election_results {
            let name: Arc<str> = topic.topic.into();
            results.extend(topic.partition_result.into_iter().map(|partition| {
                let key = TopicPartition::new(Arc::clone(&name), partition.partition_id);
                (key, ApiError::check(partition.error_code, partition.error_message))
            }));
        }
        Ok(match partitions {
            Some(keys) => in_order_of(keys.iter().cloned(), results),
            None => results,
        })
    }
}
