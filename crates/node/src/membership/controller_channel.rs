//! The channel to the active controller, in this process or on another node.
//!
//! This broker's own requests are sent as they are, and client requests are wrapped in envelopes.
//! As in Apache Kafka, a request is retried against the next active controller if it reaches an
//! inactive controller or its connection breaks.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use ottla_broker::audit::Audit;
use ottla_broker::{ControllerChannel, ControllerFuture, Requester};
use ottla_connection::{
    Connection, ConnectionOptions, Error, ExpectedPeer, Network, PeerConnection, Security,
};
use ottla_ids::NodeId;
use ottla_wire::api::Request;
use ottla_wire::messages::{ApiVersionsResponse, EnvelopeRequest, RequestBody, ResponseBody};
use ottla_wire::{ApiKey, ErrorCode};
use tokio::sync::Mutex;
use tokio::time::Instant;

use super::envelope::{self, Sender};
use crate::quorum::{ControllerAddress, QuorumHandle};

/// Timeout for a request from a client or a background task, including retries.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// Backoff before retrying a rejected or failed request.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);

/// How long to keep waiting for a controller after it has been replaced, since its response may be
/// in flight.
const LAST_RESPONSE_TIMEOUT: Duration = Duration::from_millis(500);

/// The channel to the active controller.
pub struct ActiveControllerChannel {
    node_id: NodeId,
    cluster_id: String,
    client_id: String,
    quorum: Arc<QuorumHandle>,
    /// The controller in this process.
    local: Arc<dyn ControllerChannel>,
    network: Arc<dyn Network>,
    /// TLS and SASL configuration for the controller listener.
    security: Security,
    /// Timeout for a registration or heartbeat, including retries.
    heartbeat_timeout: Duration,
    connections: Connections,
    /// The API versions of the most recently connected controller.
    versions: ArcSwapOption<(ControllerAddress, ApiVersionsResponse)>,
    audit: Option<Arc<Audit>>,
}

/// One connection per request type, so that other requests never block heartbeats.
#[derive(Default)]
struct Connections {
    heartbeats: Slot,
    forwarded: Slot,
    in_sync_changes: Slot,
    assignments: Slot,
}

/// An open connection and the address of its controller.
type Slot = Mutex<Option<(ControllerAddress, PeerConnection)>>;

/// A client request, prepared for both a local and a remote controller.
struct ForwardedRequest {
    sender: Sender,
    envelope: EnvelopeRequest,
}

/// Why an attempt produced no response.
enum AttemptError {
    /// Another attempt may succeed.
    Transient(String),
    /// The request can't be sent to this controller at all.
    Permanent(ErrorCode),
}

impl From<Error> for AttemptError {
    fn from(error: Error) -> Self {
        match error {
            Error::UnsupportedVersion { .. } | Error::Inexpressible { .. } => {
                tracing::warn!(%error, "the controller does not support a request of this broker");
                Self::Permanent(ErrorCode::UnsupportedVersion)
            }
            error => Self::Transient(error.to_string()),
        }
    }
}

impl ActiveControllerChannel {
    /// Creates a channel to the quorum's active controller. `local` is used while that controller is
    /// in this process. Heartbeats time out after `heartbeat_timeout`.
    #[must_use]
    pub fn new(
        node_id: NodeId,
        cluster_id: String,
        quorum: Arc<QuorumHandle>,
        local: Arc<dyn ControllerChannel>,
        network: Arc<dyn Network>,
        security: Security,
        heartbeat_timeout: Duration,
    ) -> Self {
        let client_id = node_id.to_string();
        let connections = Connections::default();
        let versions = ArcSwapOption::empty();
        Self {
            node_id,
            cluster_id,
            client_id,
            quorum,
            local,
            network,
            security,
            heartbeat_timeout,
            connections,
            versions,
            audit: None,
        }
    }

    /// Tells the controller that this broker has recorded the requests that it forwards.
    #[must_use]
    pub fn with_audit(self, audit: Option<Arc<Audit>>) -> Self {
        Self { audit, ..self }
    }

    async fn exchange(
        &self,
        request: RequestBody,
        version: i16,
        forwarded: Option<ForwardedRequest>,
    ) -> Result<ResponseBody, ErrorCode> {
        let api = request.api_key();
        let (slot, wait_max) = self.route_for(api);
        let deadline = Instant::now() + wait_max;
        let is_last =
            matches!(&request, RequestBody::BrokerHeartbeat(request) if request.want_shut_down);
        loop {
            let controller = tokio::select! {
                controller = self.wait_for_active(deadline) => controller,
                // The whole cluster is shutting down, and no controller is left to take over.
                () = self.wait_for_majority_loss(), if is_last => return Err(ErrorCode::NotController),
            };
            let Some(controller) = controller else { return Err(ErrorCode::RequestTimedOut) };
            let time_left = deadline.saturating_duration_since(Instant::now());
            let attempt = async {
                if controller.id == self.node_id {
                    let sender = forwarded
                        .as_ref()
                        .map(|forwarded| forwarded.sender.requester())
                        .unwrap_or(Requester::BROKER);
                    return self.send_local(&request, version, sender, time_left).await;
                }
                let connection = self.connection(slot, &controller).await?;
                match &forwarded {
                    Some(ForwardedRequest { envelope, .. }) => {
                        let response = call(&connection, envelope, 0, time_left).await?;
                        match ErrorCode::from_code(response.error_code) {
                            ErrorCode::None => {}
                            ErrorCode::NotController => return Err(not_active(&controller)),
                            code => return Err(AttemptError::Permanent(code)),
                        }
                        let data = response.response_data.unwrap_or_default();
                        envelope::unwrap_response(api, version, &data).map_err(|error| {
                            tracing::warn!(%api, %error, "cannot decode the controller's response");
                            AttemptError::Permanent(ErrorCode::UnknownServerError)
                        })
                    }
                    None => {
                        send_direct(&connection, &request, version, time_left, &controller).await
                    }
                }
            };
            let attempt = tokio::select! {
                outcome = attempt => outcome,
                // The previous controller may be hung and never respond.
                () = self.wait_until_replaced(&controller) => Err(not_active(&controller)),
                () = self.wait_for_majority_loss(), if is_last => return Err(ErrorCode::NotController),
            };
            match attempt {
                Ok(response) => return Ok(response),
                Err(AttemptError::Permanent(code)) => return Err(code),
                Err(AttemptError::Transient(detail)) => {
                    tracing::debug!(
                        %api,
                        controller = controller.id.0,
                        detail,
                        "retrying the request to the controller"
                    );
                    if let (Some(audit), Some(_)) = (&self.audit, &forwarded) {
                        audit.note_retry();
                    }
                    *slot.lock().await = None;
                }
            }
            if Instant::now() + RETRY_BACKOFF >= deadline {
                return Err(ErrorCode::RequestTimedOut);
            }
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    }

    /// Sends the request to the controller in this process.
    async fn send_local(
        &self,
        request: &RequestBody,
        version: i16,
        sender: Requester<'_>,
        time_left: Duration,
    ) -> Result<ResponseBody, AttemptError> {
        let pending = self.local.send(request.clone(), version, sender);
        match tokio::time::timeout(time_left, pending).await {
            Ok(Ok(response)) => Ok(response),
            Ok(Err(ErrorCode::NotController)) => {
                Err(AttemptError::Transient("the local controller is not active".to_owned()))
            }
            Ok(Err(code)) => Err(AttemptError::Permanent(code)),
            Err(_) => Err(AttemptError::Permanent(ErrorCode::RequestTimedOut)),
        }
    }

    fn route_for(&self, api: ApiKey) -> (&Slot, Duration) {
        match api {
            ApiKey::BrokerRegistration | ApiKey::BrokerHeartbeat => {
                (&self.connections.heartbeats, self.heartbeat_timeout)
            }
            ApiKey::AlterPartition => (&self.connections.in_sync_changes, REQUEST_TIMEOUT),
            ApiKey::AssignReplicasToDirs => (&self.connections.assignments, REQUEST_TIMEOUT),
            _ => (&self.connections.forwarded, REQUEST_TIMEOUT),
        }
    }

    /// Waits until an active controller is known, or until the deadline.
    async fn wait_for_active(&self, deadline: Instant) -> Option<ControllerAddress> {
        let mut state = self.quorum.state();
        let known = state.wait_for(|state| state.controller.is_some());
        let state = tokio::time::timeout_at(deadline, known).await.ok()?.ok()?;
        state.controller.clone()
    }

    /// Waits until another controller is active and the last responses from `controller` have had
    /// time to arrive.
    async fn wait_until_replaced(&self, controller: &ControllerAddress) {
        let mut state = self.quorum.state();
        let is_newer =
            |other: &ControllerAddress| other.epoch > controller.epoch && other.id != controller.id;
        let replaced = state.wait_for(|state| state.controller.as_ref().is_some_and(is_newer));
        if replaced.await.is_err() {
            std::future::pending::<()>().await;
        }
        tokio::time::sleep(LAST_RESPONSE_TIMEOUT).await;
    }

    /// Waits until the quorum has lost its majority.
    async fn wait_for_majority_loss(&self) {
        let mut state = self.quorum.state();
        if state.wait_for(|state| state.has_lost_majority).await.is_err() {
            std::future::pending::<()>().await;
        }
    }

    async fn connection(
        &self,
        slot: &Slot,
        controller: &ControllerAddress,
    ) -> Result<PeerConnection, Error> {
        let mut open = slot.lock().await;
        if let Some((known, connection)) = open.as_ref()
            && known == controller
            && connection.is_reusable_for(&controller.address)
        {
            return Ok(connection.clone());
        }
        let options = ConnectionOptions {
            client_id: self.client_id.clone(),
            security: self.security.clone(),
            ..ConnectionOptions::default()
        };
        let expected =
            ExpectedPeer { cluster_id: self.cluster_id.clone(), node_id: controller.id.0 };
        let network = self.network.as_ref();
        let connection =
            PeerConnection::open(network, &controller.address, Some(expected), &options).await?;
        let versions = connection.api_versions().clone();
        self.versions.store(Some(Arc::new((controller.clone(), versions))));
        *open = Some((controller.clone(), connection.clone()));
        Ok(connection)
    }
}

impl ControllerChannel for ActiveControllerChannel {
    fn send(
        &self,
        request: RequestBody,
        version: i16,
        requester: Requester<'_>,
    ) -> ControllerFuture<'_> {
        let forwarded = if requester.is_node {
            None
        } else {
            let sender = Sender::from(requester);
            match envelope::wrap_request(&request, version, &sender) {
                Ok(mut envelope) => {
                    if let Some(field) = self.audit.as_deref().and_then(Audit::credential_field) {
                        envelope.unknown_tagged_fields.insert(0, field);
                    }
                    Some(ForwardedRequest { sender, envelope })
                }
                Err(error) => {
                    tracing::warn!(%error, "a request can't be forwarded");
                    return Box::pin(std::future::ready(Err(ErrorCode::InvalidRequest)));
                }
            }
        };
        Box::pin(self.exchange(request, version, forwarded))
    }

    fn remote_versions(&self) -> Option<ApiVersionsResponse> {
        let active = self.quorum.state().borrow().controller.clone();
        let known = self.versions.load_full()?;
        (active.as_ref() == Some(&known.0)).then(|| known.1.clone())
    }
}

fn not_active(controller: &ControllerAddress) -> AttemptError {
    AttemptError::Transient(format!("controller {} is not active", controller.id))
}

/// Sends one of this node's own requests, without an envelope.
async fn send_direct(
    connection: &PeerConnection,
    request: &RequestBody,
    version: i16,
    time_left: Duration,
    controller: &ControllerAddress,
) -> Result<ResponseBody, AttemptError> {
    let (code, response): (i16, ResponseBody) = match request {
        RequestBody::BrokerRegistration(request) => {
            let response = call(connection, request.as_ref(), version, time_left).await?;
            (response.error_code, response.into())
        }
        RequestBody::BrokerHeartbeat(request) => {
            let response = call(connection, request.as_ref(), version, time_left).await?;
            // Only the active controller accepts this broker's epoch. The connection must not
            // expire, because the controller takes its closing as a sign that the broker has exited.
            if response.error_code == ErrorCode::None.code() {
                connection.confirm();
            }
            (response.error_code, response.into())
        }
        RequestBody::AlterPartition(request) => {
            let response = call(connection, request.as_ref(), version, time_left).await?;
            (response.error_code, response.into())
        }
        RequestBody::AssignReplicasToDirs(request) => {
            let response = call(connection, request.as_ref(), version, time_left).await?;
            (response.error_code, response.into())
        }
        RequestBody::AllocateProducerIds(request) => {
            let response = call(connection, request.as_ref(), version, time_left).await?;
            (response.error_code, response.into())
        }
        RequestBody::ControllerRegistration(request) => {
            let response = call(connection, request.as_ref(), version, time_left).await?;
            (response.error_code, response.into())
        }
        RequestBody::CreateTopics(request) => {
            let response = call(connection, request.as_ref(), version, time_left).await?;
            // An inactive controller reports the error for each topic.
            (response.topics.first().map_or(0, |topic| topic.error_code), response.into())
        }
        RequestBody::IncrementalAlterConfigs(request) => {
            let response = call(connection, request.as_ref(), version, time_left).await?;
            (response.responses.first().map_or(0, |resource| resource.error_code), response.into())
        }
        RequestBody::AlterPartitionReassignments(request) => {
            let response = call(connection, request.as_ref(), version, time_left).await?;
            (response.error_code, response.into())
        }
        other => unreachable!("{} is not a request that nodes send", other.api_key()),
    };
    if code == ErrorCode::NotController.code() { Err(not_active(controller)) } else { Ok(response) }
}

/// Sends a request using the highest version the controller supports, up to `version`.
async fn call<R: Request>(
    connection: &Connection,
    request: &R,
    version: i16,
    time_left: Duration,
) -> Result<R::Response, AttemptError> {
    let version = connection.newest_version::<R>(&(0..=version))?;
    Ok(connection.call(request, version, time_left).await?)
}
