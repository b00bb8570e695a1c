//! The interface between the quorum thread and the rest of the process.

use std::fmt;
use std::sync::Arc;

use arc_swap::ArcSwap;
use ottla_broker::{ControllerChannel, ControllerFuture, Requester};
use ottla_controller::{Request, Response};
use ottla_coordinator_runtime::metrics::MetricsWriter;
use ottla_metadata::MetadataImage;
use ottla_metadata::decommission::DecommissionReport;
use ottla_raft::SERVED_APIS;
use ottla_security::Principal;
use ottla_wire::ErrorCode;
use ottla_wire::additions::Addition as _;
use ottla_wire::messages::{RequestBody, ResponseBody};
use ottla_world::{Random, Worker};
use tokio::sync::{oneshot, watch};

use super::inbox::{ControllerRequest, Inbox, Message, QuorumRequest};
use super::state::QuorumState;
use crate::controller::mutation_quotas::ControllerMutationQuotas;
use crate::membership::upkeep::{self, Obstacles};
use crate::metadata_log::Publish;

/// A handle to the quorum thread.
pub struct QuorumHandle {
    pub(super) inbox: Arc<Inbox>,
    pub(super) state: watch::Receiver<QuorumState>,
    pub(super) image: Arc<ArcSwap<MetadataImage>>,
    /// Name of the controllers' first listener.
    pub(super) listener: String,
    pub(super) random: Arc<dyn Random>,
    pub(super) mutation_quotas: ControllerMutationQuotas,
    /// Obstacles to decommissions and voter changes while this node is the active controller.
    pub(crate) obstacles: parking_lot::Mutex<Obstacles>,
    pub(super) worker: parking_lot::Mutex<Option<Worker>>,
}

impl QuorumHandle {
    /// Returns a receiver that tracks the quorum state.
    #[must_use]
    pub fn state(&self) -> watch::Receiver<QuorumState> {
        self.state.clone()
    }

    /// Returns this replica's latest committed metadata.
    #[must_use]
    pub fn image(&self) -> Arc<MetadataImage> {
        self.image.load_full()
    }

    /// Writes the mutation quota metrics.
    pub fn write_metrics(&self, metrics: &mut MetricsWriter<'_>) -> fmt::Result {
        self.mutation_quotas.write_metrics(metrics)
    }

    /// Calls `publish` with all metadata, then with every change. Returns after the first call.
    ///
    /// # Errors
    /// The thread's queue is full, or the thread has exited.
    pub async fn subscribe(&self, publish: Publish) -> Result<(), ErrorCode> {
        let (done, ready) = oneshot::channel();
        self.inbox.send(Message::Subscribe { publish, done })?;
        ready.await.map_err(|_| ErrorCode::NotController)
    }

    /// Passes a request received on `listener` to the quorum. The API must be one of
    /// [`SERVED_APIS`].
    ///
    /// # Errors
    /// The thread's queue is full, or the thread has exited.
    pub async fn call_raft(
        &self,
        body: RequestBody,
        version: i16,
        listener: &str,
    ) -> Result<ResponseBody, ErrorCode> {
        let (responder, receiver) = oneshot::channel();
        let listener = listener.to_owned();
        let requests_decommissions = matches!(&body, RequestBody::DescribeQuorum(request)
            if DecommissionReport::is_asked_for(&request.unknown_tagged_fields));
        let request = QuorumRequest { body, version, listener, responder };
        self.inbox.send(Message::Request(request))?;
        let mut response = receiver.await.map_err(|_| ErrorCode::NotController)?;
        if requests_decommissions && let ResponseBody::DescribeQuorum(described) = &mut response {
            let report = upkeep::report(&self.image(), &self.obstacles.lock());
            // The strings are short, so encoding cannot fail.
            described.unknown_tagged_fields.extend(report.field().ok());
        }
        Ok(response)
    }

    /// Passes a request to the controller in this process.
    ///
    /// # Errors
    /// `NOT_CONTROLLER` if this controller is not active; `REQUEST_TIMED_OUT` if too many requests
    /// are queued.
    pub async fn call_controller(
        &self,
        body: RequestBody,
        version: i16,
    ) -> Result<ResponseBody, ErrorCode> {
        self.submit(self.request(body, version, Requester::BROKER)?).await
    }

    /// Builds a controller request that includes the sender's principal and quota.
    fn request(
        &self,
        body: RequestBody,
        version: i16,
        requester: Requester<'_>,
    ) -> Result<Request, ErrorCode> {
        let principal: Principal = requester.principal.parse().map_err(|error| {
            tracing::warn!(%error, "cannot parse the principal of a forwarded request");
            ErrorCode::PrincipalDeserializationFailure
        })?;
        let seed = [self.random.next_u64(), self.random.next_u64()];
        let quotas = &self.mutation_quotas;
        let quota = quotas.quota_for(body.api_key(), &principal, requester, &self.image.load());
        Ok(Request::call(body, version, seed).requested_by(principal).with_quota(quota))
    }

    /// Passes a request to the controller, and waits until its records are committed.
    pub(crate) async fn submit(&self, request: Request) -> Result<ResponseBody, ErrorCode> {
        let (responder, receiver) = oneshot::channel();
        self.inbox.send_request(ControllerRequest { request, responder })?;
        let response: Response = receiver.await.unwrap_or(Err(ErrorCode::NotController))?;
        response.into_body().ok_or(ErrorCode::UnsupportedVersion)
    }

    /// Resigns if this node is the quorum leader, stops the thread, and closes the log.
    pub async fn stop(&self) {
        self.inbox.stop();
        let worker = self.worker.lock().take();
        if let Some(worker) = worker {
            worker.finished().await;
        }
    }
}

impl ControllerChannel for QuorumHandle {
    fn send(
        &self,
        request: RequestBody,
        version: i16,
        requester: Requester<'_>,
    ) -> ControllerFuture<'_> {
        if SERVED_APIS.contains(&request.api_key()) {
            return Box::pin(self.call_raft(request, version, &self.listener));
        }
        match self.request(request, version, requester) {
            Ok(request) => Box::pin(self.submit(request)),
            Err(code) => Box::pin(std::future::ready(Err(code))),
        }
    }
}
