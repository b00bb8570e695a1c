use ottla_sim_support::Subject;
use ottla_state_machine::Machine;
use ottla_wire::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use ottla_wire::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use ottla_wire::messages::{
    JoinGroupRequest, OffsetCommitRequest, OffsetCommitValue, OffsetDeleteRequest,
    OffsetFetchRequest,
};
use ottla_wire::{ErrorCode, Uuid};

use crate::harness::{GROUP, Harness, SESSION_MS, code, commit_request, join_request};
use crate::{Body, Config, DeletedTopic, Record, Response};

const HOUR_MS: i32 = 3_600_000;
const TOPIC_ID: Uuid = Uuid::from_bytes([7; 16]);

fn commit_error(harness: &mut Harness, version: i16, request: OffsetCommitRequest) -> ErrorCode {
    match harness.call(version, Body::OffsetCommit(request)) {
        Response::OffsetCommit(response) => code(response.topics[0].partitions[0].error_code),
        other => panic!("expected a commit response, got {other:?}"),
    }
}

fn delete(harness: &mut Harness, group_id: &str, topic: &str) -> (ErrorCode, Vec<ErrorCode>) {
    let partitions = vec![OffsetDeleteRequestPartition::default()];
    let topic = OffsetDeleteRequestTopic { name: topic.to_owned(), partitions };
    let request = OffsetDeleteRequest { group_id: group_id.to_owned(), topics: vec![topic] };
    let Response::OffsetDelete(response) = harness.call(0, Body::OffsetDelete(request)) else {
        panic!("expected a delete response")
    };
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    let errors = partitions.map(|partition| code(partition.error_code)).collect();
    (code(response.error_code), errors)
}

#[test]
fn commits_are_checked_by_member_and_generation() {
    let instance = |request: OffsetCommitRequest| OffsetCommitRequest {
        group_instance_id: Some("instance".into()),
        ..request
    };
    let (mut harness, members) = Harness::stable(1);
    let member = members[0].as_str();
    for (name, version, request, expected) in [
        ("member", 9, commit_request(member, 1, "topic", 5), ErrorCode::None),
        ("old generation", 9, commit_request(member, 0, "topic", 5), ErrorCode::IllegalGeneration),
        ("no generation", 9, commit_request(member, -1, "topic", 5), ErrorCode::IllegalGeneration),
        ("unknown member", 9, commit_request("absent", 1, "topic", 5), ErrorCode::UnknownMemberId),
        ("no member", 9, commit_request("", -1, "topic", 5), ErrorCode::UnknownMemberId),
        (
            "unknown instance",
            9,
            instance(commit_request(member, 1, "topic", 5)),
            ErrorCode::UnknownMemberId,
        ),
    ] {
        assert_eq!(commit_error(&mut harness, version, request), expected, "{name}");
    }

    harness.rejoin(member);
    assert_eq!(harness.state(), "CompletingRebalance");
    assert_eq!(harness.commit(member, 2, 6), ErrorCode::RebalanceInProgress);
    harness.advance(SESSION_MS);
    assert_eq!(harness.state(), "Empty");
    assert_eq!(
        harness.commit("", -1, 7),
        ErrorCode::None,
        "any client may commit offsets for an empty group"
    );
    assert_eq!(harness.commit(member, 3, 8), ErrorCode::UnknownMemberId);
    assert_eq!(harness.committed(), [("topic".to_owned(), 0, 7)]);
}

#[test]
fn commit_succeeds_while_other_members_join() {
    let (mut harness, members) = Harness::stable(2);
    harness.rejoin(&members[0]);
    assert_eq!(harness.commit(&members[1], 1, 5), ErrorCode::None);
}

#[test]
fn commit_to_a_missing_group() {
    for (version, generation, expected) in [
        (9, 1, ErrorCode::GroupIdNotFound),
        (8, 1, ErrorCode::IllegalGeneration),
        (8, -1, ErrorCode::None),
        (2, -1, ErrorCode::None),
    ] {
        let mut harness = Harness::new(Config::default());
        let request = commit_request("", generation, "topic", 5);
        assert_eq!(commit_error(&mut harness, version, request), expected);
        let state = if expected == ErrorCode::None { "Empty" } else { "Dead" };
        assert_eq!(harness.state(), state);
    }
}

#[test]
fn metadata_limit_counts_java_characters() {
    let mut harness = Harness::new(Config::default());
    for (metadata, expected) in [
        ("x".repeat(4_096), ErrorCode::None),
        ("x".repeat(4_097), ErrorCode::OffsetMetadataTooLarge),
        ("ä".repeat(4_096), ErrorCode::None),
        ("🦀".repeat(2_048), ErrorCode::None),
        ("🦀".repeat(2_049), ErrorCode::OffsetMetadataTooLarge),
    ] {
        let mut request = commit_request("", -1, "topic", 5);
        request.topics[0].partitions[0].committed_metadata = Some(metadata);
        assert_eq!(commit_error(&mut harness, 9, request), expected);
    }
}

#[test]
fn offsets_are_fetched_by_group_and_topic() {
    let mut harness = Harness::new(Config::default());
    let mut request = commit_request("", -1, "topic", 5);
    request.topics[0].partitions[0].committed_leader_epoch = 3;
    request.topics[0].topic_id = TOPIC_ID;
    commit_error(&mut harness, 10, request);
    let topic = |name: &str, id| OffsetFetchRequestTopics {
        name: name.to_owned(),
        topic_id: id,
        partition_indexes: vec![0, 1],
        ..OffsetFetchRequestTopics::default()
    };
    for (group_id, topics, expected) in [
        (GROUP, Some(vec![topic("topic", Uuid::ZERO)]), vec![(0, 5, 3, "note"), (1, -1, -1, "")]),
        (GROUP, Some(vec![topic("topic", TOPIC_ID)]), vec![(0, 5, 3, "note"), (1, -1, -1, "")]),
        (GROUP, Some(vec![topic("topic", Uuid::ONE)]), vec![(0, -1, -1, ""), (1, -1, -1, "")]),
        (GROUP, Some(vec![topic("other", Uuid::ZERO)]), vec![(0, -1, -1, ""), (1, -1, -1, "")]),
        ("other", Some(vec![topic("topic", Uuid::ZERO)]), vec![(0, -1, -1, ""), (1, -1, -1, "")]),
        (GROUP, Some(vec![]), vec![]),
        (GROUP, None, vec![(0, 5, 3, "note")]),
        ("other", None, vec![]),
    ] {
        let group = OffsetFetchRequestGroup {
            group_id: group_id.to_owned(),
            topics: topics.clone(),
            ..OffsetFetchRequestGroup::default()
        };
        let request = OffsetFetchRequest { groups: vec![group], ..OffsetFetchRequest::default() };
        let Response::OffsetFetch(response) = harness.call(8, Body::OffsetFetch(request)) else {
            panic!("expected a fetch response")
        };
        assert_eq!(response.groups.len(), 1);
        assert_eq!(code(response.groups[0].error_code), ErrorCode::None);
        let partitions = response.groups[0].topics.iter().flat_map(|topic| &topic.partitions);
        let found: Vec<_> = partitions
            .map(|partition| {
                let metadata = partition.metadata.as_deref().expect("never null");
                let epoch = partition.committed_leader_epoch;
                (partition.partition_index, partition.committed_offset, epoch, metadata)
            })
            .collect();
        assert_eq!(found, expected, "{group_id} {topics:?}");
    }
}

#[test]
fn offsets_of_subscribed_topics_are_not_deleted() {
    let (mut harness, members) = Harness::stable(1);
    harness.commit(&members[0], 1, 5);
    commit_error(&mut harness, 9, commit_request(&members[0], 1, "other", 6));
    let none = ErrorCode::None;
    for (group_id, topic, expected) in [
        ("", "topic", (ErrorCode::InvalidGroupId, vec![])),
        ("absent", "topic", (ErrorCode::GroupIdNotFound, vec![])),
        (GROUP, "topic", (none, vec![ErrorCode::GroupSubscribedToTopic])),
        (GROUP, "other", (none, vec![none])),
        (GROUP, "never committed", (none, vec![none])),
    ] {
        assert_eq!(delete(&mut harness, group_id, topic), expected, "{group_id} {topic}");
    }
    assert_eq!(harness.committed(), [("topic".to_owned(), 0, 5)]);
}

#[test]
fn offsets_of_other_protocol_types_are_not_deleted_while_members_exist() {
    let mut harness = Harness::new(Config::default());
    let request = JoinGroupRequest { protocol_type: "connect".into(), ..join_request("") };
    harness.send_request(3, Body::JoinGroup(request));
    assert_eq!(delete(&mut harness, GROUP, "topic"), (ErrorCode::NonEmptyGroup, vec![]));
}

#[test]
fn unused_offsets_expire_with_their_group() {
    let config = Config { offsets_retention_minutes: 120, ..Config::default() };
    let mut harness = Harness::new(config);
    harness.commit("", -1, 5);
    harness.advance(HOUR_MS);
    harness.commit("", -1, 6);
    harness.advance(HOUR_MS);
    assert_eq!(harness.committed().len(), 1, "the later commit should take precedence");
    harness.advance(HOUR_MS + 600_000);
    assert_eq!(harness.committed(), []);
    assert_eq!(harness.state(), "Dead");
    harness.reload();
    assert_eq!(harness.state(), "Dead");
}

#[test]
fn retention_counts_from_when_the_group_became_empty() {
    let (mut harness, members) = Harness::stable(1);
    harness.commit(&members[0], 1, 5);
    let week_in_hours = 7 * 24;
    for _ in 0..2 * week_in_hours {
        for _ in 0..HOUR_MS / 9_000 {
            harness.advance(9_000);
            harness.heartbeat(&members[0], 1);
        }
    }
    assert_eq!(harness.committed().len(), 1, "an offset in use should never expire");
    harness.advance(SESSION_MS);
    for _ in 0..week_in_hours - 1 {
        harness.advance(HOUR_MS);
    }
    harness.reload();
    assert_eq!(harness.committed().len(), 1);
    harness.advance(HOUR_MS + 600_000);
    assert_eq!(harness.committed(), []);
}

#[test]
fn offsets_of_unsubscribed_topics_expire() {
    let config = Config { offsets_retention_minutes: 60, ..Config::default() };
    let mut harness = Harness::new(config);
    commit_error(&mut harness, 9, commit_request("", -1, "left", 5));
    harness.commit("", -1, 6);
    let (member_id, join) = harness.join_new();
    harness.advance(3_000);
    assert_eq!(harness.joined(join).generation_id, 1);
    harness.sync_all(std::slice::from_ref(&member_id), 1);
    for _ in 0..2 * HOUR_MS / 9_000 {
        harness.advance(9_000);
        harness.heartbeat(&member_id, 1);
    }
    assert_eq!(harness.committed(), [("topic".to_owned(), 0, 6)]);
}

#[test]
fn commit_with_its_own_retention_time_expires() {
    let mut harness = Harness::new(Config::default());
    let mut request = commit_request("", -1, "topic", 5);
    request.retention_time_ms = 1_000;
    commit_error(&mut harness, 4, request);
    harness.reload();
    assert_eq!(harness.committed().len(), 1);
    harness.advance(600_000);
    assert_eq!(harness.committed(), []);
}

#[test]
fn many_offsets_expire_in_batches() {
    let mut harness = Harness::new(Config::default());
    let mut request = commit_request("", -1, "topic", 5);
    request.retention_time_ms = 1_000;
    let partition = request.topics[0].partitions[0].clone();
    for index in 1..2_500 {
        let mut partition = partition.clone();
        partition.partition_index = index;
        request.topics[0].partitions.push(partition);
    }
    commit_error(&mut harness, 4, request);
    assert_eq!(harness.committed().len(), 2_500);
    harness.advance(600_000);
    assert_eq!(harness.committed(), []);
    assert_eq!(harness.state(), "Dead");
}

#[test]
fn offsets_of_missing_topics_are_deleted_after_loading() {
    let mut harness = Harness::new(Config::default());
    harness.set_topics(&[("kept", 1), ("recreated", 1), ("gone", 1)]);
    let kept = harness.subject.metadata.id_of("kept").expect("a topic");
    let other = Uuid::from_halves(9, 9);
    for (topic, id) in [("kept", kept), ("recreated", other), ("gone", Uuid::ZERO)] {
        let mut request = commit_request("", -1, topic, 5);
        request.topics[0].topic_id = id;
        commit_error(&mut harness, 10, request);
    }
    harness.set_topics(&[("kept", 1), ("recreated", 1)]);
    harness.reload();
    let records = harness.log_bytes().len();
    assert_eq!(harness.call(0, Body::ForgetMissingTopics), Response::TopicsDeleted);
    assert_eq!(harness.log_bytes().len(), records, "the metadata has not arrived");
    harness.set_topics(&[("kept", 1), ("recreated", 1), ("__consumer_offsets", 1)]);
    harness.reload();
    assert_eq!(harness.call(0, Body::ForgetMissingTopics), Response::TopicsDeleted);
    assert_eq!(harness.committed(), [("kept".to_owned(), 0, 5)]);
    assert_eq!(harness.log_bytes().len(), records + 2, "two tombstones");
}

/// The old offsets' tombstones take time to write, especially while too few replicas are in sync.
#[test]
fn offsets_of_a_former_topic_are_not_fetched_by_its_name() {
    let mut harness = Harness::new(Config::default());
    harness.set_topics(&[("topic", 1)]);
    let own = harness.subject.metadata.id_of("topic").expect("a topic");
    for (id, expected) in [(own, 5), (Uuid::ONE, -1)] {
        let mut request = commit_request("", -1, "topic", 5);
        request.topics[0].topic_id = id;
        commit_error(&mut harness, 10, request);
        let topic = OffsetFetchRequestTopics {
            name: "topic".to_owned(),
            partition_indexes: vec![0],
            ..OffsetFetchRequestTopics::default()
        };
        let group = OffsetFetchRequestGroup {
            group_id: GROUP.to_owned(),
            topics: Some(vec![topic]),
            ..OffsetFetchRequestGroup::default()
        };
        let request = OffsetFetchRequest { groups: vec![group], ..OffsetFetchRequest::default() };
        let Response::OffsetFetch(response) = harness.call(8, Body::OffsetFetch(request)) else {
            panic!("expected a fetch response")
        };
        let fetched = &response.groups[0].topics[0].partitions[0];
        assert_eq!(fetched.committed_offset, expected, "{id}");
        assert_eq!(harness.committed().len(), usize::from(id == own), "when fetching all topics");
    }
}

#[test]
fn offsets_of_deleted_topics_are_deleted() {
    let mut harness = Harness::new(Config::default());
    for (topic, id) in [("by-name", Uuid::ZERO), ("by-id", TOPIC_ID), ("recreated", Uuid::ONE)] {
        let mut request = commit_request("", -1, topic, 5);
        request.topics[0].topic_id = id;
        commit_error(&mut harness, 10, request);
    }
    let deleted = ["by-name", "by-id", "recreated", "unknown"];
    let topics = deleted.map(|name| DeletedTopic { name: name.to_owned(), id: TOPIC_ID });
    assert_eq!(harness.call(0, Body::TopicsDeleted(topics.into())), Response::TopicsDeleted);
    assert_eq!(harness.committed(), [("recreated".to_owned(), 0, 5)]);
}

/// Batching consecutive offsets for the same group and topic has the same effect as applying them
/// individually.
#[test]
fn offsets_applied_together_equal_those_applied_one_by_one() {
    let offset = |group_id, topic, partition, offset| {
        let value = OffsetCommitValue { offset, ..OffsetCommitValue::default() };
        Record::offset(group_id, topic, partition, value)
    };
    let records = [
        offset("one", "a", 1, 10),
        offset("one", "a", 0, 11),
        offset("one", "a", 1, 12),
        offset("one", "b", 0, 13),
        offset("two", "b", 0, 14),
        Record::offset_tombstone("two", "b", 0),
        offset("two", "b", 1, 15),
    ];
    let harness = Harness::new(Config::default());
    let mut together = harness.subject.start();
    let mut one_by_one = harness.subject.start();
    together.apply_all((0..).zip(&records));
    (0..).zip(&records).for_each(|(offset, record)| one_by_one.apply(offset, record));
    let committed = together
        .committed_offsets()
        .map(|each| (each.group_id, each.topic, each.partition, each.offset));
    assert_eq!(
        committed.collect::<Vec<_>>(),
        [("one", "a", 0, 11), ("one", "a", 1, 12), ("one", "b", 0, 13), ("two", "b", 1, 15)]
    );
    assert_eq!(together.offsets(), one_by_one.offsets());
}

/// Commit timestamps are persisted, so offsets expire by wall-clock time. Sessions must not.
#[test]
fn offsets_follow_the_wall_clock_and_sessions_do_not() {
    let (mut harness, members) = Harness::stable(1);
    harness.runner.set_wall_clock_lead(i64::from(HOUR_MS));
    assert_eq!(harness.commit(&members[0], 1, 5), ErrorCode::None);
    let Some(Record::OffsetCommit { value: Some(value), .. }) = harness.log.last() else {
        panic!("no commit in the log")
    };
    assert_eq!(value.commit_timestamp, harness.now.0 + i64::from(HOUR_MS));
    harness.advance(SESSION_MS - 1);
    assert_eq!(harness.state(), "Stable");
    harness.advance(1);
    assert_eq!(harness.state(), "Empty");
    harness.runner.set_wall_clock_lead(i64::from(HOUR_MS) * 24 * 8);
    harness.advance(600_000);
    assert_eq!(harness.committed(), []);
}
