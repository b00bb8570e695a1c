//! Stops a node whose ID belongs to another process.
//!
//! The controller cannot tell a duplicate from a quick restart, because the previous process of a
//! restarted node may still have a session. The starting node therefore connects to the addresses
//! that are registered for its ID. Only a node that confirms the cluster ID and the node ID counts
//! as running. Waiting for that node to stop would hand its ID to a node without its records.
//!
//! This node never answers for itself: its broker listeners are not served until it has registered,
//! and its controller listeners report its own incarnation ID.
//!
//! A broker can also lose its ID while it runs, if it is replaced while it is unreachable. What the
//! metadata says about the ID then applies to the replacement, so this broker must not act on it.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::future::join;
use ottla_connection::{
    ConnectionOptions, ControllerIdentity, ExpectedPeer, Network, PeerConnection, Security,
};
use ottla_http_client::authority;
use ottla_ids::{BrokerEpoch, NodeId};
use ottla_node_network::authentication::SecurityProtocol;
use ottla_node_network::connections::Endpoint;
use ottla_replicas::BrokerListener;
use ottla_wire::Uuid;
use ottla_wire::additions::Addition as _;
use tokio::sync::OnceCell;
use tokio::time::{sleep, timeout};

use crate::controller::bootstrap::listener_name;
use crate::fatal_error::{FatalError, NodeStopper};
use crate::metadata_log::Publish;
use crate::metadata_source::SourceParts;
use crate::quorum::QuorumHandle;
use crate::storage::random_id;

/// Hint for a node whose ID is in use.
pub(crate) const USE_ANOTHER_ID: &str = "start this node with an unused node.id and empty \
     directories; if it is the other node that has the wrong ID, stop that node first";

/// Timeout for connecting to a registered address, whose machine may be gone.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// How often a broker looks for the holder of its ID while it is not registered.
const PROBE_INTERVAL: Duration = Duration::from_millis(500);

/// Looks for a running node with this node's ID.
pub(crate) struct IdGuard {
    node_id: NodeId,
    /// The identity that this process's controller listeners report.
    pub(crate) identity: ControllerIdentity,
    /// A standalone node may be a copy of a node that is still running, and disturbs nobody.
    is_standalone: bool,
    quorum: Arc<QuorumHandle>,
    network: Arc<dyn Network>,
    controller_listener: String,
    controller_security: Security,
    inter_broker: BrokerListener,
    /// The addresses that this node advertises.
    own_addresses: Vec<String>,
    stopper: NodeStopper,
    admitted: OnceCell<()>,
    is_replaced: AtomicBool,
}

impl IdGuard {
    /// Creates the guard of a node whose broker advertises `advertised`.
    pub(crate) fn new(
        source: &SourceParts<'_>,
        quorum: &Arc<QuorumHandle>,
        inter_broker: BrokerListener,
        advertised: &[Endpoint],
        stopper: NodeStopper,
    ) -> Arc<Self> {
        let SourceParts { node, endpoints, controller_security, .. } = *source;
        let own = endpoints.iter().chain(advertised);
        let incarnation_id = Uuid::from_bytes(random_id(node.environment.random.as_ref()));
        Arc::new(Self {
            node_id: node.node_id,
            identity: ControllerIdentity { incarnation_id },
            is_standalone: node.membership.is_standalone,
            quorum: Arc::clone(quorum),
            network: Arc::clone(&node.environment.network) as _,
            controller_listener: listener_name(node.config),
            controller_security: controller_security.clone(),
            inter_broker,
            own_addresses: own.map(|endpoint| authority(&endpoint.host, endpoint.port)).collect(),
            stopper,
            admitted: OnceCell::new(),
            is_replaced: AtomicBool::new(false),
        })
    }

    /// Returns when the node may register, in either role. If the ID is in use, stops the node and
    /// never returns. The metadata must have caught up.
    pub(crate) async fn admit(&self) {
        // An ordinary restart is not delayed.
        let is_elsewhere = |address: &String| !self.own_addresses.contains(address);
        let check = async {
            let controller = self.controller_address().filter(is_elsewhere);
            let broker = self.broker_address().filter(is_elsewhere);
            join(
                self.stop_if_running(controller, &self.controller_security),
                self.stop_if_running(broker, &self.inter_broker.security),
            )
            .await;
        };
        self.admitted.get_or_init(|| check).await;
    }

    /// Awaits the broker's `registration`, but stops the node if another broker is running under its
    /// ID in the meantime. That broker may have just started, or may advertise the same address.
    pub(crate) async fn while_registering<T>(&self, registration: impl Future<Output = T>) -> T {
        let watching = async {
            loop {
                sleep(PROBE_INTERVAL).await;
                if let Some(address) = self.broker_address()
                    && self.is_running(&address, &self.inter_broker.security).await
                {
                    return address;
                }
            }
        };
        tokio::select! {
            biased;
            registered = registration => registered,
            address = watching => self.stop(address).await,
        }
    }

    /// Wraps the subscriber of the broker that has registered with `epoch` and `incarnation_id`.
    /// Once another process has registered after it, publishes nothing more and stops the node.
    pub(crate) fn wrap_publish(
        self: &Arc<Self>,
        epoch: BrokerEpoch,
        incarnation_id: Uuid,
        mut publish: Publish,
    ) -> Publish {
        let guard = Arc::clone(self);
        Box::new(move |image, delta| {
            if guard.is_replaced.load(Ordering::Acquire) {
                return;
            }
            let node_id = guard.node_id;
            match image.broker(node_id) {
                Some(other) if other.epoch > epoch && other.incarnation_id != incarnation_id => {
                    guard.is_replaced.store(true, Ordering::Release);
                    let endpoint = other.endpoint(&guard.inter_broker.name);
                    let address = endpoint.map_or_else(
                        || "an unknown address".to_owned(),
                        |found| authority(&found.host, found.port),
                    );
                    guard.stopper.stop(FatalError::Replaced { node_id, address });
                }
                _ => publish(image, delta),
            }
        })
    }

    /// Never returns if the broker has been replaced, because its startup is about to be aborted.
    pub(crate) async fn halt_if_replaced(&self) {
        if self.is_replaced.load(Ordering::Acquire) {
            std::future::pending::<()>().await;
        }
    }

    fn controller_address(&self) -> Option<String> {
        let image = self.quorum.image();
        let mut endpoints = image.controllers.get(&self.node_id)?.end_points.iter();
        let found =
            endpoints.find(|known| known.name.eq_ignore_ascii_case(&self.controller_listener))?;
        Some(authority(&found.host, found.port))
    }

    fn broker_address(&self) -> Option<String> {
        let image = self.quorum.image();
        let broker = image.broker(self.node_id)?;
        let found = if self.inter_broker.name.is_empty() {
            // A controller-only node has no credentials for the brokers' listeners.
            let plaintext = SecurityProtocol::Plaintext.code();
            broker.endpoints.iter().find(|known| known.security_protocol == plaintext)?
        } else {
            broker.endpoint(&self.inter_broker.name)?
        };
        Some(authority(&found.host, found.port))
    }

    async fn stop_if_running(&self, address: Option<String>, security: &Security) {
        if let Some(address) = address
            && self.is_running(&address, security).await
        {
            self.stop::<()>(address).await;
        }
    }

    /// Returns true if another process at `address` confirms that it is this node.
    async fn is_running(&self, address: &str, security: &Security) -> bool {
        if self.is_standalone {
            return false;
        }
        let cluster_id = self.inter_broker.cluster_id.clone();
        let expected = Some(ExpectedPeer { cluster_id, node_id: self.node_id.0 });
        let options = ConnectionOptions {
            client_id: self.node_id.to_string(),
            security: security.clone(),
            ..ConnectionOptions::default()
        };
        let opening = PeerConnection::open(&*self.network, address, expected, &options);
        let Ok(Ok(connection)) = timeout(PROBE_TIMEOUT, opening).await else { return false };
        let identity = ControllerIdentity::find(&connection.api_versions().unknown_tagged_fields);
        let is_own = matches!(identity, Ok(Some(found)) if found == self.identity);
        connection.is_confirmed() && !is_own
    }

    async fn stop<T>(&self, address: String) -> T {
        self.stopper.stop(FatalError::DuplicateId { node_id: self.node_id, address });
        std::future::pending().await
    }
}
