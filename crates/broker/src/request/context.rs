//! The context of a request: its connection and its header fields.

use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_group_coordinator::{Body, Caller, Request, Response, VisibleTopics};
use ottla_security::acl::Operation;
use ottla_security::{Groups, Principal};
use ottla_time::MonotonicTime;
use ottla_wire::{ApiKey, ErrorCode};

use crate::api::records::produce_order::UnacknowledgedBatches;
use crate::broker::Broker;
use crate::forward::Requester;
use crate::metrics::requests::WorkTime;

/// Maximum length of a client-supplied name that outlives its request.
const NAME_BYTES_MAX: usize = 512;

/// A connection's identity, shared by all its requests.
#[derive(Clone, Debug)]
pub struct Connection {
    /// Unique for the lifetime of the process.
    pub id: u64,
    pub peer: IpAddr,
    /// The peer address in Kafka's format, such as `/127.0.0.1`.
    pub host: String,
    pub peer_port: u16,
    /// The listener name from `listeners`, in uppercase. Metadata and FindCoordinator return the
    /// endpoints that brokers advertise for this listener.
    pub listener: String,
    /// `User:ANONYMOUS` without authentication.
    pub principal: Principal,
    /// The groups in the client's most recent OAuth token.
    pub groups: Groups,
    /// Whether the client authenticated with a delegation token. Such a client cannot create
    /// tokens.
    pub is_delegated: bool,
    /// Whether this is a controller listener, which supports the controller's APIs instead of the
    /// broker's.
    pub is_controller_listener: bool,
    /// Set while the client is over a quota.
    pub mute: Mute,
    /// The batches that later produce requests must not overtake.
    pub unacknowledged: UnacknowledgedBatches,
    /// Set by ApiVersions if client telemetry is enabled.
    pub software: OnceLock<ClientSoftware>,
}

impl Connection {
    /// Returns the sender of a request on this connection. `client_id` is empty if the request has
    /// none.
    #[must_use]
    pub fn requester<'a>(&'a self, client_id: &'a str) -> Requester<'a> {
        Requester {
            principal: self.principal.as_str(),
            groups: &self.groups,
            host: &self.host,
            port: Some(self.peer_port),
            is_delegated: self.is_delegated,
            client_id,
            is_node: false,
        }
    }
}

/// The client library reported in ApiVersions (KIP-511).
#[derive(Clone, Debug)]
pub struct ClientSoftware {
    pub(crate) name: String,
    pub(crate) version: String,
}

impl ClientSoftware {
    pub(crate) fn new(name: &str, version: &str) -> Self {
        Self { name: truncate_name(name), version: truncate_name(version) }
    }
}

/// Truncates a client-supplied name to `NAME_BYTES_MAX`.
pub(crate) fn truncate_name(name: &str) -> String {
    name[..name.floor_char_boundary(NAME_BYTES_MAX)].to_owned()
}

/// The time until which no requests are read from a connection. Clones share the same state.
#[derive(Clone, Debug, Default)]
pub struct Mute {
    /// In nanoseconds on the [`Broker::monotonic_time`](crate::Broker::monotonic_time) clock, or 0 if the
    /// connection was never muted.
    until: Arc<AtomicU64>,
}

impl Mute {
    /// Mutes the connection until at least `until`.
    pub fn extend(&self, until: MonotonicTime) {
        let until = u64::try_from(until.0.as_nanos()).unwrap_or(u64::MAX);
        self.until.fetch_max(until, Ordering::Relaxed);
    }

    /// Returns the remaining mute time, if any. Calls `now` only if the connection has ever been
    /// muted.
    #[must_use]
    pub fn remaining(&self, now: impl FnOnce() -> MonotonicTime) -> Option<Duration> {
        let until = match self.until.load(Ordering::Relaxed) {
            0 => return None,
            until => MonotonicTime(Duration::from_nanos(until)),
        };
        Some(until.duration_since(now())).filter(|left| !left.is_zero())
    }
}

/// The context passed to a request's handler.
#[derive(Clone, Debug)]
pub struct RequestContext {
    pub connection: Arc<Connection>,
    pub client_id: Option<String>,
    pub api: ApiKey,
    /// The request's API version.
    pub version: i16,
    /// Used for the request time quota.
    pub(crate) work_time: WorkTime,
}

impl RequestContext {
    /// Returns the client ID as coordinators store it, which is empty if the client sent none.
    #[must_use]
    pub fn client_id(&self) -> &str {
        self.client_id.as_deref().unwrap_or_default()
    }

    /// Returns the sender's identity for forwarding to the controller.
    pub(crate) fn requester(&self) -> Requester<'_> {
        self.connection.requester(self.client_id())
    }

    /// Sends a request to a group's coordinator.
    pub(crate) async fn call_group(
        &self,
        broker: &Broker,
        group_id: &str,
        body: Body,
    ) -> Result<Response, ErrorCode> {
        broker.groups.call(group_id, self.group_request(broker, body)).await
    }

    /// Like [`RequestContext::call_group`], but first authorizes `operation` on the group.
    pub(crate) async fn call_group_if_allowed(
        &self,
        broker: &Broker,
        operation: Operation,
        group_id: &str,
        body: Body,
    ) -> Result<Response, ErrorCode> {
        if !self.is_allowed_on_group(broker, operation, group_id) {
            return Err(ErrorCode::GroupAuthorizationFailed);
        }
        self.call_group(broker, group_id, body).await
    }

    /// Builds a group coordinator request that carries the client's identity.
    pub(crate) fn group_request(&self, broker: &Broker, body: Body) -> Request {
        let mut random = [0; 16];
        broker.random.fill(&mut random);
        Request {
            caller: Caller {
                api_version: self.version,
                client_id: self.client_id().to_owned(),
                client_host: self.connection.host.clone(),
                random: u128::from_le_bytes(random),
                visible_topics: match &body {
                    Body::ConsumerGroupHeartbeat(_) => self.visible_topics(broker),
                    _ => VisibleTopics::default(),
                },
            },
            body,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_are_muted_for_the_longest_time() {
        let mute = Mute::default();
        assert_eq!(mute.remaining(|| panic!("the clock should not be read")), None);
        let seconds = Duration::from_secs;
        mute.extend(MonotonicTime(seconds(7)));
        mute.clone().extend(MonotonicTime(seconds(5)));
        assert_eq!(mute.remaining(|| MonotonicTime(seconds(4))), Some(seconds(3)));
        assert_eq!(mute.remaining(|| MonotonicTime(seconds(7))), None);
    }
}
