//! Stops waiting for a broker that the cluster has removed.
//!
//! A broker that hangs or loses power does not close its connections. The controller fences it and
//! moves its partitions within seconds, but each request to it would wait for `request.timeout.ms`.
//! While a request is slow, the client therefore asks another broker whether that broker is still
//! part of the cluster. If it is not, and does not respond on another connection either, the
//! request fails with a retriable error.

use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::BoxFuture;
use ottla_wire::messages::MetadataResponse;
use tokio::time::{Instant, sleep, timeout};

use super::pool::{Peer, Purpose};
use super::{Cluster, Inner, Topics, target};
use crate::error::Error;

/// How long a request waits before each check.
const CHECK_INTERVAL: Duration = Duration::from_secs(2);
/// Timeout for a check, because the other broker may hang too.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a broker has to show that it responds, after another broker has not listed it.
const PING_TIMEOUT: Duration = Duration::from_secs(2);
/// How long requests share the result of a check. It is shorter than [`CHECK_INTERVAL`], so that
/// the result is newer than the request.
const RESULT_MAX_AGE: Duration = Duration::from_secs(1);

/// The result of a check.
pub(super) struct LiveBrokers {
    /// The response has no topics.
    response: MetadataResponse,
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
            if self.is_removed(address).await {
                let detail = format!(
                    "broker {} does not respond, and is no longer part of the cluster",
                    self.node_id
                );
                return Error::Disconnected { address: address.to_owned(), detail };
            }
        }
    }

    fn is_removed<'a>(&'a self, address: &'a str) -> BoxFuture<'a, bool> {
        Box::pin(async move {
            let Some(inner) = self.cluster.upgrade() else { return false };
            Cluster { inner }.is_removed(self.node_id, address).await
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

    async fn is_removed(&self, node_id: i32, address: &str) -> bool {
        let Some(response) = self.live_brokers(address).await else { return false };
        let is_listed = response.brokers.iter().any(|broker| broker.node_id == node_id);
        // The other broker may be the one that is isolated, and have stale metadata.
        if is_listed || self.responds(address).await {
            return false;
        }
        // The next refresh must not wait for the removed broker too.
        self.apply_metadata(response, Topics::None);
        self.invalidate_metadata();
        true
    }

    /// Returns a recent list of brokers, if a broker other than the one at `address` provides it.
    async fn live_brokers(&self, address: &str) -> Option<MetadataResponse> {
        let mut live = self.inner.live_brokers.lock().await;
        if live.as_ref().is_none_or(|live| live.requested_at.elapsed() >= RESULT_MAX_AGE) {
            let requested_at = Instant::now();
            let response = timeout(CHECK_TIMEOUT, self.ask_other_broker(address)).await;
            *live = response.ok().flatten().map(|response| LiveBrokers { response, requested_at });
        }
        live.as_ref().map(|live| live.response.clone())
    }

    async fn responds(&self, address: &str) -> bool {
        let peer = Peer::bootstrap(address.to_owned());
        let connecting = timeout(PING_TIMEOUT, self.inner.pool.get(&peer, Purpose::Spare));
        let Ok(Ok(connection)) = connecting.await else { return false };
        self.fetch_brokers(&connection, PING_TIMEOUT).await.is_ok()
    }

    /// Fetches the list of brokers from a broker that is not at `address`. This is not a refresh,
    /// because the slow request may itself be the refresh that others wait for.
    async fn ask_other_broker(&self, address: &str) -> Option<MetadataResponse> {
        let pool = &self.inner.pool;
        let others = self.other_peers(address).await?;
        let connection = match pool.least_loaded(&others) {
            Some(connection) if connection.in_flight() == 0 => connection,
            _ => pool.first_reachable(others, Purpose::Spare).await?.ok()?,
        };
        // The caller limits the wait. A request timeout would close a connection that others use.
        let response = self.fetch_brokers(&connection, Duration::MAX).await.ok()?;
        (response.cluster_id == self.metadata().cluster_id).then_some(response)
    }

    async fn other_peers(&self, address: &str) -> Option<Vec<Peer>> {
        let image = self.metadata();
        let config = &self.inner.config;
        // Other brokers may have returned since the last refresh. A single bootstrap server is most
        // likely the only broker under another name.
        let mut peers: Vec<Peer> = if image.nodes.len() == 1 && config.bootstrap().len() > 1 {
            let addresses = target::bootstrap_addresses(config, &self.inner.pool).await.ok()?;
            addresses.into_iter().map(Peer::bootstrap).collect()
        } else {
            image.nodes.values().map(|node| self.peer(node)).collect()
        };
        peers.retain(|peer| peer.address != address);
        Some(peers)
    }
}
