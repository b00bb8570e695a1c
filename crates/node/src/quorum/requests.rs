//! Sends Raft requests to other controllers.

use std::collections::HashMap;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use ottla_connection::{
    Connection, ConnectionOptions, Error, ExpectedPeer, Network, PeerConnection, Security,
};
use ottla_ids::NodeId;
use ottla_raft::{Address, Destination, SendError};
use ottla_wire::api::Request;
use ottla_wire::messages::{RequestBody, ResponseBody};
use parking_lot::Mutex;
use tokio::runtime::Handle;

/// Backoff after an authentication failure in either direction, since an immediate retry is
/// unlikely to succeed.
const AUTH_FAILURE_BACKOFF: Duration = Duration::from_secs(1);

/// Connections to controllers.
#[derive(Clone)]
pub(super) struct QuorumRequests {
    pub runtime: Handle,
    pub network: Arc<dyn Network>,
    /// TLS and SASL configuration for the controller listener.
    pub security: Security,
    pub client_id: String,
    pub cluster_id: String,
    /// `controller.quorum.request.timeout.ms`.
    pub timeout: Duration,
    /// Keyed by the destination's ID, which is negative for a bootstrap server.
    pub open: Arc<Mutex<HashMap<NodeId, PeerConnection>>>,
    /// The last connection error for each failing address, and its number of consecutive
    /// occurrences.
    pub failures: Arc<Mutex<HashMap<String, (String, u32)>>>,
}

/// Formats an address as `host:port`.
pub(crate) fn host_and_port(address: &Address) -> String {
    let Address { host, port } = address;
    if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") }
}

impl QuorumRequests {
    /// Sends a request. `on_response` receives the response or the failure.
    pub fn send(
        &self,
        to: &Destination,
        request: RequestBody,
        on_response: impl FnOnce(Result<ResponseBody, SendError>) + Send + 'static,
    ) {
        let requests = self.clone();
        let id = to.id;
        let address = host_and_port(&to.address);
        self.runtime.spawn(async move {
            let outcome = requests.exchange(id, &address, request).await;
            if let Err(error) = &outcome {
                tracing::debug!(address, %error, "request to a controller failed");
                requests.open.lock().remove(&id);
                if error.authentication().is_some() {
                    tokio::time::sleep(AUTH_FAILURE_BACKOFF).await;
                }
            }
            on_response(outcome.map_err(|error| failure(&error)));
        });
    }

    async fn exchange(
        &self,
        id: NodeId,
        address: &str,
        request: RequestBody,
    ) -> Result<ResponseBody, Error> {
        let connection = match self.connection(id, address).await {
            // A fetch names its cluster and epoch, so any controller can answer it, if only to name
            // the leader or to say that it belongs to another cluster. The connection is not kept.
            Err(error) if error.is_wrong_peer() && matches!(request, RequestBody::Fetch(_)) => {
                self.connect(address, None).await?
            }
            opened => opened?,
        };
        Ok(match request {
            RequestBody::Fetch(request) => self.call(&connection, request.as_ref()).await?.into(),
            RequestBody::FetchSnapshot(request) => {
                self.call(&connection, request.as_ref()).await?.into()
            }
            RequestBody::Vote(request) => self.call(&connection, request.as_ref()).await?.into(),
            RequestBody::BeginQuorumEpoch(request) => {
                self.call(&connection, request.as_ref()).await?.into()
            }
            RequestBody::EndQuorumEpoch(request) => {
                self.call(&connection, request.as_ref()).await?.into()
            }
            RequestBody::AddRaftVoter(request) => {
                self.call(&connection, request.as_ref()).await?.into()
            }
            RequestBody::RemoveRaftVoter(request) => {
                self.call(&connection, request.as_ref()).await?.into()
            }
            RequestBody::UpdateRaftVoter(request) => {
                self.call(&connection, request.as_ref()).await?.into()
            }
            // This request was already sent when the connection was opened.
            RequestBody::ApiVersions(_) => connection.api_versions().clone().into(),
            other => unreachable!("{} is not a Raft request", other.api_key()),
        })
    }

    /// Returns the connection to the controller `id`, and opens it if necessary.
    async fn connection(&self, id: NodeId, address: &str) -> Result<PeerConnection, Error> {
        let known = self.open.lock().get(&id).cloned();
        if let Some(known) = known.filter(|known| known.is_reusable_for(address)) {
            return Ok(known);
        }
        let expected = id
            .is_valid()
            .then(|| ExpectedPeer { cluster_id: self.cluster_id.clone(), node_id: id.0 });
        let opened = self.connect(address, expected).await;
        let opened = opened.inspect_err(|error| self.warn_handshake_failure(address, error))?;
        self.failures.lock().remove(address);
        self.open.lock().insert(id, opened.clone());
        Ok(opened)
    }

    async fn connect(
        &self,
        address: &str,
        expected: Option<ExpectedPeer>,
    ) -> Result<PeerConnection, Error> {
        let options = ConnectionOptions {
            client_id: self.client_id.clone(),
            connect_timeout: self.timeout,
            request_timeout: self.timeout,
            security: self.security.clone(),
            ..ConnectionOptions::default()
        };
        PeerConnection::open(self.network.as_ref(), address, expected, &options).await
    }

    /// Warns once if a controller is running but the handshake fails. A controller that is down is
    /// not reported, because nodes start at different times. A disconnect is reported only the
    /// second time, because the process may just have exited.
    fn warn_handshake_failure(&self, address: &str, error: &Error) {
        let due = match error {
            Error::Connect { .. } | Error::ConnectTimeout { .. } | Error::RequestTimeout { .. } => {
                return;
            }
            Error::Disconnected { .. } => 2,
            _ => 1,
        };
        let reason = error.to_string();
        let mut failures = self.failures.lock();
        let (last, count) = failures.entry(address.to_owned()).or_default();
        if *last != reason {
            *last = reason.clone();
            *count = 0;
        }
        *count = count.saturating_add(1);
        if *count == due {
            let hint = if error.is_wrong_peer() {
                "if this persists, check the controller's address and the name service"
            } else {
                "compare the security protocol, the mechanism and the credentials of the \
                 controllers' listener"
            };
            tracing::warn!(
                address,
                reason,
                "cannot communicate with a controller, will retry; hint: {hint}"
            );
        }
    }

    async fn call<R: Request>(
        &self,
        connection: &Connection,
        request: &R,
    ) -> Result<R::Response, Error> {
        let version = connection.newest_version::<R>(&(0..=i16::MAX))?;
        connection.call(request, version, self.timeout).await
    }
}

fn failure(error: &Error) -> SendError {
    match error {
        Error::Connect { source, .. } if source.kind() == ErrorKind::ConnectionRefused => {
            SendError::ConnectionRefused
        }
        Error::UnsupportedVersion { .. } | Error::Inexpressible { .. } => {
            SendError::UnsupportedVersion
        }
        _ => SendError::Disconnected,
    }
}
