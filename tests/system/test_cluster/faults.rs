//! Faults in the requests of clients.

use std::io::Write as _;
use std::time::{Duration, Instant};

use bytes::Bytes;
use ottla_client::ProducerRecord;
use ottla_wire::api::Request;
use ottla_wire::messages::metadata_request::MetadataRequestTopic;
use ottla_wire::messages::share_fetch_request::{FetchPartition, FetchTopic};
use ottla_wire::messages::{
    ApiVersionsRequest, FetchRequest, FetchResponse, MetadataRequest, ShareFetchRequest,
    ShareFetchResponse, ShareGroupHeartbeatRequest,
};
use ottla_wire::records::{BatchBuilder, BatchOptions};
use ottla_wire::{ErrorCode, Records};
use serde_json::json;

use super::TestCluster;
use crate::harness::client::{Client, batch, fetch_request, framed, now_ms, produce_request};
use crate::harness::records;
use crate::harness::wait::until_true;

const NOT_ENOUGH_REPLICAS: i16 = ErrorCode::NotEnoughReplicas.code();

#[test]
fn error_rejects_only_its_partition_before_the_append() {
    let cluster = TestCluster::start("--topic a:2");
    let fault = cluster.fault(json!({
        "api": "Produce", "topic": "a", "partition": 0, "count": 2,
        "action": "error", "error": "NOT_ENOUGH_REPLICAS",
    }));
    let mut request = produce_request("a", batch(&[b"value"]));
    let partitions = &mut request.topic_data[0].partition_data;
    partitions.push(partitions[0].clone());
    partitions[1].index = 1;
    let mut client = cluster.client(1);
    let mut produce = |version| {
        let mut request = request.clone();
        if version >= 13 {
            request.topic_data[0].topic_id = cluster.topic_id("a");
        }
        let mut response = client.call(&request, version).expect("a response");
        assert_eq!(response.responses.len(), 1);
        let partitions = response.responses.remove(0).partition_responses.into_iter();
        let mut results: Vec<_> =
            partitions.map(|one| (one.index, one.error_code, one.base_offset)).collect();
        results.sort();
        results
    };

    assert_eq!(produce(3), [(0, NOT_ENOUGH_REPLICAS, -1), (1, 0, 0)]);
    assert_eq!(produce(13), [(0, NOT_ENOUGH_REPLICAS, -1), (1, 0, 1)]);
    assert_eq!(produce(13), [(0, 0, 0), (1, 0, 2)]);
    assert_eq!(cluster.hits(&fault), 2);
}

#[test]
fn error_closes_the_connection_of_a_producer_without_acks() {
    let cluster = TestCluster::start("--topic a");
    cluster.fault(json!({"api": "Produce", "action": "error", "error": "NOT_ENOUGH_REPLICAS"}));
    let mut request = produce_request("a", batch(&[b"value"]));
    request.acks = 0;
    let mut client = cluster.client(1);
    client.send(&request, 9).expect("sent");
    assert_eq!(client.read_to_end().expect("the connection closes"), b"");
    assert_eq!(cluster.client(1).end_offset("a"), 0);
}

#[tokio::test]
async fn lost_response_duplicates_a_record_unless_the_producer_is_idempotent() {
    for (action, is_idempotent, expected) in
        [("lose-response", true, 1), ("lose-response", false, 2), ("disconnect", false, 1)]
    {
        let start = move || {
            let cluster = TestCluster::start("--topic a");
            let fault = cluster.fault(json!({"api": "Produce", "action": action}));
            (cluster, fault)
        };
        let (cluster, fault) = tokio::task::spawn_blocking(start).await.expect("started");
        let mut settings = records::at(&cluster.address(1).to_string());
        settings.push(("enable.idempotence".to_owned(), is_idempotent.to_string()));
        records::write(&settings, vec![ProducerRecord::new("a", "once")]).await;
        let check = move || (cluster.hits(&fault), cluster.client(1).end_offset("a"));
        let outcome = tokio::task::spawn_blocking(check).await.expect("checked");
        assert_eq!(outcome, (1, expected), "{action}, idempotent: {is_idempotent}");
    }
}

#[test]
fn disconnect_drops_the_requests_that_follow_on_the_connection() {
    let cluster = TestCluster::start("--nodes 2 --topic a --topic b");
    for topic in ["a", "b"] {
        cluster.control(
            "POST",
            &format!("/topics/{topic}/partitions/0/leader"),
            json!({"node": 1}),
        );
    }
    cluster.fault(json!({"api": "Produce", "topic": "b", "action": "disconnect"}));
    let mut client = cluster.client(1);
    // One write, so that the first request still waits for its follower when the others are read.
    let frames =
        ["a", "b", "a"].map(|topic| framed(&produce_request(topic, batch(&[b"value"])), 9, 1));
    client.stream.write_all(&frames.concat()).expect("sent");
    client.read_to_end().expect("the connection closes");

    let mut client = cluster.client(1);
    assert_eq!(client.produce("a", &[b"next"]).expect("a response"), Ok(1));
    assert_eq!(client.end_offset("b"), 0);
}

#[test]
fn delay_keeps_the_order_of_responses() {
    let cluster = TestCluster::start("--topic a");
    cluster.fault(json!({"api": "Produce", "action": "delay", "ms": 300}));
    let mut client = cluster.client(1);
    let started_at = Instant::now();
    client.send(&produce_request("a", batch(&[b"value"])), 9).expect("sent");
    client.send(&ApiVersionsRequest::default(), 0).expect("sent");
    for correlation_id in [1_i32, 2] {
        assert_eq!(client.receive_frame().expect("a response")[..4], correlation_id.to_be_bytes());
        assert!(started_at.elapsed() >= Duration::from_millis(300));
    }
}

/// Returns each topic with its error code, and whether it has records.
fn fetched(response: &FetchResponse) -> Vec<(&str, i16, bool)> {
    let topics = response.responses.iter().map(|topic| {
        let partition = &topic.partitions[0];
        let records = partition.records.as_ref().and_then(Records::bytes);
        (topic.topic.as_str(), partition.error_code, !records.is_none_or(Bytes::is_empty))
    });
    let mut topics: Vec<_> = topics.collect();
    topics.sort();
    topics
}

#[test]
fn fetch_error_reaches_a_partition_that_only_the_session_lists() {
    let cluster = TestCluster::start("--topic a --topic b");
    let mut client = cluster.client(1);
    let mut full = FetchRequest { session_epoch: 0, ..fetch_request("a", 0, 0) };
    full.topics.extend(fetch_request("b", 0, 0).topics);
    let session_id = client.call(&full, 12).expect("a response").session_id;
    assert_ne!(session_id, 0);
    let fault = cluster.fault(json!({
        "api": "Fetch", "topic": "a", "action": "error", "error": "KAFKA_STORAGE_ERROR",
    }));
    for topic in ["a", "b"] {
        client.produce(topic, &[&[7; 50_000]]).expect("a response").expect("appended");
    }

    let incremental = FetchRequest { session_id, session_epoch: 1, topics: vec![], ..full.clone() };
    let response = client.call(&incremental, 12).expect("a response");
    assert_eq!(response.error_code, ErrorCode::FetchSessionIdNotFound.code());
    assert_eq!(cluster.hits(&fault), 0);

    let response = client.call(&full, 12).expect("a response");
    let code = ErrorCode::KafkaStorageError.code();
    assert_eq!(fetched(&response), [("a", code, false), ("b", 0, true)]);
    assert_eq!(response.session_id, 0);

    let response = client.call(&full, 12).expect("a response");
    assert_eq!(fetched(&response), [("a", 0, true), ("b", 0, true)]);
}

/// Sends a request, and returns once the broker is handling it.
fn start_waiting<R: Request>(
    cluster: &TestCluster,
    client: &mut Client,
    request: &R,
    version: i16,
) {
    let marker = cluster.fault(json!({"api": R::API_KEY.name(), "action": "delay", "ms": 0}));
    client.send(request, version).expect("sent");
    until_true("the request arrives", || cluster.hits(&marker) == 1);
}

#[test]
fn waiting_fetch_neither_escapes_nor_uses_up_a_new_fault() {
    let cluster = TestCluster::start("--topic a");
    let mut consumer = cluster.client(1);
    start_waiting(&cluster, &mut consumer, &fetch_request("a", 0, 60_000), 12);

    let fault =
        cluster.fault(json!({"api": "Fetch", "action": "error", "error": "KAFKA_STORAGE_ERROR"}));
    cluster.client(1).produce("a", &[b"value"]).expect("a response").expect("appended");

    let response = consumer.receive::<FetchRequest>(12).expect("a response");
    assert_eq!(fetched(&response), [("a", 0, false)]);
    assert_eq!(cluster.hits(&fault), 0);
    let next = consumer.fetch("a", 0).expect("a response");
    assert_eq!(next, Err(ErrorCode::KafkaStorageError.code()));
}

#[test]
fn waiting_share_fetch_does_not_escape_a_new_fault() {
    let cluster = TestCluster::start("--topic a");
    let mut consumer = cluster.client(1);
    let topic = FetchTopic {
        topic_id: cluster.topic_id("a"),
        partitions: vec![FetchPartition::default()],
        ..FetchTopic::default()
    };
    let mut request = ShareFetchRequest {
        group_id: Some("g".to_owned()),
        member_id: Some("member".to_owned()),
        min_bytes: 1,
        max_records: 1,
        batch_size: 1,
        topics: vec![topic],
        ..ShareFetchRequest::default()
    };
    let has_records = |response: ShareFetchResponse| {
        assert_eq!(response.error_code, 0);
        let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
        partitions.any(|partition| !partition.acquired_records.is_empty())
    };
    let mut heartbeat = ShareGroupHeartbeatRequest {
        group_id: "g".to_owned(),
        member_id: "member".to_owned(),
        subscribed_topic_names: Some(vec!["a".to_owned()]),
        ..ShareGroupHeartbeatRequest::default()
    };
    let mut producer = cluster.client(1);
    until_true("the share partition delivers records", || {
        heartbeat.member_epoch = consumer.call(&heartbeat, 1).expect("a response").member_epoch;
        producer.produce("a", &[b"before"]).expect("a response").expect("appended");
        let mut has_delivered = false;
        while has_records(consumer.call(&request, 1).expect("a response")) {
            request.share_session_epoch += 1;
            has_delivered = true;
        }
        request.share_session_epoch += 1;
        has_delivered
    });
    request.max_wait_ms = 1_000;
    start_waiting(&cluster, &mut consumer, &request, 1);

    cluster.fault(json!({"api": "ShareFetch", "action": "disconnect", "count": -1}));
    producer.produce("a", &[b"after"]).expect("a response").expect("appended");

    assert!(!has_records(consumer.receive::<ShareFetchRequest>(1).expect("a response")));
}

#[test]
fn removing_a_delay_releases_its_responses() {
    let cluster = TestCluster::start("--topic a");
    let fault = cluster.fault(json!({"api": "Produce", "action": "delay", "ms": 3.6e6}));
    let mut client = cluster.client(1);
    client.send(&produce_request("a", batch(&[b"value"])), 9).expect("sent");
    until_true("the response is held", || cluster.hits(&fault) == 1);

    cluster.control("DELETE", &fault, json!({}));

    client.receive_frame().expect("the response is released");
}

#[test]
fn later_batches_do_not_overtake_a_rejected_first_batch() {
    let cluster = TestCluster::start("--topic a");
    cluster.fault(json!({"api": "Produce", "action": "error", "error": "NOT_ENOUGH_REPLICAS"}));
    let mut client = cluster.client(1);
    let mut produce = |base_sequence: i32| {
        let options =
            BatchOptions { producer_id: 7, producer_epoch: 0, base_sequence, ..Default::default() };
        let mut batch = BatchBuilder::new(options);
        batch.append(now_ms(), None, Some(b"value"), &[]).expect("a record");
        let request = produce_request("a", batch.build().expect("a batch").freeze());
        client.call(&request, 9).expect("a response").responses[0].partition_responses[0].error_code
    };

    assert_eq!([0, 1, 0, 1].map(&mut produce), [NOT_ENOUGH_REPLICAS, NOT_ENOUGH_REPLICAS, 0, 0]);
}

#[test]
fn metadata_error_keeps_the_brokers_and_the_other_topics() {
    let cluster = TestCluster::start("--topic a --topic b");
    cluster.fault(json!({
        "api": "Metadata", "topic": "a", "count": -1,
        "action": "error", "error": "LEADER_NOT_AVAILABLE",
    }));
    let only_a = MetadataRequestTopic { name: Some("a".to_owned()), ..Default::default() };
    for (version, topics, has_b) in [
        (0, Some(vec![]), true),
        (1, None, true),
        (12, None, true),
        (12, Some(vec![only_a]), false),
    ] {
        let request = MetadataRequest { topics, ..MetadataRequest::default() };
        let response = cluster.client(1).call(&request, version).expect("a response");
        let codes = |name: &str| {
            let topics = response.topics.iter().filter(|topic| topic.name.as_deref() == Some(name));
            topics.map(|topic| topic.error_code).collect::<Vec<_>>()
        };
        assert_eq!(response.brokers.len(), 1);
        assert_eq!(codes("a"), [ErrorCode::LeaderNotAvailable.code()], "version {version}");
        assert_eq!(codes("b") == [0], has_b, "version {version}");
    }
    cluster.control("DELETE", "/faults", json!({}));
    assert_eq!(cluster.partition(1, "a").leader_id, 1);
}
