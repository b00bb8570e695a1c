//! GetTelemetrySubscriptions and PushTelemetry, on servers that have an exporter.
//!
//! No push interval elapses during a case, so each client instance can send one request of each
//! kind without being throttled.

use bytes::Bytes;
use ottla_wire::messages::{
    ApiVersionsRequest, GetTelemetrySubscriptionsRequest, PushTelemetryRequest,
};
use ottla_wire::records::compression::{Compression, CompressionType, compress};
use ottla_wire::{ApiKey, Uuid};

use super::configs::terms::{CLIENT_METRICS, Change, DELETE, SET, alter};
use super::terms::text;
use crate::differ::case::{Case, Step};

/// Each server uses the exporter that it supports. The class is in `tests/conformance/reporter`.
const SETTINGS: &str =
    "metric.reporters=ReadingReporter\nottla.http.listener=127.0.0.1:0\ntelemetry.max.bytes=1000\n";

/// `MetricsData` with a gauge `a` whose value is 0.
const GAUGE: &[u8] = b"\x0a\x14\x12\x12\x12\x10\x0a\x01a\x2a\x0b\x0a\x09\x21\0\0\0\0\0\0\0\0";

/// The client instance used to detect that a subscription change has reached the broker.
const WATCHER: u64 = 1;

pub fn cases() -> Vec<Case> {
    vec![without_subscriptions(), subscriptions(), order_of_errors(), payloads()]
}

fn without_subscriptions() -> Case {
    let mut case = Case::with_settings(SETTINGS, "client metrics without subscriptions");
    case.request(0, "the APIs are listed", |_| ApiVersionsRequest::default());
    for (name, id) in [("no id", Uuid::ZERO), ("no id again", Uuid::ZERO), ("id 1", Uuid::ONE)] {
        case.request(0, name, move |_| subscriptions_request(id));
        case.request(0, name, move |_| PushTelemetryRequest {
            client_instance_id: id,
            ..Default::default()
        });
    }
    subscribe(&mut case, "an id of its own", WATCHER);
    ask(&mut case, "too early", WATCHER);
    push(&mut case, "nothing was asked for", WATCHER, |_| {});
    for api in [ApiKey::GetTelemetrySubscriptions, ApiKey::PushTelemetry] {
        case.raw(api, 1, "a version that does not exist", vec![0; 32]).on("raw");
        case.raw(api, 0, "a body cut short", vec![0; 8]).on("raw");
    }
    case
}

fn subscriptions() -> Case {
    let mut case = Case::with_settings(SETTINGS, "client metrics by subscription");
    watch(&mut case);
    case.request(3, "names its software", |_| ApiVersionsRequest {
        client_software_name: text("judge"),
        client_software_version: text("1.2.3"),
        ..Default::default()
    })
    .on("named");
    let many = "k.,j.,i.,h.,g.,f.,e.,d.,c.,b.,a.,org.apache.kafka.producer.,Aa,BB";
    change(
        &mut case,
        "many",
        &[("metrics", SET, Some(many)), ("interval.ms", SET, Some("3600000"))],
    );
    change(
        &mut case,
        "few",
        &[("metrics", SET, Some("C#, a.,z")), ("interval.ms", SET, Some("200000"))],
    );
    change(&mut case, "none", &[("interval.ms", SET, Some("100000"))]);
    change(&mut case, "many", &[("metrics", DELETE, None), ("interval.ms", DELETE, None)]);
    let patterns = [
        "client_id=differ",
        "client_id=diff",
        "client_id=(?!differ).*",
        r"client_id=\Qdif\E.*",
        "client_id=other,client_id=differ",
        "client_instance_id=AAAAAAAAAAcAAAAAAAAAAg",
        r"client_software_name=judge,client_software_version=1\.\d\.3",
        "client_software_name=judge,client_software_version=2.*",
        "client_software_name=unknown,client_software_version=unknown",
        r"client_source_address=127\.0\.0\.1,client_source_port=\d+",
        "client_source_port=0",
    ];
    for pattern in patterns {
        change(&mut case, "all", &[("metrics", SET, Some("x,*")), ("match", SET, Some(pattern))]);
        ask(&mut case, pattern, 2).on("named");
        case.request_as("other", 0, pattern, |_| subscriptions_request(instance(3))).on("other");
    }
    case
}

fn order_of_errors() -> Case {
    let mut case = Case::with_settings(SETTINGS, "client metrics that are refused");
    watch(&mut case);
    change(&mut case, "pushed", &[("metrics", SET, Some("a"))]);
    let faults: [(&str, fn(&mut PushTelemetryRequest)); 5] = [
        ("no fault", |_| {}),
        ("too large", |push| push.metrics = vec![0; 1_001].into()),
        ("and an unknown codec", |push| {
            push.metrics = vec![0; 1_001].into();
            push.compression_type = 5
        }),
        ("a negative codec", |push| push.compression_type = -1),
        ("and another subscription", |push| (push.compression_type, push.subscription_id) = (5, 7)),
    ];
    for (number, (name, fault)) in (10..).zip(faults) {
        subscribe(&mut case, name, number);
        push(&mut case, name, number, fault);
        ask(&mut case, "asks again", number);
        ask(&mut case, "and again", number);
        push(&mut case, "too early, whatever else", number, fault);
        push(&mut case, "the last is never too early", number, move |push| {
            fault(push);
            push.terminating = true;
        });
        push(&mut case, "after the last", number, |_| {});
        push(&mut case, "after that", number, |_| {});
    }
    subscribe(&mut case, "before a change", 20);
    change(&mut case, "pushed", &[("metrics", SET, Some("b"))]);
    push(&mut case, "for the old subscription", 20, |_| {});
    subscribe(&mut case, "after the change", 20).on("lost");
    subscribe(&mut case, "on a connection that ends", 21).on("lost");
    case.raw(ApiKey::PushTelemetry, 0, "ends it", vec![0]).on("lost");
    ask(&mut case, "is forgotten with it", 21).until("errorCode", "0");
    ask(&mut case, "came by another connection", 20);
    case.restart();
    push(&mut case, "to a broker that was not asked", 21, |_| {});
    case
}

fn payloads() -> Case {
    let mut case = Case::with_settings(SETTINGS, "client metrics in every codec");
    // An unknown field pads the payload up to the limit, and beyond it.
    let filled =
        |bytes: u8| [&[0x7a, bytes, 0x07][..], &vec![0; usize::from(bytes & 0x7f) + 896]].concat();
    let payloads = [
        ("a gauge", GAUGE.to_vec()),
        ("cut short", GAUGE[..GAUGE.len() - 1].to_vec()),
        ("no Protobuf", b"\x07metrics".to_vec()),
        ("1000 bytes", filled(0x80 + 101)),
        ("1001 bytes", filled(0x80 + 102)),
    ];
    let mut number = 100;
    for codec in CompressionType::ALL {
        let compressed = payloads.iter().map(|(name, payload)| {
            let mut bytes = Vec::new();
            compress(Compression::new(codec), payload, &mut bytes)
                .expect("compression should succeed");
            (*name, bytes)
        });
        for (name, bytes) in compressed.chain([("empty", Vec::new()), ("plain", GAUGE.to_vec())]) {
            number += 1;
            let name = format!("{name}, {codec}");
            let bytes = Bytes::from(bytes);
            subscribe(&mut case, &name, number);
            push(&mut case, &name, number, move |push| {
                push.compression_type = codec.id().cast_signed();
                push.metrics = bytes.clone();
            });
        }
    }
    case
}

fn instance(number: u64) -> Uuid {
    Uuid::from_halves(7, number)
}

fn subscriptions_request(client_instance_id: Uuid) -> GetTelemetrySubscriptionsRequest {
    GetTelemetrySubscriptionsRequest { client_instance_id, ..Default::default() }
}

fn ask<'a>(case: &'a mut Case, name: &str, number: u64) -> &'a mut Step {
    case.request(0, name, move |_| subscriptions_request(instance(number)))
}

/// Requests the subscriptions, and remembers the subscription ID for later pushes.
fn subscribe<'a>(case: &'a mut Case, name: &str, number: u64) -> &'a mut Step {
    ask(case, name, number).learn(&format!("subscription {number}"), "subscriptionId")
}

/// Sends a valid push request as modified by `alter`.
fn push(
    case: &mut Case,
    name: &str,
    number: u64,
    alter: impl Fn(&mut PushTelemetryRequest) + 'static,
) {
    case.request(0, name, move |variables| {
        let mut request = PushTelemetryRequest {
            client_instance_id: instance(number),
            subscription_id: variables.number(&format!("subscription {number}")),
            metrics: Bytes::from_static(GAUGE),
            ..Default::default()
        };
        alter(&mut request);
        request
    });
}

/// Gets the watcher throttled until the next subscription change.
fn watch(case: &mut Case) {
    ask(case, "the watcher waits", WATCHER).on("watcher").until("errorCode", "89");
}

/// Changes a subscription and waits until the broker has applied the change.
fn change(case: &mut Case, name: &'static str, changes: &[Change]) {
    let step = format!("{changes:?} of {name}");
    let changes = changes.to_vec();
    case.request(1, &step, move |_| alter(CLIENT_METRICS, name, &changes, false));
    ask(case, &step, WATCHER).on("watcher").until("errorCode", "0");
}
