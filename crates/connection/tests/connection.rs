//! Connections to a scripted peer, in memory and in virtual time.

use std::sync::Arc;
use std::time::Duration;

use ottla_connection::{
    Connecting, Connection, ConnectionOptions, Dialer, Error, ExpectedPeer, Network,
    PeerConnection, Resolving, Stream, UNCONFIRMED_LIFETIME,
};
use ottla_wire::api::Request;
use ottla_wire::header::{decode_request_header, encode_response_header};
use ottla_wire::messages::api_versions_response::ApiVersion;
use ottla_wire::messages::{
    ApiVersionsRequest, ApiVersionsResponse, HeartbeatRequest, HeartbeatResponse,
};
use ottla_wire::{ApiKey, ErrorCode, Message, Reader, Writer};
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream, duplex};
use tokio::sync::mpsc;
use tokio::time::Instant;

const THROTTLE: Duration = Duration::from_secs(40);
/// A heartbeat for this group makes the peer stop reading.
const STALL: &str = "stall";

/// Scripted peers: the address `silent` never responds, `closed` refuses connections, and all
/// others accept them.
struct Script {
    addresses: Vec<&'static str>,
    attempts: mpsc::UnboundedSender<String>,
}

impl Network for Script {
    fn connect<'a>(&'a self, address: &'a str, _: &'a ConnectionOptions) -> Connecting<'a> {
        self.attempts.send(address.to_owned()).expect("the test is listening");
        Box::pin(async move {
            match address {
                "silent" => std::future::pending().await,
                "closed" => Err(std::io::ErrorKind::ConnectionRefused.into()),
                _ => {
                    let (ours, theirs) = duplex(1 << 16);
                    tokio::spawn(serve(theirs));
                    let (incoming, outgoing) = tokio::io::split(ours);
                    Ok(Stream { incoming: Box::new(incoming), outgoing: Box::new(outgoing) })
                }
            }
        })
    }

    fn resolve<'a>(&'a self, _: &'a str) -> Resolving<'a> {
        let addresses = self.addresses.iter().map(|address| (*address).to_owned()).collect();
        Box::pin(std::future::ready(Ok(addresses)))
    }
}

/// Node 1 of the cluster `c`. Each heartbeat is throttled.
async fn serve(mut stream: DuplexStream) {
    while let Ok(length) = stream.read_i32().await {
        let mut bytes = vec![0; usize::try_from(length).expect("a length")];
        stream.read_exact(&mut bytes).await.expect("a complete request");
        let bytes = bytes.into();
        let mut reader = Reader::new(&bytes);
        let header = decode_request_header(&mut reader).expect("a header").header;
        let version = header.request_api_version;
        let id = header.correlation_id;
        let response = if header.request_api_key == ApiKey::Heartbeat.number() {
            let request = HeartbeatRequest::decode(&mut reader, version).expect("a request");
            if request.group_id == STALL {
                std::future::pending::<()>().await;
            }
            let throttle_time_ms = THROTTLE.as_millis() as i32;
            let response = HeartbeatResponse { throttle_time_ms, ..HeartbeatResponse::default() };
            response_frame::<HeartbeatRequest>(&response, version, id)
        } else {
            let request = ApiVersionsRequest::decode(&mut reader, version).expect("a request");
            let is_other = request.cluster_id.is_some_and(|expected| expected != "c")
                || ![-1, 1].contains(&request.node_id);
            let code = if is_other { ErrorCode::RebootstrapRequired } else { ErrorCode::None };
            let heartbeat = ApiVersion {
                api_key: ApiKey::Heartbeat.number(),
                max_version: 4,
                ..ApiVersion::default()
            };
            let response = ApiVersionsResponse {
                error_code: code.code(),
                api_keys: vec![heartbeat],
                ..ApiVersionsResponse::default()
            };
            response_frame::<ApiVersionsRequest>(&response, version, id)
        };
        stream.write_all(&response).await.expect("room in the pipe");
    }
}

fn response_frame<R: Request>(response: &R::Response, version: i16, id: i32) -> Vec<u8> {
    let mut header = Writer::contiguous(64);
    encode_response_header(&mut header, R::API_KEY, version, id).expect("a header");
    let parts = [header.into_bytes(), response.encode_to_bytes(version).expect("a response")];
    let length = u32::try_from(parts[0].len() + parts[1].len()).expect("the length fits in a u32");
    [&length.to_be_bytes()[..], &parts[0], &parts[1]].concat()
}

fn network(addresses: &[&'static str]) -> (Arc<Script>, mpsc::UnboundedReceiver<String>) {
    let (attempts, attempted) = mpsc::unbounded_channel();
    (Arc::new(Script { addresses: addresses.to_vec(), attempts }), attempted)
}

fn drain(attempted: &mut mpsc::UnboundedReceiver<String>) -> Vec<String> {
    std::iter::from_fn(|| attempted.try_recv().ok()).collect()
}

#[tokio::test(start_paused = true)]
async fn each_resolved_address_has_its_own_timeout() {
    let (network, mut attempted) = network(&["closed", "silent", "silent", "open"]);
    let options = ConnectionOptions::default();
    let mut dialer = Dialer::new("name:9092");
    let started_at = Instant::now();
    for tried in [&["closed", "silent"][..], &["silent"]] {
        let error = dialer.open(&*network, &options).await.expect_err("the peer never responds");
        assert!(matches!(error, Error::ConnectTimeout { .. }), "{error}");
        assert_eq!(drain(&mut attempted), tried);
    }
    dialer.open(&*network, &options).await.expect("the last address accepts the connection");
    assert_eq!(drain(&mut attempted), ["open"]);
    assert_eq!(started_at.elapsed().as_secs(), 20);
    Connection::open(&*network, "name:9092", &options)
        .await
        .expect("a single call tries every address");
    assert_eq!(drain(&mut attempted), ["closed", "silent", "silent", "open"]);
}

#[tokio::test(start_paused = true)]
async fn an_attempt_that_is_cancelled_uses_up_its_address() {
    let (network, _attempted) = network(&["silent", "open"]);
    let options = ConnectionOptions::default();
    let mut dialer = Dialer::new("name:9092");
    let limit = Duration::from_secs(1);
    tokio::time::timeout(limit, dialer.open(&*network, &options))
        .await
        .expect_err("the peer never responds");
    dialer.open(&*network, &options).await.expect("the second address accepts the connection");
}

#[tokio::test(start_paused = true)]
async fn a_throttled_connection_holds_back_every_request() {
    let (network, _attempted) = network(&["open"]);
    let options = ConnectionOptions::default();
    let connection = Connection::open(&*network, "name:9092", &options).await.expect("open");
    let started_at = Instant::now();
    let heartbeat =
        async || connection.call(&HeartbeatRequest::default(), 4, Duration::from_secs(1)).await;
    heartbeat().await.expect("a response");
    assert!(connection.is_throttled());
    heartbeat().await.expect("throttle time does not count toward the request timeout");
    assert_eq!(started_at.elapsed().as_secs(), THROTTLE.as_secs());
    connection.close(Error::Refused { code: ErrorCode::None });
    heartbeat().await.expect_err("closed");
    assert_eq!(
        started_at.elapsed().as_secs(),
        THROTTLE.as_secs(),
        "a closed connection fails immediately"
    );
}

#[tokio::test(start_paused = true)]
async fn requests_cancelled_before_queuing_are_not_in_flight() {
    let (network, _attempted) = network(&["open"]);
    let options = ConnectionOptions::default();
    let connection = Connection::open(&*network, "name:9092", &options).await.expect("open");
    let request = HeartbeatRequest {
        group_id: STALL.to_owned(),
        member_id: "m".repeat(1 << 10),
        ..HeartbeatRequest::default()
    };
    let is_queued = async || {
        let started = connection.start(&request, 4);
        tokio::time::timeout(Duration::from_secs(1), started).await.is_ok()
    };
    // The requests fill the pipe, then the queue.
    while is_queued().await {}
    let in_flight = connection.in_flight();
    assert!(!is_queued().await);
    assert_eq!(connection.in_flight(), in_flight);
}

#[tokio::test(start_paused = true)]
async fn unexpected_node_rejects_the_connection() {
    let (network, _attempted) = network(&["open"]);
    for (cluster_id, node_id, is_accepted) in [("c", 1, true), ("d", 1, false), ("c", 2, false)] {
        let expected_peer = Some(ExpectedPeer { cluster_id: cluster_id.to_owned(), node_id });
        let options = ConnectionOptions { expected_peer, ..ConnectionOptions::default() };
        match Connection::open(&*network, "name:9092", &options).await {
            Ok(_) => assert!(is_accepted, "{cluster_id} {node_id}"),
            Err(Error::Refused { code }) => {
                assert_eq!((code, is_accepted), (ErrorCode::RebootstrapRequired, false));
            }
            Err(error) => panic!("{error}"),
        }
    }
}

fn node(node_id: i32) -> ExpectedPeer {
    ExpectedPeer { cluster_id: "c".to_owned(), node_id }
}

#[tokio::test(start_paused = true)]
async fn wrong_peer_is_reported_after_every_address_was_tried() {
    let (network, mut attempted) = network(&["first", "second"]);
    let options = ConnectionOptions::default();
    let opened = PeerConnection::open(&*network, "name:9092", Some(node(2)), &options).await;
    let error = opened.expect_err("both addresses belong to node 1");
    assert!(error.is_wrong_peer());
    assert_eq!(error.to_string(), "name:9092 is not node 2 of cluster c");
    assert_eq!(drain(&mut attempted), ["first", "second"]);
}

#[tokio::test(start_paused = true)]
async fn connection_to_a_peer_expires_unless_its_identity_is_confirmed() {
    let (network, _attempted) = network(&["open"]);
    let options = ConnectionOptions::default();
    let opened = PeerConnection::open(&*network, "name:9092", Some(node(1)), &options).await;
    let connection = opened.expect("the node matches");
    assert!(connection.is_reusable_for("name:9092") && !connection.is_reusable_for("other:9092"));
    tokio::time::advance(UNCONFIRMED_LIFETIME).await;
    assert!(!connection.is_reusable_for("name:9092"));
    connection.confirm();
    assert!(connection.is_reusable_for("name:9092"));
}
