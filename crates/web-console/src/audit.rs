//! The console's audit log entries.
//!
//! The console logs these itself because brokers see only the console's address, and Kafka Connect,
//! the schema registry and SQL may not even see the user.

use std::fmt::Write as _;

use ottla_cluster_view::services::sql::statements::{STATEMENTS_MAX, statement_heads};
use ottla_cluster_view::text::visible;

use crate::visit::{Asked, Visit};

/// The log target for audit entries.
const TARGET: &str = "ottla_audit";
/// Form fields that name the object of a change. Other fields can hold secrets or records, and are never logged.
const OBJECT_FIELDS: [&str; 9] =
    ["name", "id", "subject", "version", "topic", "user", "principal", "entity", "service"];
/// Logged values are truncated to this length.
const VALUE_CHARACTERS_MAX: usize = 250;

/// The outcome of a login.
#[derive(Clone, Copy)]
pub(crate) enum Login {
    Allowed,
    Denied,
    Throttled,
    /// The cluster no longer accepts the credentials of a session.
    Revoked,
}

/// Logs a login to `server` with the browser's address.
pub(crate) fn login(principal: &str, outcome: Login, server: &str, asked: &Asked) {
    let outcome = match outcome {
        Login::Allowed => "Allowed",
        Login::Denied => "Denied",
        Login::Throttled => "Denied (too many failed logins)",
        Login::Revoked => "Denied (the session's credentials are no longer valid)",
    };
    let principal = shortened(principal);
    tracing::info!(target: TARGET, "Principal = {principal} is {outcome} to log in to {server} from host = {}", asked.peer);
}

/// Logs a change before it is made, so that disconnecting early cannot suppress the entry.
pub(crate) fn change(visit: &Visit) {
    let user = shortened(visit.session.user.as_deref().unwrap_or("ANONYMOUS"));
    let action = shortened(visit.action());
    let page = shortened(&visit.asked.path.join("/"));
    let mut object = String::new();
    for name in OBJECT_FIELDS {
        if let Some(value) = visit.given(name).filter(|value| !value.is_empty()) {
            let _ = write!(object, " {name}={:?}", shortened(value));
        }
    }
    let log = |object: &str| {
        tracing::info!(
            target: TARGET,
            "Principal = User:{user} requests {action} on the console's page /{page}{object} from host = {}",
            visit.asked.peer
        );
    };
    log(&object);
    for head in statement_heads(visit.text("statement")).take(STATEMENTS_MAX) {
        log(&format!(" statement={:?}", shortened(&head)));
    }
}

fn shortened(text: &str) -> String {
    let start: String = text.chars().take(VALUE_CHARACTERS_MAX).collect();
    visible(&start).into_owned()
}
