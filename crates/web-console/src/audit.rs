//! The console's logins and changes, in the process's log and in the cluster's audit log.
//!
//! The console records these itself because brokers see only the console's address, and Kafka Connect,
//! the schema registry and SQL may not even see the user.

use std::fmt::Write as _;

use axum::http::StatusCode;
use ottla_audit::{Action, Caller, Outcome, Resource, Status};
use ottla_cluster_view::text::visible;
use ottla_cluster_view_sql::statements::{STATEMENTS_MAX, statement_heads};

use crate::error::PageError;
use crate::request_context::{PageRequest, PageResult, RequestContext};
use crate::server::{Console, is_secure};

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
    console: &Console,
    principal: &str,
    outcome: LoginOutcome,
    server: &str,
    request: &PageRequest,
) {
    let status =
        if matches!(outcome, LoginOutcome::Allowed) { Status::Success } else { Status::Failure };
    let outcome = match outcome {
        LoginOutcome::Allowed => "Allowed",
        LoginOutcome::Denied => "Denied",
        LoginOutcome::Throttled => "Denied (too many failed logins)",
        LoginOutcome::Revoked => "Denied (the session's credentials are no longer valid)",
    };
    let principal = truncate(principal);
    tracing::info!(target: TARGET, "Principal = {principal} is {outcome} to log in to {server} from host = {}", request.peer);
    let is_cleartext = !is_secure(&console.config);
    console.config.audit.record(
        caller(principal, request),
        Action::Authentication { protocol: "HTTP-Form".to_owned(), is_cleartext, credential: None },
        Outcome::new(status, &format!("{outcome} to log in to {server}")),
    );
}

/// Runs `change` for a submitted form, and records it with its outcome.
pub(crate) async fn record_change(
    context: &RequestContext,
    change: impl Future<Output = PageResult>,
) -> PageResult {
    log_change(context);
    let audit = &context.config().audit;
    if !audit.is_connected() {
        return change.await;
    }
    let user = context.session.user.as_deref().unwrap_or("ANONYMOUS");
    let caller = caller(format!("User:{user}"), &context.request);
    let section = context.request.path.first().map_or("", String::as_str);
    let operation = truncate(&format!("{}_{section}", context.action())).replace('-', "_");
    let outcome = |result: &PageResult| match result {
        Ok(response) => Outcome::from_http_status(response.status().as_u16()),
        Err(error) => error.outcome(),
    };
    let recorded = audit.change(caller, &operation, resources(context), change, outcome).await;
    recorded.map_err(|error| PageError::new(StatusCode::SERVICE_UNAVAILABLE, error.to_string()))?
}

fn caller(principal: String, request: &PageRequest) -> Caller {
    Caller { principal, address: Some(request.peer), ..Caller::default() }
}

/// Returns the page, and the objects that its path and the form name.
fn resources(context: &RequestContext) -> Vec<Resource> {
    let path = &context.request.path;
    let mut resources = Vec::new();
    if let [section, topic, ..] = path.as_slice()
        && section == "topics"
    {
        resources.push(Resource::new(Resource::TOPIC, &truncate(topic)));
    }
    for field in OBJECT_FIELDS {
        let value = context.parameter(field).filter(|value| !value.is_empty());
        resources.extend(value.map(|value| Resource::new(field, &truncate(value))));
    }
    resources.push(Resource::new("page", &truncate(&path.join("/"))));
    resources
}

/// Logs a change before it is made, so that disconnecting early cannot suppress the entry.
fn log_change(context: &RequestContext) {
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
