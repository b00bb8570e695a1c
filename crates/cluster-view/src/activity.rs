//! Audit events that brokers keep: changes, denied requests and failed logins. Only Ottla brokers
//! provide these events (`docs/adr/0009`). With auditing enabled, [`audit_log`] reads the same kinds
//! of event from the audit topic.

mod audit_log;

use std::cmp::Reverse;

pub use audit_log::{AuditLog, audit_log};
use ottla_client::admin::{AclOperation, ResourceType};
use ottla_client::cluster::MetadataImage;
use ottla_client::wire::additions::NodeActivity;
pub use ottla_client::wire::additions::{Event, EventKind};
use ottla_client::{Admin, ErrorCode};

use crate::traffic::{ReportError, query_brokers};

/// The events from all brokers.
#[derive(Clone, Debug, Default)]
pub struct Activity {
    /// Events with the ID of the reporting broker, newest first.
    pub events: Vec<(i32, Event)>,
    /// The time from which every responding broker's event history is complete.
    pub complete_since_ms: Option<i64>,
    /// Brokers that did not report their events, with the reason.
    pub failed_brokers: Vec<(i32, ReportError)>,
}

/// An event from the audit log or from a broker's memory.
#[derive(Clone, Debug)]
pub struct Entry {
    /// The node that recorded the event.
    pub node_id: i32,
    pub event: Event,
    pub outcome: Outcome,
}

/// The outcome of a request or a login.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    Succeeded,
    /// Has the missing permission, if it is known.
    Denied(Option<AclOperation>),
    /// Has the error name, the HTTP status, or the reason why a login failed.
    Failed(String),
    Unknown,
}

impl Entry {
    /// Creates an entry for an event whose own fields give the outcome.
    #[must_use]
    pub fn new(node_id: i32, event: Event) -> Self {
        let outcome = match (event.kind, missing_permission(&event)) {
            (EventKind::Change, _) => Outcome::Succeeded,
            (EventKind::Refusal, Some((operation, _))) => Outcome::Denied(Some(operation)),
            (EventKind::Refusal, None) if event.error_code == 0 => Outcome::Denied(None),
            (EventKind::Refusal, None) => {
                Outcome::Failed(ErrorCode::from_code(event.error_code).name().to_owned())
            }
            (EventKind::RefusedLogin, _) => Outcome::Failed(event.detail.clone()),
        };
        Self { node_id, event, outcome }
    }
}

/// Queries each broker in `image`, and merges their events by time.
pub async fn activity(admin: &Admin, image: &MetadataImage) -> Activity {
    let mut all = Activity::default();
    for (broker, result) in query_brokers::<NodeActivity>(admin, image).await {
        match result {
            Ok(result) => {
                all.complete_since_ms = all.complete_since_ms.max(Some(result.complete_since_ms));
                all.events.extend(result.events.into_iter().rev().map(|event| (broker, event)));
            }
            Err(error) => all.failed_brokers.push((broker, error)),
        }
    }
    all.events.sort_by_key(|(_, event)| Reverse(event.last_ms));
    all
}

/// Returns the operation that the authorizer denied, and the resource type.
#[must_use]
pub fn missing_permission(event: &Event) -> Option<(AclOperation, ResourceType)> {
    let operation = AclOperation::from_code(event.missing_operation?)?;
    Some((operation, ResourceType::from_code(event.resource_type)?))
}

/// Returns the `ottla acls` arguments that allow the denied operation.
///
/// Returns `None` if a name was truncated or is `*`. In an ACL, `*` is a wildcard, so a client
/// could trick an administrator into granting more than it requested.
#[must_use]
pub fn allow_acl_arguments(event: &Event) -> Option<Vec<String>> {
    let (operation, resource_type) = missing_permission(event)?;
    let is_exact =
        |name: &str| !name.ends_with(Event::CUT) && name.trim() == name && !name.is_empty();
    let is_wildcard = event.resource == "*" || event.principal == "User:*";
    if is_wildcard || !is_exact(&event.resource) || !is_exact(&event.principal) {
        return None;
    }
    // The `=` keeps a name that starts with a dash from being parsed as an option.
    let named = |option: &str| format!("--{option}={}", event.resource);
    let resource = match resource_type {
        ResourceType::Topic => named("topic"),
        ResourceType::Group => named("group"),
        ResourceType::TransactionalId => named("transactional-id"),
        ResourceType::DelegationToken => named("delegation-token"),
        ResourceType::User => named("user-principal"),
        ResourceType::Cluster => "--cluster".to_owned(),
    };
    let operation = format!("{operation:?}");
    let words: [&str; 6] =
        ["--add", "--allow-principal", &event.principal, "--operation", &operation, &resource];
    Some(words.map(str::to_owned).into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggested_acl_covers_exactly_the_denied_resource() {
        let arguments = |resource: &str, missing: Option<AclOperation>| {
            let event = Event {
                principal: "User:bob".to_owned(),
                resource_type: ResourceType::Topic.code(),
                resource: resource.to_owned(),
                missing_operation: missing.map(AclOperation::code),
                ..Event::default()
            };
            allow_acl_arguments(&event).map(|words| words.join(" "))
        };
        let missing = Some(AclOperation::AlterConfigs);
        let expected = "--add --allow-principal User:bob --operation AlterConfigs --topic=orders";
        assert_eq!(arguments("orders", missing).as_deref(), Some(expected));
        assert_eq!(arguments("orders", None), None);
        for name in ["*", " *", "", "long…"] {
            assert_eq!(arguments(name, missing), None, "{name}");
        }
    }
}
