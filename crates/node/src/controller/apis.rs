//! Serves the APIs on the controller listeners.
//!
//! Raft requests go to the quorum, and broker requests go to the controller. Client requests arrive
//! in envelopes from a forwarding broker, or directly, for example when an Apache Kafka broker
//! creates its internal topics. Direct requests go to the broker in this process, which knows the
//! configurations. On a controller-only node, the controller handles them.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures_core::future::BoxFuture;
use ottla_audit::Caller;
use ottla_broker::audit::{Audit, Trigger, has_credential, send_unless_protected};
use ottla_broker::metrics::jobs::job_failures;
use ottla_broker::{
    AuthorizingController, Broker, Connection, ControllerChannel as _, ControllerConfigs,
    controller_api_versions, node_error,
};
use ottla_connection::ControllerIdentity;
use ottla_ids::NodeId;
use ottla_metadata::config::preconditions::IneffectiveSettings;
use ottla_node_network::connections::{ControllerHandler, RequestError, call_broker};
use ottla_raft::SERVED_APIS;
use ottla_supervision::JobMonitor;
use ottla_wire::additions::{Addition as _, JobFailures};
use ottla_wire::codec::{RawTaggedField, Reader};
use ottla_wire::frame::write_frame;
use ottla_wire::header::{decode_request_header, encode_response_header};
use ottla_wire::messages::describe_cluster_response::DescribeClusterBroker;
use ottla_wire::messages::{
    ApiVersionsRequest, ApiVersionsResponse, DescribeClusterRequest, DescribeClusterResponse,
    EnvelopeRequest, EnvelopeResponse, RequestBody, ResponseBody,
};
use ottla_wire::{ApiKey, EncodeError, ErrorCode, Writer};

use crate::audit::CollectionLease;
use crate::membership::envelope::{EnvelopeError, unwrap_request};
use crate::membership::{Liveness, SeedReport};
use crate::quorum::QuorumHandle;
use crate::settings_monitor::SettingsMonitor;

/// Per-request memory limit for decoded array elements.
const REQUEST_ELEMENT_BYTES_MAX: usize = 64 << 20;

/// The `EndpointType` code for controllers.
pub(crate) const CONTROLLERS: i8 = 2;

/// Handles requests on the controller listeners.
pub(crate) struct ControllerApis {
    pub cluster_id: String,
    pub node_id: NodeId,
    pub identity: ControllerIdentity,
    pub jobs: JobMonitor,
    pub settings: SettingsMonitor,
    pub quorum: Arc<QuorumHandle>,
    /// Authorizes requests.
    pub gate: Arc<AuthorizingController>,
    /// Handles the requests of clients if this process has no broker.
    pub configs: ControllerConfigs,
    /// `unstable.api.versions.enable`.
    pub has_unstable_versions: bool,
    /// The broker in this process, once it is built.
    pub broker: OnceLock<Arc<Broker>>,
    pub liveness: Arc<Liveness>,
    /// Set if auditing is enabled.
    pub audit: Option<Arc<Audit>>,
    pub collection: CollectionLease,
}

/// The response to a request, as a frame.
type Frame = Bytes;

impl ControllerApis {
    /// Handles one request frame. Returns `None` if the quorum has shut down on this node, so that
    /// the peer tries another node.
    ///
    /// # Errors
    /// Returns the reason for rejecting the request and closing the connection.
    async fn respond(
        &self,
        connection: &Arc<Connection>,
        frame: Bytes,
    ) -> Result<Option<Frame>, RequestError> {
        let mut reader = Reader::bounded(&frame, REQUEST_ELEMENT_BYTES_MAX);
        let start = decode_request_header(&mut reader)?;
        let api = start.api_key;
        let version = start.header.request_api_version;
        let address = ReplyTo { api, version, correlation_id: start.header.correlation_id };
        let client_id = start.header.client_id.unwrap_or_default();
        if !self.versions(api).contains(&version) {
            if api == ApiKey::ApiVersions {
                let error_response = ApiVersionsResponse {
                    error_code: ErrorCode::UnsupportedVersion.code(),
                    ..ApiVersionsResponse::default()
                };
                return ReplyTo { version: 0, ..address }.reply(&error_response.into()).map(Some);
            }
            return Err(RequestError::UnsupportedVersion { api, version });
        }
        // Without a local broker, the controller handles the request as it would a forwarded
        // request.
        if let Some(broker) = self.broker.get().filter(|_| !is_node_api(api)) {
            return call_broker(broker, connection, frame.clone(), api).await.map(Some);
        }
        let body = RequestBody::decode(api, &mut reader, version)
            .map_err(|error| RequestError::MalformedVersion { api, version, source: error })?;
        let sender = connection.requester(&client_id);
        let is_node_request = is_node_api(api);
        if is_node_request && let Some(denial) = self.gate.denial_response(&body, version, sender) {
            if let Some(audit) = &self.audit {
                audit.record_controller_denial(connection.caller(&client_id), api);
            }
            return address.reply(&denial).map(Some);
        }
        self.liveness.observe_request(connection.id, &body).await;
        let reports = match &body {
            RequestBody::BrokerHeartbeat(request) => self.reports(&request.unknown_tagged_fields),
            _ => Vec::new(),
        };
        let mut response = match body {
            RequestBody::ApiVersions(request) => self.api_versions(&request, version).into(),
            RequestBody::DescribeCluster(request) => {
                let mut described = self.describe_cluster(&request, connection);
                if request.include_cluster_authorized_operations && described.error_code == 0 {
                    described.cluster_authorized_operations =
                        self.gate.authorized_operations(sender);
                }
                if SeedReport::is_asked_for(&request.unknown_tagged_fields) {
                    let state = self.quorum.state().borrow().clone();
                    let report = SeedReport::from_quorum(self.node_id, &self.cluster_id, &state);
                    let field = report.field()?;
                    described.unknown_tagged_fields.push(field);
                }
                described.into()
            }
            RequestBody::Envelope(request) => self.handle_envelope(&request).await?.into(),
            body if SERVED_APIS.contains(&api) => {
                let send = |body| self.quorum.call_raft(body, version, &connection.listener);
                let result = if matches!(api, ApiKey::AddRaftVoter | ApiKey::RemoveRaftVoter) {
                    self.audited(|| connection.caller(&client_id), body, version, send).await
                } else {
                    send(body).await
                };
                match result {
                    Ok(response) => response,
                    Err(_) => return Ok(None),
                }
            }
            body => {
                let decided = if is_node_request {
                    self.quorum.send(body, version, sender).await
                } else {
                    let image = self.quorum.image();
                    let send = |body| self.configs.send(body, version, sender, &image);
                    self.audited(|| connection.caller(&client_id), body, version, send).await
                };
                match decided.map_err(|code| (code, node_error(api, code))) {
                    Ok(response) | Err((_, Some(response))) => response,
                    Err((ErrorCode::NotController, None)) => return Ok(None),
                    Err((code, None)) => {
                        return Err(RequestError::Controller { api, code });
                    }
                }
            }
        };
        if let ResponseBody::BrokerHeartbeat(heartbeat) = &mut response {
            heartbeat.unknown_tagged_fields.extend(reports);
            heartbeat.unknown_tagged_fields.sort_by_key(|field| field.tag);
        }
        address.reply(&response).map(Some)
    }
}

impl ControllerHandler for ControllerApis {
    fn handle<'a>(
        &'a self,
        connection: &'a Arc<Connection>,
        frame: Bytes,
    ) -> BoxFuture<'a, Result<Option<Frame>, RequestError>> {
        Box::pin(self.respond(connection, frame))
    }

    fn broker(&self) -> Option<&Broker> {
        self.broker.get().map(|broker| &**broker)
    }

    fn audit(&self) -> Option<&Arc<Audit>> {
        self.audit.as_ref()
    }

    fn connection_closed(&self, id: u64) {
        self.liveness.connection_closed(id);
    }
}

impl ControllerApis {
    /// Returns the reports that a broker's heartbeat asks for, in tag order. Their strings are
    /// short, so encoding cannot fail.
    fn reports(&self, requested: &[RawTaggedField]) -> Vec<RawTaggedField> {
        let mut fields = Vec::new();
        if JobFailures::is_asked_for(requested) {
            fields.extend(job_failures(&self.jobs, self.node_id).field().ok());
        }
        // A node with a broker reports its settings to clients itself.
        if IneffectiveSettings::is_asked_for(requested) && self.broker.get().is_none() {
            fields.extend(self.settings.report().field().ok());
        }
        fields
    }

    /// Passes a client's request to `send`, and records it if auditing is enabled.
    async fn audited<F: Future<Output = Result<ResponseBody, ErrorCode>>>(
        &self,
        caller: impl FnOnce() -> Caller,
        request: RequestBody,
        version: i16,
        send: impl FnOnce(RequestBody) -> F,
    ) -> Result<ResponseBody, ErrorCode> {
        let Some(audit) = &self.audit else { return send(request).await };
        let image = self.quorum.image();
        Box::pin(audit.forward(caller(), Trigger::Explicit, request, version, &image, send)).await
    }

    fn versions(&self, api: ApiKey) -> std::ops::RangeInclusive<i16> {
        if self.has_unstable_versions { api.versions() } else { api.stable_versions() }
    }

    /// Unlike Apache Kafka's controllers, checks the IDs that the peer expects (KIP-1242).
    fn api_versions(&self, request: &ApiVersionsRequest, version: i16) -> ApiVersionsResponse {
        let node_id = Some(NodeId(request.node_id)).filter(|id| id.is_valid());
        let is_misrouted = request.cluster_id.as_ref().is_some_and(|id| *id != self.cluster_id)
            || node_id.is_some_and(|id| id != self.node_id);
        if is_misrouted {
            let error_code = ErrorCode::RebootstrapRequired.code();
            return ApiVersionsResponse { error_code, ..ApiVersionsResponse::default() };
        }
        let mut response =
            controller_api_versions(&self.quorum.image(), version, self.has_unstable_versions);
        if request.cluster_id.is_some() && node_id.is_some() {
            // The field has no strings, so encoding cannot fail.
            response.unknown_tagged_fields.extend(self.identity.field().ok());
        }
        response
    }

    /// Lists the registered controllers with their endpoints for the listener that received the
    /// request.
    fn describe_cluster(
        &self,
        request: &DescribeClusterRequest,
        connection: &Connection,
    ) -> DescribeClusterResponse {
        if request.endpoint_type != CONTROLLERS {
            return DescribeClusterResponse {
                error_code: ErrorCode::MismatchedEndpointType.code(),
                error_message: Some(
                    "The request was sent to an endpoint of type CONTROLLER, but we wanted an endpoint of type \
                     BROKER"
                        .to_owned(),
                ),
                endpoint_type: CONTROLLERS,
                ..DescribeClusterResponse::default()
            };
        }
        let image = self.quorum.image();
        let controllers = image.controllers.values().filter_map(|controller| {
            let mut endpoints = controller.end_points.iter();
            let endpoint = endpoints
                .find(|endpoint| endpoint.name.eq_ignore_ascii_case(&connection.listener))?;
            Some(DescribeClusterBroker {
                broker_id: controller.controller_id,
                host: endpoint.host.clone(),
                port: i32::from(endpoint.port),
                ..DescribeClusterBroker::default()
            })
        });
        let active =
            self.quorum.state().borrow().controller.as_ref().map_or(-1, |active| active.id.0);
        DescribeClusterResponse {
            endpoint_type: CONTROLLERS,
            cluster_id: self.cluster_id.clone(),
            controller_id: active,
            brokers: controllers.collect(),
            ..DescribeClusterResponse::default()
        }
    }

    /// Passes a forwarded request to the controller. Any error other than `NOT_CONTROLLER` closes
    /// the client's connection.
    async fn handle_envelope(
        &self,
        request: &EnvelopeRequest,
    ) -> Result<EnvelopeResponse, RequestError> {
        let error = |code: ErrorCode| EnvelopeResponse {
            error_code: code.code(),
            ..EnvelopeResponse::default()
        };
        let image = self.quorum.image();
        let audit = self.audit.as_deref();
        if let Some(response) =
            audit.and_then(|audit| self.collection.answer(audit, request, &image))
        {
            return Ok(response);
        }
        let inner = match unwrap_request(request) {
            Ok(inner) => inner,
            Err(EnvelopeError::Sender(code)) => return Ok(error(code)),
            Err(malformed) => return Err(RequestError::MalformedEnvelope(malformed.into())),
        };
        let body = inner.body.clone();
        let version = inner.version;
        let sender = inner.sender.requester();
        let send = |body| self.gate.send(body, version, sender);
        // A broker that audits has recorded the request, but its metadata may be out of date.
        let result = if audit.is_some() && has_credential(&request.unknown_tagged_fields, &image) {
            send_unless_protected(body, version, &image, send).await
        } else {
            self.audited(|| sender.caller(), body, version, send).await
        };
        Ok(match result.map(|response| inner.encode_response(&response)) {
            Ok(Ok(data)) => {
                EnvelopeResponse { response_data: Some(data), ..EnvelopeResponse::default() }
            }
            Ok(Err(reason)) => {
                tracing::error!(%reason, "cannot encode the response to a forwarded request");
                error(ErrorCode::UnknownServerError)
            }
            Err(code) => error(code),
        })
    }
}

/// Returns true for the Raft APIs and the APIs that nodes call on their own behalf.
fn is_node_api(api: ApiKey) -> bool {
    SERVED_APIS.contains(&api)
        || matches!(
            api,
            ApiKey::ApiVersions
                | ApiKey::DescribeCluster
                | ApiKey::Envelope
                | ApiKey::BrokerRegistration
                | ApiKey::BrokerHeartbeat
                | ApiKey::AlterPartition
                | ApiKey::AssignReplicasToDirs
                | ApiKey::AllocateProducerIds
                | ApiKey::ControllerRegistration
        )
}

/// The request that a response belongs to.
#[derive(Clone, Copy)]
pub(crate) struct ReplyTo {
    pub api: ApiKey,
    pub version: i16,
    pub correlation_id: i32,
}

impl ReplyTo {
    pub(crate) fn reply(self, response: &ResponseBody) -> Result<Frame, RequestError> {
        let Self { api, version, correlation_id } = self;
        let mut writer = Writer::contiguous(256);
        let written: Result<(), EncodeError> = write_frame(&mut writer, |writer| {
            encode_response_header(writer, api, version, correlation_id)?;
            response.encode(writer, version)
        });
        match written {
            Ok(()) => Ok(writer.into_bytes()),
            Err(error) => Err(RequestError::Encode { api, source: error }),
        }
    }
}
