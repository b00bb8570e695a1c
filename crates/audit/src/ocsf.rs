//! The JSON form of an event, in the Open Cybersecurity Schema Framework (OCSF).
//!
//! Clients control most of an event's strings, so every string is truncated, and an event with many
//! resources is split. An encoded event is therefore always smaller than [`EVENT_BYTES_MAX`].

use serde_json::{Map, Value, json};

use crate::{Action, Caller, Credential, Event, Lifecycle, Request, Resource, Status};

/// The version of the OCSF schema that events follow.
pub const VERSION: &str = "1.3.0";

/// The class of authentication events.
pub const AUTHENTICATION: i64 = 3002;
/// The class of start and stop events.
pub const APPLICATION_LIFECYCLE: i64 = 6002;
/// The class of request events.
pub const API_ACTIVITY: i64 = 6003;

/// The value of `actor.authorizations[].decision` for a denied request.
pub const DENIED: &str = "denied";

/// An upper bound on the size of an encoded event.
pub const EVENT_BYTES_MAX: usize = 512 << 10;

/// Maximum size of a name, and of the description of a change.
const NAME_BYTES_MAX: usize = 1024;
const CHANGE_BYTES_MAX: usize = 16 << 10;
/// Maximum size of one event's resources. JSON escapes can make them six times as large.
const RESOURCES_BYTES_MAX: usize = 48 << 10;
/// The size of an encoded resource without its strings.
const RESOURCE_OVERHEAD_BYTES: usize = 48;

/// OCSF's value for "other" in every enumeration.
const OTHER: i64 = 99;

/// The node that records events.
#[derive(Clone, Debug)]
pub struct Origin {
    pub cluster_id: String,
    pub node_id: i32,
}

/// When and how often an event occurred. Times are in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Occurrences {
    pub first_ms: i64,
    pub last_ms: i64,
    pub count: u64,
}

impl Occurrences {
    /// Returns a single occurrence.
    #[must_use]
    pub fn once(at_ms: i64) -> Self {
        Self { first_ms: at_ms, last_ms: at_ms, count: 1 }
    }
}

/// Encodes an event as one or more JSON objects without line breaks. `next_uid` returns a unique
/// ID for each object.
pub fn encode(
    event: &Event,
    occurrences: Occurrences,
    origin: &Origin,
    mut next_uid: impl FnMut() -> String,
) -> Vec<String> {
    let bodies = match &event.action {
        Action::Authentication { protocol, is_cleartext, credential } => {
            let mut body = authentication(event, origin, protocol, *is_cleartext);
            if let Some(credential) = credential {
                add_credential(&mut body, credential);
            }
            vec![body]
        }
        Action::Request(request) => split(&request.resources)
            .into_iter()
            .map(|resources| api_activity(event, origin, request, resources))
            .collect(),
        Action::Lifecycle(change) => vec![lifecycle(*change, origin)],
    };
    let complete = |mut body: Value| {
        add_outcome(&mut body, event);
        add_context(&mut body, event, occurrences, origin);
        body["metadata"]["uid"] = next_uid().into();
        body.to_string()
    };
    bodies.into_iter().map(complete).collect()
}

fn authentication(event: &Event, origin: &Origin, protocol: &str, is_cleartext: bool) -> Value {
    const LOGON: i64 = 1;
    let mut body = classified(AUTHENTICATION, LOGON);
    body["user"] = user(&event.caller);
    body["auth_protocol"] = name(protocol).into();
    body["auth_protocol_id"] = OTHER.into();
    body["is_cleartext"] = is_cleartext.into();
    body["service"] = json!({ "name": event.service.name() });
    add_endpoints(&mut body, event, origin);
    body
}

fn add_credential(body: &mut Value, credential: &Credential) {
    body["user"]["credential_uid"] = name(&credential.id).into();
    body["unmapped"]["credential_type"] = name(&credential.kind).into();
    if let Some(requester) = &credential.requester {
        body["unmapped"]["token_requester"] = name(requester).into();
    }
}

fn api_activity(
    event: &Event,
    origin: &Origin,
    request: &Request,
    resources: &[Resource],
) -> Value {
    let mut body = classified(API_ACTIVITY, api_activity_id(&request.operation));
    body["api"] = json!({
        "operation": name(&request.operation),
        "service": { "name": event.service.name() },
    });
    body["actor"] = json!({ "user": user(&event.caller) });
    // A request with an unknown outcome may not have reached the authorizer.
    if event.outcome.status != Status::Unknown {
        let decision = if event.outcome.status == Status::Denied { DENIED } else { "authorized" };
        body["actor"]["authorizations"] = json!([{ "decision": decision }]);
    }
    body["resources"] = resources.iter().map(resource).collect();
    if let Some(category) = request.category {
        body["unmapped"]["category"] = category.name().into();
    }
    if let Some(permission) = &request.missing_permission {
        body["unmapped"]["missing_permission"] = name(permission).into();
    }
    add_endpoints(&mut body, event, origin);
    body
}

/// Classifies an operation as a create, read, update or delete.
fn api_activity_id(operation: &str) -> i64 {
    let has = |verbs: &[&str]| operation.split('_').any(|word| verbs.contains(&word));
    if has(&["delete", "drop", "remove", "unregister", "expire", "terminate"]) {
        4
    } else if has(&["create", "register", "add", "produce", "insert"]) {
        1
    } else if has(&["fetch", "describe", "list", "metadata", "get", "validate"]) {
        2
    } else {
        3
    }
}

fn lifecycle(change: Lifecycle, origin: &Origin) -> Value {
    const START: i64 = 3;
    const STOP: i64 = 4;
    let (activity, feature, message) = match change {
        Lifecycle::NodeStarted => (START, "node", "The node has started.".to_owned()),
        Lifecycle::NodeStopped => (STOP, "node", "The node is shutting down.".to_owned()),
        Lifecycle::AuditingStarted => (START, "audit", "Auditing has started.".to_owned()),
        Lifecycle::AuditingStopped => (STOP, "audit", "Auditing is stopping.".to_owned()),
        Lifecycle::EventsLost(count) => (
            OTHER,
            "audit",
            format!("{count} events were lost because the spool was full or damaged."),
        ),
    };
    let mut body = classified(APPLICATION_LIFECYCLE, activity);
    body["app"] = product();
    body["app"]["uid"] = origin.node_id.to_string().into();
    body["app"]["feature"] = json!({ "name": feature });
    body["message"] = message.into();
    if let Lifecycle::EventsLost(count) = change {
        body["activity_name"] = "Events lost".into();
        body["unmapped"]["lost_events"] = count.into();
    }
    body
}

fn classified(class: i64, activity: i64) -> Value {
    json!({
        "category_uid": class / 1000,
        "class_uid": class,
        "activity_id": activity,
        "type_uid": class * 100 + activity,
    })
}

fn add_outcome(body: &mut Value, event: &Event) {
    const INFORMATIONAL: i64 = 1;
    const LOW: i64 = 2;
    let outcome = &event.outcome;
    let (status_id, status, severity_id) = match outcome.status {
        Status::Unknown => (0, "Unknown", LOW),
        Status::Success => (1, "Success", INFORMATIONAL),
        Status::Failure | Status::Denied => (2, "Failure", LOW),
    };
    body["status_id"] = status_id.into();
    body["status"] = status.into();
    body["severity_id"] = severity_id.into();
    for (field, text) in [("status_code", &outcome.code), ("status_detail", &outcome.detail)] {
        if !text.is_empty() {
            body[field] = name(text).into();
        }
    }
}

fn add_context(body: &mut Value, event: &Event, occurrences: Occurrences, origin: &Origin) {
    body["time"] = occurrences.first_ms.into();
    body["count"] = occurrences.count.into();
    if occurrences.count > 1 {
        body["start_time"] = occurrences.first_ms.into();
        body["end_time"] = occurrences.last_ms.into();
    }
    body["metadata"] = json!({ "version": VERSION, "product": product() });
    body["unmapped"]["cluster_id"] = origin.cluster_id.as_str().into();
    body["unmapped"]["node_id"] = origin.node_id.into();
    if let Some(reporter) = &event.reported_by {
        body["unmapped"]["reported_by"] =
            json!({ "user": user(reporter), "endpoint": source(reporter) });
    }
}

fn add_endpoints(body: &mut Value, event: &Event, origin: &Origin) {
    let caller = &event.caller;
    body["src_endpoint"] = source(caller);
    let mut destination = json!({ "svc_name": event.service.name() });
    if event.reported_by.is_none() {
        destination["uid"] = origin.node_id.to_string().into();
    }
    if !caller.listener.is_empty() {
        destination["name"] = name(&caller.listener).into();
    }
    if let Some(address) = caller.local_address {
        destination["ip"] = address.ip().to_canonical().to_string().into();
        destination["port"] = address.port().into();
    }
    body["dst_endpoint"] = destination;
}

fn source(caller: &Caller) -> Value {
    let mut endpoint = Map::new();
    if let Some(address) = caller.address {
        endpoint.insert("ip".to_owned(), address.to_canonical().to_string().into());
    }
    if let Some(port) = caller.port {
        endpoint.insert("port".to_owned(), port.into());
    }
    // OCSF requires an address or a name.
    if !caller.client_id.is_empty() || caller.address.is_none() {
        endpoint.insert("name".to_owned(), name(&caller.client_id).into());
    }
    endpoint.into()
}

fn user(caller: &Caller) -> Value {
    let principal = caller.principal.as_str();
    let user_name = principal.strip_prefix("User:").unwrap_or(principal);
    json!({ "name": name(user_name), "uid": name(principal) })
}

fn resource(resource: &Resource) -> Value {
    let mut encoded = json!({ "type": name(&resource.kind), "name": name(&resource.name) });
    if !resource.change.is_empty() {
        encoded["data"] = json!({ "change": truncate(&resource.change, CHANGE_BYTES_MAX) });
    }
    encoded
}

fn product() -> Value {
    json!({ "name": "Ottla", "vendor_name": "Ottla", "version": env!("CARGO_PKG_VERSION") })
}

/// Splits resources into at least one group, each of which fits in an event.
fn split(resources: &[Resource]) -> Vec<&[Resource]> {
    let mut groups = Vec::new();
    let mut start = 0;
    let mut group_bytes = 0;
    for (index, resource) in resources.iter().enumerate() {
        let bytes = RESOURCE_OVERHEAD_BYTES
            + resource.kind.len().min(NAME_BYTES_MAX)
            + resource.name.len().min(NAME_BYTES_MAX)
            + resource.change.len().min(CHANGE_BYTES_MAX);
        if group_bytes + bytes > RESOURCES_BYTES_MAX {
            groups.push(&resources[start..index]);
            start = index;
            group_bytes = 0;
        }
        group_bytes += bytes;
    }
    groups.push(&resources[start..]);
    groups
}

fn name(text: &str) -> String {
    truncate(text, NAME_BYTES_MAX)
}

fn truncate(text: &str, bytes_max: usize) -> String {
    if text.len() <= bytes_max {
        return text.to_owned();
    }
    format!("{}…", &text[..text.floor_char_boundary(bytes_max)])
}

#[cfg(test)]
mod tests {
    use ottla_wire::ErrorCode;

    use super::*;
    use crate::{Outcome, Service};

    fn encoded(event: &Event) -> Vec<String> {
        let origin = Origin { cluster_id: "c".to_owned(), node_id: 1 };
        encode(event, Occurrences::once(5), &origin, || "uid".to_owned())
    }

    #[test]
    fn denied_request_is_a_failure_with_a_denied_decision() {
        let caller = Caller { principal: "User:alice".to_owned(), ..Caller::default() };
        let resources = vec![Resource::new(Resource::TOPIC, "orders")];
        let event = Event::change(Service::Kafka, caller, "delete_topics", resources)
            .with_outcome(Outcome::from_error_code(ErrorCode::TopicAuthorizationFailed));
        let json: Value = serde_json::from_str(&encoded(&event)[0]).unwrap();
        assert_eq!(json["type_uid"], 600_304);
        assert_eq!(json["status_id"], 2);
        assert_eq!(json["actor"]["user"]["name"], "alice");
        assert_eq!(json["actor"]["authorizations"][0]["decision"], "denied");
        assert_eq!(json["resources"], json!([{ "type": "topic", "name": "orders" }]));
    }

    #[test]
    fn oversized_event_is_split_without_losing_a_resource() {
        let text = "\u{1}\n".repeat(20_000);
        let caller =
            Caller { principal: text.clone(), client_id: text.clone(), ..Caller::default() };
        let resources = vec![Resource::new(&text, &text).with_change(text.clone()); 9];
        let parts = encoded(&Event::change(Service::Kafka, caller, &text, resources));
        assert!(parts.iter().all(|part| part.len() < EVENT_BYTES_MAX && !part.contains('\n')));
        let count = |part: &String| {
            serde_json::from_str::<Value>(part).unwrap()["resources"].as_array().unwrap().len()
        };
        assert_eq!(parts.iter().map(count).sum::<usize>(), 9);
    }
}
