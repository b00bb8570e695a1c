//! Carries out the plan for a request in a broker.

use std::sync::Arc;

use bytes::Bytes;
use ottla_broker::request::{InterceptedRequest, Interceptor};
use ottla_broker::{Broker, Completion, Connection, ControllerChannel, RequestOutcome};
use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_node_network::connections::dispatch;
use ottla_wire::api::{RequestBody, ResponseBody};
use ottla_wire::messages::metadata_request::MetadataRequestTopic;
use ottla_wire::messages::{FetchResponse, MetadataRequest};
use ottla_wire::{ApiKey, ErrorCode};

use super::fault::{Action, Fault};
use super::long_polls::Registration;
use super::merge::merge;
use super::table::{Arrival, FaultTable, Plan};
use crate::frames::{self, BoxedError, Header};
use crate::propagation::{PropagatingChannel, Propagation};
use crate::settings::CLIENT_LISTENER;

/// The fetch session epoch of a request that lists all of its partitions and starts no session.
const NO_SESSION_EPOCH: i32 = -1;

/// Applies the faults in one broker.
pub(crate) struct FaultInterceptor {
    pub node: NodeId,
    pub faults: Arc<FaultTable>,
    pub propagation: Arc<Propagation>,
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
                return dispatch(broker, connection, frame).await;
            };
            let request = Intercepted { hook: self, broker, connection, header, frame };
            request.handle().await.unwrap_or_else(|error| {
                let reason = format!("a fault cannot be applied: {error}");
                Completion::Ready(RequestOutcome::Close(reason))
            })
        })
    }

    fn wrap_controller(&self, channel: Arc<dyn ControllerChannel>) -> Arc<dyn ControllerChannel> {
        Arc::new(PropagatingChannel { channel, propagation: Arc::clone(&self.propagation) })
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
        let is_long_poll = matches!(self.header.api, ApiKey::Fetch | ApiKey::ShareFetch);
        let registration = is_long_poll.then(|| faults.register_long_poll());
        let planned = self.may_be_affected().then(|| self.plan()).flatten();
        let (plan, frame) = match planned {
            Some((plan, frame)) if plan.has_fault() => (plan, frame),
            Some((_, frame)) => return self.dispatch(frame, registration).await,
            None => return self.dispatch(self.frame.clone(), registration).await,
        };
        let Plan { handled, errors, delay, closed_by, expects_response } = plan;
        let outcome = if !errors.is_empty() {
            drop(registration);
            self.respond_with_errors(handled, errors, expects_response).await?
        } else if handled.is_some() {
            frames::outcome(self.broker, self.dispatch(frame, registration).await?).await
        } else {
            drop(registration);
            RequestOutcome::NoResponse
        };
        // The connection handles no other request meanwhile, so its responses stay in order.
        if let Some(delay) = delay {
            faults.hold(delay).await;
        }
        let closed = closed_by.map(|id| self.disconnect(&format!("injected fault {id}")));
        Ok(Completion::Ready(closed.unwrap_or(outcome)))
    }

    fn disconnect(&self, cause: &str) -> RequestOutcome {
        tracing::info!(node = self.hook.node.0, api = %self.header.api, "connection closed by {cause}");
        RequestOutcome::Disconnect
    }

    fn may_be_affected(&self) -> bool {
        self.hook.faults.may_affect(self.hook.node, &self.header)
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
            fault.matches_header(self.hook.node, &self.header)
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
            RequestBody::Metadata(metadata) if self.is_for_all_topics() => {
                metadata.topics = Some(all_topics(&image));
            }
            _ => {}
        }
        let arrival = Arrival {
            node: self.hook.node,
            header: &self.header,
            image: &image,
            unacknowledged: &self.connection.unacknowledged,
        };
        Some((faults.plan(arrival, request), frame))
    }

    /// Passes a frame to the broker. A registered fetch stops waiting for records when a fault is
    /// added that could match it.
    async fn dispatch(
        &self,
        frame: Bytes,
        registration: Option<Registration>,
    ) -> Result<Completion, BoxedError> {
        let handling = dispatch(self.broker, self.connection, frame.clone());
        let Some(mut registration) = registration else { return Ok(handling.await) };
        let interrupted = async {
            loop {
                registration.fault_added().await;
                let renewed = self.hook.faults.register_long_poll();
                if self.may_be_affected() {
                    break;
                }
                registration = renewed;
            }
            // A share fetch cannot be repeated, because it may carry acknowledgements.
            if self.header.api == ApiKey::ShareFetch {
                std::future::pending::<()>().await;
            }
        };
        tokio::select! {
            completion = handling => return Ok(completion),
            () = interrupted => {}
        }
        // If the first attempt has advanced a fetch session, the client is told to start a new one.
        let request = frames::decode_body(&frame).ok_or("the fetch request is malformed")?;
        let frame = self.header.encode_request(&without_waiting(request))?;
        Ok(dispatch(self.broker, self.connection, frame).await)
    }

    /// Handles the rest of a request, and merges the errors into its response.
    async fn respond_with_errors(
        &self,
        handled: Option<RequestBody>,
        mut errors: Vec<ResponseBody>,
        expects_response: bool,
    ) -> Result<RequestOutcome, BoxedError> {
        let mut response = match self.remainder(handled)? {
            None => errors.remove(0),
            Some(frame) => match frames::complete(self.broker, self.connection, frame).await {
                RequestOutcome::Reply { chunks, .. } => self.header.decode_response(&chunks)?,
                RequestOutcome::NoResponse => errors.remove(0),
                closed @ (RequestOutcome::Close(_) | RequestOutcome::Disconnect) => {
                    return Ok(closed);
                }
            },
        };
        if !expects_response {
            // As in Kafka, this is the only way to report an error to a producer with `acks=0`.
            return Ok(self.disconnect("an injected error with acks=0"));
        }
        for mut error in errors {
            if self.is_for_all_topics() {
                remove_unlisted_topics(&mut error, &response);
            }
            merge(&mut response, error);
        }
        self.header.encode_response(&response)
    }

    /// Returns the frame that the broker handles after some items have been rejected.
    fn remainder(&self, handled: Option<RequestBody>) -> Result<Option<Bytes>, BoxedError> {
        let request = match handled {
            // The broker knows which topics the client may see, and no topic is created.
            _ if self.is_for_all_topics() => return Ok(Some(self.frame.clone())),
            // As in Kafka, a fetch does not wait for records if a partition has an error.
            Some(request) => without_waiting(request),
            // The response lists the brokers even if every topic has an error.
            None if self.header.api == ApiKey::Metadata => {
                MetadataRequest { topics: Some(Vec::new()), ..Default::default() }.into()
            }
            None => return Ok(None),
        };
        self.header.encode_request(&request).map(Some)
    }

    /// Returns true for a Metadata request for all topics.
    fn is_for_all_topics(&self) -> bool {
        let is_metadata = self.header.api == ApiKey::Metadata;
        let request = is_metadata.then(|| frames::decode_body(&self.frame)).flatten();
        let Some(RequestBody::Metadata(request)) = request else { return false };
        // Version 0 has no null list.
        request.topics.is_none_or(|topics| self.header.version == 0 && topics.is_empty())
    }
}

fn without_waiting(mut request: RequestBody) -> RequestBody {
    if let RequestBody::Fetch(fetch) = &mut request {
        fetch.max_wait_ms = 0;
    }
    request
}

fn session_not_found() -> ResponseBody {
    let error_code = ErrorCode::FetchSessionIdNotFound.code();
    FetchResponse { error_code, ..FetchResponse::default() }.into()
}

fn all_topics(image: &MetadataImage) -> Vec<MetadataRequestTopic> {
    let topics = image.topics.iter().map(|topic| MetadataRequestTopic {
        name: Some(topic.name.to_string()),
        ..MetadataRequestTopic::default()
    });
    topics.collect()
}

/// Removes the errors for topics that a Metadata response does not list.
fn remove_unlisted_topics(errors: &mut ResponseBody, response: &ResponseBody) {
    if let (ResponseBody::Metadata(errors), ResponseBody::Metadata(response)) = (errors, response) {
        errors.topics.retain(|error| response.topics.iter().any(|topic| topic.name == error.name));
    }
}
