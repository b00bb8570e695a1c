//! Sending requests to the controller, a coordinator or each leader, and ordering the results.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::future::Future;
use std::hash::Hash;

use ottla_wire::api::Request;
use ottla_wire::{ErrorCode, Message};
use tokio::task::JoinSet;

use super::Admin;
use crate::cluster::{Cluster, Target};
use crate::error::{ApiError, Error, PerItem};
use crate::topic_partition::TopicPartition;

/// The protocol's sentinel for unknown authorized operations.
const UNKNOWN_OPERATIONS: i32 = i32::MIN;

/// Returns the authorized operations, or `None` if the response omits them.
pub(super) fn known_operations(authorized_operations: i32) -> Option<i32> {
    Some(authorized_operations).filter(|operations| *operations != UNKNOWN_OPERATIONS)
}

/// Sorts `results` into the order of `keys`; a missing result is an `UNKNOWN_SERVER_ERROR`.
pub(super) fn in_order_of<K: Hash + Eq + Clone, T>(
    keys: impl Iterator<Item = K>,
    results: PerItem<K, T>,
) -> PerItem<K, T> {
    let mut by_key: HashMap<K, Result<T, ApiError>> = results.into_iter().collect();
    let missing = || ApiError {
        code: ErrorCode::UnknownServerError,
        message: Some("the broker returned no result for this item".to_owned()),
    };
    let mut seen = HashSet::new();
    // A duplicate key gets only one result.
    keys.filter(|key| seen.insert(key.clone()))
        .map(|key| {
            let result = by_key.remove(&key).unwrap_or_else(|| Err(missing()));
            (key, result)
        })
        .collect()
}

/// Adds the Kafka admin client's message to an authorization error from a coordinator request.
/// Error codes inside the coordinator's response never reach this function, so the error must come
/// from FindCoordinator.
pub(super) fn explain_lookup_error(target: &Target, error: Error) -> Error {
    let (what, key, kind) = match target {
        Target::Group(group) => ("groupId", group, "GROUP"),
        Target::Transaction(id) => ("transactionalId", id, "TRANSACTION"),
        _ => return error,
    };
    match error {
        Error::Api(ApiError {
            code:
                code @ (ErrorCode::GroupAuthorizationFailed
                | ErrorCode::TransactionalIdAuthorizationFailed),
            message: None,
        }) => {
            let key = format!("CoordinatorKey(idValue='{key}', type={kind})");
            let message = format!(
                "FindCoordinator request for {what} `{key}` failed due to authorization failure"
            );
            ApiError { code, message: Some(message) }.into()
        }
        error => error,
    }
}

/// Returns the error for a partition with no known leader. Authorization failures use the Kafka
/// admin client's message.
fn no_leader(key: &TopicPartition, error: ApiError) -> Error {
    let code = error.code;
    if code != ErrorCode::TopicAuthorizationFailed {
        return error.into();
    }
    let message =
        format!("Failed to fetch metadata for partition {key} due to topic authorization failure");
    ApiError { code, message: Some(message) }.into()
}

impl Admin {
    pub(super) fn request_timeout_ms(&self) -> i32 {
        i32::try_from(self.cluster().config().request_timeout.as_millis()).unwrap_or(i32::MAX)
    }

    /// Sends a request to the controller using version `min_version` or later. Retries if `codes`
    /// contains `NOT_CONTROLLER`.
    pub(super) async fn send_to_controller<R: Request>(
        &self,
        min_version: i16,
        request: &R,
        codes: impl Fn(&R::Response) -> Vec<i16>,
    ) -> Result<R::Response, Error> {
        self.send_to_controller_versioned(min_version, &|_| request.clone(), codes).await
    }

    /// Like [`send_to_controller`](Self::send_to_controller), for requests whose fields depend on
    /// the version.
    pub(super) async fn send_to_controller_versioned<R: Request>(
        &self,
        min_version: i16,
        build: &(impl Fn(i16) -> R + Send + Sync),
        codes: impl Fn(&R::Response) -> Vec<i16>,
    ) -> Result<R::Response, Error> {
        let versions = min_version..=*<R as Message>::VERSIONS.end();
        let mut retry = self.cluster().retry(R::API_KEY.name());
        loop {
            let error =
                match self.cluster().attempt(&Target::Controller, &versions, build, None).await {
                    Ok((response, _)) => {
                        let moved = codes(&response)
                            .into_iter()
                            .map(ErrorCode::from_code)
                            .find(|code| *code == ErrorCode::NotController);
                        match moved {
                            None => return Ok(response),
                            Some(code) => code.into(),
                        }
                    }
                    Err(error) => error,
                };
            self.cluster().invalidate_on_error(&Target::Controller, &error);
            retry.again(error).await?;
        }
    }

    /// Sends a request to a group's coordinator. Retries while `code`, the group-level error,
    /// indicates that the coordinator has moved or is loading.
    pub(super) async fn send_to_coordinator<R: Request>(
        &self,
        group: &str,
        build: &(impl Fn(i16) -> R + Send + Sync),
        code: impl Fn(&R::Response) -> i16,
    ) -> Result<(R::Response, i16), Error> {
        let target = Target::Group(group.to_owned());
        let versions = <R as Message>::VERSIONS;
        let mut retry = self.cluster().retry(R::API_KEY.name());
        loop {
            let error = match self.cluster().attempt(&target, &versions, build, None).await {
                Ok((response, version)) => {
                    let code = ErrorCode::from_code(code(&response));
                    if !is_coordinator_error(code) {
                        return Ok((response, version));
                    }
                    code.into()
                }
                Err(error) => explain_lookup_error(&target, error),
            };
            self.cluster().invalidate_on_error(&target, &error);
            retry.again(error).await?;
        }
    }

    /// Sends requests to all leaders concurrently, and retries partitions whose leader has moved.
    ///
    /// `send` receives the partitions of one leader and returns a result for each.
    pub(super) async fn send_to_leaders<Q, T, F>(
        &self,
        operation: &str,
        queries: Vec<(TopicPartition, Q)>,
        send: impl Fn(Cluster, i32, Vec<(TopicPartition, Q)>) -> F,
    ) -> Result<PerItem<TopicPartition, T>, Error>
    where
        Q: Clone + Send + 'static,
        T: Send + 'static,
        F: Future<Output = Result<PerItem<TopicPartition, T>, Error>> + Send + 'static,
    {
        let order: Vec<TopicPartition> = queries.iter().map(|(key, _)| key.clone()).collect();
        let mut pending: HashMap<TopicPartition, Q> = queries.into_iter().collect();
        let mut results = Vec::new();
        let mut retry = self.cluster().retry(operation);
        while !pending.is_empty() {
            let (groups, mut last_error) = self.group_by_leader(&pending).await?;
            let mut tasks = JoinSet::new();
            for (leader, items) in groups {
                tasks.spawn(send(self.cluster().clone(), leader, items));
            }
            while let Some(response) = tasks.join_next().await {
                match response {
                    Ok(Ok(responses)) => {
                        for (key, result) in responses {
                            match result {
                                Err(error) if error.code.is_retriable() => {
                                    if error.code == ErrorCode::UnknownLeaderEpoch {
                                        self.cluster().metadata_may_be_behind();
                                    }
                                    last_error = Some(Error::Api(error));
                                }
                                completed => {
                                    pending.remove(&key);
                                    results.push((key, completed));
                                }
                            }
                        }
                    }
                    Ok(Err(error)) => last_error = Some(error),
                    Err(_) => return Err(Error::Closed),
                }
            }
            // Without an error, only partitions that a broker left out of its response remain.
            let Some(error) = last_error.filter(|_| !pending.is_empty()) else { break };
            self.cluster().invalidate_metadata();
            if let Err(final_error) = retry.again(error).await {
                fail_pending(&mut pending, &mut results, final_error)?;
            }
        }
        Ok(in_order_of(order.into_iter(), results))
    }

    async fn group_by_leader<Q: Clone>(
        &self,
        pending: &HashMap<TopicPartition, Q>,
    ) -> Result<(BTreeMap<i32, Vec<(TopicPartition, Q)>>, Option<Error>), Error> {
        let mut names: Vec<&str> = pending.keys().map(|key| &*key.topic).collect();
        names.sort_unstable();
        names.dedup();
        let image = self.cluster().metadata_of(&names).await?;
        let mut groups: BTreeMap<i32, Vec<(TopicPartition, Q)>> = BTreeMap::new();
        let mut last_error = None;
        for (key, query) in pending {
            match image.leader(key) {
                Ok(leader) => {
                    groups.entry(leader.id).or_default().push((key.clone(), query.clone()));
                }
                Err(error) => last_error = Some(no_leader(key, error)),
            }
        }
        Ok((groups, last_error))
    }
}

/// Handles the final error. An API error becomes the result of every unfinished partition, and any
/// other error fails the whole operation.
fn fail_pending<Q, T>(
    pending: &mut HashMap<TopicPartition, Q>,
    results: &mut PerItem<TopicPartition, T>,
    error: Error,
) -> Result<(), Error> {
    let rejection = match &error {
        Error::Api(rejection) => rejection.clone(),
        Error::Timeout { last: Some(last), .. } => match &**last {
            Error::Api(rejection) => rejection.clone(),
            _ => return Err(error),
        },
        _ => return Err(error),
    };
    results.extend(pending.drain().map(|(key, _)| (key, Err(rejection.clone()))));
    Ok(())
}

/// Returns whether the coordinator has moved, is unavailable or is still loading.
pub(super) fn is_coordinator_error(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::NotCoordinator
            | ErrorCode::CoordinatorNotAvailable
            | ErrorCode::CoordinatorLoadInProgress
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn results_have_the_order_of_the_request() {
        let results: PerItem<&str, i32> = vec![("c", Ok(3)), ("a", Ok(1))];
        let sorted = in_order_of(["a", "b", "a", "c"].into_iter(), results);
        let keys: Vec<(&str, bool)> = sorted.iter().map(|(key, r)| (*key, r.is_ok())).collect();
        assert_eq!(keys, vec![("a", true), ("b", false), ("c", true)]);
    }
}
