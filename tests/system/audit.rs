//! The audit log: known actions are compared with the events in the topic.

mod effects;
mod enabling;
mod events;
mod mirrors;
mod outages;
mod protection;
mod services;

use std::net::{SocketAddr, SocketAddrV4};

use ottla_audit::TOPIC;
use serde_json::Value;

use crate::console::browser::with_logins;
use crate::harness::client::Client;
use crate::harness::node::Setup;
use crate::harness::wait::until;

const ENABLE: &str = "ottla.audit.enable";
const SESSIONS: &str = "broker.session.timeout.ms=3000\nbroker.heartbeat.interval.ms=300\n";

/// The values of `status_id`.
const UNKNOWN: i64 = 0;
const SUCCESS: i64 = 1;
const FAILURE: i64 = 2;

/// Returns an auditing node with the users of [`with_logins`], and the address of a second listener
/// whose anonymous clients are super users.
fn secured() -> (Setup, SocketAddr) {
    let setup = with_logins(Setup::new()).set(ENABLE, true);
    let open = SocketAddrV4::new(*setup.address().ip(), 9094);
    let listeners = format!("SASL_PLAINTEXT://{},PLAINTEXT://{open}", setup.address());
    (setup.set("listeners", listeners).set("super.users", "User:admin;User:ANONYMOUS"), open.into())
}

/// Returns the events in the topic, from whichever broker leads it.
fn read(brokers: &[SocketAddr]) -> Vec<Value> {
    let read_from = |address: &SocketAddr| {
        let mut client = Client::open(*address).ok()?;
        let mut events = Vec::new();
        loop {
            let values = client.fetch(TOPIC, events.len() as i64).ok()?.ok()?;
            if values.is_empty() {
                return Some(events);
            }
            events.extend(
                values.iter().map(|value| serde_json::from_slice::<Value>(value).expect("JSON")),
            );
        }
    };
    brokers.iter().find_map(read_from).unwrap_or_default()
}

/// Waits for an event that matches.
#[track_caller]
fn await_event(brokers: &[SocketAddr], what: &str, matches: impl Fn(&Value) -> bool) -> Value {
    until(what, || read(brokers).into_iter().find(&matches))
}

/// Waits for the event of a request with this outcome for the resource.
#[track_caller]
fn await_request(brokers: &[SocketAddr], operation: &str, resource: &str, status: i64) -> Value {
    let what = format!("{operation} of {resource} with status {status}");
    await_event(brokers, &what, |event| {
        is_request(event, operation, resource) && event["status_id"] == status
    })
}

fn is_request(event: &Value, operation: &str, resource: &str) -> bool {
    let mut resources = event["resources"].as_array().into_iter().flatten();
    event["api"]["operation"] == operation && resources.any(|found| found["name"] == resource)
}

/// Returns the number of occurrences in the events for a request.
fn occurrences(events: &[Value], operation: &str, resource: &str) -> i64 {
    let matching = events.iter().filter(|event| is_request(event, operation, resource));
    matching.map(|event| event["count"].as_i64().expect("a count")).sum()
}

#[track_caller]
fn assert_absent(brokers: &[SocketAddr], text: &str) {
    let events = read(brokers);
    assert!(!events.is_empty());
    for event in events {
        assert!(!event.to_string().contains(text), "{event} contains {text}");
    }
}
