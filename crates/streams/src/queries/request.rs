//! Runs a query on each local partition and reports the position that the results reflect.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_streams_core::{Error, ErrorKind, Result};

use super::position::{Position, PositionBound};
use super::query::Query;
use crate::application::Application;
use crate::thread::{StoreReplica, TaskRole};

/// A query with its target store and partitions, like Kafka's class of the same name.
#[derive(Clone, Debug)]
pub struct StateQueryRequest<Q> {
    store: String,
    query: Q,
    partitions: Option<BTreeSet<i32>>,
    bound: PositionBound,
    requires_active: bool,
}

/// The results of a query on this instance's partitions.
#[derive(Clone, Debug)]
pub struct StateQueryResult<A> {
    /// The result or failure for each partition.
    pub partition_results: BTreeMap<i32, std::result::Result<A, QueryFailure>>,
    /// The merged position of all partitions that ran the query.
    pub position: Position,
}

/// Describes why a query failed on a partition.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct QueryFailure {
    /// The failure category.
    pub reason: FailureReason,
    /// A human-readable description.
    pub message: String,
}

/// Categories of query failure, as in Kafka Streams.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FailureReason {
    /// This kind of store does not support the query.
    UnknownQueryType,
    /// The request requires a running active task, but the local task is a standby or is restoring.
    NotActive,
    /// The store has not reached the bound yet.
    NotUpToBound,
    /// The partition is not on this instance.
    NotPresent,
    /// The store failed.
    StoreException,
}

impl<Q: Query> StateQueryRequest<Q> {
    /// Creates a request for all local partitions of a store.
    pub fn in_store(store: impl Into<String>, query: Q) -> Self {
        let bound = PositionBound::unbounded();
        Self { store: store.into(), query, partitions: None, bound, requires_active: false }
    }

    /// Restricts the request to the given partitions.
    #[must_use]
    pub fn with_partitions(self, partitions: impl IntoIterator<Item = i32>) -> Self {
        Self { partitions: Some(partitions.into_iter().collect()), ..self }
    }

    /// Requires each partition to have reached the given position.
    #[must_use]
    pub fn with_position_bound(self, bound: PositionBound) -> Self {
        Self { bound, ..self }
    }

    /// Requires results to come from running active tasks, which are up to date.
    #[must_use]
    pub fn require_active(self) -> Self {
        Self { requires_active: true, ..self }
    }
}

impl<A> StateQueryResult<A> {
    /// Returns the single partition result. Fails unless exactly one partition was queried and it
    /// succeeded.
    pub fn only_partition_result(self) -> Result<A> {
        let mut found = self.partition_results.into_values();
        match (found.next(), found.next()) {
            (Some(Ok(partition_result)), None) => Ok(partition_result),
            (Some(Err(failure)), None) => {
                Err(Error::new(ErrorKind::InvalidStateStore, failure.message))
            }
            _ => Err(Error::new(
                ErrorKind::IllegalArgument,
                "The request did not fetch exactly one partition.",
            )),
        }
    }
}

fn failure<A>(reason: FailureReason, message: String) -> std::result::Result<A, QueryFailure> {
    Err(QueryFailure { reason, message })
}

/// Runs a request against this instance's stores.
pub(crate) fn execute<Q: Query>(
    application: &Arc<Application>,
    request: &StateQueryRequest<Q>,
) -> Result<StateQueryResult<Q::Answer>> {
    super::untyped::check(application, &request.store)?;
    let mut result =
        StateQueryResult { partition_results: BTreeMap::new(), position: Position::empty() };
    if application.global.contains(&request.store) {
        let message = "Global stores do not support queries by partition. Use get_store instead.";
        result
            .partition_results
            .insert(-1, failure(FailureReason::UnknownQueryType, message.to_owned()));
        return Ok(result);
    }
    let is_match = |partition: i32| {
        request.partitions.as_ref().is_none_or(|requested| requested.contains(&partition))
    };
    let threads = application.threads.lock().clone();
    for thread in threads {
        thread.tasks.lock().for_each_replica(&request.store, |copy| {
            if is_match(copy.id.partition) {
                let partition = copy.id.partition;
                let partition_result = query_partition(request, copy, &mut result.position);
                result.partition_results.insert(partition, partition_result);
            }
        });
    }
    for partition in request.partitions.iter().flatten() {
        result.partition_results.entry(*partition).or_insert_with(|| {
            let message = "The requested partition was not present at the time of the query.";
            failure(FailureReason::NotPresent, message.to_owned())
        });
    }
    Ok(result)
}

/// Runs a request against one partition and merges its position into `total`.
fn query_partition<Q: Query>(
    request: &StateQueryRequest<Q>,
    copy: StoreReplica<'_>,
    total: &mut Position,
) -> std::result::Result<Q::Answer, QueryFailure> {
    let partition = copy.id.partition;
    if request.requires_active && copy.role != TaskRole::Running {
        let message = format!(
            "Query requires a running active task, but task {} is {:?}.",
            copy.id, copy.role
        );
        return failure(FailureReason::NotActive, message);
    }
    let context = copy.task.context();
    let position = Position(context.position(&request.store).unwrap_or_default());
    if !request.requires_active && !request.bound.permits(&position, partition) {
        let message = format!(
            "For store partition {partition}, the current position {position:?} is not yet up to the bound {:?}",
            request.bound
        );
        return failure(FailureReason::NotUpToBound, message);
    }
    let partition_result = request.query.ask(context, &request.store);
    *total = std::mem::take(total).merge(&position);
    partition_result.or_else(|error| {
        let reason = match error.kind() {
            ErrorKind::ClassCast => FailureReason::UnknownQueryType,
            _ => FailureReason::StoreException,
        };
        failure(reason, error.to_string())
    })
}
