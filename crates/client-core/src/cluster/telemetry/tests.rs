//! Tests metrics push against an in-memory broker, with a paused clock.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use ottla_clock::{OsRandom, SystemClock};
use ottla_wire::codec::{Reader, Writer};
use ottla_wire::frame::write_response;
use ottla_wire::header::decode_request_header;
use ottla_wire::messages::api_versions_response::ApiVersion;
use ottla_wire::messages::{
    ApiVersionsResponse, GetTelemetrySubscriptionsResponse, ListGroupsRequest,
    PushTelemetryResponse, RequestBody,
};
use ottla_wire::records::compression::{CompressionType, decompress};
use ottla_wire::{ApiKey, ErrorCode, Message, Uuid};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout};

use super::CLOSE_TIMEOUT;
use crate::connection::{Connecting, Network, Stream};
use crate::metrics::ClientKind;
use crate::{ClientConfig, Cluster, ErrorKind, Target};

const INSTANCE: Uuid = Uuid::from_halves(3, 4);
const INTERVAL: Duration = Duration::from_secs(10);
const SENT: &str = "org.apache.kafka.producer.record.send.total";

/// A request and the channel for its response body.
type ReceivedRequest = (RequestBody, oneshot::Sender<ScriptedResponse>);

enum ScriptedResponse {
    Subscription(GetTelemetrySubscriptionsResponse),
    Push(ErrorCode),
}

/// A broker that handles ApiVersions and forwards all other requests to the test.
#[derive(Clone)]
struct Broker {
    supports_telemetry: bool,
    requests: mpsc::UnboundedSender<ReceivedRequest>,
}

impl Network for Broker {
    fn connect<'a>(&'a self, _: &'a str, _: &'a ClientConfig) -> Connecting<'a> {
        let (ours, theirs) = tokio::io::duplex(1 << 16);
        tokio::spawn(self.clone().serve(theirs));
        let (incoming, outgoing) = tokio::io::split(ours);
        let stream = Stream { incoming: Box::new(incoming), outgoing: Box::new(outgoing) };
        Box::pin(std::future::ready(Ok(stream)))
    }
}

impl Broker {
    async fn serve(self, mut stream: DuplexStream) -> Option<()> {
        loop {
            let mut frame = vec![0; stream.read_u32().await.ok()? as usize];
            stream.read_exact(&mut frame).await.ok()?;
            let frame = Bytes::from(frame);
            let mut reader = Reader::new(&frame);
            let start = decode_request_header(&mut reader).expect("a header");
            let api = start.api_key;
            let version = start.header.request_api_version;
            let correlation_id = start.header.correlation_id;
            let response = if api == ApiKey::ApiVersions {
                encode_frame(api, version, correlation_id, &self.versions())
            } else {
                let request = RequestBody::decode(api, &mut reader, version).expect("a request");
                let (responder, receiver) = oneshot::channel();
                self.requests.send((request, responder)).ok()?;
                match receiver.await.ok()? {
                    ScriptedResponse::Subscription(response) => {
                        encode_frame(api, version, correlation_id, &response)
                    }
                    ScriptedResponse::Push(code) => {
                        let error_code = code.code();
                        encode_frame(
                            api,
                            version,
                            correlation_id,
                            &PushTelemetryResponse { error_code, ..Default::default() },
                        )
                    }
                }
            };
            stream.write_all(&response).await.ok()?;
        }
    }

    fn versions(&self) -> ApiVersionsResponse {
        let apis = [ApiKey::GetTelemetrySubscriptions, ApiKey::PushTelemetry];
        let listed = apis.map(|api| ApiVersion { api_key: api.number(), ..Default::default() });
        let api_keys = if self.supports_telemetry { listed.to_vec() } else { Vec::new() };
        ApiVersionsResponse { api_keys, ..Default::default() }
    }
}

fn encode_frame(api: ApiKey, version: i16, correlation_id: i32, response: &impl Message) -> Bytes {
    let mut writer = Writer::contiguous(64);
    write_response(&mut writer, response, api, version, correlation_id).expect("a response");
    writer.into_bytes()
}

struct Fixture {
    cluster: Cluster,
    requests: mpsc::UnboundedReceiver<ReceivedRequest>,
}

impl Fixture {
    /// Creates a connected client.
    async fn new(kind: ClientKind, pushes: Option<&str>, supports_telemetry: bool) -> Self {
        let pushes = pushes.map(|value| ("enable.metrics.push", value));
        let pairs = [("bootstrap.servers", "broker:1")].into_iter().chain(pushes);
        let values = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        let config = match kind {
            ClientKind::Admin => ClientConfig::from_properties(&values).map(|read| read.config),
            _ => ClientConfig::read(
                &mut crate::config::Properties::new(&values),
                ClientConfig { metrics_push: true, ..ClientConfig::new("") },
            ),
        };
        let (sender, requests) = mpsc::unbounded_channel();
        let network = Arc::new(Broker { supports_telemetry, requests: sender });
        let clock = Arc::new(SystemClock::new());
        let random = Arc::new(OsRandom);
        let cluster =
            Cluster::in_world(config.expect("valid"), clock, random, network).expect("valid");
        cluster.push_metrics(kind, cluster.config(), &[]);
        cluster.connection(&Target::Any).await.expect("a connection");
        Self { cluster, requests }
    }

    /// Creates a producer whose broker subscribes to its record count.
    async fn subscribed() -> Self {
        let mut fixture = Self::new(ClientKind::Producer, None, true).await;
        assert_eq!(fixture.subscribe(1, &[SENT]).await, Uuid::ZERO);
        assert_eq!(
            fixture.cluster.client_instance_id(INTERVAL).await.expect("the broker assigns an ID"),
            INSTANCE
        );
        fixture
    }

    /// Returns the next request, or `None` if none arrives within an hour.
    async fn next(&mut self) -> Option<ReceivedRequest> {
        timeout(Duration::from_hours(1), self.requests.recv()).await.ok().flatten()
    }

    /// Responds to a subscription request and returns the request's instance ID.
    async fn subscribe(&mut self, subscription_id: i32, prefixes: &[&str]) -> Uuid {
        let Some((RequestBody::GetTelemetrySubscriptions(request), responder)) = self.next().await
        else {
            panic!("expected a subscription request");
        };
        let _ = responder.send(ScriptedResponse::Subscription(GetTelemetrySubscriptionsResponse {
            client_instance_id: INSTANCE,
            subscription_id,
            accepted_compression_types: vec![99, 1],
            push_interval_ms: 10_000,
            delta_temporality: true,
            requested_metrics: prefixes.iter().map(|prefix| (*prefix).to_owned()).collect(),
            ..Default::default()
        }));
        request.client_instance_id
    }

    /// Responds to a push, which must report `records` records. Returns its subscription ID and
    /// whether it is the final push.
    async fn take_push(&mut self, records: f64, code: ErrorCode) -> (i32, bool) {
        let Some((RequestBody::PushTelemetry(request), responder)) = self.next().await else {
            panic!("expected a push request");
        };
        let data = decompress(CompressionType::Gzip, &request.metrics, 1 << 16).expect("gzip");
        let has = |part: &[u8]| data.windows(part.len()).any(|window| window == part);
        assert!(has(SENT.as_bytes()) && !has(b"record.send.rate"), "{data:?}");
        assert!(has(&[&[0x21][..], &records.to_le_bytes()].concat()), "{records}: {data:?}");
        assert_eq!(request.client_instance_id, INSTANCE);
        let _ = responder.send(ScriptedResponse::Push(code));
        (request.subscription_id, request.terminating)
    }

    fn send_records(&self, count: u64) {
        self.cluster.meters().expect("metrics are enabled").count(
            ClientKind::Producer,
            "record.send",
            count,
        );
    }
}

#[tokio::test(start_paused = true)]
async fn nothing_is_sent_unless_client_and_broker_both_want_it() {
    for (kind, pushes, supports_telemetry, rejection) in [
        (ClientKind::Producer, None, false, Some(ErrorKind::Unsupported)),
        (ClientKind::Producer, Some("false"), true, Some(ErrorKind::InvalidArgument)),
        (ClientKind::Admin, None, true, Some(ErrorKind::InvalidArgument)),
        (ClientKind::Admin, Some("true"), true, None),
        (ClientKind::Consumer, None, true, None),
    ] {
        let mut fixture = Fixture::new(kind, pushes, supports_telemetry).await;
        let requests = fixture.next().await;
        assert_eq!(requests.is_some(), rejection.is_none(), "{kind:?} {pushes:?}");
        assert_eq!(fixture.cluster.meters().is_some(), rejection.is_none());
        let error = fixture
            .cluster
            .client_instance_id(INTERVAL)
            .await
            .expect_err("the broker does not respond");
        assert_eq!(error.kind(), rejection.unwrap_or(ErrorKind::Timeout));
    }
}

#[tokio::test(start_paused = true)]
async fn each_record_is_counted_once_across_rejected_and_final_pushes() {
    let mut fixture = Fixture::subscribed().await;
    let started_at = Instant::now();
    fixture.send_records(5);
    assert_eq!(fixture.take_push(5.0, ErrorCode::None).await, (1, false));
    let first = started_at.elapsed();
    assert!((INTERVAL / 2..=INTERVAL * 3 / 2).contains(&first), "{first:?}");
    fixture.send_records(3);
    fixture.take_push(3.0, ErrorCode::UnknownSubscriptionId).await;
    assert_eq!(fixture.subscribe(2, &[SENT]).await, INSTANCE);
    assert_eq!(started_at.elapsed(), first + INTERVAL, "the client sends the request immediately");
    fixture.send_records(4);
    assert_eq!(fixture.take_push(7.0, ErrorCode::None).await, (2, false));
    fixture.send_records(2);
    let cluster = fixture.cluster.clone();
    let ((), last) = tokio::join!(cluster.close(), fixture.take_push(2.0, ErrorCode::None));
    assert_eq!(last, (2, true));
    assert!(fixture.next().await.is_none());
}

#[tokio::test(start_paused = true)]
async fn client_without_requested_metrics_records_nothing_and_closes_immediately() {
    let mut fixture = Fixture::new(ClientKind::Producer, None, true).await;
    fixture.subscribe(1, &[]).await;
    let started_at = Instant::now();
    assert_eq!(fixture.subscribe(1, &[]).await, INSTANCE);
    assert!(fixture.cluster.meters().is_none());
    fixture.cluster.close().await;
    assert_eq!(started_at.elapsed(), INTERVAL);
    assert!(fixture.next().await.is_none());
}

#[tokio::test(start_paused = true)]
async fn final_push_bypasses_a_long_poll_and_does_not_block_close() {
    let mut fixture = Fixture::subscribed().await;
    let connection = fixture.cluster.connection(&Target::Any).await.expect("a connection");
    let _poll = connection.start(&ListGroupsRequest::default(), 0).await.expect("queued");
    let _pending = fixture.next().await.expect("the long poll");
    let started_at = Instant::now();
    fixture.cluster.close().await;
    assert_eq!(started_at.elapsed(), CLOSE_TIMEOUT);
    let last = fixture.next().await.map(|(request, _)| request);
    assert!(matches!(last, Some(RequestBody::PushTelemetry(push)) if push.terminating));
}

#[tokio::test(start_paused = true)]
async fn pushes_survive_a_disconnect_and_stop_on_rejection_or_drop() {
    let mut fixture = Fixture::subscribed().await;
    fixture.send_records(1);
    drop(fixture.next().await.expect("a push"));
    fixture.send_records(6);
    fixture.take_push(6.0, ErrorCode::InvalidRecord).await;
    assert!(fixture.next().await.is_none() && fixture.cluster.meters().is_none());

    let Fixture { cluster, mut requests } = Fixture::subscribed().await;
    drop(cluster);
    assert!(requests.recv().await.is_none(), "the connection is closed");
}
