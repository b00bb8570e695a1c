//! The audit log as a node sees it: the events that Kafka requests cause, and the audit topic.
//!
//! A node without `ottla.audit.enable` has no [`Audit`]. A controller-only node has one too, for
//! the requests that it receives directly.

mod access;
mod changes;
mod commits;
mod delivery;
mod description;
mod partition_values;
mod protection;
mod rejection;
mod reports;
mod topic;

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

pub use changes::Trigger;
use commits::Committers;
pub(crate) use commits::is_offset_reset;
pub use delivery::TopicWriter;
use ottla_audit::protocol::{AuditRequest, BrokerCredential};
use ottla_audit::{Caller, snake_case};
use ottla_audit_recorder::Recorder;
use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::Values;
use ottla_wire::codec::RawTaggedField;
use ottla_wire::{ApiKey, Uuid};
pub use protection::send_unless_protected;
pub(crate) use rejection::{NOT_RECORDED, rejection};
pub use topic::TopicSettings;

use crate::accounts::TokenFinder;
use crate::broker::Broker;
use crate::forward::Requester;
use crate::request::{Connection, RequestContext};

/// A node's audit log.
pub struct Audit {
    pub recorder: Arc<Recorder>,
    /// `ottla.audit.reporters`.
    reporters: Vec<String>,
    /// Set on a broker, before it registers.
    credential: OnceLock<BrokerCredential>,
    committers: Committers,
    tokens: TokenFinder,
    /// The number of times that a client's request has been sent to a controller again.
    retries: AtomicU64,
}

impl Audit {
    /// Creates the audit log of a node. `reporters` may submit the events of standalone servers.
    #[must_use]
    pub fn new(recorder: Arc<Recorder>, reporters: Vec<String>, properties: &Values) -> Self {
        Self {
            recorder,
            reporters,
            credential: OnceLock::new(),
            committers: Committers::default(),
            tokens: TokenFinder::new(properties),
            retries: AtomicU64::new(0),
        }
    }

    /// Notes that a forwarded request is sent again, although the last attempt may have taken
    /// effect. The failure of a request that is in progress then has an unknown outcome.
    pub fn note_retry(&self) {
        self.retries.fetch_add(1, Ordering::Relaxed);
    }

    fn retries(&self) -> u64 {
        self.retries.load(Ordering::Relaxed)
    }

    /// Connects the audit log to the node's broker, which registers with `incarnation_id`.
    pub fn attach(self: &Arc<Self>, broker: &Broker, incarnation_id: Uuid) {
        let node_id = broker.node_id.0;
        let credential = BrokerCredential { node_id, incarnation_id: incarnation_id.to_string() };
        // A node has one broker.
        let _ = self.credential.set(credential);
        let _ = broker.activity.audit.set(Arc::clone(self));
    }

    /// Returns the proof that a request comes from this node's broker, if it has one.
    #[must_use]
    pub fn credential(&self) -> Option<&BrokerCredential> {
        self.credential.get()
    }

    /// Returns [`Audit::credential`] as a tagged field.
    #[must_use]
    pub fn credential_field(&self) -> Option<RawTaggedField> {
        Some(AuditRequest::Node(self.credential()?.clone()).to_field())
    }
}

impl Broker {
    /// Returns the audit log, if auditing is enabled.
    #[inline]
    #[must_use]
    pub fn audit(&self) -> Option<&Arc<Audit>> {
        self.activity.audit.get()
    }
}

/// Returns true if `credential` belongs to a registered broker.
#[must_use]
pub fn is_valid_credential(credential: &BrokerCredential, image: &MetadataImage) -> bool {
    let broker = image.brokers.get(&NodeId(credential.node_id));
    broker.is_some_and(|broker| broker.incarnation_id.to_string() == credential.incarnation_id)
}

/// Returns true if a request's tagged fields prove that it comes from a broker's audit log.
#[must_use]
pub fn has_credential(fields: &[RawTaggedField], image: &MetadataImage) -> bool {
    matches!(AuditRequest::from_fields(fields),
        Some(AuditRequest::Node(credential)) if is_valid_credential(&credential, image))
}

impl Connection {
    /// Describes the sender of a request on this connection for the audit log.
    #[must_use]
    pub fn caller(&self, client_id: &str) -> Caller {
        Caller {
            principal: self.principal.as_str().to_owned(),
            address: Some(self.peer),
            port: Some(self.peer_port),
            client_id: client_id.to_owned(),
            listener: self.listener.clone(),
            local_address: None,
        }
    }
}

impl Requester<'_> {
    /// Describes the original sender of a forwarded request for the audit log.
    #[must_use]
    pub fn caller(&self) -> Caller {
        Caller {
            principal: self.principal.to_owned(),
            address: self.host.rsplit('/').next().and_then(|address| address.parse().ok()),
            port: self.port,
            client_id: self.client_id.to_owned(),
            ..Caller::default()
        }
    }
}

impl RequestContext {
    /// Describes the client for the audit log.
    pub(crate) fn caller(&self) -> Caller {
        self.connection.caller(self.client_id())
    }
}

/// Returns an API's name in the audit log.
fn operation(api: ApiKey) -> String {
    snake_case(api.name())
}

/// Returns true for the APIs that read metadata.
fn is_describe(api: ApiKey) -> bool {
    let name = api.name();
    name.starts_with("List")
        || name.contains("Describe")
        || matches!(api, ApiKey::Metadata | ApiKey::OffsetFetch)
}
