//! Tests for throttle times and connection muting when a client exceeds a quota.

use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use ottla_wire::api::Request;
use ottla_wire::header::{decode_response_header, encode_request_header};
use ottla_wire::messages::client_quota_record::EntityData;
use ottla_wire::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_wire::messages::{
    ClientQuotaRecord, FetchRequest, FetchResponse, ListGroupsRequest, MetadataRecord,
    ProduceRequest,
};
use ottla_wire::{Message, Reader, Records, Writer};

use crate::fixture::{Fixture, append, batch, context};
use crate::request::{Completion, Connection, RequestOutcome, ResponseChunk};

/// Sets or removes the default user quota.
fn quota(key: &str, value: Option<f64>) -> MetadataRecord {
    let user =
        EntityData { entity_type: "user".to_owned(), entity_name: None, ..EntityData::default() };
    MetadataRecord::ClientQuota(ClientQuotaRecord {
        entity: vec![user],
        key: key.to_owned(),
        value: value.unwrap_or_default(),
        remove: value.is_none(),
        ..ClientQuotaRecord::default()
    })
}

fn frame<R: Request>(request: &R, version: i16) -> Bytes {
    let mut writer = Writer::contiguous(256);
    encode_request_header(&mut writer, R::API_KEY, version, 1, Some("test")).expect("a header");
    request.encode(&mut writer, version).expect("a small request");
    writer.into_bytes()
}

/// Sends a request and returns its response, if any.
async fn send<R: Request>(
    fixture: &Fixture,
    connection: &Arc<Connection>,
    request: &R,
    version: i16,
) -> Option<R::Response> {
    let response = fixture.broker.handle(connection, frame(request, version)).await;
    let Completion::Ready(outcome) = response else { panic!("nothing to wait for: {response:?}") };
    let pieces = match outcome {
        RequestOutcome::Reply { chunks: pieces, .. } => pieces,
        RequestOutcome::NoResponse => return None,
        closed => panic!("{closed:?}"),
    };
    let mut bytes = BytesMut::new();
    for piece in pieces {
        let ResponseChunk::Bytes(piece) = piece else {
            panic!("expected no records in the response")
        };
        bytes.extend_from_slice(&piece);
    }
    let bytes = bytes.freeze();
    let mut reader = Reader::new(&bytes);
    decode_response_header(&mut reader, R::API_KEY, version).expect("a header");
    Some(R::Response::decode(&mut reader, version).expect("a response"))
}

fn muted_ms(fixture: &Fixture, connection: &Connection) -> u128 {
    connection.mute.remaining(|| fixture.broker.monotonic_time()).unwrap_or_default().as_millis()
}

fn produce(acks: i16) -> ProduceRequest {
    let partition = PartitionProduceData {
        records: Some(Records::Bytes(batch(&["x"]))),
        ..PartitionProduceData::default()
    };
    let topic = TopicProduceData {
        name: "a".to_owned(),
        partition_data: vec![partition],
        ..TopicProduceData::default()
    };
    ProduceRequest { acks, topic_data: vec![topic], ..ProduceRequest::default() }
}

#[tokio::test]
async fn producers_over_their_quota_are_throttled_and_muted() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[]);
    let connection = context(8).connection;
    let size = frame(&produce(1), 8).len() as f64;
    let throttled = async |fixture: &Fixture| {
        let response = send(fixture, &connection, &produce(1), 8).await.expect("a response");
        assert_eq!(response.responses[0].partition_responses[0].error_code, 0);
        response.throttle_time_ms
    };
    assert_eq!(throttled(&fixture).await, 0);
    // A new client may burst ten seconds' worth of data, which here is one request.
    fixture.apply([quota("producer_byte_rate", Some(size / 10.0))]);
    assert_eq!(throttled(&fixture).await, 0);
    assert_eq!(muted_ms(&fixture, &connection), 0);
    assert_eq!(throttled(&fixture).await, 10_000);
    assert_eq!(muted_ms(&fixture, &connection), 10_000);
    fixture.clock.advance(Duration::from_secs(10));
    assert_eq!(muted_ms(&fixture, &connection), 0);
    assert_eq!(send(&fixture, &connection, &produce(0), 8).await, None);
    assert!(muted_ms(&fixture, &connection) > 0, "the connection is muted even without a response");
    fixture.clock.advance(Duration::from_secs(60));
    fixture.apply([quota("producer_byte_rate", None)]);
    assert_eq!(throttled(&fixture).await, 0);
    assert_eq!(throttled(&fixture).await, 0);
}

fn fetch(session_epoch: i32) -> FetchRequest {
    let partition = FetchPartition { partition_max_bytes: i32::MAX, ..FetchPartition::default() };
    let topic =
        FetchTopic { topic: "a".to_owned(), partitions: vec![partition], ..FetchTopic::default() };
    FetchRequest {
        replica_id: -1,
        max_bytes: i32::MAX,
        min_bytes: 1,
        session_epoch,
        topics: vec![topic],
        ..FetchRequest::default()
    }
}

#[tokio::test]
async fn consumers_over_their_quota_get_no_records() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[]);
    let value = "x".repeat(10_000);
    fixture.partition("a", 0).append(batch(&[value.as_str()]), append(1)).expect("appended");
    let context = context(12);
    let fetch_once = async |fixture: &Fixture, epoch| {
        let response = crate::api::records::fetch(&fixture.broker, &context, fetch(epoch)).await;
        let FetchResponse { throttle_time_ms, session_id, responses, .. } = response.response;
        (response.slices.len(), throttle_time_ms > 0, session_id != 0, responses.len())
    };
    assert_eq!(fetch_once(&fixture, 0).await, (1, false, true, 1));
    // Two responses fit in a new client's ten-second burst.
    fixture.apply([quota("consumer_byte_rate", Some(2500.0))]);
    assert_eq!(fetch_once(&fixture, -1).await, (1, false, false, 1));
    assert_eq!(fetch_once(&fixture, -1).await, (1, false, false, 1));
    assert_eq!(fetch_once(&fixture, 0).await, (0, true, false, 0), "no session is created");
    let delay = muted_ms(&fixture, &context.connection);
    // The quota is exceeded by slightly more than 5,000 bytes.
    assert!((2000..3000).contains(&delay), "{delay}");
    // Unsent bytes are not counted, and old windows expire.
    fixture.clock.advance(Duration::from_secs(12));
    assert_eq!(fetch_once(&fixture, -1).await, (1, false, false, 1));
}

#[tokio::test]
async fn batch_larger_than_the_burst_is_sent_and_paid_for_afterward() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[]);
    let value = "x".repeat(10_000);
    fixture.partition("a", 0).append(batch(&[value.as_str()]), append(1)).expect("appended");
    fixture.apply([quota("consumer_byte_rate", Some(500.0))]);
    let context = context(12);
    let fetch_once = async || {
        let output = crate::api::records::fetch(&fixture.broker, &context, fetch(-1)).await;
        (output.slices.len(), output.response.throttle_time_ms / 1000)
    };
    assert_eq!(fetch_once().await, (1, 10), "the burst covers ten of the twenty seconds");
    assert_eq!(fetch_once().await, (0, 10), "the client is still over its quota");
    fixture.clock.advance(Duration::from_secs(12));
    assert_eq!(fetch_once().await, (1, 10));
}

#[tokio::test]
async fn replicas_fetch_without_a_quota() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[]);
    fixture
        .apply([quota("consumer_byte_rate", Some(1.0)), quota("request_percentage", Some(1e-9))]);
    let context = context(12);
    let request = FetchRequest { replica_id: 2, ..fetch(-1) };
    let response = crate::api::records::fetch(&fixture.broker, &context, request).await;
    assert_eq!(response.response.throttle_time_ms, 0);
    assert_eq!(muted_ms(&fixture, &context.connection), 0);
}

#[tokio::test]
async fn request_time_has_a_separate_quota() {
    let mut fixture = Fixture::new();
    let connection = context(4).connection;
    let throttled = async |fixture: &Fixture| {
        let request = ListGroupsRequest::default();
        send(fixture, &connection, &request, 4).await.expect("a response").throttle_time_ms
    };
    assert_eq!(throttled(&fixture).await, 0);
    fixture.apply([quota("request_percentage", Some(1e-9))]);
    // The clock only moves manually, and any processing time exceeds the quota.
    let context = context(4);
    fixture.clock.advance(Duration::from_millis(3));
    assert!(fixture.broker.record_request_time(&context) > 0);
    assert_eq!(throttled(&fixture).await, 1000, "at most one window");
    assert_eq!(muted_ms(&fixture, &connection), 1000);
    let text = crate::fixture::metrics(&fixture).await;
    let line = "kafka_server_quota_throttle_time{resource=\"Request\",user=\"ANONYMOUS\",clientId=\"\"} 1000";
    assert!(text.contains(line), "{text}");
}
