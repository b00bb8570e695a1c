//! Connections to other brokers over the inter-broker listener.

use std::collections::HashMap;
use std::fmt;
use std::ops::RangeInclusive;
use std::sync::Arc;
use std::time::Duration;

use ottla_connection::{ConnectionOptions, Error, ExpectedPeer, Network, PeerConnection, Security};
use ottla_ids::NodeId;
use ottla_wire::api::Request;
use parking_lot::Mutex;

use crate::cluster::Cluster;

/// Timeout for connecting to a broker and for its first response.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Timeout for a response on a shared connection. The broker may have to wait for its followers.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(30);
/// How often a request that is unanswered checks whether its broker has been fenced.
const FENCING_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The inter-broker listener.
#[derive(Clone, Debug, Default)]
pub struct BrokerListener {
    /// `inter.broker.listener.name`
    pub name: String,
    /// The listener's TLS settings and credentials.
    pub security: Security,
    /// The cluster that the other brokers must belong to.
    pub cluster_id: String,
}

/// Opens connections to the other brokers.
pub struct BrokerConnections {
    cluster: Arc<Cluster>,
    listener: BrokerListener,
    network: Arc<dyn Network>,
    /// Shared connections by broker and purpose.
    shared: Mutex<HashMap<(NodeId, &'static str), PeerConnection>>,
}

/// Why a broker is unreachable.
#[derive(Clone, Debug, thiserror::Error)]
#[non_exhaustive]
pub enum BrokerConnectionError {
    #[error("the metadata has no address for broker {broker} on listener {listener}")]
    NoAddress { broker: NodeId, listener: String },
    #[error("broker {broker} does not respond, and has been fenced")]
    Fenced { broker: NodeId },
    #[error(transparent)]
    Connection(#[from] Error),
}

impl fmt::Debug for BrokerConnections {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("BrokerConnections").finish_non_exhaustive()
    }
}

impl BrokerConnections {
    pub(crate) fn new(
        cluster: Arc<Cluster>,
        listener: BrokerListener,
        network: Arc<dyn Network>,
    ) -> Self {
        Self { cluster, listener, network, shared: Mutex::default() }
    }

    /// Opens a dedicated connection.
    ///
    /// # Errors
    /// Fails if the broker has no address or is unreachable, or if another node is at its address.
    pub async fn open(
        &self,
        broker: NodeId,
        client_id: &str,
    ) -> Result<PeerConnection, BrokerConnectionError> {
        self.open_to(broker, &self.address_of(broker)?, client_id).await
    }

    /// Sends a request on the shared connection for `purpose`, with the newest of `versions` that
    /// the broker supports. A broker responds to the requests on a connection in order, so requests
    /// that may wait for replication need a separate connection.
    ///
    /// # Errors
    /// Fails if the broker has no address, is unreachable or does not respond in time. A broker that
    /// hangs is awaited only until it is fenced, because its partitions have other leaders by then.
    pub async fn call<R: Request>(
        &self,
        broker: NodeId,
        purpose: &'static str,
        request: &R,
        versions: &RangeInclusive<i16>,
    ) -> Result<R::Response, BrokerConnectionError> {
        let call = async {
            let connection = self.shared(broker, purpose).await?;
            let version = connection.newest_version::<R>(versions)?;
            Ok(connection.call(request, version, RESPONSE_TIMEOUT).await?)
        };
        tokio::select! {
            biased;
            result = call => result,
            error = self.close_when_fenced(broker, purpose) => Err(error),
        }
    }

    /// Waits until the broker is fenced or unregistered, and then closes the shared connection.
    async fn close_when_fenced(
        &self,
        broker: NodeId,
        purpose: &'static str,
    ) -> BrokerConnectionError {
        loop {
            tokio::time::sleep(FENCING_CHECK_INTERVAL).await;
            if self.cluster.image().broker(broker).is_none_or(|known| known.fenced) {
                break;
            }
        }
        let error = BrokerConnectionError::Fenced { broker };
        if let Some(connection) = self.shared.lock().remove(&(broker, purpose)) {
            connection.close(error.clone());
        }
        error
    }

    /// Returns the shared connection for `purpose`, and opens it if necessary.
    pub(super) async fn shared(
        &self,
        broker: NodeId,
        purpose: &'static str,
    ) -> Result<PeerConnection, BrokerConnectionError> {
        let address = self.address_of(broker)?;
        if let Some(connection) = self.shared.lock().get(&(broker, purpose))
            && connection.is_reusable_for(&address)
        {
            return Ok(connection.clone());
        }
        let connection =
            self.open_to(broker, &address, &self.cluster.broker_id.to_string()).await?;
        self.shared.lock().insert((broker, purpose), connection.clone());
        Ok(connection)
    }

    async fn open_to(
        &self,
        broker: NodeId,
        address: &str,
        client_id: &str,
    ) -> Result<PeerConnection, BrokerConnectionError> {
        let options = ConnectionOptions {
            client_id: client_id.to_owned(),
            connect_timeout: CONNECT_TIMEOUT,
            request_timeout: CONNECT_TIMEOUT,
            send_buffer_bytes: None,
            receive_buffer_bytes: None,
            security: self.listener.security.clone(),
            ..ConnectionOptions::default()
        };
        let expected =
            ExpectedPeer { cluster_id: self.listener.cluster_id.clone(), node_id: broker.0 };
        Ok(PeerConnection::open(self.network.as_ref(), address, Some(expected), &options).await?)
    }

    fn address_of(&self, broker: NodeId) -> Result<String, BrokerConnectionError> {
        let image = self.cluster.image();
        let endpoint = image
            .broker(broker)
            .and_then(|known| known.endpoint(&self.listener.name))
            .ok_or_else(|| BrokerConnectionError::NoAddress {
            broker,
            listener: self.listener.name.clone(),
        })?;
        let host = &endpoint.host;
        let port = endpoint.port;
        Ok(if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") })
    }
}
