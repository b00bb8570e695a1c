//! A bounded in-memory history of the admin changes, rejected requests and authentication failures
//! that this broker has seen.

mod changes;
mod events;
mod requested;

use std::fmt;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

pub(crate) use changes::{Change, Changes, required_controller_operation};
use events::Events;
pub(crate) use events::truncate;
use ottla_security::acl::{CLUSTER_NAME, ResourceType};
use ottla_security::sasl::Claim;
use ottla_wire::ErrorCode;
use ottla_wire::additions::{Event, EventKind, NodeActivity};
use ottla_world::Clock;
use parking_lot::Mutex;
pub(crate) use requested::{RequestedChanges, join_truncated};

use crate::audit::Audit;
use crate::authorization::{Action, Client};
use crate::forward::Requester;

/// A broker's recent events.
pub struct Activity {
    clock: Arc<dyn Clock>,
    started_ms: i64,
    /// One queue per event kind, so that an unauthorized client cannot evict the recorded changes.
    events: [Mutex<Events>; 3],
    /// The durable record of the same events. Set if auditing is enabled.
    pub(crate) audit: OnceLock<Arc<Audit>>,
}

impl fmt::Debug for Activity {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Activity").finish_non_exhaustive()
    }
}

impl Activity {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        Self {
            started_ms: clock.now_ms(),
            clock,
            events: Default::default(),
            audit: OnceLock::new(),
        }
    }

    /// Records the changes that a client requested, and logs the successful ones.
    pub(crate) fn record_changes(&self, requester: Requester<'_>, changes: Changes) {
        let is_routine = changes.are_routine();
        self.record_events(requester, changes.into_events(), is_routine);
    }

    /// Like [`Activity::record_changes`], for a `request` that has no Kafka API of its own.
    pub(crate) fn record_cluster_change(
        &self,
        requester: Requester<'_>,
        request: &str,
        description: &str,
        code: ErrorCode,
    ) {
        let event = Event {
            kind: if code == ErrorCode::None { EventKind::Change } else { EventKind::Refusal },
            error_code: code.code(),
            resource_type: ResourceType::Cluster.code(),
            resource: CLUSTER_NAME.to_owned(),
            request: request.to_owned(),
            detail: truncate(description),
            ..Event::default()
        };
        self.record_events(requester, vec![event], false);
    }

    fn record_events(&self, requester: Requester<'_>, events: Vec<Event>, is_routine: bool) {
        let principal = requester.principal;
        let address = requester.host.trim_start_matches('/');
        for event in events {
            if event.kind == EventKind::Change && !is_routine {
                let kind =
                    ResourceType::from_code(event.resource_type).map_or("", ResourceType::title);
                let resource = format!("{kind}:{}", event.resource);
                let resource = resource.as_str();
                let change = event.detail.as_str();
                tracing::info!(resource, change, principal, address, "a client has made a change");
            }
            self.record(Event {
                principal: truncate(principal),
                address: truncate(address),
                ..event
            });
        }
    }

    /// Records that the authorizer denied an action.
    pub(crate) fn record_denial(&self, client: Client<'_>, action: Action<'_>) {
        self.record(Event {
            kind: EventKind::Refusal,
            missing_operation: Some(action.operation.code()),
            resource_type: action.resource.code(),
            resource: truncate(action.name),
            principal: truncate(client.principal),
            address: client.address.to_string(),
            request: client.api.name().to_owned(),
            ..Event::default()
        });
    }

    /// Records a failed authentication or TLS handshake.
    pub fn record_authentication_failure(
        &self,
        address: IpAddr,
        claim: Option<&Claim>,
        reason: &str,
    ) {
        let user = claim.and_then(|claim| claim.user.as_ref());
        self.record(Event {
            kind: EventKind::RefusedLogin,
            principal: user.map(|user| truncate(&format!("User:{user}"))).unwrap_or_default(),
            address: address.to_string(),
            request: claim.map(|claim| claim.mechanism.name().to_owned()).unwrap_or_default(),
            detail: truncate(reason),
            ..Event::default()
        });
    }

    /// Returns all retained events.
    pub(crate) fn report(&self) -> NodeActivity {
        let mut report = NodeActivity { complete_since_ms: self.started_ms, events: Vec::new() };
        for events in &self.events {
            events.lock().add_to(&mut report);
        }
        report
    }

    fn record(&self, event: Event) {
        self.events[event.kind as usize].lock().add(event, self.clock.now_ms());
    }
}
