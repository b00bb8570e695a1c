//! Changes the replication factor of topics.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_balancer::{self as balancer, Cause, NodeId};
use ottla_client::wire::additions::{Addition as _, FixedReplication};
use ottla_client::wire::messages::AlterPartitionReassignmentsRequest;
use ottla_client::{Admin, ApiError, Error, ErrorCode, TopicPartition};

use super::{Placement, ReassignmentError, reassign, status};

/// The reassignments that give topics a replication factor.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FactorChange {
    topics: Vec<String>,
    /// The new replicas of each partition that changes.
    pub targets: Vec<(TopicPartition, Vec<i32>)>,
}

impl FactorChange {
    /// Plans the change. Partitions keep their leaders. New replicas go to the racks and brokers
    /// that have the fewest, and replicas that are out of sync are the first to be removed.
    ///
    /// # Errors
    /// Fails if a partition is being reassigned or has no leader, or if the brokers are too few or
    /// lack disk space.
    pub fn plan(
        placement: &Placement,
        topics: Vec<String>,
        factor: usize,
    ) -> Result<Self, ReassignmentError> {
        let select = |is_selected: fn(&super::Partition) -> bool| -> Vec<TopicPartition> {
            let partitions = placement.partitions.iter().filter(|(key, partition)| {
                is_selected(partition) && topics.iter().any(|name| *name == *key.topic)
            });
            partitions.map(|(key, _)| key.clone()).collect()
        };
        let moving = select(super::Partition::is_moving);
        if !moving.is_empty() {
            return Err(ReassignmentError::Moving(moving));
        }
        let leaderless = select(|partition| partition.leader.is_none());
        if !leaderless.is_empty() {
            return Err(ReassignmentError::Leaderless(leaderless));
        }
        let plan =
            balancer::Plan::replication_factor(&placement.snapshot(|_| true), &topics, factor);
        let mut too_few = BTreeMap::new();
        let mut too_large = Vec::new();
        for blocker in plan.blockers {
            let key = blocker.partition.expect("the planner names the partition");
            match blocker.cause {
                Cause::TooFewBrokers { .. } => _ = too_few.insert(Arc::clone(&key.topic), factor),
                _ => too_large.push(key),
            }
        }
        if !too_few.is_empty() {
            let brokers = placement.brokers.iter();
            let ineligible = brokers
                .filter_map(|(id, broker)| Some((*id, broker.ineligibility_reason()?)))
                .collect();
            return Err(ReassignmentError::TooFewBrokers { topics: too_few, ineligible });
        }
        if !too_large.is_empty() {
            return Err(ReassignmentError::InsufficientSpace(too_large));
        }
        let targets = plan.moves.into_iter().map(|it| (it.partition, NodeId::to_wire(&it.to)));
        Ok(Self { topics, targets: targets.collect() })
    }

    /// Starts the reassignments. The topics no longer follow the size of the cluster, even if they
    /// already have the replication factor.
    ///
    /// # Errors
    /// Fails if the cluster does not respond or rejects a request. Reassignments that have already
    /// started continue.
    pub async fn start(self, admin: &Admin) -> Result<(), Error> {
        let targets: Vec<_> = self.targets.into_iter().map(|(key, to)| (key, Some(to))).collect();
        reassign(admin, &targets, true).await?;
        let field = FixedReplication(self.topics).field().map_err(|error| ApiError {
            code: ErrorCode::InvalidTopicException,
            message: Some(error.to_string()),
        })?;
        let request = AlterPartitionReassignmentsRequest {
            unknown_tagged_fields: vec![field],
            ..AlterPartitionReassignmentsRequest::default()
        };
        let sent = status::call::<_, FixedReplication>(admin, &request, |response| {
            (response.error_code, response.error_message, response.unknown_tagged_fields)
        });
        sent.await.map(drop)
    }
}
