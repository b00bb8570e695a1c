//! Compares REST responses with those of Apache Kafka's worker.

use std::path::Path;

use ottla_connect::api::json::Json;
use tempfile::TempDir;

use super::worker::{Worker, states_in, wait};
use crate::clients::node::Node;

/// Messages specific to Java or its JSON parser. For these, only the status and error code are
/// compared.
const JAVA_SPECIFIC_MESSAGES: [&str; 8] = [
    "Unrecognized token",
    "Cannot invoke",
    "Cannot deserialize",
    "Cannot construct",
    "Unexpected end-of-input",
    "Unrecognized field",
    "available connectors are",
    "Invalid regex",
];

/// A new connector whose tasks the Apache worker had not yet created when the response was
/// recorded. Ottla creates them immediately.
const WITHOUT_TASKS: &str = "/connectors/n1";

/// Unordered lists: connector names, offsets and topics.
const UNORDERED: [&str; 3] = ["", "offsets", "topics"];

/// The endings of the settings whose defaults differ from Kafka's.
const OWN_DEFAULTS: [&str; 3] = [
    "consumer.override.auto.offset.reset",
    "consumer.override.isolation.level",
    "replace.null.with.default",
];

/// Removes the parts of a JSON member that vary between runs or that only Ottla has. `name` is
/// empty for the top-level value.
fn comparable(name: &str, json: Json) -> Json {
    match json {
        Json::Integer(_) if name == "last_modified" => "a time".into(),
        Json::Object(members) => {
            let has_own_default = members.iter().any(|(name, value)| {
                let is_own = |name: &str| OWN_DEFAULTS.iter().any(|own| name.ends_with(own));
                name == "name" && value.as_str().is_some_and(is_own)
            });
            let mut members: Vec<(String, Json)> = members
                .into_iter()
                .filter(|(name, value)| {
                    // A validation reports the default as the value of a setting that is not set.
                    let is_flag = matches!(value.as_str(), Some("true" | "false"));
                    !(has_own_default && (name == "default_value" || name == "value" && is_flag))
                })
                .filter(|(name, _)| {
                    !matches!(
                        name.as_str(),
                        "documentation" | "commit" | "kafka_cluster_id" | "trace" | "warnings"
                    )
                })
                .map(|(name, value)| {
                    let value = comparable(&name, value);
                    (name, value)
                })
                .collect();
            members.sort_by(|left, right| left.0.cmp(&right.0));
            Json::Object(members)
        }
        Json::Array(items) => {
            // Apache Kafka does not list these connectors.
            let others = ["com.", "io.", "org.apache.kafka.connect.mirror."];
            let is_known = |item: &Json| {
                let class = item.get("class").and_then(Json::as_str).unwrap_or_default();
                !others.iter().any(|package| class.starts_with(package))
            };
            let mut items: Vec<Json> =
                items.into_iter().filter(is_known).map(|item| comparable("item", item)).collect();
            if UNORDERED.contains(&name) && items.iter().all(|item| item.get("class").is_none()) {
                items.sort_by_key(Json::to_string);
            }
            Json::Array(items)
        }
        other => other,
    }
}

/// Sends the requests in a file, and compares the responses with the Apache worker's.
fn check(worker: &Worker, dir: &Path, cases: &[u8]) {
    let directory = dir.display().to_string();
    let Json::Array(cases) = Json::parse(cases).expect("valid JSON") else {
        panic!("expected a list")
    };
    let mut differences = Vec::new();
    for case in &cases {
        let text = |name: &str| case.get(name).and_then(Json::as_str);
        let method = text("method").expect("valid text");
        let path = text("path").expect("valid text");
        let body = text("body").map(|body| body.replace("@DIR@", &directory));
        let headers = match case.get("headers") {
            Some(Json::Object(headers)) => {
                let pair = |(name, value): &(String, Json)| {
                    (name.clone(), value.as_str().expect("valid text").to_owned())
                };
                headers.iter().map(pair).collect()
            }
            _ => Vec::new(),
        };
        let send = || {
            worker.try_send(method, path, body.as_deref(), &headers).expect("the server responds")
        };
        let response = match text("wait") {
            None => send(),
            Some(expected) => wait(|| {
                let response = send();
                // The condition is either a list of states or a substring of the response.
                let is_met = if path.ends_with("/status") {
                    states_in(&response.body) == expected
                } else {
                    response.body.contains(expected)
                };
                is_met.then_some(response)
            }),
        };
        // This response depends on timing.
        if case.get("moment").is_some() {
            continue;
        }
        let normal =
            |text: &str| text.replace(&directory, "@DIR@").replace(&worker.address, "@HOST@");
        let without_tasks = |mut json: Json| {
            if let Json::Object(members) = &mut json
                && path.starts_with(WITHOUT_TASKS)
            {
                members.retain(|(name, _)| name != "tasks");
            }
            json
        };
        let theirs = comparable("", case.get("answer").cloned().unwrap_or(Json::Null));
        let theirs = without_tasks(theirs);
        let ours = normal(&response.body);
        let plain = if ours.is_empty() { Json::Null } else { ours.as_str().into() };
        let ours = comparable("", Json::parse(ours.as_bytes()).unwrap_or(plain));
        let ours = without_tasks(ours);
        let message = theirs.get("message").and_then(Json::as_str).unwrap_or_default();
        let is_java_specific = JAVA_SPECIFIC_MESSAGES.iter().any(|words| message.contains(words))
            || theirs.as_str().is_some_and(|page| page.starts_with("<html>"));
        let status = case.get("status").and_then(Json::as_i64);
        let kind = text("type").filter(|_| !is_java_specific);
        let kind = kind.map(|kind| format!("content-type: {kind}"));
        let location =
            text("location").map(|location| format!("location: {}", location.to_lowercase()));
        let head = normal(&response.head).to_lowercase();
        let is_same = Some(i64::from(response.status)) == status
            && kind.is_none_or(|kind| head.contains(&kind))
            && location.is_none_or(|location| head.contains(&location))
            && (ours == theirs || is_java_specific);
        let body = body.unwrap_or_default();
        if !is_same {
            differences.push(format!(
                "{method} {path} {body}\n  ours   {} {}\n  theirs {status:?} {theirs}",
                response.status, ours
            ));
        }
    }
    let count = differences.len();
    let shown = differences.join("\n");
    assert!(differences.is_empty(), "{count} differences\n{shown}");
}

fn directory() -> TempDir {
    let directory = TempDir::new().expect("temp dir is created");
    std::fs::write(directory.path().join("in.txt"), "one\ntwo\nthree\n")
        .expect("the write succeeds");
    directory
}

#[test]
fn standalone_workers_respond_like_apache_kafka() {
    let node = Node::start();
    let dir = directory();
    let worker = Worker::start(&node, dir.path(), &[], &[]);
    let cases = include_bytes!("../../../golden/connect/standalone.json");
    check(&worker, dir.path(), cases);
    worker.stop();
}

#[test]
fn workers_of_a_group_respond_like_apache_kafka() {
    let node = Node::start();
    let dir = directory();
    let once = ["exactly.once.source.support=enabled"];
    let worker = Worker::join(&node, dir.path(), "worker", &once);
    check(&worker, dir.path(), include_bytes!("../../../golden/connect/group.json"));
    worker.stop();
}

#[test]
fn error_responses_match_apaches_worker() {
    let node = Node::start();
    let dir = directory();
    let once = ["exactly.once.source.support=enabled"];
    // The Apache worker was also started with this log level.
    let worker = Worker::join_with(&node, dir.path(), "worker", &once, &[("OTTLA_LOG", "error")]);
    let cases = include_bytes!("../../../golden/connect/mistakes.json");
    check(&worker, dir.path(), cases);
    worker.stop();
}

#[test]
fn plugins_are_described_and_configured_as_apaches() {
    let node = Node::start();
    let dir = directory();
    let worker = Worker::start(&node, dir.path(), &[], &[]);
    let cases = include_bytes!("../../../golden/connect/plugins.json");
    check(&worker, dir.path(), cases);
    worker.stop();
}
