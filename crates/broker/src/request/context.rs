//! The context of a request: its connection, and what its header says.

use std::net::IpAddr;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use ottla_group_coordinator::{Body, Caller, Request, Response, VisibleTopics};
use ottla_security::Principal;
use ottla_security::acl::Operation;
use ottla_wire::{ApiKey, ErrorCode};

use crate::broker::Broker;
use crate::forward::Requester;
use crate::metrics::requests::WorkTime;

/// Longest name of a client that is kept beyond its request.
const NAME_BYTES_MAX: usize = 512;

/// One connection's identity, shared by all its requests.
#[derive(Clone, Debug)]
pub struct Connection {
    /// Unique while the process lives.
    pub id: u64,
    pub peer: IpAddr,
    /// The peer as Kafka prints it: `/127.0.0.1`.
    pub host: String,
    pub peer_port: u16,
    /// The listener of the connection, upper case, as in `listeners`. Metadata and FindCoordinator answer
    /// with the endpoints that brokers advertise on it.
    pub listener: String,
    /// `User:ANONYMOUS` without authentication.
    pub principal: Principal,
    /// True after a login by delegation token, which can't create further tokens.
    pub is_delegated: bool,
    /// True on a controller listener, which serves the controller's APIs and not the broker's.
    pub is_controller_listener: bool,
    /// Set while the client is over a quota.
    pub mute: Mute,
    /// Set by ApiVersions, on a broker that takes the metrics of clients.
    pub software: OnceLock<ClientSoftware>,
}

impl Connection {
    /// The sender of a request on this connection. An empty `client_id` is none.
    #[must_use]
    pub fn requester<'a>(&'a self, client_id: &'a str) -> Requester<'a> {
        Requester {
            principal: self.principal.as_str(),
            host: &self.host,
            is_delegated: self.is_delegated,
            client_id,
            is_node: false,
        }
    }
}

/// The library that a client names in ApiVersions (KIP-511).
#[derive(Clone, Debug)]
pub struct ClientSoftware {
    pub(crate) name: String,
    pub(crate) version: String,
}

impl ClientSoftware {
    pub(crate) fn new(name: &str, version: &str) -> Self {
        Self { name: shortened(name), version: shortened(version) }
    }
}

/// The start of a name that a client has chosen, as far as it is kept.
pub(crate) fn shortened(name: &str) -> String {
    name[..name.floor_char_boundary(NAME_BYTES_MAX)].to_owned()
}

/// Time until which no request is read from a connection. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Mute {
    /// Nanoseconds on the clock of [`Broker::monotonic`](crate::Broker::monotonic); 0: never muted.
    until: Arc<AtomicU64>,
}

impl Mute {
    /// Mutes the connection until then, or for as long as it is muted already.
    pub fn extend(&self, until: Duration) {
        let until = u64::try_from(until.as_nanos()).unwrap_or(u64::MAX);
        self.until.fetch_max(until, Ordering::Relaxed);
    }

    /// The time for which the connection is still muted. `now` is asked for only if it ever was.
    #[must_use]
    pub fn left(&self, now: impl FnOnce() -> Duration) -> Option<Duration> {
        let until = match self.until.load(Ordering::Relaxed) {
            0 => return None,
            until => Duration::from_nanos(until),
        };
        until.checked_sub(now()).filter(|left| !left.is_zero())
    }
}

/// The context that goes with a request to its handler.
#[derive(Clone, Debug)]
pub struct RequestContext {
    pub connection: Arc<Connection>,
    pub client_id: Option<String>,
    pub api: ApiKey,
    /// The request's API version.
    pub version: i16,
    /// For the quotas on time.
    pub(crate) work_time: WorkTime,
}

impl RequestContext {
    /// The client id as coordinators record it: empty when the client gave none.
    #[must_use]
    pub fn client_id(&self) -> &str {
        self.client_id.as_deref().unwrap_or_default()
    }

    /// The sender, for requests that are forwarded to the controller.
    pub(crate) fn requester(&self) -> Requester<'_> {
        self.connection.requester(self.client_id())
    }

    /// Asks the coordinator of a group.
    pub(crate) async fn ask_group(
        &self,
        broker: &Broker,
        group_id: &str,
        body: Body,
    ) -> Result<Response, ErrorCode> {
        broker.groups.ask(group_id, self.group_request(broker, body)).await
    }

    /// As [`RequestContext::ask_group`], for a client that may do `operation` to the group.
    pub(crate) async fn ask_group_if_allowed(
        &self,
        broker: &Broker,
        operation: Operation,
        group_id: &str,
        body: Body,
    ) -> Result<Response, ErrorCode> {
        if !self.is_allowed_on_group(broker, operation, group_id) {
            return Err(ErrorCode::GroupAuthorizationFailed);
        }
        self.ask_group(broker, group_id, body).await
    }

    /// A request to a group coordinator, with the client's identity.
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
        assert_eq!(mute.left(|| panic!("nobody asks for the time")), None);
        let seconds = Duration::from_secs;
        mute.extend(seconds(7));
        mute.clone().extend(seconds(5));
        assert_eq!(mute.left(|| seconds(4)), Some(seconds(3)));
        assert_eq!(mute.left(|| seconds(7)), None);
    }
}
