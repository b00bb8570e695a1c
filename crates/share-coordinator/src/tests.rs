//! Tests that compare the share coordinator with Apache Kafka's, and tests for behavior driven by
//! time and metadata.

use std::sync::Arc;

use bytes::Bytes;
use ottla_metadata::MetadataImage;
use ottla_mirror::state::{MirrorPartition, Stored as _};
use ottla_sim_support::{MachineHarness, Subject};
use ottla_state_machine::{Runner, Token};
use ottla_time::MonotonicMillis;
use ottla_wire::codec::Message;
use ottla_wire::messages::{
    DeleteShareGroupStateRequest, InitializeShareGroupStateRequest, PartitionRecord,
    ReadShareGroupStateRequest, ReadShareGroupStateSummaryRequest, TopicRecord,
    WriteShareGroupStateRequest, initialize_share_group_state_request,
    read_share_group_state_request, write_share_group_state_request,
};
use ottla_wire::records::Batches;
use ottla_wire::{ErrorCode, TopicIdPartition, Uuid};

use super::record::Change;
use super::{
    Config, PartitionKey, Record, Request, Response, SHARE_STATE_TOPIC, ShareCoordinator,
    StateRequest,
};

/// Returns metadata with the coordinator's topic and the given topics, each with two partitions.
pub(super) fn metadata(topics: &[Uuid], offset: i64) -> Arc<MetadataImage> {
    let mut image = MetadataImage::empty();
    image.provenance.offset = offset;
    let own = (Uuid::from_halves(7, 7), SHARE_STATE_TOPIC.to_owned());
    let topics = topics.iter().map(|topic_id| (*topic_id, topic_id.to_string()));
    for (topic_id, name) in topics.chain([own]) {
        let topic = TopicRecord { name, topic_id, ..Default::default() };
        image.apply(&topic.into()).expect("a topic");
        for partition_id in [0, 1] {
            let partition = PartitionRecord { topic_id, partition_id, ..Default::default() };
            image.apply(&partition.into()).expect("a partition");
        }
    }
    Arc::new(image)
}

pub(super) struct ShareSubject {
    pub config: Config,
    pub metadata: Arc<MetadataImage>,
}

impl Subject for ShareSubject {
    type Machine = ShareCoordinator;

    fn start(&self) -> ShareCoordinator {
        ShareCoordinator::new(self.config, Arc::clone(&self.metadata))
    }

    fn round_trip(record: &Record) -> Record {
        let (key, value) = record.encode().expect("records encode");
        Record::decode(&key, value.as_ref()).expect("records decode").expect("a known record type")
    }
}

const EXCHANGES: &str = include_str!("../../../tests/golden/share_state/exchanges.txt");
const KAFKA_LOG: &[u8] = include_bytes!("../../../tests/golden/share_state/kafka-4.4.0.log");

fn hex(text: &str) -> Bytes {
    let digit = |at: usize| u8::from_str_radix(&text[at..at + 2], 16).expect("hex");
    (0..text.len()).step_by(2).map(digit).collect()
}

/// Returns the keys and values in Kafka's log, in offset order.
fn kafka_records() -> Vec<(Bytes, Option<Bytes>)> {
    let batches = Batches::new(Bytes::from_static(KAFKA_LOG));
    let records = batches.flat_map(|batch| {
        let batch = batch.expect("a complete batch").records(1 << 20).expect("records");
        let records = batch.iter().map(|record| record.expect("a record"));
        records.map(|record| (record.key.expect("a key"), record.value)).collect::<Vec<_>>()
    });
    records.collect()
}

/// Handles a single-partition request as the broker does. Returns the response body and the records
/// written.
fn replayed<R: StateRequest>(
    runner: &mut Runner<ShareCoordinator>,
    version: i16,
    body: &Bytes,
    now: MonotonicMillis,
) -> (Bytes, Vec<Record>) {
    let (group, parts) = R::decode_exact(body, version).expect("a request").into_parts();
    let [(topic_id, part)] = &parts[..] else { panic!("expected exactly one partition") };
    let request = R::coordinator_request(R::key(&group, *topic_id, part), part.clone());
    let step = runner.submit(Token(0), request, now).expect("not busy");
    let mut replies = step.replies;
    if !step.records.is_empty() {
        let end = runner.machine().end();
        runner.appended(end);
        replies = runner.committed(end);
    }
    let outcome =
        R::extract_outcome(replies.remove(0).response).expect("a response of the matching type");
    let response = R::response(vec![(*topic_id, outcome)]);
    (response.encode_to_bytes(version).expect("a response"), step.records)
}

#[test]
fn responses_and_records_match_kafka_byte_for_byte() {
    let mut lines = EXCHANGES.lines();
    let topic: [u8; 16] = hex(lines.next().expect("a topic")).as_ref().try_into().expect("an id");
    let config = Config { updates_per_snapshot: 3, ..Config::default() };
    let machine = ShareCoordinator::new(config, metadata(&[Uuid::from_bytes(topic)], 1));
    let mut runner = Runner::new(machine, 10);
    let golden = kafka_records();
    let mut expected = golden.iter();
    for (number, line) in lines.enumerate() {
        let fields: Vec<&str> = line.split(' ').collect();
        let [api, version, body, response] = fields[..] else { panic!("{line}") };
        // Use the time of the next snapshot, because no other record contains a timestamp.
        let now = expected.clone().find_map(|(key, value)| {
            match Record::decode(key, value.as_ref()).expect("the record should decode")?.change {
                Change::Snapshot(value) => Some(value.write_timestamp),
                _ => None,
            }
        });
        let replay = match api {
            "83" => replayed::<InitializeShareGroupStateRequest>,
            "84" => replayed::<ReadShareGroupStateRequest>,
            "85" => replayed::<WriteShareGroupStateRequest>,
            "86" => replayed::<DeleteShareGroupStateRequest>,
            "87" => replayed::<ReadShareGroupStateSummaryRequest>,
            _ => panic!("{line}"),
        };
        let version = version.parse().expect("a version");
        let (actual, records) =
            replay(&mut runner, version, &hex(body), MonotonicMillis(now.unwrap_or(0)));
        assert_eq!(actual, hex(response), "response {number}: {line}");
        for record in records {
            let written = record.encode().expect("the record should encode");
            assert_eq!(Some(&written), expected.next(), "record for request {number}: {record:?}");
        }
    }
    assert_eq!(expected.next(), None, "Kafka wrote more records");

    let mut loaded =
        Runner::new(ShareCoordinator::new(config, metadata(&[Uuid::from_bytes(topic)], 1)), 10);
    for (offset, (key, value)) in golden.iter().enumerate() {
        let record = Record::decode(key, value.as_ref())
            .expect("the record should decode")
            .expect("a known record type");
        loaded.replay(offset as i64, &record);
    }
    assert_eq!(loaded.machine().partitions, runner.machine().partitions);
}

const TOPICS: [Uuid; 2] = [Uuid::from_halves(1, 1), Uuid::from_halves(1, 2)];

fn key(topic: usize, partition: i32) -> PartitionKey {
    PartitionKey { topic_id: TOPICS[topic], group_id: "group".to_owned(), partition }
}

fn new_harness() -> MachineHarness<ShareSubject> {
    let config = Config { updates_per_snapshot: 500, cold_snapshot_interval_ms: 1_000 };
    MachineHarness::new(
        ShareSubject { config, metadata: metadata(&TOPICS, 1) },
        MonotonicMillis(1_700_000_000_000),
    )
}

fn call(harness: &mut MachineHarness<ShareSubject>, request: Request) -> Response {
    let token = harness.submit(|_| request);
    harness.take_response(token).expect("a response")
}

fn initialize(harness: &mut MachineHarness<ShareSubject>, key: PartitionKey) {
    let part = initialize_share_group_state_request::PartitionData::default();
    let Response::Initialized(replay) = call(harness, Request::Initialize(key, part)) else {
        panic!("not initialized")
    };
    assert_eq!(replay.error_code, ErrorCode::None.code());
}

fn write(harness: &mut MachineHarness<ShareSubject>, key: PartitionKey) -> i16 {
    let part = write_share_group_state_request::PartitionData::default();
    match call(harness, Request::Write(key, part)) {
        Response::Written(replay) => replay.error_code,
        other => panic!("expected a write response, got {other:?}"),
    }
}

/// An idle partition blocks pruning only until the next cold snapshot check.
#[test]
fn cold_partitions_get_snapshots_while_others_are_written() {
    let mut harness = new_harness();
    let redundant = |harness: &mut _| call(harness, Request::RedundantOffset);
    assert_eq!(redundant(&mut harness), Response::RedundantOffset(0));
    for partition in [0, 1] {
        initialize(&mut harness, key(0, partition));
    }
    harness.advance(600);
    initialize(&mut harness, key(1, 0));
    assert_eq!(write(&mut harness, key(1, 0)), 0);
    assert_eq!(redundant(&mut harness), Response::RedundantOffset(0));
    harness.advance(500);
    // The two older partitions have new snapshots. The third is not old enough.
    assert_eq!(harness.log.len(), 6);
    assert_eq!(redundant(&mut harness), Response::RedundantOffset(2));
    harness.advance(1_000);
    assert_eq!(redundant(&mut harness), Response::RedundantOffset(6));
    let end = harness.log.len();
    harness.advance(100_000);
    assert_eq!(harness.log.len(), end, "with no new writes, there is nothing to prune");
}

#[test]
fn state_of_deleted_topics_is_removed() {
    let mut harness = new_harness();
    for topic in [0, 1] {
        initialize(&mut harness, key(topic, 1));
    }
    let left = metadata(&TOPICS[1..], 7);
    // Newer metadata arrives before the deletion notice.
    call(&mut harness, Request::Metadata(Arc::clone(&left)));
    call(&mut harness, Request::TopicsDeleted(metadata(&TOPICS, 6)));
    assert_eq!(harness.machine().partitions.keys().collect::<Vec<_>>(), [&key(1, 1)]);
    assert_eq!(write(&mut harness, key(0, 1)), ErrorCode::InvalidRequest.code());
    assert_eq!(write(&mut harness, key(1, 1)), ErrorCode::None.code());

    // More topics are deleted while no coordinator is running.
    let config = harness.subject.config;
    harness.set_subject(ShareSubject { config, metadata: Arc::new(MetadataImage::empty()) });
    harness.reload();
    call(&mut harness, Request::ForgetMissingTopics);
    assert!(!harness.machine().partitions.is_empty(), "the metadata has not arrived yet");
    harness.set_subject(ShareSubject { config, metadata: metadata(&[], 8) });
    harness.reload();
    assert_eq!(write(&mut harness, key(1, 1)), ErrorCode::UnknownTopicOrPartition.code());
    call(&mut harness, Request::ForgetMissingTopics);
    assert!(harness.machine().partitions.is_empty());
    let end = harness.log.len() as i64;
    assert_eq!(call(&mut harness, Request::RedundantOffset), Response::RedundantOffset(end));
}

/// Records from a single operation share a batch, so their number must be limited.
#[test]
fn many_cold_partitions_are_snapshotted_in_several_rounds() {
    let mut harness = new_harness();
    let group = |number: usize| format!("group-{number}");
    for number in 0..1_200 {
        initialize(&mut harness, PartitionKey { group_id: group(number), ..key(0, 0) });
    }
    harness.advance(2_500);
    assert_eq!(harness.log.len(), 2_400);
    assert_eq!(call(&mut harness, Request::RedundantOffset), Response::RedundantOffset(1_200));
}

#[test]
fn delayed_copy_of_the_first_initialization_keeps_the_progress() {
    let mut harness = new_harness();
    let mut start_after = |state_epoch, start_offset| {
        let part = initialize_share_group_state_request::PartitionData {
            state_epoch,
            start_offset,
            ..Default::default()
        };
        call(&mut harness, Request::Initialize(key(0, 0), part));
        match call(
            &mut harness,
            Request::ReadSummary { key: key(0, 0), includes_first_unfinished: false },
        ) {
            Response::Summary(summary) => summary.start_offset,
            other => panic!("expected a summary, got {other:?}"),
        }
    };
    assert_eq!(start_after(1, -1), -1);
    assert_eq!(start_after(1, 7), 7);
    assert_eq!(start_after(1, -1), 7);
    assert_eq!(start_after(2, -1), -1);
}

/// Truncates the first partition at offset 10, which ends leader epoch 4.
fn truncate_for_mirror(harness: &mut MachineHarness<ShareSubject>) {
    let mut image = Arc::unwrap_or_clone(metadata(&TOPICS, 2));
    let mut state = MirrorPartition::default();
    state.add_truncation(10, 4);
    let name = MirrorPartition::name(TopicIdPartition::new(TOPICS[0], 0));
    image.apply(&state.record(&name)).expect("a configuration record");
    let partition = PartitionRecord {
        topic_id: TOPICS[0],
        partition_id: 0,
        leader_epoch: 5,
        ..Default::default()
    };
    image.apply(&partition.into()).expect("a partition");
    let config = harness.subject.config;
    harness.set_subject(ShareSubject { config, metadata: Arc::new(image) });
    harness.reload();
}

#[test]
fn state_beyond_a_mirrors_truncation_is_rewound_once() {
    let read = |harness: &mut _, leader_epoch| {
        let part =
            read_share_group_state_request::PartitionData { leader_epoch, ..Default::default() };
        match call(harness, Request::Read(key(0, 0), part)) {
            Response::Read(state) => {
                let last = state.state_batches.last().map(|batch| batch.last_offset);
                (state.error_code, state.start_offset, last)
            }
            other => panic!("expected the state, got {other:?}"),
        }
    };
    let acknowledge = |harness: &mut _, leader_epoch, start_offset, offset| {
        let batch = write_share_group_state_request::StateBatch {
            first_offset: offset,
            last_offset: offset + 1,
            delivery_state: 2,
            ..Default::default()
        };
        let part = write_share_group_state_request::PartitionData {
            leader_epoch,
            start_offset,
            state_batches: vec![batch],
            ..Default::default()
        };
        call(harness, Request::Write(key(0, 0), part));
    };
    for (start, acknowledged, expected) in [
        (7, 8, (0, 7, Some(9))),
        (7, 9, (0, 7, Some(9))),
        (7, 10, (0, 7, None)),
        (13, 11, (0, 10, None)),
    ] {
        let mut harness = new_harness();
        initialize(&mut harness, key(0, 0));
        acknowledge(&mut harness, 0, start, acknowledged);
        truncate_for_mirror(&mut harness);
        assert_eq!(read(&mut harness, 6).0, ErrorCode::CoordinatorLoadInProgress.code());
        assert_eq!(read(&mut harness, 5), expected);
        acknowledge(&mut harness, 4, 20, 21);
        acknowledge(&mut harness, 5, 11, 12);
        harness.reload();
        assert_eq!(read(&mut harness, 5), (0, 11, Some(13)));
    }
}
