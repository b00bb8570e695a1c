//! Reads the newest changes, denials and failed logins from the audit topic.

use std::cmp::Reverse;
use std::time::Duration;

use ottla_audit::protocol::AuditResponse;
use ottla_audit::{Category, Service, TOPIC, ocsf};
use ottla_client::admin::{AclOperation, IsolationLevel, ResourceType};
use ottla_client::cluster::MetadataImage;
use ottla_client::{Admin, ErrorCode};
use serde_json::Value;
use tokio::time::Instant;

use super::{Entry, Event, EventKind, Outcome};
use crate::records::{Cursor, Search, Source, StartPosition};
use crate::timeouts::with_timeout;
use crate::traffic::query_brokers;

/// Limits on one read. Successful logins and data access count as records but are not shown.
const EVENTS_MAX: usize = 3000;
const READ_TIMEOUT: Duration = Duration::from_secs(3);

/// The end of the audit log.
#[derive(Clone, Debug)]
pub struct AuditLog {
    /// Newest first.
    pub entries: Vec<Entry>,
    pub complete_since_ms: i64,
}

/// Reads the audit topic backward. Returns `None` if no broker audits.
///
/// # Errors
/// Returns the reason if the topic cannot be read.
pub async fn audit_log(admin: &Admin, image: &MetadataImage) -> Option<Result<AuditLog, String>> {
    let brokers = query_brokers::<AuditResponse>(admin, image).await;
    if !brokers.values().any(Result::is_ok) {
        return None;
    }
    Some(read(admin).await)
}

async fn read(admin: &Admin) -> Result<AuditLog, String> {
    let image = with_timeout("Metadata", admin.cluster().metadata_of(&[TOPIC])).await;
    let image = image.map_err(|error| error.to_string())?;
    let topic = image.topic(TOPIC).ok_or("it does not exist, or you may not read it")?.clone();
    let isolation = IsolationLevel::ReadUncommitted;
    let source = Source { admin: admin.clone(), topic, partition: Some(0), isolation };
    let search = Search::open(&source, StartPosition::Newest, &Cursor::default()).await;
    let mut search = search.map_err(|error| error.to_string())?;
    let started_at = Instant::now();
    let mut events = Vec::new();
    while !search.is_done() && events.len() < EVENTS_MAX && started_at.elapsed() < READ_TIMEOUT {
        let record = search.take().await.map_err(|error| error.to_string())?;
        let json = record.and_then(|record| serde_json::from_slice(&record.value?).ok());
        events.extend(json.as_ref().map(parse).unwrap_or_default());
    }
    let Some(complete_since_ms) = search.reached_ms() else {
        return Err("it is offline or empty".to_owned());
    };
    events.sort_by_key(|entry| Reverse(entry.event.last_ms));
    Ok(AuditLog { entries: events, complete_since_ms })
}

/// Converts an OCSF event to one entry per resource.
fn parse(json: &Value) -> Vec<Entry> {
    let node_id =
        json["unmapped"]["node_id"].as_i64().and_then(|id| i32::try_from(id).ok()).unwrap_or(-1);
    let first_ms = json["time"].as_i64().unwrap_or_default();
    let common = Event {
        first_ms,
        last_ms: json["end_time"].as_i64().unwrap_or(first_ms),
        count: json["count"].as_i64().unwrap_or(1),
        address: text(&json["src_endpoint"]["ip"]).to_owned(),
        ..Event::default()
    };
    match json["class_uid"].as_i64() {
        Some(ocsf::AUTHENTICATION) if json["status_id"] != 1 => vec![Entry::new(
            node_id,
            Event {
                kind: EventKind::RefusedLogin,
                principal: text(&json["user"]["uid"]).to_owned(),
                request: text(&json["auth_protocol"]).to_owned(),
                detail: text(&json["status_detail"]).to_owned(),
                ..common
            },
        )],
        Some(ocsf::API_ACTIVITY) => parse_request(json, node_id, common),
        _ => Vec::new(),
    }
}

fn parse_request(json: &Value, node_id: i32, common: Event) -> Vec<Entry> {
    let is_denied = json["actor"]["authorizations"][0]["decision"] == ocsf::DENIED;
    if !is_denied && json["unmapped"]["category"] != Category::Management.name() {
        return Vec::new();
    }
    let code = text(&json["status_code"]);
    if code == ErrorCode::TopicAlreadyExists.name() {
        return Vec::new();
    }
    let permission = text(&json["unmapped"]["missing_permission"]);
    let missing = AclOperation::ALL.iter().find(|operation| operation.name() == permission);
    let outcome = match json["status_id"].as_i64() {
        _ if missing.is_some() => Outcome::Denied(missing.copied()),
        Some(1) => Outcome::Succeeded,
        Some(2) if is_denied => Outcome::Denied(None),
        Some(2) => Outcome::Failed(code.to_owned()),
        _ => Outcome::Unknown,
    };
    let common = Event {
        kind: if json["status_id"] == 1 { EventKind::Change } else { EventKind::Refusal },
        missing_operation: missing.map(|operation| operation.code()),
        principal: text(&json["actor"]["user"]["uid"]).to_owned(),
        request: text(&json["api"]["operation"]).to_owned(),
        ..common
    };
    let service = text(&json["api"]["service"]["name"]);
    let resources = json["resources"].as_array().filter(|resources| !resources.is_empty());
    let resources = resources.map_or(std::slice::from_ref(&Value::Null), Vec::as_slice);
    let entry = |resource: &Value| {
        let event = with_resource(common.clone(), service, resource);
        Entry { node_id, event, outcome: outcome.clone() }
    };
    resources.iter().map(entry).collect()
}

fn with_resource(event: Event, service: &str, resource: &Value) -> Event {
    let kind = text(&resource["type"]);
    let name = text(&resource["name"]);
    let change = text(&resource["data"]["change"]);
    if service != Service::Kafka.name() {
        let change = if change.is_empty() { String::new() } else { format!("({change})") };
        let words = [event.request.as_str(), name, change.as_str(), "in", service];
        let words: Vec<&str> = words.into_iter().filter(|word| !word.is_empty()).collect();
        return Event { detail: words.join(" "), ..event };
    }
    let detail = if change.is_empty() { event.request.clone() } else { change.to_owned() };
    // SCRAM users, ACLs, quotas and brokers are governed by the cluster's ACLs.
    let known = ResourceType::ALL.iter().find(|known| {
        known.name().eq_ignore_ascii_case(kind)
            && (**known != ResourceType::User || change.is_empty())
    });
    let resource_type = known.unwrap_or(&ResourceType::Cluster).code();
    Event { resource_type, resource: name.to_owned(), detail, ..event }
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}
