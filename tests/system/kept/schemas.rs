//! The shop's schemas: all formats, references, deletions and modes.

use crate::harness::differences::Differences;
use crate::harness::service::Service;

/// The requests, in order.
const REQUESTS: [(&str, &str, &str); 17] = [
    ("POST", "/subjects/people-value/versions", PEOPLE),
    ("PUT", "/config", r#"{"compatibility":"FULL"}"#),
    ("POST", "/subjects/customer/versions", CUSTOMER),
    (
        "POST",
        "/subjects/customer/versions",
        r#"{"schema":"{\"type\":\"record\",\"name\":\"Customer\",\"fields\":[{\"name\":\"name\",\"type\":\"string\"},{\"name\":\"town\",\"type\":[\"null\",\"string\"],\"default\":null}]}"}"#,
    ),
    (
        "POST",
        "/subjects/order/versions",
        r#"{"schema":"{\"type\":\"record\",\"name\":\"Order\",\"fields\":[{\"name\":\"by\",\"type\":\"Customer\"}]}","references":[{"name":"Customer","subject":"customer","version":1}]}"#,
    ),
    (
        "POST",
        "/subjects/note/versions",
        r#"{"schemaType":"JSON","schema":"{\"type\":\"object\",\"properties\":{\"text\":{\"type\":\"string\"}}}"}"#,
    ),
    (
        "POST",
        "/subjects/line/versions",
        r#"{"schemaType":"PROTOBUF","schema":"syntax = \"proto3\"; message Line { string text = 1; }"}"#,
    ),
    (
        "POST",
        "/subjects/page/versions",
        r#"{"schemaType":"PROTOBUF","schema":"syntax = \"proto3\"; import \"line.proto\"; message Page { repeated Line lines = 1; }","references":[{"name":"line.proto","subject":"line","version":1}]}"#,
    ),
    ("POST", "/subjects/old/versions", r#"{"schema":"\"int\""}"#),
    ("DELETE", "/subjects/old", ""),
    ("POST", "/subjects/gone/versions", r#"{"schema":"\"float\""}"#),
    ("DELETE", "/subjects/gone", ""),
    ("DELETE", "/subjects/gone?permanent=true", ""),
    ("POST", "/subjects/frozen/versions", r#"{"schema":"\"long\""}"#),
    ("PUT", "/mode/frozen", r#"{"mode":"READONLY"}"#),
    ("PUT", "/config/customer", r#"{"compatibility":"BACKWARD"}"#),
    ("POST", "/subjects/:.branch:customer/versions", CUSTOMER),
];

const PEOPLE: &str = r#"{"schema":"{\"type\":\"record\",\"name\":\"Person\",\"fields\":[{\"name\":\"town\",\"type\":\"string\"}]}"}"#;
const CUSTOMER: &str = r#"{"schema":"{\"type\":\"record\",\"name\":\"Customer\",\"fields\":[{\"name\":\"name\",\"type\":\"string\"}]}"}"#;

/// Sends the requests.
pub fn register(registry: &Service) {
    for (method, path, body) in REQUESTS {
        registry.request_ok(method, path, body);
    }
}

/// Checks that further changes follow the same rules and never reuse an ID.
pub fn check_resumes(registry: &Service, differences: &mut Differences) {
    let new = r#"{"schema":"\"bytes\""}"#;
    let required = r#"{"schema":"{\"type\":\"record\",\"name\":\"Customer\",\"fields\":[{\"name\":\"name\",\"type\":\"string\"},{\"name\":\"age\",\"type\":\"int\"}]}"}"#;
    let rows = [
        ("an old schema has its id", "POST", "/subjects/customer/versions", CUSTOMER, "200 id 2"),
        ("a new one has the next id", "POST", "/subjects/new/versions", new, "200 id 12"),
        ("incompatible", "POST", "/subjects/customer/versions", required, "409"),
        ("read-only", "POST", "/subjects/frozen/versions", new, "422"),
        ("referred to", "DELETE", "/subjects/line/versions/1", "", "422"),
        ("deleted", "GET", "/subjects/old/versions", "", "404"),
    ];
    for (what, method, path, body, expected) in rows {
        let (status, body) = registry.request(method, path, body).expect("the server responds");
        let id = super::inventory::field(&body, "id").filter(|_| status == 200);
        let found = id.map_or(status.to_string(), |id| format!("{status} id {id}"));
        differences.compare(what, &[found], &[expected]);
    }
}
