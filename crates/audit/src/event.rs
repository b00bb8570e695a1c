//! Audit events: who did what, with which outcome.
//!
//! An event has no field for a setting's value, a request body or a URL, so that secrets cannot
//! reach the audit log by accident.

use std::net::{IpAddr, SocketAddr};

use ottla_wire::ErrorCode;
use serde::{Deserialize, Serialize};

/// Something that happened in a node or a service.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Event {
    pub service: Service,
    pub caller: Caller,
    pub action: Action,
    pub outcome: Outcome,
    /// The client that submitted the event, if it comes from another process. Only the receiving
    /// broker sets this field.
    #[serde(skip)]
    pub reported_by: Option<Box<Caller>>,
}

/// The component in which an event happened.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Service {
    Kafka,
    Registry,
    Connect,
    Sql,
    Console,
}

/// The client that caused an event.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Caller {
    /// For example, `User:alice`. For a failed authentication, the identity that the client
    /// claimed, which may be empty.
    pub principal: String,
    pub address: Option<IpAddr>,
    pub port: Option<u16>,
    pub client_id: String,
    /// The name of the listener that the client connected to, if it is known.
    pub listener: String,
    /// The address that the client connected to, if it is known.
    pub local_address: Option<SocketAddr>,
}

/// The subject of an event.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Action {
    Authentication {
        /// For example, `SASL-SCRAM`.
        protocol: String,
        /// Whether the connection was not encrypted.
        is_cleartext: bool,
        credential: Option<Credential>,
    },
    Request(Request),
    Lifecycle(Lifecycle),
}

/// The credential that a client presented, without its secret.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Credential {
    /// For example, `delegation_token`.
    pub kind: String,
    /// A token's ID, a Kerberos principal or a certificate's subject.
    pub id: String,
    /// The principal that created a delegation token.
    pub requester: Option<String>,
}

/// A request to a node or a service.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Request {
    /// The request's name in snake case, such as `create_topics`.
    pub operation: String,
    /// `None` for a request that is recorded only when it is denied.
    pub category: Option<Category>,
    pub resources: Vec<Resource>,
    /// The ACL operation that the client lacked, such as `WRITE`.
    pub missing_permission: Option<String>,
}

/// The kinds of event that `ottla.audit.events` selects.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Category {
    Authenticate,
    Management,
    Denied,
    Produce,
    Consume,
    Describe,
}

/// An object that a request refers to.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Resource {
    /// For example, `topic`.
    pub kind: String,
    pub name: String,
    /// A description of the change, without the values of settings. May be empty.
    pub change: String,
}

/// A change in the state of a node or of its auditing.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Lifecycle {
    NodeStarted,
    NodeStopped,
    AuditingStarted,
    AuditingStopped,
    /// This many events were discarded because the spool was full or damaged.
    EventsLost(u64),
}

/// How a request or an authentication ended.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Outcome {
    pub status: Status,
    /// The name of a Kafka error code, or an HTTP status code. May be empty.
    pub code: String,
    pub detail: String,
}

/// Whether an action took effect.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Status {
    /// The action may or may not have taken effect.
    #[default]
    Unknown,
    Success,
    Failure,
    /// The client was not authorized.
    Denied,
}

impl Event {
    /// Creates an event whose outcome is not known yet.
    #[must_use]
    pub fn new(service: Service, caller: Caller, action: Action) -> Self {
        Self { service, caller, action, outcome: Outcome::default(), reported_by: None }
    }

    /// Creates the event for a change whose outcome is not known yet.
    #[must_use]
    pub fn change(
        service: Service,
        caller: Caller,
        operation: &str,
        resources: Vec<Resource>,
    ) -> Self {
        let request = Request::new(operation, Some(Category::Management), resources);
        Self::new(service, caller, Action::Request(request))
    }

    /// Sets the outcome.
    #[must_use]
    pub fn with_outcome(self, outcome: Outcome) -> Self {
        Self { outcome, ..self }
    }
}

impl Service {
    /// Returns the service's name in the audit log.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Kafka => "kafka",
            Self::Registry => "registry",
            Self::Connect => "connect",
            Self::Sql => "sql",
            Self::Console => "console",
        }
    }
}

impl Credential {
    /// Creates a credential without a requester.
    #[must_use]
    pub fn new(kind: &str, id: String) -> Self {
        Self { kind: kind.to_owned(), id, requester: None }
    }
}

impl Request {
    /// Creates a request that lacks no permission.
    #[must_use]
    pub fn new(operation: &str, category: Option<Category>, resources: Vec<Resource>) -> Self {
        Self { operation: operation.to_owned(), category, resources, missing_permission: None }
    }
}

impl Category {
    /// Parses an item of `ottla.audit.events`.
    #[must_use]
    pub fn from_name(name: &str) -> Option<Self> {
        use Category::{Authenticate, Consume, Denied, Describe, Management, Produce};
        let all = [Authenticate, Management, Denied, Produce, Consume, Describe];
        all.into_iter().find(|category| category.name() == name)
    }

    /// Returns the category's name in `ottla.audit.events`.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Authenticate => "authenticate",
            Self::Management => "management",
            Self::Denied => "denied",
            Self::Produce => "produce",
            Self::Consume => "consume",
            Self::Describe => "describe",
        }
    }
}

impl Resource {
    /// The [`Resource::kind`] of a topic.
    pub const TOPIC: &str = "topic";

    /// Creates a resource without a description of a change.
    #[must_use]
    pub fn new(kind: &str, name: &str) -> Self {
        Self { kind: kind.to_owned(), name: name.to_owned(), change: String::new() }
    }

    /// Describes the change to the resource.
    #[must_use]
    pub fn with_change(self, change: impl Into<String>) -> Self {
        Self { change: change.into(), ..self }
    }
}

impl Outcome {
    /// Creates an outcome without a code.
    #[must_use]
    pub fn new(status: Status, detail: &str) -> Self {
        Self { status, code: String::new(), detail: detail.to_owned() }
    }

    /// Converts a Kafka error code. The response's error message is not used, because it can quote
    /// the value of a setting.
    #[must_use]
    pub fn from_error_code(code: ErrorCode) -> Self {
        let status = match code {
            ErrorCode::None => return Self::new(Status::Success, ""),
            // A coordinator also returns these errors if it fails after it has appended the change.
            ErrorCode::RequestTimedOut
            | ErrorCode::NotCoordinator
            | ErrorCode::CoordinatorNotAvailable => Status::Unknown,
            ErrorCode::TopicAuthorizationFailed
            | ErrorCode::GroupAuthorizationFailed
            | ErrorCode::ClusterAuthorizationFailed
            | ErrorCode::TransactionalIdAuthorizationFailed
            | ErrorCode::DelegationTokenOwnerMismatch
            | ErrorCode::DelegationTokenRequestNotAllowed
            | ErrorCode::DelegationTokenAuthorizationFailed => Status::Denied,
            _ => Status::Failure,
        };
        Self { status, code: code.name().to_owned(), detail: code.message().to_owned() }
    }

    /// Converts an HTTP status code. A server error, such as a timeout, does not prove that a
    /// change was not made.
    #[must_use]
    pub fn from_http_status(code: u16) -> Self {
        let status = match code {
            0..400 => Status::Success,
            _ if code == 401 || code == 403 => Status::Denied,
            400..500 => Status::Failure,
            _ => Status::Unknown,
        };
        Self { status, code: code.to_string(), detail: String::new() }
    }
}

/// Converts an API name such as `CreateTopics` to `create_topics`.
#[must_use]
pub fn snake_case(name: &str) -> String {
    let mut converted = String::with_capacity(name.len() + 4);
    for character in name.chars() {
        if character.is_ascii_uppercase() && !converted.is_empty() {
            converted.push('_');
        }
        converted.push(character.to_ascii_lowercase());
    }
    converted
}
