//! Tests share groups. The tests play the role of the share coordinators.

mod mirrored;

use std::collections::BTreeMap;

use ottla_wire::ErrorCode;
use ottla_wire::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use ottla_wire::messages::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic;
use ottla_wire::messages::initialize_share_group_state_response::{
    InitializeStateResult, PartitionResult,
};
use ottla_wire::messages::share_group_describe_response::DescribedGroup;
use ottla_wire::messages::{
    AlterShareGroupOffsetsRequest, DeleteGroupsRequest, DeleteShareGroupOffsetsRequest,
    DeleteShareGroupStateRequest, InitializeShareGroupStateRequest,
    InitializeShareGroupStateResponse, ShareGroupDescribeRequest, ShareGroupHeartbeatRequest,
    ShareGroupHeartbeatResponse,
};

use crate::group::Group;
use crate::harness::{GROUP, Harness, code, topic_id};
use crate::record::tests::hex;
use crate::{Body, Config, Record, Response, ShareConfig};

/// A share group log from Apache Kafka 4.4.0, captured by the program in the same directory.
const KAFKA_LOG: &str = include_str!("../../../../tests/golden/consumer_offsets/share_group.txt");

/// The members' session timeout.
const SESSION_MS: i32 = 45_000;
/// Minimum interval between assignments.
const INTERVAL_MS: i32 = 1_000;

fn harness() -> Harness {
    let mut harness = Harness::new(Config::default());
    harness.set_topics(&[("__consumer_offsets", 1), ("a", 2), ("b", 1)]);
    harness
}

fn heartbeat(member_id: &str, epoch: i32, topics: &[&str]) -> ShareGroupHeartbeatRequest {
    ShareGroupHeartbeatRequest {
        group_id: GROUP.to_owned(),
        member_id: member_id.to_owned(),
        member_epoch: epoch,
        subscribed_topic_names: (!topics.is_empty())
            .then(|| topics.iter().map(|topic| (*topic).to_owned()).collect()),
        ..ShareGroupHeartbeatRequest::default()
    }
}

type HeartbeatResult = (ShareGroupHeartbeatResponse, Option<InitializeShareGroupStateRequest>);

fn send(harness: &mut Harness, request: ShareGroupHeartbeatRequest) -> HeartbeatResult {
    match harness.call(1, Body::ShareGroupHeartbeat(request)) {
        Response::ShareGroupHeartbeat(response, initialize) => (response, initialize),
        other => panic!("expected a heartbeat response, got {other:?}"),
    }
}

/// Returns the topic name, partition and start offset of each entry in a request.
fn offsets(request: Option<&InitializeShareGroupStateRequest>) -> Vec<(&'static str, i32, i64)> {
    let topics = request.into_iter().flat_map(|request| &request.topics);
    let name =
        |id| ["a", "b"].into_iter().find(|name| topic_id(name) == id).expect("a known topic");
    let mut offsets: Vec<_> = topics
        .flat_map(|topic| {
            let partitions = topic.partitions.iter();
            partitions.map(move |each| (name(topic.topic_id), each.partition, each.start_offset))
        })
        .collect();
    offsets.sort_unstable();
    offsets
}

/// Reports that the share coordinators returned this error code for every partition.
fn report(harness: &mut Harness, request: &InitializeShareGroupStateRequest, error: ErrorCode) {
    report_each(harness, request, |_| error);
}

/// Reports that the share coordinators returned an error code that depends on the partition.
fn report_each(
    harness: &mut Harness,
    request: &InitializeShareGroupStateRequest,
    error: impl Fn(i32) -> ErrorCode,
) {
    let topics = request.topics.iter().map(|topic| InitializeStateResult {
        topic_id: topic.topic_id,
        partitions: topic
            .partitions
            .iter()
            .map(|each| PartitionResult {
                partition: each.partition,
                error_code: error(each.partition).code(),
                ..PartitionResult::default()
            })
            .collect(),
        ..InitializeStateResult::default()
    });
    let response =
        InitializeShareGroupStateResponse { results: topics.collect(), ..Default::default() };
    let body = Body::ShareStateInitialized { request: request.clone(), response };
    assert_eq!(harness.call(0, body), Response::ShareStateReported);
}

/// Joins a member and initializes its topics' partitions.
fn join(harness: &mut Harness, member_id: &str, topics: &[&str]) -> i32 {
    let (response, initialize) = send(harness, heartbeat(member_id, 0, topics));
    assert_eq!(code(response.error_code), ErrorCode::None, "{:?}", response.error_message);
    if let Some(request) = initialize {
        report(harness, &request, ErrorCode::None);
    }
    harness.advance(INTERVAL_MS);
    response.member_epoch
}

fn describe(harness: &mut Harness) -> DescribedGroup {
    let request =
        ShareGroupDescribeRequest { group_ids: vec![GROUP.to_owned()], ..Default::default() };
    match harness.call(1, Body::ShareGroupDescribe(request)) {
        Response::ShareGroupDescribe(mut response) => response.groups.remove(0),
        other => panic!("expected a describe response, got {other:?}"),
    }
}

/// Returns each member's partitions.
fn assigned(harness: &mut Harness) -> BTreeMap<String, Vec<(String, i32)>> {
    let members = describe(harness).members.into_iter().map(|member| {
        let topics = member.assignment.topic_partitions.into_iter();
        let mut partitions: Vec<_> = topics
            .flat_map(|topic| {
                let name = topic.topic_name;
                topic.partitions.into_iter().map(move |partition| (name.clone(), partition))
            })
            .collect();
        partitions.sort_unstable();
        (member.member_id, partitions)
    });
    members.collect()
}

fn partition(topic: &str, index: i32) -> (String, i32) {
    (topic.to_owned(), index)
}

/// Returns each record's key type and whether it has a value.
fn key_types(records: &[Record]) -> Vec<(i16, bool)> {
    let key_type = |record: &Record| {
        let (key, value) = record.encode().expect("a record");
        (i16::from_be_bytes([key[0], key[1]]), value.is_some())
    };
    records.iter().map(key_type).collect()
}

#[test]
fn partitions_are_assigned_once_their_state_is_initialized() {
    let mut harness = harness();
    let (joined, initialize) = send(&mut harness, heartbeat("m", 0, &["a"]));
    assert_eq!((joined.member_epoch, joined.heartbeat_interval_ms), (2, 5_000));
    assert_eq!(joined.assignment.expect("an assignment").topic_partitions, []);
    assert_eq!(offsets(initialize.as_ref()), [("a", 0, -1), ("a", 1, -1)]);
    // The order in which Kafka writes and reads them.
    let written = [(10, true), (11, true), (13, true), (12, true), (14, true), (15, true)];
    assert_eq!(key_types(&harness.log), written);
    // The request is not repeated while its result is pending.
    assert_eq!(send(&mut harness, heartbeat("m", 2, &[])).1, None);
    report(&mut harness, &initialize.expect("a request"), ErrorCode::None);
    harness.advance(INTERVAL_MS);
    let (response, initialize) = send(&mut harness, heartbeat("m", 2, &[]));
    assert_eq!((response.member_epoch, initialize), (3, None));
    let topics = response.assignment.expect("an assignment").topic_partitions;
    assert_eq!(
        (topics.len(), topics[0].topic_id, &*topics[0].partitions),
        (1, topic_id("a"), &[0, 1][..])
    );
    let written = harness.log.len();
    let (response, _) = send(&mut harness, heartbeat("m", 3, &[]));
    assert_eq!((response.member_epoch, response.assignment), (3, None));
    assert_eq!(harness.log.len(), written, "a heartbeat with no changes should write nothing");
}

#[test]
fn failed_initialization_is_repeated_as_for_a_new_topic() {
    let mut harness = harness();
    let (_, initialize) = send(&mut harness, heartbeat("m", 0, &["a"]));
    report(&mut harness, &initialize.expect("a request"), ErrorCode::CoordinatorNotAvailable);
    let (_, initialize) = send(&mut harness, heartbeat("m", 2, &[]));
    assert_eq!(offsets(initialize.as_ref()), [("a", 0, -1), ("a", 1, -1)]);
    // The coordinator crashes before the result arrives. The new coordinator waits before retrying.
    harness.reload();
    assert_eq!(send(&mut harness, heartbeat("m", 2, &[])).1, None);
    harness.advance(30_000);
    let (_, initialize) = send(&mut harness, heartbeat("m", 2, &[]));
    assert_eq!(offsets(initialize.as_ref()), [("a", 0, -1), ("a", 1, -1)]);
}

#[test]
fn added_partitions_are_read_from_their_beginning() {
    let mut harness = harness();
    join(&mut harness, "m", &["a"]);
    harness.set_topics(&[("__consumer_offsets", 1), ("a", 4), ("b", 1)]);
    let (response, initialize) = send(&mut harness, heartbeat("m", 2, &[]));
    assert_eq!(offsets(initialize.as_ref()), [("a", 2, 0), ("a", 3, 0)]);
    report(&mut harness, &initialize.expect("a request"), ErrorCode::None);
    harness.advance(INTERVAL_MS);
    send(&mut harness, heartbeat("m", response.member_epoch, &[]));
    let all: Vec<_> = (0..4).map(|index| partition("a", index)).collect();
    assert_eq!(assigned(&mut harness)["m"], all);
}

/// Joins the member again, and returns the start offsets that are initialized as a result.
fn start_offsets(harness: &mut Harness, topics: &[&str], result: ErrorCode) -> Vec<i64> {
    let Some(request) = send(harness, heartbeat("m", 0, topics)).1 else { return Vec::new() };
    report(harness, &request, result);
    let partitions = request.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.map(|partition| partition.start_offset).collect()
}

#[test]
fn recreated_topic_is_read_from_its_beginning() {
    // The heartbeat can arrive before or after the coordinator has removed the old topic.
    for (is_forgotten, has_left) in [(false, false), (true, false), (true, true)] {
        let mut harness = harness();
        join(&mut harness, "m", &["a"]);
        if has_left {
            send(&mut harness, heartbeat("m", -1, &[]));
        }
        harness.recreate_topic("a");
        if is_forgotten {
            harness.call(0, Body::ForgetMissingTopics);
        }
        harness.reload();
        assert_eq!(start_offsets(&mut harness, &["a"], ErrorCode::NotCoordinator), [0]);
        harness.call(0, Body::ForgetMissingTopics);
        harness.reload();
        harness.advance(30_000);
        assert_eq!(start_offsets(&mut harness, &["a"], ErrorCode::None), [0]);
        assert_eq!(start_offsets(&mut harness, &["a"], ErrorCode::None), [0_i64; 0]);
    }
}

#[test]
fn topic_that_is_created_after_the_subscription_is_read_from_its_beginning() {
    let mut harness = harness();
    join(&mut harness, "m", &["late"]);
    harness.reload();
    harness.recreate_topic("late");
    assert_eq!(start_offsets(&mut harness, &["late"], ErrorCode::None), [0]);

    // Without offsets, the group is new to the topic again.
    send(&mut harness, heartbeat("m", -1, &[]));
    delete_offsets(&mut harness, "late");
    assert_eq!(start_offsets(&mut harness, &["late"], ErrorCode::None), [-1]);
}

#[test]
fn group_stops_waiting_for_a_topic_when_its_members_unsubscribe() {
    let mut harness = harness();
    join(&mut harness, "m", &["late"]);
    join(&mut harness, "m", &["b"]);
    harness.recreate_topic("late");
    assert_eq!(start_offsets(&mut harness, &["late"], ErrorCode::None), [-1]);
}

#[test]
fn members_share_partitions_evenly() {
    let mut harness = harness();
    let first = join(&mut harness, "m-1", &["a"]);
    send(&mut harness, heartbeat("m-1", first, &[]));
    harness.advance(INTERVAL_MS);
    let all = vec![partition("a", 0), partition("a", 1)];
    assert_eq!(assigned(&mut harness)["m-1"], all);
    for member_id in ["m-2", "m-3"] {
        join(&mut harness, member_id, &["a"]);
    }
    send(&mut harness, heartbeat("m-1", 3, &[]));
    send(&mut harness, heartbeat("m-2", 0, &["a"]));
    let shares = assigned(&mut harness);
    let counts: Vec<usize> = shares.values().map(Vec::len).collect();
    assert_eq!(counts, [2, 1, 1], "two members share each partition: {shares:?}");
    // A second topic is assigned only to its subscribers.
    let last = join(&mut harness, "m-4", &["b"]);
    send(&mut harness, heartbeat("m-4", last, &[]));
    assert_eq!(assigned(&mut harness)["m-4"], [partition("b", 0)]);
}

#[test]
fn heartbeats_are_rejected_as_kafka_rejects_them() {
    let share = ShareConfig { max_size: 1, ..ShareConfig::default() };
    let mut harness = Harness::new(Config { share, ..Config::default() });
    harness.set_topics(&[("a", 2)]);
    let mut error_for = |request| {
        let (response, _) = send(&mut harness, request);
        (code(response.error_code), response.error_message.unwrap_or_default())
    };
    let rejected = |code, message: &str| (code, message.to_owned());
    let invalid = |message| rejected(ErrorCode::InvalidRequest, message);
    assert_eq!(error_for(heartbeat("", 0, &["a"])), invalid("MemberId can't be empty."));
    let expected = invalid("SubscribedTopicNames must be set in first request.");
    assert_eq!(error_for(heartbeat("m", 0, &[])), expected);
    assert_eq!(error_for(heartbeat("m", -2, &["a"])), invalid("MemberEpoch is invalid."));
    let expected = rejected(ErrorCode::GroupIdNotFound, "Share group group not found.");
    assert_eq!(error_for(heartbeat("m", 1, &["a"])), expected);
    assert_eq!(error_for(heartbeat("m", 0, &["a"])).0, ErrorCode::None);
    let full = "The share group has reached its maximum capacity of 1 members.";
    assert_eq!(
        error_for(heartbeat("n", 0, &["a"])),
        rejected(ErrorCode::GroupMaxSizeReached, full)
    );
    let (error, message) = error_for(heartbeat("m", 3, &[]));
    assert_eq!(error, ErrorCode::FencedMemberEpoch);
    assert!(
        message.starts_with("The share group member has a greater member epoch (3)"),
        "{message}"
    );
    assert_eq!(error_for(heartbeat("m", 1, &[])).0, ErrorCode::FencedMemberEpoch);
    // The member may have missed its join response, so it can join again.
    assert_eq!(error_for(heartbeat("m", 0, &["a"])).0, ErrorCode::None);
    let expected = rejected(ErrorCode::UnknownMemberId, "Member n is not a member of group group.");
    assert_eq!(error_for(heartbeat("n", -1, &[])), expected);
}

#[test]
fn members_leave_and_expire_in_the_order_that_kafka_replays() {
    let mut harness = harness();
    join(&mut harness, "m-1", &["a"]);
    join(&mut harness, "m-2", &["a"]);
    let written = harness.log.len();
    let (response, _) = send(&mut harness, heartbeat("m-1", -1, &[]));
    assert_eq!((code(response.error_code), response.member_epoch), (ErrorCode::None, -1));
    let gone = [(14, false), (13, false), (10, false), (11, true)];
    assert_eq!(key_types(&harness.log[written..]), gone);
    let written = harness.log.len();
    harness.advance(SESSION_MS);
    // The assignment epoch follows the group epoch even though no members are left.
    assert_eq!(key_types(&harness.log[written..]), [&gone[..], &[(12, true)]].concat());
    let group = describe(&mut harness);
    assert_eq!((&*group.group_state, group.members.len()), ("Empty", 0));
    assert_eq!(group.group_epoch, group.assignment_epoch);
}

fn alter(
    harness: &mut Harness,
    topic: &str,
    index: i32,
    offset: i64,
) -> (ErrorCode, Option<InitializeShareGroupStateRequest>) {
    let partition = AlterShareGroupOffsetsRequestPartition {
        partition_index: index,
        start_offset: offset,
        ..AlterShareGroupOffsetsRequestPartition::default()
    };
    let topic = AlterShareGroupOffsetsRequestTopic {
        topic_name: topic.to_owned(),
        partitions: vec![partition],
        ..AlterShareGroupOffsetsRequestTopic::default()
    };
    let request = AlterShareGroupOffsetsRequest {
        group_id: GROUP.to_owned(),
        topics: vec![topic],
        ..AlterShareGroupOffsetsRequest::default()
    };
    match harness.call(0, Body::AlterShareGroupOffsets(request)) {
        Response::AlterShareGroupOffsets(response, initialize) => {
            let partition_error =
                response.responses.first().map_or(0, |topic| topic.partitions[0].error_code);
            (code(response.error_code.max(partition_error)), initialize)
        }
        other => panic!("unexpected response: {other:?}"),
    }
}

fn delete_offsets(
    harness: &mut Harness,
    topic: &str,
) -> (Vec<String>, Option<DeleteShareGroupStateRequest>) {
    let topic = DeleteShareGroupOffsetsRequestTopic {
        topic_name: topic.to_owned(),
        ..DeleteShareGroupOffsetsRequestTopic::default()
    };
    let request = DeleteShareGroupOffsetsRequest {
        group_id: GROUP.to_owned(),
        topics: vec![topic],
        ..DeleteShareGroupOffsetsRequest::default()
    };
    match harness.call(0, Body::DeleteShareGroupOffsets(request)) {
        Response::DeleteShareGroupOffsets(response, delete) => {
            let rejected = response.responses.into_iter();
            let messages = rejected.filter_map(|topic| topic.error_message);
            (response.error_message.into_iter().chain(messages).collect(), delete)
        }
        other => panic!("unexpected response: {other:?}"),
    }
}

fn delete_group(harness: &mut Harness) -> Response {
    let groups_names = vec![GROUP.to_owned()];
    harness.call(2, Body::DeleteGroups(DeleteGroupsRequest { groups_names, ..Default::default() }))
}

fn deleted(harness: &mut Harness, topics: &[&str]) {
    let topics = topics.iter().map(|topic| topic_id(topic)).collect();
    let body = Body::ShareStateDeleted { group_id: GROUP.to_owned(), topics };
    assert_eq!(harness.call(0, body), Response::ShareStateReported);
}

#[test]
fn offsets_are_set_and_deleted_while_the_group_is_empty() {
    let mut harness = harness();
    let (error, initialize) = alter(&mut harness, "a", 1, 7);
    assert_eq!((error, offsets(initialize.as_ref())), (ErrorCode::None, vec![("a", 1, 7)]));
    report(&mut harness, &initialize.expect("a request"), ErrorCode::None);
    assert_eq!(alter(&mut harness, "a", 2, 7), (ErrorCode::UnknownTopicOrPartition, None));
    assert_eq!(alter(&mut harness, "c", 0, 7), (ErrorCode::UnknownTopicOrPartition, None));
    join(&mut harness, "m", &["b"]);
    assert_eq!(alter(&mut harness, "a", 1, 8), (ErrorCode::NonEmptyGroup, None));
    let rejected = ["The group is not empty.".to_owned()];
    assert_eq!(delete_offsets(&mut harness, "a"), (rejected.to_vec(), None));
    send(&mut harness, heartbeat("m", -1, &[]));
    let (_, delete) = delete_offsets(&mut harness, "a");
    let partitions = |delete: Option<DeleteShareGroupStateRequest>| {
        let topics = delete.expect("a request").topics;
        topics[0].partitions.iter().map(|each| each.partition).collect::<Vec<_>>()
    };
    assert_eq!(partitions(delete), [1]);
    // The result never arrived, so the deletion is retried for every partition that may have state.
    harness.reload();
    assert_eq!(partitions(delete_offsets(&mut harness, "a").1), [0, 1]);
    deleted(&mut harness, &["a"]);
    let nothing = ["There is no offset information to delete.".to_owned()];
    assert_eq!(delete_offsets(&mut harness, "a"), (nothing.to_vec(), None));
}

#[test]
fn groups_are_deleted_after_their_state() {
    let mut harness = harness();
    join(&mut harness, "m", &["a", "b"]);
    let Response::DeleteGroups(response) = delete_group(&mut harness) else {
        panic!("expected a rejection")
    };
    assert_eq!(code(response.results[0].error_code), ErrorCode::NonEmptyGroup);
    send(&mut harness, heartbeat("m", -1, &[]));
    for _ in 0..2 {
        let Response::DeleteShareGroupState(delete) = delete_group(&mut harness) else {
            panic!("expected a request to delete the share state")
        };
        assert_eq!(delete.topics.len(), 2);
        harness.reload();
    }
    deleted(&mut harness, &["a", "b"]);
    let written = harness.log.len();
    let Response::DeleteGroups(response) = delete_group(&mut harness) else {
        panic!("expected no remaining share state")
    };
    assert_eq!(code(response.results[0].error_code), ErrorCode::None);
    assert_eq!(key_types(&harness.log[written..]), [(12, false), (15, false), (11, false)]);
    assert_eq!(code(describe(&mut harness).error_code), ErrorCode::GroupIdNotFound);
    harness.reload();
    assert_eq!(harness.machine().groups().count(), 0);
}

#[test]
fn deleted_topics_are_forgotten() {
    let mut harness = harness();
    join(&mut harness, "m", &["a", "b"]);
    harness.set_topics(&[("__consumer_offsets", 1), ("b", 1)]);
    let topic = crate::DeletedTopic { name: "a".to_owned(), id: topic_id("a") };
    harness.call(0, Body::TopicsDeleted(vec![topic]));
    let partitions =
        |harness: &mut Harness| match harness.call(0, Body::SharePartitions(GROUP.to_owned())) {
            Response::SharePartitions(partitions) => partitions.into_keys().collect::<Vec<_>>(),
            other => panic!("unexpected response: {other:?}"),
        };
    assert_eq!(partitions(&mut harness), [topic_id("b")]);
    // Another topic is deleted while the group has no coordinator.
    harness.set_topics(&[("__consumer_offsets", 1)]);
    harness.call(0, Body::ForgetMissingTopics);
    assert_eq!(partitions(&mut harness), []);
}

#[test]
fn kafka_log_is_replayed() {
    let read = |line: &str| {
        let (key, value) = line.split_once(' ').expect("a key and a value");
        let bytes = (hex(key), (value != "-").then(|| hex(value)));
        let record = Record::decode(bytes.0.clone(), bytes.1.clone()).expect("a record");
        assert_eq!(record.encode().expect("a record"), bytes, "{record:?}");
        record
    };
    let log: Vec<Record> = KAFKA_LOG.lines().map(read).collect();
    let mut harness = Harness::new(Config::default());
    // Both members have their partitions.
    harness.rewrite(|mine| mine.extend(log[..17].iter().cloned()));
    let Some(Group::Share(group)) = harness.machine().group("shared") else {
        panic!("expected the group to exist")
    };
    assert_eq!((group.epoch.0, group.target_epoch.0, group.members.len()), (3, 3, 2));
    let member = |client_id: &str| {
        let member =
            group.members.values().find(|member| member.client_id == client_id).expect("a member");
        assert_eq!((member.epoch.0, member.previous_epoch.0), (3, 2));
        let topics: Vec<&str> = member.details.topics.iter().map(String::as_str).collect();
        (topics, member.assigned.values().map(|partitions| partitions.len()).sum::<usize>())
    };
    assert_eq!(member("one"), (vec!["orders"], 1));
    assert_eq!(member("two"), (vec!["bills", "orders"], 2));
    let state = group.details.state_partitions.as_ref().expect("partitions");
    let mut initialized: Vec<_> =
        state.initialized.values().map(|topic| (&*topic.name, topic.partitions.len())).collect();
    initialized.sort_unstable();
    assert_eq!(initialized, [("bills", 1), ("orders", 2)]);
    assert_eq!((state.initializing.len(), state.deleting.len()), (0, 0));
    // The rest of the log deletes the group.
    harness.rewrite(|mine| mine.extend(log[17..].iter().cloned()));
    assert_eq!(harness.machine().groups().count(), 0);
}

/// A log written by this coordinator that Apache Kafka 4.4.0 has loaded successfully. If it
/// changes, verify it again with the program in the same directory.
const LOADED_BY_KAFKA: &str =
    include_str!("../../../../tests/golden/consumer_offsets/share_group_of_ottla.txt");

#[test]
fn log_is_the_one_that_kafka_has_loaded() {
    let mut harness = harness();
    join(&mut harness, "m-1", &["a"]);
    join(&mut harness, "m-2", &["a", "b"]);
    send(&mut harness, heartbeat("m-1", 2, &[]));
    send(&mut harness, heartbeat("m-2", 0, &["a", "b"]));
    harness.set_topics(&[("__consumer_offsets", 1), ("a", 3), ("b", 1)]);
    let (_, initialize) = send(&mut harness, heartbeat("m-2", 0, &["b"]));
    report(&mut harness, &initialize.expect("a request"), ErrorCode::None);
    send(&mut harness, heartbeat("m-1", -1, &[]));
    let hex = |bytes: &[u8]| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let line = |(key, value): &(bytes::Bytes, Option<bytes::Bytes>)| {
        let value = value.as_deref().map_or("-".to_owned(), hex);
        format!("{} {value}\n", hex(key))
    };
    let written: String = harness.log_bytes().iter().map(line).collect();
    assert!(
        written == LOADED_BY_KAFKA,
        "the log has changed; verify that Kafka can load it:\n{written}"
    );
}

#[test]
fn reset_to_no_offset_has_a_new_state_epoch() {
    let mut harness = harness();
    let mut state_epoch = |offset| {
        let initialize = alter(&mut harness, "a", 1, offset).1.expect("a request");
        report(&mut harness, &initialize, ErrorCode::None);
        initialize.topics[0].partitions[0].state_epoch
    };
    assert!(state_epoch(7) < state_epoch(-1));
}

/// Returns an error for partition 1 only.
fn partial_failure(partition: i32) -> ErrorCode {
    if partition == 1 { ErrorCode::CoordinatorNotAvailable } else { ErrorCode::None }
}

#[test]
fn failure_of_an_earlier_initialization_does_not_undo_a_reset() {
    let mut harness = harness();
    let earlier = send(&mut harness, heartbeat("m", 0, &["b"])).1.expect("a request");
    send(&mut harness, heartbeat("m", -1, &[]));
    let reset = alter(&mut harness, "b", 0, 7).1.expect("a request");
    report(&mut harness, &earlier, ErrorCode::CoordinatorNotAvailable);
    assert_eq!(send(&mut harness, heartbeat("m", 0, &["b"])).1, None, "the reset is in progress");
    report(&mut harness, &reset, ErrorCode::None);
    harness.advance(30_000);
    assert_eq!(send(&mut harness, heartbeat("m", 0, &["b"])).1, None);
    assert_eq!(assigned(&mut harness)["m"], [partition("b", 0)]);
}

#[test]
fn reset_that_fails_for_one_partition_holds_for_the_other() {
    let mut harness = harness();
    let mut reset = alter(&mut harness, "a", 0, 7).1.expect("a request");
    let mut other = alter(&mut harness, "a", 1, 7).1.expect("a request");
    reset.topics[0].partitions.append(&mut other.topics[0].partitions);
    report_each(&mut harness, &reset, partial_failure);
    let (_, initialize) = send(&mut harness, heartbeat("m", 0, &["a"]));
    assert_eq!(offsets(initialize.as_ref()), [("a", 1, 0)]);
}

#[test]
fn state_of_a_partly_failed_initialization_is_deleted_with_the_group() {
    let mut harness = harness();
    let initialize = send(&mut harness, heartbeat("m", 0, &["a"])).1.expect("a request");
    report_each(&mut harness, &initialize, partial_failure);
    send(&mut harness, heartbeat("m", -1, &[]));
    let Response::DeleteShareGroupState(delete) = delete_group(&mut harness) else {
        panic!("expected a request to delete the share state")
    };
    assert_eq!(delete.topics[0].partitions.len(), 2);
}

#[test]
fn group_overtakes_the_state_epoch_of_a_deleted_group_with_the_same_name() {
    const LEFT_OVER_EPOCH: i32 = 1_000;
    let mut harness = harness();
    let mut epoch = 0;
    for _ in 0..12 {
        let topics: &[&str] = if epoch == 0 { &["b"] } else { &[] };
        let (response, initialize) = send(&mut harness, heartbeat("m", epoch, topics));
        epoch = response.member_epoch;
        if let Some(request) = initialize {
            let is_fenced = request.topics[0].partitions[0].state_epoch < LEFT_OVER_EPOCH;
            let code = if is_fenced { ErrorCode::FencedStateEpoch } else { ErrorCode::None };
            report(&mut harness, &request, code);
        }
        harness.advance(INTERVAL_MS);
    }
    assert_eq!(assigned(&mut harness)["m"], [partition("b", 0)]);
}
