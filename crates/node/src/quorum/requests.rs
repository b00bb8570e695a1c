//! Sends Raft requests to other controllers.

use std::collections::HashMap;
use std::io::ErrorKind;
use std::sync::Arc;
use std::time::Duration;

use ottla_connection::{Connection, ConnectionOptions, Error, Network, Security};
use ottla_raft::{Address, SendError};
use ottla_wire::api::Request;
use ottla_wire::messages::{RequestBody, ResponseBody};
use parking_lot::Mutex;
use tokio::runtime::Handle;

/// Backoff after an authentication failure in either direction, since an immediate retry is
/// unlikely to succeed.
const AUTH_FAILURE_BACKOFF: Duration = Duration::from_secs(1);

/// Connections to controllers, by address.
#[derive(Clone)]
pub(super) struct QuorumRequests {
    pub runtime: Handle,
    pub network: Arc<dyn Network>,
    /// TLS and SASL configuration for the controller listener.
    pub security: Security,
    pub client_id: String,
    /// `controller.quorum.request.timeout.ms`.
    pub timeout: Duration,
    pub open: Arc<Mutex<HashMap<String, Connection>>>,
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
        to: &Address,
        request: RequestBody,
        on_response: impl FnOnce(Result<ResponseBody, SendError>) + Send + 'static,
    ) {
        let requests = self.clone();
        let address = host_and_port(to);
        self.runtime.spawn(async move {
            let outcome = requests.exchange(&address, request).await;
            if let Err(error) = &outcome {
                tracing::debug!(address, %error, "request to a controller failed");
                requests.open.lock().remove(&address);
                if error.authentication().is_some() {
                    tokio::time::sleep(AUTH_FAILURE_BACKOFF).await;
                }
            }
            on_response(outcome.map_err(|error| failure(&error)));
        });
    }

    async fn exchange(&self, address: &str, request: RequestBody) -> Result<ResponseBody, Error> {
        let known = self.open.lock().get(address).filter(|known| !known.is_closed()).cloned();
        let connection = match known {
            Some(connection) => connection,
            None => {
                let options = ConnectionOptions {
                    client_id: self.client_id.clone(),
                    connect_timeout: self.timeout,
                    request_timeout: self.timeout,
                    security: self.security.clone(),
                    ..ConnectionOptions::default()
                };
                let opened = Connection::open(self.network.as_ref(), address, &options).await;
                let opened =
                    opened.inspect_err(|error| self.warn_handshake_failure(address, error))?;
                self.failures.lock().remove(address);
                self.open.lock().insert(address.to_owned(), opened.clone());
                opened
            }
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
            tracing::warn!(
                address,
                reason,
                "cannot communicate with a controller, will retry; hint: compare the security \
                 protocol, the mechanism and the credentials of the controllers' listener"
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
