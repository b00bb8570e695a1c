//! Tests for subscriptions and pushes, from the request through to the metrics page and the
//! collector queue.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_coordinator_runtime::metrics::render_page;
use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_metadata::config::client_metrics::Subscription;
use ottla_metadata::config::{BrokerValues, Values};
use ottla_time::MonotonicTime;
use ottla_wire::messages::PushTelemetryRequest;
use ottla_wire::records::compression::{Compression, CompressionType, compress};
use ottla_wire::{ErrorCode, Uuid};

use super::instances::INSTANCES_MAX;
use super::otlp::attribute;
use super::protobuf::{repeated, single, write};
use super::queue::QUEUE_BYTES_MAX;
use super::series::{CLIENT_BYTES_MAX, PAGE_BYTES_MAX};
use super::subscriptions::Subscriptions;
use super::{Client, ClientMetrics, ExportQueue};
use crate::fixture::context;
use crate::request::ClientSoftware;

const INTERVAL_MS: u64 = 1_000;
const GAUGE: &[u8] = &[];
const DELTA: &[u8] = &[0x10, 1, 0x18, 1];
const CUMULATIVE: &[u8] = &[0x10, 2, 0x18, 1];

/// A broker with both exporters, and its clock.
struct Harness {
    metrics: Arc<ClientMetrics>,
    now: MonotonicTime,
}

fn values(pairs: &[(&str, &str)]) -> Values {
    pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
}

/// Returns a client whose instance ID and connection ID both derive from `number`.
fn client(number: u64) -> Client {
    let mut context = context(0);
    let connection = Arc::make_mut(&mut context.connection);
    connection.id = number;
    connection.software = ClientSoftware::new("librdkafka", "2.8.0").into();
    Client::new(Uuid::from_halves(7, number), &context)
}

fn message(number: u64, bytes: &[u8]) -> Vec<u8> {
    let mut message = Vec::new();
    write(&mut message, number, bytes);
    message
}

/// Encodes `MetricsData` with one point. Concatenated results are also valid `MetricsData`.
fn point(name: &str, kind: &[u8], attributes: &[(&str, &str)], value: f64) -> Vec<u8> {
    let mut point = [&[0x21][..], &value.to_le_bytes()].concat();
    for (key, value) in attributes {
        write(&mut point, 7, &attribute(key, value));
    }
    let data = message(if kind == GAUGE { 5 } else { 7 }, &[&message(1, &point), kind].concat());
    message(1, &message(2, &message(2, &[message(1, name.as_bytes()), data].concat())))
}

impl Harness {
    fn new(prefixes: &str) -> Self {
        let file = values(&[
            ("ottla.http.listener", "127.0.0.1:0"),
            ("ottla.client.metrics.otlp.endpoint", "http://127.0.0.1:0"),
        ]);
        let values = BrokerValues::new(Arc::new(file), NodeId(1), &MetadataImage::empty());
        let harness =
            Self { metrics: Arc::new(ClientMetrics::new(&values)), now: MonotonicTime::ZERO };
        harness.configure(prefixes, "");
        harness
    }

    fn configure(&self, prefixes: &str, patterns: &str) {
        let values = values(&[("metrics", prefixes), ("match", patterns), ("interval.ms", "1000")]);
        let subscriptions = Subscriptions::new(vec![Subscription::new("s", &values)]);
        self.metrics.instances.lock().set_subscriptions(subscriptions);
    }

    fn advance(&mut self, milliseconds: u64) {
        self.now += Duration::from_millis(milliseconds);
    }

    /// Subscribes an instance and returns its subscription ID.
    fn subscribe(&self, number: u64) -> Result<i32, ErrorCode> {
        let client = client(number);
        Ok(self.metrics.subscribe(&client, self.now)?.subscription_id(client.instance_id))
    }

    fn send(&self, number: u64, request: &PushTelemetryRequest) -> Result<(), ErrorCode> {
        self.metrics.push(client(number), request, self.now)
    }

    /// Advances time by one interval, then pushes with the current subscription ID.
    fn push(&mut self, number: u64, data: &[u8]) -> Result<(), ErrorCode> {
        self.advance(INTERVAL_MS);
        let subscription_id = self.subscribe(number)?;
        let metrics = Bytes::copy_from_slice(data);
        self.send(number, &PushTelemetryRequest { subscription_id, metrics, ..Default::default() })
    }

    fn page(&self) -> String {
        let metrics = Arc::clone(&self.metrics);
        let now = self.now;
        render_page(move |families| metrics.write(families, now))
    }

    /// Returns the lines of the pushed series, without their prefix or instance 1's labels.
    fn series(&self) -> Vec<String> {
        let own = format!("client_id=\"test\",client_instance_id=\"{}\"", client(1).instance_id);
        let page = self.page().replace(&own, "");
        page.lines().filter_map(|line| line.strip_prefix("kafka_client_")).map(Into::into).collect()
    }

    #[track_caller]
    fn assert_has_line(&self, line: &str) {
        let page = self.page();
        assert!(page.lines().any(|found| found == line), "{line} is not in\n{page}");
    }

    fn queue(&self) -> &ExportQueue {
        self.metrics.queue().expect("there is an endpoint")
    }
}

#[test]
fn clients_must_fully_match_every_selector() {
    let harness = Harness::new("a.");
    let instance = format!(r"client_instance_id=\Q{}\E", client(1).instance_id);
    for (patterns, expected) in [
        ("", true),
        ("client_id=te.*", true),
        ("client_id=te", false),
        ("client_id=x|es", false),
        ("client_id=(?!other).*", true),
        (r"client_id=\Qt.st\E", false),
        (r"client_id=\Qte\E.*", true),
        (r"client_id=\p{Unheard}", false),
        ("client_id=other, client_id = test", true),
        (instance.as_str(), true),
        (r"client_software_name=librdkafka,client_software_version=2\.\d+\.0", true),
        ("client_software_name=librdkafka,client_software_version=1.*", false),
        (r"client_source_address=127\.0\.0\.1,client_source_port=9", true),
        ("client_source_port=90", false),
    ] {
        harness.configure("a.", patterns);
        let requested = harness.metrics.subscribe(&client(1), harness.now).expect(patterns);
        assert_eq!(requested.contains("a.b"), expected, "{patterns}");
    }
}

#[test]
fn requests_are_throttled_to_one_per_interval() {
    let mut harness = Harness::new("*");
    let subscription_id = harness.subscribe(1).expect("the first subscription succeeds");
    let push = PushTelemetryRequest { subscription_id, ..Default::default() };
    assert_eq!(harness.subscribe(1), Err(ErrorCode::ThrottlingQuotaExceeded));
    harness.advance(500);
    assert_eq!(harness.send(1, &push), Ok(()), "the first push may come at any time");
    harness.advance(INTERVAL_MS - 1);
    assert_eq!(harness.send(1, &push), Err(ErrorCode::ThrottlingQuotaExceeded));
    assert_eq!(harness.subscribe(1), Err(ErrorCode::ThrottlingQuotaExceeded));
    harness.advance(1);
    assert_eq!(harness.send(1, &push), Ok(()));
    harness.configure("other.", "");
    assert_eq!(harness.send(1, &push), Err(ErrorCode::UnknownSubscriptionId));
    let subscription_id = harness
        .subscribe(1)
        .expect("can resubscribe immediately after an unknown subscription error");
    let last = PushTelemetryRequest { subscription_id, terminating: true, ..push };
    assert_eq!(harness.send(1, &last), Ok(()));
    assert_eq!(harness.send(1, &last), Err(ErrorCode::InvalidRequest));
    harness.assert_has_line("kafka_server_client_metrics_throttle_total 3");
    harness.assert_has_line("kafka_server_client_metrics_unknown_subscription_request_total 1");
}

#[test]
fn pushes_are_decompressed_up_to_the_limit() {
    let mut harness = Harness::new("*");
    let subscription_id = harness.subscribe(1).expect("the first subscription succeeds");
    let small = point("a", DELTA, &[], 1.0);
    let large = [small.clone(), message(9, &vec![0; 1 << 20])].concat();
    for codec in CompressionType::ALL {
        let error = match codec {
            CompressionType::None => ErrorCode::TelemetryTooLarge,
            _ => ErrorCode::InvalidRecord,
        };
        for (data, expected) in [(&small, Ok(())), (&large, Err(error))] {
            let mut metrics = Vec::new();
            compress(Compression::new(codec), data, &mut metrics).expect("a codec");
            let request = PushTelemetryRequest {
                subscription_id,
                compression_type: codec.id().cast_signed(),
                metrics: metrics.into(),
                ..Default::default()
            };
            harness.advance(INTERVAL_MS);
            assert_eq!(harness.send(1, &request), expected, "{codec}");
        }
    }
    assert_eq!(harness.series(), ["a_total{} 5"]);
    harness.assert_has_line("kafka_server_client_metrics_plugin_export_total 5");
    harness.assert_has_line("kafka_server_client_metrics_plugin_error_total 4");
}

#[test]
fn deltas_accumulate_and_other_values_are_replaced() {
    let mut harness = Harness::new("org.apache.kafka.");
    let push = |value: f64| {
        let points = [
            point("org.apache.kafka.producer.send.total", DELTA, &[("topic", "t")], value),
            point("org.apache.kafka.producer.retry.total", CUMULATIVE, &[], value),
            point("org.apache.kafka.producer.latency.avg", GAUGE, &[], value / 2.0),
            point("org.apache.kafka.producer.empty.avg", GAUGE, &[], f64::NAN),
            point("unasked", GAUGE, &[], value),
        ];
        points.concat()
    };
    harness.push(1, &push(2.0)).expect("valid");
    harness.push(1, &push(3.0)).expect("valid");
    let sent = "producer_send_total{,topic=\"t\"} 5";
    assert_eq!(harness.series(), ["producer_retry_total{} 3", sent, "producer_latency_avg{} 1.5"]);
    assert!(harness.page().contains("client_software_name=\"librdkafka\""));
    harness.push(1, &[]).expect("valid");
    assert_eq!(harness.series(), [sent]);
}

#[test]
fn series_are_removed_with_their_client_or_subscription() {
    let ends: [fn(&mut Harness); 4] = [
        |harness| harness.metrics.disconnected(1),
        |harness| harness.advance(1),
        |harness| {
            harness.configure("", "");
            harness.subscribe(1).expect("can resubscribe immediately after a change");
        },
        |harness| {
            let subscription_id = harness.subscribe(1).expect("can resubscribe after one interval");
            let last =
                PushTelemetryRequest { subscription_id, terminating: true, ..Default::default() };
            harness.send(1, &last).expect("valid");
        },
    ];
    for (index, end) in ends.into_iter().enumerate() {
        let mut harness = Harness::new("*");
        harness.push(1, &point("a", DELTA, &[], 1.0)).expect("valid");
        harness.metrics.disconnected(2);
        harness.advance(59_999);
        assert_eq!(harness.series(), ["a_total{} 1"]);
        end(&mut harness);
        assert!(harness.series().is_empty(), "termination case {index}");
        assert!(!harness.page().contains("ottla_client_info"), "termination case {index}");
    }
}

#[test]
fn too_many_instances_displace_the_least_recently_used() {
    let mut harness = Harness::new("*");
    harness.subscribe(0).expect("a new instance can subscribe");
    harness.advance(1);
    for number in 1..=INSTANCES_MAX as u64 {
        harness.subscribe(number).expect("a new instance can subscribe");
    }
    harness.assert_has_line(&format!("kafka_server_client_metrics_instance_count {INSTANCES_MAX}"));
    assert_eq!(harness.subscribe(1), Err(ErrorCode::ThrottlingQuotaExceeded));
    assert!(harness.subscribe(0).is_ok(), "the instance was evicted");
}

#[test]
fn client_names_and_labels_are_sanitized() {
    let mut harness = Harness::new("*");
    let labels = [
        ("client.id", "x"),
        ("__name__", "x"),
        ("1", "x"),
        ("a b", "\"\n\0\\"),
        ("a-c", ""),
        ("", "x"),
    ];
    let points = [
        point("up} 1\n# EOF", GAUGE, &labels, 1.0),
        point("twice", GAUGE, &[("k", "v"), ("k", "v")], 1.0),
        point("twice", GAUGE, &[("k", "v")], 2.0),
        point("both.total", DELTA, &[], 1.0),
        point("both", GAUGE, &[("k", "v")], 1.0),
        point("both.total", GAUGE, &[], 1.0),
        point("falling", DELTA, &[], -1.0),
        point(&"long".repeat(300), GAUGE, &[], 1.0),
        point("wide", GAUGE, &[("k", "v"); 40], 1.0),
    ];
    harness.push(1, &points.concat()).expect("valid");
    let expected = ["both_total{} 1", "twice{,k=\"v\"} 2", r#"up__1___EOF{,a_b="\"  \\"} 1"#];
    assert_eq!(harness.series(), expected);
    harness.assert_has_line("ottla_client_metrics_left_out_total 2");
}

#[test]
fn series_are_bounded_for_each_client_and_for_all() {
    let mut harness = Harness::new("*");
    let wide = "x".repeat(900);
    let points: Vec<u8> = (0..700)
        .flat_map(|index| point(&format!("m{index}"), DELTA, &[("k", &wide)], 1.0))
        .collect();
    let sizes = |harness: &Harness| -> Vec<usize> {
        let (_, clients) = harness.metrics.instances.lock().snapshot(0);
        clients.iter().map(|series| series.bytes).collect()
    };
    for number in 1..=35 {
        harness.push(number, &points).expect("valid");
    }
    let taken = sizes(&harness);
    assert!(taken.iter().all(|bytes| *bytes <= CLIENT_BYTES_MAX), "{taken:?}");
    let all: usize = taken.iter().sum();
    assert!((PAGE_BYTES_MAX - 2_000..=PAGE_BYTES_MAX).contains(&all), "{all}");
    harness.metrics.disconnected(1);
    harness.push(35, &points).expect("valid");
    assert_eq!(
        sizes(&harness).len(),
        taken.len(),
        "space freed by one client is available to another"
    );
}

#[test]
fn corrupted_pushes_are_parsed_or_rejected() {
    let mut harness = Harness::new("*");
    let valid = point("a.b", DELTA, &[("k", "v")], 1.0);
    for end in 1..valid.len() {
        assert_eq!(
            harness.push(1, &valid[..end]),
            Err(ErrorCode::InvalidRecord),
            "truncated at {end}"
        );
    }
    for index in 0..valid.len() {
        for byte in [0x00, 0x0b, 0x7f, 0x80, 0xff] {
            let mut corrupted = valid.clone();
            corrupted[index] = byte;
            let pushed = harness.push(1, &corrupted);
            assert!(matches!(pushed, Ok(()) | Err(ErrorCode::InvalidRecord)), "{byte} at {index}");
        }
    }
    let endless = [&[0x0a][..], &[0xff; 9], &[0x01]].concat();
    assert_eq!(harness.push(1, &endless), Err(ErrorCode::InvalidRecord));
    assert_eq!(harness.push(1, &[0xff; 64]), Err(ErrorCode::InvalidRecord));
    assert!(harness.page().ends_with("# EOF\n"));
}

/// Encodes `MetricsData` with one point and one resource attribute.
fn described(key: &str, value: &str) -> Vec<u8> {
    let data = point("a", GAUGE, &[], 1.0);
    let description = message(1, &message(1, &attribute(key, value)));
    message(1, &[&description, single(&data, 1).expect("a resource")].concat())
}

#[tokio::test]
async fn forwarded_pushes_have_the_attributes_that_the_broker_knows() {
    let mut harness = Harness::new("*");
    let group = described("group_id", "g");
    let data = [group.clone(), group, described("principal", "User:admin")];
    harness.push(1, &data.concat()).expect("valid");
    let [push] = &harness.queue().take(0).await[..] else { panic!("expected exactly one push") };
    let read = |resource| {
        let attributes = repeated(single(resource, 1).expect("valid"), 1).flatten();
        (attributes.map(<[u8]>::to_vec).collect::<Vec<_>>(), repeated(resource, 2).count())
    };
    let resources: Vec<_> = repeated(push, 1).flatten().map(read).collect();
    let known = vec![
        attribute("client_id", "test"),
        attribute("client_instance_id", &client(1).instance_id.to_string()),
        attribute("client_software_name", "librdkafka"),
        attribute("client_software_version", "2.8.0"),
        attribute("client_source_address", "127.0.0.1"),
        attribute("principal", "User:ANONYMOUS"),
    ];
    let with_group = [vec![attribute("group_id", "g")], known.clone()].concat();
    assert_eq!(resources, [(with_group, 2), (known, 1)]);
}

#[tokio::test]
async fn full_queue_drops_pushes_without_an_error() {
    let mut harness = Harness::new("*");
    let growing = [described("k", "a"), described("k", "b")].concat().repeat(5_000);
    assert_eq!(harness.push(1, &growing), Ok(()));
    harness.assert_has_line("ottla_client_metrics_otlp_queue_bytes 0");
    harness.queue().add(vec![0; QUEUE_BYTES_MAX].into());
    assert_eq!(harness.push(1, &described("k", "a")), Ok(()));
    harness.assert_has_line("ottla_client_metrics_otlp_pushes_total{outcome=\"dropped\"} 2");
    assert_eq!(harness.queue().take(1).await.len(), 1);
    harness.configure("", "");
    assert_eq!(harness.push(1, &described("k", "a")), Ok(()));
    harness.assert_has_line("ottla_client_metrics_otlp_queue_bytes 0");
}
