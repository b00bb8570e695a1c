//! The console's audit log entries.
//!
//! The console logs these itself because brokers see only the console's address, and Kafka Connect,
//! the schema registry and SQL may not even see the user.

use std::fmt::Write as _;

use ottla_cluster_view::services::sql::statements::{STATEMENTS_MAX, statement_heads};
use ottla_cluster_view::text::visible;

use crate::request_context::{PageRequest, RequestContext};

/// The log target for audit entries.
const TARGET: &str = "ottla_audit";
/// Form fields that identify the target of a change. Other fields can hold secrets or records, and
/// are never logged.
const OBJECT_FIELDS: [&str; 9] =
    ["name", "id", "subject", "version", "topic", "user", "principal", "entity", "service"];
/// Logged values are truncated to this length.
const VALUE_CHARACTERS_MAX: usize = 250;

/// The outcome of a login.
#[derive(Clone, Copy)]
pub(crate) enum LoginOutcome {
    Allowed,
    Denied,
    Throttled,
    /// The cluster no longer accepts a session's credentials.
    Revoked,
}

/// Logs a login to `server` with the browser's address.
pub(crate) fn log_login(
    principal: &str,
    outcome: LoginOutcome,
    server: &str,
    request: &PageRequest,
) {
    let outcome = match outcome {
        LoginOutcome::Allowed => "Allowed",
        LoginOutcome::Denied => "Denied",
        LoginOutcome::Throttled => "Denied (too many failed logins)",
        LoginOutcome::Revoked => "Denied (the session's credentials are no longer valid)",
    };
    let principal = truncate(principal);
    tracing::info!(target: TARGET, "Principal = {principal} is {outcome} to log in to {server} from host = {}", request.peer);
}

/// Logs a change before it is made, so that disconnecting early cannot suppress the entry.
pub(crate) fn log_change(context: &RequestContext) {
    let user = truncate(context.session.user.as_deref().unwrap_or("ANONYMOUS"));
    let action = truncate(context.action());
    let page = truncate(&context.request.path.join("/"));
    let mut object = String::new();
    for name in OBJECT_FIELDS {
        if let Some(value) = context.parameter(name).filter(|value| !value.is_empty()) {
            let _ = write!(object, " {name}={:?}", truncate(value));
        }
    }
    let log = |object: &str| {
        tracing::info!(
            target: TARGET,
            "Principal = User:{user} requests {action} on the console's page /{page}{object} from host = {}",
            context.request.peer
        );
    };
    log(&object);
    for head in statement_heads(context.text("statement")).take(STATEMENTS_MAX) {
        log(&format!(" statement={:?}", truncate(&head)));
    }
}

fn truncate(text: &str) -> String {
    let start: String = text.chars().take(VALUE_CHARACTERS_MAX).collect();
    visible(&start).into_owned()
}
