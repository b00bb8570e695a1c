//! Carries out the plan for a request in a broker.

use std::sync::Arc;

use bytes::Bytes;
use ottla_broker::request::{InterceptedRequest, Interceptor};
use ottla_broker::{Broker, Completion, Connection, RequestOutcome};
use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_wire::api::{RequestBody, ResponseBody};
use ottla_wire::messages::metadata_request::MetadataRequestTopic;
use ottla_wire::messages::{FetchResponse, MetadataRequest};
use ottla_wire::{ApiKey, ErrorCode};

use super::fault::{Action, Fault};
use super::merge::merge;
use super::table::{Arrival, FaultTable, Plan};
use crate::frames::{self, BoxedError, Header};
use crate::settings::CLIENT_LISTENER;

/// The fetch session epoch of a request that lists all of its partitions and starts no session.
const NO_SESSION_EPOCH: i32 = -1;

/// Applies the faults in one broker.
pub(super) struct FaultInterceptor {
    pub node: NodeId,
    pub faults: Arc<FaultTable>,
}

impl Interceptor for FaultInterceptor {
    fn intercept<'a>(
        &'a self,
        broker: &'a Broker,
        connection: &'a Arc<Connection>,
        frame: Bytes,
    ) -> InterceptedRequest<'a> {
        Box::pin(async move {
            let header = frames::decode_header(&frame);
            let Some(header) = header.filter(|_| connection.listener == CLIENT_LISTENER) else {
                return broker.dispatch(connection, frame).await;
            };
            let request = Intercepted { hook: self, broker, connection, header, frame };
            request.handle().await.unwrap_or_else(|error| {
                let reason = format!("a fault cannot be applied: {error}");
                Completion::Ready(RequestOutcome::Close(reason))
            })
        })
    }
}

/// A request from the application under test.
struct Intercepted<'a> {
    hook: &'a FaultInterceptor,
    broker: &'a Broker,
    connection: &'a Arc<Connection>,
    header: Header,
    frame: Bytes,
}

impl Intercepted<'_> {
    async fn handle(&self) -> Result<Completion, BoxedError> {
        let faults = &self.hook.faults;
        let mut added = faults.subscribe();
        loop {
            let plan = faults.any_active(|fault| self.may_match(fault)).then(|| self.plan());
            let plan = plan.flatten();
            let is_affected = plan.as_ref().is_some_and(|(plan, _)| plan.has_fault());
            let handling = async {
                match plan {
                    Some((plan, frame)) => self.execute(plan, frame).await,
                    None => Ok(self.broker.dispatch(self.connection, self.frame.clone()).await),
                }
            };
            if is_affected || self.header.api != ApiKey::Fetch {
                return handling.await;
            }
            // A fetch that is waiting for records starts over when a fault is added. Otherwise it
            // would return records that were produced after the fault took effect.
            let has_new_fault = async {
                while added.changed().await.is_ok()
                    && !faults.any_active(|fault| self.may_match(fault))
                {}
            };
            tokio::select! {
                biased;
                () = has_new_fault => {}
                completion = handling => return completion,
            }
        }
    }

    fn may_match(&self, fault: &Fault) -> bool {
        fault.matches_header(self.hook.node, &self.header)
    }

    /// Returns the plan, and the frame to handle if no items are rejected. A malformed request has
    /// no plan, and is left to the broker.
    fn plan(&self) -> Option<(Plan, Bytes)> {
        let faults = &self.hook.faults;
        let mut request = frames::decode_body(&self.frame)?;
        let mut frame = self.frame.clone();
        let image = self.broker.image();
        // An incremental fetch omits most of its partitions (KIP-227). While a fault needs them,
        // the broker acts as if its session cache were full, and clients send full requests.
        let needs_partitions = |fault: &Fault| {
            self.may_match(fault)
                && (fault.selects_partitions() || matches!(fault.action, Action::Error(_)))
        };
        match &mut request {
            RequestBody::Fetch(fetch) if faults.any_active(needs_partitions) => {
                if fetch.session_epoch > 0 {
                    return Some((Plan::respond_with(session_not_found()), frame));
                }
                fetch.session_epoch = NO_SESSION_EPOCH;
                frame = self.header.encode_request(&request).ok()?;
            }
            RequestBody::Metadata(metadata) => list_topics(metadata, self.header.version, &image),
            _ => {}
        }
        let arrival = Arrival { node: self.hook.node, header: &self.header, image: &image };
        Some((faults.plan(arrival, request), frame))
    }

    async fn execute(&self, plan: Plan, frame: Bytes) -> Result<Completion, BoxedError> {
        if !plan.has_fault() {
            return Ok(self.broker.dispatch(self.connection, frame).await);
        }
        let Plan { handled, errors, delay, closed_by, expects_response } = plan;
        let outcome = if !errors.is_empty() {
            self.respond_with_errors(handled, errors, expects_response).await?
        } else if handled.is_some() {
            frames::complete(self.broker, self.connection, frame).await
        } else {
            RequestOutcome::NoResponse
        };
        // The connection handles no other request meanwhile, so its responses stay in order.
        if let Some(delay) = delay {
            tokio::time::sleep(delay).await;
        }
        let closed = closed_by.map(|id| RequestOutcome::Close(format!("injected fault {id}")));
        Ok(Completion::Ready(closed.unwrap_or(outcome)))
    }

    /// Handles the rest of a request, and merges the errors into its response.
    async fn respond_with_errors(
        &self,
        handled: Option<RequestBody>,
        mut errors: Vec<ResponseBody>,
        expects_response: bool,
    ) -> Result<RequestOutcome, BoxedError> {
        let mut response = match self.remainder(handled) {
            None => errors.remove(0),
            Some(request) => {
                let frame = self.header.encode_request(&request)?;
                match frames::complete(self.broker, self.connection, frame).await {
                    RequestOutcome::Reply { chunks, .. } => self.header.decode_response(&chunks)?,
                    RequestOutcome::NoResponse => errors.remove(0),
                    closed @ RequestOutcome::Close(_) => return Ok(closed),
                }
            }
        };
        if !expects_response {
            // As in Kafka, this is the only way to report an error to a producer with `acks=0`.
            return Ok(RequestOutcome::Close("injected error with acks=0".to_owned()));
        }
        for error in errors {
            merge(&mut response, error);
        }
        self.header.encode_response(&response)
    }

    /// Returns the request that the broker handles after some items have been rejected.
    fn remainder(&self, handled: Option<RequestBody>) -> Option<RequestBody> {
        match handled {
            // As in Kafka, a fetch does not wait for records if a partition has an error.
            Some(RequestBody::Fetch(mut fetch)) => {
                fetch.max_wait_ms = 0;
                Some(RequestBody::Fetch(fetch))
            }
            // The response lists the brokers even if every topic has an error.
            None if self.header.api == ApiKey::Metadata => {
                Some(MetadataRequest { topics: Some(Vec::new()), ..Default::default() }.into())
            }
            handled => handled,
        }
    }
}

fn session_not_found() -> ResponseBody {
    let error_code = ErrorCode::FetchSessionIdNotFound.code();
    FetchResponse { error_code, ..FetchResponse::default() }.into()
}

/// Replaces a request for all topics with a list of them, so that a fault can match a topic.
fn list_topics(request: &mut MetadataRequest, version: i16, image: &MetadataImage) {
    // Version 0 has no null list.
    if request.topics.as_ref().is_some_and(|topics| version > 0 || !topics.is_empty()) {
        return;
    }
    let topics = image.topics.iter().map(|topic| MetadataRequestTopic {
        name: Some(topic.name.to_string()),
        ..MetadataRequestTopic::default()
    });
    request.topics = Some(topics.collect());
    // Earlier versions cannot encode this field.
    request.allow_auto_topic_creation &= version < 4;
}
