//! Stops waiting for a broker that the cluster has removed.
//!
//! A broker that hangs or loses power does not close its connections. The controller fences it and
//! moves its partitions within seconds, but each request to it would wait for `request.timeout.ms`.
//! While a request is slow, the client therefore asks another broker whether that broker is still
//! part of the cluster. If it is not, the request fails with a retriable error.

use std::collections::BTreeSet;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::BoxFuture;
use tokio::time::{Instant, sleep, timeout};

use super::pool::Peer;
use super::{Cluster, Inner};
use crate::error::Error;

/// How long a request waits before each check.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Timeout for a check, because the other broker may hang too.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);
/// How long requests share the result of a check. It is shorter than [`CHECK_INTERVAL`], so that
/// the result is newer than the request.
const RESULT_MAX_AGE: Duration = Duration::from_secs(1);

/// The result of a check.
pub(super) struct LiveBrokers {
    ids: BTreeSet<i32>,
    requested_at: Instant,
}

/// Detects that a broker has been removed from the cluster.
#[derive(Clone, Debug)]
pub(crate) struct BrokerWatch {
    cluster: Weak<Inner>,
    node_id: i32,
}

impl BrokerWatch {
    /// Completes once another broker has reported that this broker is no longer in the cluster.
    /// Returns the error for the requests to `address`.
    pub(crate) async fn removal(&self, address: &str) -> Error {
        loop {
            sleep(CHECK_INTERVAL).await;
            if self.is_removed().await {
                let detail = format!(
                    "broker {} does not respond, and is no longer part of the cluster",
                    self.node_id
                );
                return Error::Disconnected { address: address.to_owned(), detail };
            }
        }
    }

    fn is_removed(&self) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            let Some(inner) = self.cluster.upgrade() else { return false };
            Cluster { inner }.is_removed(self.node_id).await
        })
    }
}

impl Cluster {
    /// Returns a watch for a broker in the cached metadata. A server that names a coordinator
    /// without listing it as a broker has not removed it, so other nodes are not watched. Neither
    /// are controllers, which stay registered while they are down.
    pub(super) fn watch(&self, node_id: i32) -> Option<BrokerWatch> {
        let is_listed = self.inner.image.read().nodes.contains_key(&node_id);
        (is_listed && !self.inner.config.asks_controllers())
            .then(|| BrokerWatch { cluster: Arc::downgrade(&self.inner), node_id })
    }

    async fn is_removed(&self, node_id: i32) -> bool {
        let mut live = self.inner.live_brokers.lock().await;
        if live.as_ref().is_none_or(|live| live.requested_at.elapsed() >= RESULT_MAX_AGE) {
            let requested_at = Instant::now();
            let ids = timeout(CHECK_TIMEOUT, self.fetch_broker_ids_except_from(node_id)).await;
            *live = ids.ok().flatten().map(|ids| LiveBrokers { ids, requested_at });
        }
        let is_removed = live.as_ref().is_some_and(|live| !live.ids.contains(&node_id));
        if is_removed {
            self.invalidate_metadata();
        }
        is_removed
    }

    /// Asks a broker other than `node_id` for the IDs of the live brokers. This bypasses the
    /// metadata cache, because the slow request may itself be a refresh.
    async fn fetch_broker_ids_except_from(&self, node_id: i32) -> Option<BTreeSet<i32>> {
        let image = self.metadata();
        let others = image.nodes.values().filter(|node| node.id != node_id);
        let others: Vec<Peer> = others.map(|node| self.peer(node)).collect();
        let pool = &self.inner.pool;
        let connection = match pool.least_loaded(&others) {
            Some(connection) if connection.in_flight() == 0 => connection,
            _ => pool.first_reachable(others).await?.ok()?,
        };
        self.fetch_broker_ids(&connection).await.ok()
    }
}
