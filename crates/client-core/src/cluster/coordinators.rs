//! Looks up group and transaction coordinators with FindCoordinator. A coordinator is cached until
//! a request to it fails, or until it disappears from the metadata.

use std::collections::HashMap;

use ottla_wire::messages::{FindCoordinatorRequest, FindCoordinatorResponse};
use parking_lot::Mutex;

use super::{BoxedFuture, Cluster, Node, Target, Topics};
use crate::error::{ApiError, Error};

/// Maximum number of cached coordinators. The cache is cleared when it is full.
const CACHED_COORDINATORS_MAX: usize = 10_000;

/// The first version that allows multiple keys per request (KIP-699).
const BATCHED_MIN_VERSION: i16 = 4;

/// FindCoordinator key types.
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;

#[derive(Default)]
pub(super) struct Coordinators {
    cache: Mutex<HashMap<Target, Node>>,
}

impl Coordinators {
    pub(super) fn remove(&self, target: &Target) {
        self.cache.lock().remove(target);
    }

    pub(super) fn remove_node(&self, node_id: i32) {
        self.cache.lock().retain(|_, node| node.id != node_id);
    }

    fn get(&self, target: &Target) -> Option<Node> {
        self.cache.lock().get(target).cloned()
    }

    fn insert(&self, target: &Target, node: Node) {
        let mut cache = self.cache.lock();
        if cache.len() >= CACHED_COORDINATORS_MAX {
            cache.clear();
        }
        cache.insert(target.clone(), node);
    }
}

impl Cluster {
    /// Returns the coordinator for a group or transactional ID. If it is not cached, looks it up
    /// without retrying.
    pub async fn coordinator(&self, target: &Target) -> Result<Node, Error> {
        self.coordinator_boxed(target).await
    }

    fn coordinator_boxed<'a>(&'a self, target: &'a Target) -> BoxedFuture<'a, Node> {
        Box::pin(self.look_up_coordinator(target))
    }

    async fn look_up_coordinator(&self, target: &Target) -> Result<Node, Error> {
        let (key_type, key) = match target {
            Target::Group(group) => (GROUP, group.as_str()),
            Target::Transaction(id) => (TRANSACTION, id.as_str()),
            other => {
                return Err(Error::Misuse { detail: format!("{other:?} has no coordinator") });
            }
        };
        if let Some(node) = self.inner.coordinators.get(target) {
            return Ok(node);
        }
        let (response, version) =
            self.send_to_any(&|version| build_request(version, key_type, key)).await?;
        let node = parse_response(response, version, key)?;
        if !self.metadata().nodes.contains_key(&node.id) {
            // The client detects that a broker hangs only if it is in the metadata.
            self.refresh_once(Topics::None).await?;
        }
        self.inner.coordinators.insert(target, node.clone());
        Ok(node)
    }

    /// Like [`coordinator`](Self::coordinator), but retries until `default.api.timeout.ms` expires.
    pub async fn find_coordinator(&self, target: &Target) -> Result<Node, Error> {
        let mut retry = self.retry("FindCoordinator");
        loop {
            match self.coordinator(target).await {
                Ok(node) => return Ok(node),
                Err(error) => retry.again(error).await?,
            }
        }
    }
}

fn build_request(version: i16, key_type: i8, key: &str) -> FindCoordinatorRequest {
    let batched = version >= BATCHED_MIN_VERSION;
    FindCoordinatorRequest {
        key: if batched { String::new() } else { key.to_owned() },
        key_type,
        coordinator_keys: if batched { vec![key.to_owned()] } else { Vec::new() },
        ..FindCoordinatorRequest::default()
    }
}

fn parse_response(
    response: FindCoordinatorResponse,
    version: i16,
    key: &str,
) -> Result<Node, Error> {
    if version < BATCHED_MIN_VERSION {
        ApiError::check(response.error_code, response.error_message)?;
        let id = response.node_id;
        let port = response.port;
        return Ok(Node { id, host: response.host, port, rack: None });
    }
    let coordinator = response
        .coordinators
        .into_iter()
        .find(|coordinator| coordinator.key == key)
        .ok_or(ottla_wire::ErrorCode::CoordinatorNotAvailable)?;
    ApiError::check(coordinator.error_code, coordinator.error_message)?;
    Ok(Node { id: coordinator.node_id, host: coordinator.host, port: coordinator.port, rack: None })
}
