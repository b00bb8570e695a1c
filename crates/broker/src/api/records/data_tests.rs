//! Tests for Produce, Fetch and related lookups against a broker with an in-memory disk.

use std::time::Duration;

use bytes::Bytes;
use ottla_ids::LeaderEpoch;
use ottla_replicas::fixture::replication::{LeaderResponse, apply_response, next_fetch};
use ottla_wire::messages::fetch_request::{FetchPartition, FetchTopic, ForgottenTopic};
use ottla_wire::messages::fetch_response::PartitionData;
use ottla_wire::messages::produce_request::{PartitionProduceData, TopicProduceData};
use ottla_wire::messages::produce_response::PartitionProduceResponse;
use ottla_wire::messages::{FetchRequest, ProduceRequest, ProduceResponse};
use ottla_wire::records::{BatchOptions, BatchViews, Compression, CompressionType};
use ottla_wire::{ErrorCode, Records, Uuid};

use super::fetch::{FetchOutput, fetch};
use super::produce::produce as append;
use super::produce_appended::ProduceOutcome;
use crate::fixture::{BROKER, Fixture, START_MS, batch, batch_with, context};

/// Builds a produce request for one partition.
pub(super) fn produce_request(
    topic: &str,
    index: i32,
    acks: i16,
    records: Option<Bytes>,
) -> ProduceRequest {
    let partition = PartitionProduceData {
        index,
        records: records.map(Records::Bytes),
        ..PartitionProduceData::default()
    };
    let topic = TopicProduceData {
        name: topic.to_owned(),
        partition_data: vec![partition],
        ..TopicProduceData::default()
    };
    ProduceRequest { acks, timeout_ms: 1000, topic_data: vec![topic], ..ProduceRequest::default() }
}

pub(super) async fn produce(
    fixture: &Fixture,
    version: i16,
    request: ProduceRequest,
) -> ProduceOutcome {
    let context = context(version);
    let mut appended = append(&fixture.broker, &context, request).await;
    appended.completed().await;
    appended.take_outcome(&fixture.broker, &context.connection.listener)
}

pub(super) fn response(output: ProduceOutcome) -> ProduceResponse {
    match output {
        ProduceOutcome::Response(response) => response,
        other => panic!("expected a response, got {other:?}"),
    }
}

pub(super) fn only_partition(response: &ProduceResponse) -> &PartitionProduceResponse {
    let [topic] = &response.responses[..] else { panic!("expected one topic, got {response:?}") };
    let [partition] = &topic.partition_responses[..] else {
        panic!("expected exactly one partition")
    };
    partition
}

/// Appends values and asserts success.
async fn append_records(fixture: &Fixture, topic: &str, values: &[&str]) -> i64 {
    let request = produce_request(topic, 0, -1, Some(batch(values)));
    let response = response(produce(fixture, 12, request).await);
    let output = only_partition(&response);
    assert_eq!(output.error_code, 0, "{output:?}");
    output.base_offset
}

/// Builds a sessionless fetch for partition 0 of each topic.
pub(super) fn fetch_request(topics: &[(&str, i64)]) -> FetchRequest {
    let topic = |(topic, fetch_offset): &(&str, i64)| FetchTopic {
        topic: (*topic).to_owned(),
        partitions: vec![FetchPartition {
            partition: 0,
            fetch_offset: *fetch_offset,
            partition_max_bytes: 1 << 20,
            ..FetchPartition::default()
        }],
        ..FetchTopic::default()
    };
    FetchRequest {
        min_bytes: 1,
        topics: topics.iter().map(topic).collect(),
        ..FetchRequest::default()
    }
}

/// Returns every partition in the response with its topic and records.
pub(super) fn fetched_partitions(output: &FetchOutput) -> Vec<(String, PartitionData, Bytes)> {
    let mut parts = Vec::new();
    for topic in &output.response.responses {
        for partition in &topic.partitions {
            let records = match partition.records.as_ref().expect("records are never null") {
                Records::Bytes(bytes) => bytes.clone(),
                Records::Slot { index, len } => {
                    let slice =
                        &output.slices[usize::try_from(*index).expect("the value is in range")];
                    assert_eq!(slice.len(), usize::try_from(*len).expect("the value is in range"));
                    slice.read().expect("a readable slice")
                }
            };
            parts.push((topic.topic.clone(), partition.clone(), records));
        }
    }
    parts
}

pub(super) fn offsets(records: &[u8]) -> Vec<(i64, i64)> {
    let batches = BatchViews::new(records).map(|batch| batch.expect("a complete batch"));
    batches.map(|batch| (batch.base_offset, batch.last_offset())).collect()
}

#[tokio::test]
async fn produced_records_are_fetched() {
    let mut fixture = Fixture::new();
    let id = fixture.create("a", 1, &[]);
    assert_eq!(append_records(&fixture, "a", &["x", "y"]).await, 0);
    let compressed =
        BatchOptions { compression: Compression::new(CompressionType::Lz4), ..Default::default() };
    let request = produce_request("a", 0, 1, Some(batch_with(compressed, &["z"])));
    let output = response(produce(&fixture, 9, request).await);
    assert_eq!(
        (only_partition(&output).base_offset, only_partition(&output).log_append_time_ms),
        (2, -1)
    );
    let mut by_id = produce_request("", 0, 1, Some(batch(&["w"])));
    by_id.topic_data[0].topic_id = id;
    let output = response(produce(&fixture, 13, by_id).await);
    assert_eq!((only_partition(&output).error_code, only_partition(&output).base_offset), (0, 3));
    let output = fetch(&fixture.broker, &context(12), fetch_request(&[("a", 1)])).await;
    let parts = fetched_partitions(&output);
    let [(topic, data, records)] = &parts[..] else {
        panic!("expected one partition, got {parts:?}")
    };
    assert_eq!((topic.as_str(), data.error_code), ("a", 0));
    assert_eq!((data.high_watermark, data.last_stable_offset, data.log_start_offset), (4, 4, 0));
    assert_eq!(data.aborted_transactions, None);
    // Only complete batches are returned, and the first contains the requested offset.
    assert_eq!(offsets(records), [(0, 1), (2, 2), (3, 3)]);
}

#[tokio::test]
async fn acks_decide_the_response() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[]);
    let records = || Some(batch(&["x"]));
    let silent = produce(&fixture, 9, produce_request("a", 0, 0, records())).await;
    assert!(matches!(silent, ProduceOutcome::NoResponse), "{silent:?}");
    let closed = produce(&fixture, 9, produce_request("missing", 0, 0, records())).await;
    assert!(matches!(&closed, ProduceOutcome::Close(reason) if reason.contains("UNKNOWN_TOPIC")));
    for acks in [2, -2, i16::MAX] {
        let output = response(produce(&fixture, 9, produce_request("a", 0, acks, records())).await);
        let expected = (ErrorCode::InvalidRequiredAcks.code(), -1, -1);
        let only = only_partition(&output);
        assert_eq!((only.error_code, only.base_offset, only.log_start_offset), expected);
    }
    assert_eq!(fixture.partition("a", 0).log_offsets().expect("online").log_end, 1);
}

#[tokio::test]
async fn invalid_produce_requests_get_kafkas_error_codes() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[("max.message.bytes", "200")]);
    fixture.create("keyed", 1, &[("cleanup.policy", "compact")]);
    fixture.create("__consumer_offsets", 1, &[]);
    let good = batch(&["x"]);
    let patched = |index: usize, byte: u8| {
        let mut bytes = good.to_vec();
        bytes[index] = byte;
        Some(Bytes::from(bytes))
    };
    let twice = Some(Bytes::from([&good[..], &good[..]].concat()));
    let zstd =
        BatchOptions { compression: Compression::new(CompressionType::Zstd), ..Default::default() };
    let short = Some(good.slice(..good.len() - 1));
    let long = "x".repeat(300);
    let transactional = BatchOptions {
        is_transactional: true,
        producer_id: 5,
        producer_epoch: 0,
        base_sequence: 0,
        ..BatchOptions::default()
    };
    let cases = [
        ("good", 9, "a", 0, Some(good.clone()), ErrorCode::None),
        ("no such topic", 9, "b", 0, Some(good.clone()), ErrorCode::UnknownTopicOrPartition),
        ("no such partition", 9, "a", 1, Some(good.clone()), ErrorCode::UnknownTopicOrPartition),
        ("below zero", 9, "a", -1, Some(good.clone()), ErrorCode::UnknownTopicOrPartition),
        ("no such id", 13, "", 0, Some(good.clone()), ErrorCode::UnknownTopicId),
        ("nothing", 9, "a", 0, Some(Bytes::new()), ErrorCode::InvalidRecord),
        ("null", 9, "a", 0, None, ErrorCode::UnknownServerError),
        ("null for a missing partition", 9, "b", 0, None, ErrorCode::UnknownTopicOrPartition),
        ("cut short", 9, "a", 0, short, ErrorCode::InvalidRecord),
        ("two batches", 9, "a", 0, twice, ErrorCode::InvalidRecord),
        ("old format", 9, "a", 0, patched(16, 1), ErrorCode::InvalidRecord),
        ("unknown format", 9, "a", 0, patched(16, 9), ErrorCode::CorruptMessage),
        ("a lying length", 9, "a", 0, patched(11, 1), ErrorCode::CorruptMessage),
        ("a damaged record", 9, "a", 0, patched(good.len() - 2, 7), ErrorCode::CorruptMessage),
        ("too long", 9, "a", 0, Some(batch(&[&long])), ErrorCode::MessageTooLarge),
        ("no key", 9, "keyed", 0, Some(good.clone()), ErrorCode::InvalidRecord),
        (
            "zstd too early",
            6,
            "a",
            0,
            Some(batch_with(zstd.clone(), &["x"])),
            ErrorCode::UnsupportedCompressionType,
        ),
        ("zstd in time", 7, "a", 0, Some(batch_with(zstd, &["x"])), ErrorCode::None),
        (
            "internal",
            9,
            "__consumer_offsets",
            0,
            Some(good.clone()),
            ErrorCode::InvalidTopicException,
        ),
        (
            "a transaction without an id",
            9,
            "a",
            0,
            Some(batch_with(transactional, &["x"])),
            ErrorCode::TransactionalIdAuthorizationFailed,
        ),
    ];
    for (label, version, topic, index, records, expected) in cases {
        let request = produce_request(topic, index, 1, records);
        let output = response(produce(&fixture, version, request).await);
        let only = only_partition(&output);
        assert_eq!(ErrorCode::try_from_code(only.error_code), Some(expected), "{label}: {only:?}");
        if expected != ErrorCode::None {
            assert_eq!((only.base_offset, only.log_append_time_ms), (-1, -1), "{label}");
        }
        let has_record_errors = label == "no key";
        assert_eq!(!only.record_errors.is_empty(), has_record_errors, "{label}: {only:?}");
        if has_record_errors {
            assert!(only.error_message.is_some(), "{only:?}");
        }
    }
}

#[tokio::test]
async fn repeated_partitions_are_appended_once() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[]);
    let mut request = produce_request("a", 0, 1, Some(batch(&["first"])));
    let mut second = request.topic_data[0].clone();
    second.partition_data[0].records = Some(Records::Bytes(batch(&["last", "word"])));
    request.topic_data.push(second);
    let response = response(produce(&fixture, 9, request).await);
    assert_eq!(fixture.partition("a", 0).log_offsets().expect("online").log_end, 2);
    assert_eq!(only_partition(&response).error_code, 0, "the topic gets only one result");
}

#[tokio::test]
async fn out_of_order_sequences_are_rejected() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[]);
    let sequence = |producer_epoch, base_sequence| BatchOptions {
        producer_id: 7,
        producer_epoch,
        base_sequence,
        ..BatchOptions::default()
    };
    let cases = [
        ("the first", 1, 0, ErrorCode::None, 0),
        ("the next", 1, 1, ErrorCode::None, 1),
        ("again", 1, 1, ErrorCode::None, 1),
        ("a gap", 1, 3, ErrorCode::OutOfOrderSequenceNumber, -1),
        ("an old epoch", 0, 2, ErrorCode::InvalidProducerEpoch, -1),
        ("a new epoch", 2, 0, ErrorCode::None, 2),
    ];
    for (label, epoch, base_sequence, expected, offset) in cases {
        let records = batch_with(sequence(epoch, base_sequence), &["x"]);
        let request = produce_request("a", 0, -1, Some(records));
        let output = response(produce(&fixture, 9, request).await);
        let only = only_partition(&output);
        assert_eq!(ErrorCode::try_from_code(only.error_code), Some(expected), "{label}: {only:?}");
        assert_eq!(only.base_offset, offset, "{label}");
    }
}

#[tokio::test(start_paused = true)]
async fn acks_all_waits_for_replicas_until_the_timeout() {
    let mut fixture = Fixture::new();
    fixture.create_replicated("a", 1, &[], &[BROKER, 2], &[BROKER, 2]);
    let request = produce_request("a", 0, -1, Some(batch(&["x"])));
    let output = response(produce(&fixture, 9, request).await);
    assert_eq!(only_partition(&output).error_code, ErrorCode::RequestTimedOut.code());
    assert_eq!(only_partition(&output).base_offset, 0);
    // By fetching the next offset, the follower confirms all earlier records, which commits them.
    let request = produce_request("a", 0, -1, Some(batch(&["y"])));
    let context_12 = context(12);
    let mut appended = append(&fixture.broker, &context_12, request).await;
    let follower = FetchRequest { replica_id: 2, ..fetch_request(&[("a", 2)]) };
    tokio::join!(appended.completed(), fetch(&fixture.broker, &context_12, follower));
    let output = appended.take_outcome(&fixture.broker, &context_12.connection.listener);
    assert_eq!(only_partition(&response(output)).error_code, 0);
    let other_broker = FetchRequest { replica_id: 3, ..fetch_request(&[("a", 0)]) };
    let output = fetch(&fixture.broker, &context_12, other_broker).await;
    assert_eq!(fetched_partitions(&output)[0].1.error_code, ErrorCode::NotLeaderOrFollower.code());
}

/// A non-idempotent producer would write duplicates if it were told to retry.
#[tokio::test(start_paused = true)]
async fn former_leader_waits_a_moment_for_the_next_one_to_commit() {
    for (high_watermark, expected) in [(1, ErrorCode::None), (0, ErrorCode::NotLeaderOrFollower)] {
        let mut fixture = Fixture::new();
        let id = fixture.create_replicated("a", 1, &[], &[BROKER, 2], &[BROKER, 2]);
        let context = context(12);
        let mut request = produce_request("a", 0, -1, Some(batch(&["x"])));
        request.timeout_ms = 60_000;
        let mut appended = append(&fixture.broker, &context, request).await;
        fixture.move_leadership(id, 2);
        let partition = fixture.partition("a", 0);
        let follows = async {
            tokio::task::yield_now().await;
            let fetch = next_fetch(&partition, LeaderEpoch(1)).expect("the replica is a follower");
            let records = Bytes::new();
            let log_start_offset = 0;
            let output = LeaderResponse::Records { records, high_watermark, log_start_offset };
            assert!(apply_response(&partition, &fetch, output, START_MS));
        };
        let started_at = tokio::time::Instant::now();
        tokio::join!(appended.completed(), follows);
        assert!(started_at.elapsed() < Duration::from_secs(5), "{:?}", started_at.elapsed());
        let output = response(appended.take_outcome(&fixture.broker, &context.connection.listener));
        assert_eq!(only_partition(&output).error_code, expected.code());
    }
}

#[tokio::test]
async fn too_few_replicas_in_sync_reject_acks_all_only() {
    let mut fixture = Fixture::new();
    let configs = [("min.insync.replicas", "2")];
    fixture.create_replicated("a", 1, &configs, &[BROKER, 2], &[BROKER]);
    // With a replication factor of 1, one in-sync replica is enough.
    fixture.create("alone", 1, &configs);
    for (topic, acks, expected) in [
        ("a", -1, ErrorCode::NotEnoughReplicas),
        ("a", 1, ErrorCode::None),
        ("alone", -1, ErrorCode::None),
    ] {
        let request = produce_request(topic, 0, acks, Some(batch(&["x"])));
        let output = response(produce(&fixture, 9, request).await);
        assert_eq!(only_partition(&output).error_code, expected.code(), "{topic} acks={acks}");
    }
}

#[tokio::test]
async fn flush_messages_acknowledges_records_on_disk() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[("flush.messages", "1")]);
    append_records(&fixture, "a", &["x"]).await;
    let partition = fixture.partition("a", 0);
    assert_eq!(partition.with_log(|log| log.recovery_point()), Some(1));
}

#[tokio::test]
async fn responses_hold_the_log_append_time() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[("message.timestamp.type", "LogAppendTime")]);
    fixture.clock.advance(Duration::from_secs(5));
    let request = produce_request("a", 0, 1, Some(batch(&["x"])));
    let output = response(produce(&fixture, 9, request).await);
    assert_eq!(only_partition(&output).log_append_time_ms, START_MS + 5000);
}

#[tokio::test]
async fn other_leaders_are_named_in_the_response() {
    let mut fixture = Fixture::new();
    let id = fixture.create("a", 1, &[]);
    fixture.move_leadership(id, 2);
    let request = produce_request("a", 0, 1, Some(batch(&["x"])));
    let output = response(produce(&fixture, 10, request).await);
    assert_eq!(only_partition(&output).error_code, ErrorCode::NotLeaderOrFollower.code());
    assert_eq!(
        (
            only_partition(&output).current_leader.leader_id,
            only_partition(&output).current_leader.leader_epoch
        ),
        (2, 1)
    );
    let mut request = fetch_request(&[("", 0)]);
    request.topics[0].topic_id = id;
    request.topics[0].partitions[0].current_leader_epoch = 0;
    let output = fetch(&fixture.broker, &context(16), request).await;
    let data = &fetched_partitions(&output)[0].1;
    assert_eq!(data.error_code, ErrorCode::FencedLeaderEpoch.code());
    assert_eq!((data.current_leader.leader_id, data.current_leader.leader_epoch), (2, 1));
}

#[tokio::test]
async fn invalid_fetch_requests_get_kafkas_error_codes() {
    let mut fixture = Fixture::new();
    let id = fixture.create("a", 1, &[]);
    append_records(&fixture, "a", &["x", "y"]).await;
    let with = |offset, current, last: i32| {
        let mut request = fetch_request(&[("a", offset)]);
        request.topics[0].partitions[0].current_leader_epoch = current;
        request.topics[0].partitions[0].last_fetched_epoch = last;
        request
    };
    let by_id = |topic_id| {
        let mut request = fetch_request(&[("", 0)]);
        request.topics[0].topic_id = topic_id;
        request
    };
    let own = FetchRequest { replica_id: BROKER, ..fetch_request(&[("a", 0)]) };
    let isolated = FetchRequest { isolation_level: 2, ..fetch_request(&[("a", 0)]) };
    let cases = [
        ("good", 12, with(0, 0, -1), ErrorCode::None),
        ("at the end", 12, with(2, -1, -1), ErrorCode::None),
        ("beyond the end", 12, with(3, -1, -1), ErrorCode::OffsetOutOfRange),
        ("before the start", 12, with(-1, -1, -1), ErrorCode::OffsetOutOfRange),
        ("a later epoch", 12, with(0, 1, -1), ErrorCode::UnknownLeaderEpoch),
        ("an epoch without records", 12, with(0, 0, 7), ErrorCode::OffsetOutOfRange),
        ("no such topic", 12, fetch_request(&[("b", 0)]), ErrorCode::UnknownTopicOrPartition),
        ("no such id", 13, by_id(Uuid::from_halves(9, 9)), ErrorCode::UnknownTopicId),
        ("a good id", 13, by_id(id), ErrorCode::None),
        ("the leader follows itself", 12, own, ErrorCode::NotLeaderOrFollower),
        ("no such isolation", 12, isolated, ErrorCode::UnknownServerError),
    ];
    for (label, version, request, expected) in cases {
        let output = fetch(&fixture.broker, &context(version), request).await;
        let found = ErrorCode::try_from_code(fetched_partitions(&output)[0].1.error_code);
        assert_eq!(found, Some(expected), "{label}");
    }
}

#[tokio::test]
async fn fetches_exceed_limits_only_for_the_first_batch() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[]);
    fixture.create("b", 1, &[]);
    for topic in ["a", "b"] {
        for _ in 0..3 {
            append_records(&fixture, topic, &["0123456789"]).await;
        }
    }
    let bytes = batch(&["0123456789"]).len();
    let count = |records: &Bytes| offsets(records).len();
    // Partition limit, response limit, and the expected number of batches per topic.
    let cases = [
        (1, 1 << 20, [1, 0]),
        (bytes, 1 << 20, [1, 1]),
        (bytes * 2, 1 << 20, [2, 2]),
        (1 << 20, 1, [1, 0]),
        (1 << 20, bytes * 4, [3, 1]),
        (1 << 20, 0, [1, 0]),
        (0, 1 << 20, [1, 0]),
    ];
    for (partition_bytes, max_bytes, expected) in cases {
        let mut request = fetch_request(&[("a", 0), ("b", 0)]);
        for topic in &mut request.topics {
            topic.partitions[0].partition_max_bytes =
                i32::try_from(partition_bytes).expect("the value is in range");
        }
        request.max_bytes = i32::try_from(max_bytes).expect("the value is in range");
        let output = fetch(&fixture.broker, &context(12), request).await;
        let counts: Vec<_> =
            fetched_partitions(&output).iter().map(|(_, _, records)| count(records)).collect();
        assert_eq!(counts, expected, "{partition_bytes} {max_bytes}");
    }
}

#[tokio::test(start_paused = true)]
async fn long_polls_end_on_timeout_or_min_bytes() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[]);
    let wait = FetchRequest { max_wait_ms: 500, min_bytes: 1, ..fetch_request(&[("a", 0)]) };
    let started_at = tokio::time::Instant::now();
    let output = fetch(&fixture.broker, &context(12), wait.clone()).await;
    assert_eq!(started_at.elapsed(), Duration::from_millis(500));
    assert!(output.slices.is_empty());
    // One append satisfies a minimum of one byte. A minimum larger than one batch needs two
    // appends.
    let bytes = i32::try_from(batch(&["x"]).len()).expect("the value is in range");
    for (min_bytes, appends) in [(1, 1), (bytes + 1, 2)] {
        let offset = fixture.partition("a", 0).log_offsets().expect("online").log_end;
        let wait = FetchRequest { max_wait_ms: 500, min_bytes, ..fetch_request(&[("a", offset)]) };
        let started_at = tokio::time::Instant::now();
        let append = async {
            for _ in 0..appends {
                tokio::time::advance(Duration::from_millis(100)).await;
                append_records(&fixture, "a", &["x"]).await;
            }
        };
        let context = context(12);
        let (output, ()) = tokio::join!(fetch(&fixture.broker, &context, wait), append);
        assert_eq!(started_at.elapsed(), Duration::from_millis(100 * appends));
        let count = offsets(&fetched_partitions(&output)[0].2).len();
        assert_eq!(u64::try_from(count).expect("the value is in range"), appends);
    }
    assert!(fixture.partition("a", 0).waiters().is_empty());
}

#[tokio::test(start_paused = true)]
async fn min_bytes_delays_only_the_last_segment_of_a_backlog() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[("segment.bytes", "1048576")]);
    let value = "x".repeat(600_000);
    for _ in 0..3 {
        append_records(&fixture, "a", &[&value]).await;
    }
    for (offset, wait_ms) in [(0, 0), (1, 0), (2, 500)] {
        let request = fetch_request(&[("a", offset)]);
        let request = FetchRequest { max_wait_ms: 500, min_bytes: 1 << 20, ..request };
        let started_at = tokio::time::Instant::now();
        let output = fetch(&fixture.broker, &context(12), request).await;
        assert_eq!(started_at.elapsed(), Duration::from_millis(wait_ms), "offset {offset}");
        assert_eq!(offsets(&fetched_partitions(&output)[0].2).len(), 1);
    }
}

#[tokio::test(start_paused = true)]
async fn long_polls_end_when_the_topic_is_deleted() {
    let mut fixture = Fixture::new();
    let id = fixture.create("a", 1, &[]);
    let broker = fixture.broker.clone();
    let polling = tokio::spawn(async move {
        let wait = FetchRequest { max_wait_ms: 60_000, ..fetch_request(&[("a", 0)]) };
        fetch(&broker, &context(12), wait).await
    });
    let partition = fixture.partition("a", 0);
    while partition.waiters().is_empty() {
        tokio::task::yield_now().await;
    }
    fixture.delete(id);
    let output = polling.await.expect("no panic");
    let error = fetched_partitions(&output)[0].1.error_code;
    let expected = [ErrorCode::UnknownTopicOrPartition, ErrorCode::NotLeaderOrFollower];
    assert!(expected.iter().any(|code| code.code() == error), "{error}");
}

#[tokio::test]
async fn incremental_fetches_return_only_changes() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[]);
    fixture.create("b", 1, &[]);
    append_records(&fixture, "a", &["x"]).await;
    let full = FetchRequest { session_epoch: 0, ..fetch_request(&[("a", 0), ("b", 0)]) };
    let output = fetch(&fixture.broker, &context(12), full).await;
    let session_id = output.response.session_id;
    assert_ne!(session_id, 0);
    assert_eq!(fetched_partitions(&output).len(), 2);
    append_records(&fixture, "b", &["y"]).await;
    let mut next = fetch_request(&[("a", 1)]);
    next.session_id = session_id;
    next.session_epoch = 1;
    let output = fetch(&fixture.broker, &context(12), next).await;
    let partitions: Vec<_> = fetched_partitions(&output)
        .into_iter()
        .map(|(topic, _, records)| (topic, records.len()))
        .collect();
    assert_eq!(partitions, [("b".to_owned(), batch(&["y"]).len())]);
    let wrong = FetchRequest { session_id, session_epoch: 7, ..FetchRequest::default() };
    let output = fetch(&fixture.broker, &context(12), wrong).await;
    assert_eq!(output.response.error_code, ErrorCode::InvalidFetchSessionEpoch.code());
    assert_eq!(output.response.session_id, 0);
    let forget = FetchRequest {
        session_id,
        session_epoch: 2,
        min_bytes: 0,
        forgotten_topics_data: vec![ForgottenTopic {
            topic: "b".to_owned(),
            partitions: vec![0],
            ..ForgottenTopic::default()
        }],
        ..FetchRequest::default()
    };
    let output = fetch(&fixture.broker, &context(12), forget).await;
    assert_eq!((output.response.error_code, fetched_partitions(&output).len()), (0, 0));
}

#[tokio::test]
async fn sessions_detect_a_recreated_topic() {
    let mut fixture = Fixture::new();
    let id = fixture.create("a", 1, &[]);
    let mut full = FetchRequest { session_epoch: 0, ..fetch_request(&[("", 0)]) };
    full.topics[0].topic_id = id;
    let output = fetch(&fixture.broker, &context(13), full).await;
    let next = |session_epoch| FetchRequest {
        session_id: output.response.session_id,
        session_epoch,
        min_bytes: 1,
        ..FetchRequest::default()
    };
    fixture.delete(id);
    let gone = fetch(&fixture.broker, &context(13), next(1)).await;
    assert_eq!(
        fetched_partitions(&gone)[0].1.error_code,
        ErrorCode::UnknownTopicOrPartition.code()
    );
    fixture.create("a", 1, &[]);
    let other = fetch(&fixture.broker, &context(13), next(2)).await;
    assert_eq!(fetched_partitions(&other)[0].1.error_code, ErrorCode::InconsistentTopicId.code());
}

#[tokio::test]
async fn counters_count_records_and_requests() {
    let mut fixture = Fixture::new();
    fixture.create("a", 1, &[]);
    append_records(&fixture, "a", &["x", "y"]).await;
    let output = fetch(&fixture.broker, &context(12), fetch_request(&[("a", 0)])).await;
    let bytes = fetched_partitions(&output)[0].2.len() as u64;
    let counts = fixture.partition("a", 0).counters().counts();
    assert_eq!((counts.messages_in, counts.bytes_in, counts.bytes_out), (2, bytes, bytes));
    assert_eq!((counts.produce_requests, counts.fetch_requests), (1, 1));
}
