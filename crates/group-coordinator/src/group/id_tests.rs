//! Tests group ID conflicts between group types, using the records that Kafka brokers write.

use ottla_wire::ErrorCode;
use ottla_wire::codec::{Message, encode_numbered};
use ottla_wire::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use ottla_wire::messages::streams_group_topology_value::Subtopology;
use ottla_wire::messages::{
    ConsumerGroupDescribeRequest, ConsumerGroupHeartbeatRequest, DeleteGroupsRequest,
    DescribeGroupsRequest, GroupRecordKey, ListGroupsRequest, OffsetDeleteRequest,
    ShareGroupMemberMetadataKey, ShareGroupMemberMetadataValue, ShareGroupMetadataKey,
    ShareGroupMetadataValue, StreamsGroupCurrentMemberAssignmentKey,
    StreamsGroupCurrentMemberAssignmentValue, StreamsGroupMemberMetadataKey,
    StreamsGroupMemberMetadataValue, StreamsGroupMetadataKey, StreamsGroupMetadataValue,
    StreamsGroupTargetAssignmentMetadataKey, StreamsGroupTargetAssignmentMetadataValue,
    StreamsGroupTopologyKey, StreamsGroupTopologyValue, TxnOffsetCommitRequest,
};

use crate::harness::{GROUP, Harness, code, commit_request, join_request};
use crate::{Body, Config, Record, Response};

const MEMBER: &str = "member";
const TWO_WEEKS_MS: i32 = 14 * 24 * 3_600_000;

fn record<Value: Message>(key: impl Into<GroupRecordKey>, value: Option<&Value>) -> Record {
    let value = value.map(|value| encode_numbered(0, 0, value).expect("a value"));
    Record::decode(key.into().encode().expect("a key"), value).expect("a record")
}

fn share_group() -> Record {
    let key = ShareGroupMetadataKey { group_id: GROUP.to_owned() };
    record(key, Some(&ShareGroupMetadataValue { epoch: 1, ..Default::default() }))
}

fn share_member() -> Record {
    let key = ShareGroupMemberMetadataKey { group_id: GROUP.into(), member_id: MEMBER.into() };
    record(key, Some(&ShareGroupMemberMetadataValue::default()))
}

fn streams_group(epoch: i32) -> Record {
    let key = StreamsGroupMetadataKey { group_id: GROUP.to_owned() };
    record(
        key,
        Some(&StreamsGroupMetadataValue {
            epoch,
            validated_topology_epoch: 0,
            ..Default::default()
        }),
    )
}

/// A member with epoch 3, and a topology that reads `topic`.
fn streams_member() -> [Record; 4] {
    let group_id = GROUP.to_owned();
    let member_id = MEMBER.to_owned();
    let member = StreamsGroupMemberMetadataKey { group_id: group_id.clone(), member_id };
    let topology = StreamsGroupTopologyValue {
        subtopologies: vec![Subtopology {
            source_topics: vec!["topic".to_owned()],
            ..Subtopology::default()
        }],
        ..StreamsGroupTopologyValue::default()
    };
    let target =
        StreamsGroupTargetAssignmentMetadataValue { assignment_epoch: 3, ..Default::default() };
    let current = StreamsGroupCurrentMemberAssignmentValue {
        member_epoch: 3,
        state: 1,
        ..Default::default()
    };
    let member_key = StreamsGroupCurrentMemberAssignmentKey {
        group_id: group_id.clone(),
        member_id: MEMBER.to_owned(),
    };
    let target_key = StreamsGroupTargetAssignmentMetadataKey { group_id: group_id.clone() };
    [
        record(member, Some(&StreamsGroupMemberMetadataValue::default())),
        record(StreamsGroupTopologyKey { group_id }, Some(&topology)),
        record(target_key, Some(&target)),
        record(member_key, Some(&current)),
    ]
}

/// Creates a coordinator that takes over the partition from a broker that supports all group types.
fn after_failover(records: impl IntoIterator<Item = Record>) -> Harness {
    let mut harness = Harness::new(Config::default());
    harness.set_topics(&[("__consumer_offsets", 1), ("topic", 1)]);
    harness.rewrite(|log| log.extend(records));
    harness
}

/// Returns the type, protocol type and state reported by ListGroups.
fn listed(harness: &mut Harness) -> Vec<(String, String, String)> {
    let request = ListGroupsRequest { types_filter: vec![], ..Default::default() };
    let Response::ListGroups(response) = harness.call(5, Body::ListGroups(request.into())) else {
        panic!("expected a list response")
    };
    let groups = response.groups.into_iter();
    groups.map(|group| (group.group_type, group.protocol_type, group.group_state)).collect()
}

fn consumer_heartbeat(harness: &mut Harness, member_epoch: i32) -> (ErrorCode, Option<String>) {
    let request = ConsumerGroupHeartbeatRequest {
        group_id: GROUP.to_owned(),
        member_id: "consumer".to_owned(),
        member_epoch,
        rebalance_timeout_ms: 1_000,
        subscribed_topic_names: Some(vec!["topic".to_owned()]),
        topic_partitions: Some(Vec::new()),
        ..ConsumerGroupHeartbeatRequest::default()
    };
    match harness.call(1, Body::ConsumerGroupHeartbeat(request)) {
        Response::ConsumerGroupHeartbeat(response) => {
            (code(response.error_code), response.error_message)
        }
        other => panic!("expected a heartbeat response, got {other:?}"),
    }
}

fn delete_group(harness: &mut Harness) -> ErrorCode {
    let request =
        DeleteGroupsRequest { groups_names: vec![GROUP.to_owned()], ..Default::default() };
    match harness.call(2, Body::DeleteGroups(request)) {
        Response::DeleteGroups(response) => code(response.results[0].error_code),
        other => panic!("expected a delete response, got {other:?}"),
    }
}

fn delete_offset(harness: &mut Harness) -> ErrorCode {
    let partition = OffsetDeleteRequestPartition { partition_index: 0 };
    let topic = OffsetDeleteRequestTopic { name: "topic".into(), partitions: vec![partition] };
    let request = OffsetDeleteRequest { group_id: GROUP.to_owned(), topics: vec![topic] };
    match harness.call(0, Body::OffsetDelete(request)) {
        Response::OffsetDelete(response) => match response.topics.first() {
            Some(topic) => code(topic.partitions[0].error_code),
            None => code(response.error_code),
        },
        other => panic!("expected a delete response, got {other:?}"),
    }
}

#[test]
fn no_consumer_takes_over_the_id_of_a_share_or_streams_group() {
    let types = [
        ("share", vec![share_group()]),
        ("share", vec![share_member(), share_group()]),
        ("streams", streams_member().into_iter().chain([streams_group(3)]).collect()),
    ];
    for (group_type, records) in types {
        let mut harness = after_failover(records);
        let written = harness.log.len();
        for member_id in ["", "somebody"] {
            let token = harness.send_request(9, Body::JoinGroup(join_request(member_id)));
            let rejected = code(harness.joined(token).error_code);
            assert_eq!(rejected, ErrorCode::InconsistentGroupProtocol, "{group_type}");
        }
        let token = harness.sync("somebody", 1, &[]);
        assert_eq!(code(harness.synced(token).error_code), ErrorCode::UnknownMemberId);
        assert_eq!(harness.heartbeat("somebody", 1), ErrorCode::UnknownMemberId);
        for epoch in [0, 1, -1] {
            let message = format!("Group {GROUP} is not a consumer group.");
            let rejected = (ErrorCode::GroupIdNotFound, Some(message));
            assert_eq!(consumer_heartbeat(&mut harness, epoch), rejected, "{group_type}");
        }
        let [(listed_type, protocol_type, _)] = &listed(&mut harness)[..] else {
            panic!("expected exactly one group")
        };
        assert_eq!((&**listed_type, &**protocol_type), (group_type, group_type));
        assert_eq!(harness.log.len(), written, "no record is written for {group_type}");
        if group_type == "streams" {
            // The group's members get sessions on this coordinator, but none of them sends a
            // heartbeat.
            assert_ne!(delete_group(&mut harness), ErrorCode::None);
            continue;
        }
        harness.advance(TWO_WEEKS_MS);
        assert_eq!(listed(&mut harness).len(), 1);
    }
}

/// Time after which all sessions in a streams group have expired.
const STREAMS_SESSION_MS: i32 = 45_000;

/// Returns inactive streams groups, each with the time that it takes to become empty.
fn ended_streams_groups() -> [(Vec<Record>, i32); 2] {
    let with_member = streams_member().into_iter().chain([streams_group(3)]);
    [(vec![streams_group(1)], 0), (with_member.collect(), STREAMS_SESSION_MS)]
}

/// Counts the streams group keys whose latest record is not a tombstone.
fn streams_keys_left(harness: &Harness) -> usize {
    let mut left = std::collections::BTreeSet::new();
    for record in &harness.log {
        if let Record::Streams(record) = record {
            let (key, value) = Record::Streams(record.clone()).encode().expect("a record");
            match value {
                Some(_) => left.insert(key),
                None => left.remove(&key),
            };
        }
    }
    left.len()
}

#[test]
fn consumers_join_under_the_id_of_a_streams_group_that_has_ended() {
    for (records, pause_ms) in ended_streams_groups() {
        let mut harness = after_failover(records);
        harness.advance(pause_ms);
        let token = harness.send_request(9, Body::JoinGroup(join_request("")));
        assert_eq!(code(harness.joined(token).error_code), ErrorCode::MemberIdRequired);
        assert_eq!(streams_keys_left(&harness), 0);
        harness.reload();
        assert_eq!(listed(&mut harness)[0].0, "classic");
    }
}

#[test]
fn streams_groups_that_have_ended_are_deleted_with_their_offsets() {
    for (records, pause_ms) in ended_streams_groups() {
        let mut harness = after_failover([streams_group(1)]);
        assert_eq!(harness.commit("", -1, 5), ErrorCode::None);
        harness.rewrite(|log| log.extend(records));
        harness.advance(pause_ms);
        assert_eq!(delete_group(&mut harness), ErrorCode::None);
        assert_eq!(streams_keys_left(&harness), 0);
        harness.reload();
        assert_eq!((harness.committed(), listed(&mut harness)), (vec![], vec![]));
    }
}

#[test]
fn empty_streams_group_expires_with_its_offsets() {
    let mut harness = after_failover([streams_group(1)]);
    assert_eq!(harness.commit("", -1, 5), ErrorCode::None);
    harness.advance(TWO_WEEKS_MS / 4);
    assert_eq!(harness.committed(), [("topic".to_owned(), 0, 5)]);
    harness.advance(TWO_WEEKS_MS);
    assert_eq!((harness.committed(), listed(&mut harness)), (vec![], vec![]));
    assert_eq!(streams_keys_left(&harness), 0);
}

#[test]
fn requests_to_a_share_group_are_rejected_as_kafka_rejects_them() {
    let mut harness = after_failover([share_group()]);
    assert_eq!(listed(&mut harness)[0].2, "Empty");
    assert_eq!(harness.commit("", -1, 5), ErrorCode::GroupIdNotFound);
    assert_eq!(harness.commit("somebody", 1, 5), ErrorCode::GroupIdNotFound);
    assert_eq!(delete_offset(&mut harness), ErrorCode::GroupIdNotFound);
    harness.rewrite(|log| log.push(share_member()));
    assert_eq!(listed(&mut harness)[0].2, "Stable");
    assert_eq!(delete_group(&mut harness), ErrorCode::NonEmptyGroup);
    let groups = vec![GROUP.to_owned()];
    let request = DescribeGroupsRequest { groups: groups.clone(), ..Default::default() };
    let Response::DescribeGroups(described) = harness.call(6, Body::DescribeGroups(request)) else {
        panic!("expected a describe response")
    };
    let message = format!("Group {GROUP} is not a classic group.");
    assert_eq!(described.groups[0].error_message, Some(message));
    let request = ConsumerGroupDescribeRequest { group_ids: groups, ..Default::default() };
    let body = Body::ConsumerGroupDescribe(request);
    let Response::ConsumerGroupDescribe(described) = harness.call(1, body) else {
        panic!("expected a describe response")
    };
    let message = format!("Group {GROUP} is not a consumer group.");
    assert_eq!(described.groups[0].error_message, Some(message));
}

#[test]
fn members_of_a_streams_group_commit_and_others_do_not() {
    let mut harness = after_failover([streams_group(1)]);
    assert_eq!(
        harness.commit("", -1, 4),
        ErrorCode::None,
        "an admin client can commit offsets for an empty group"
    );
    harness.rewrite(|log| log.extend(streams_member()));
    assert_eq!(harness.commit("", -1, 5), ErrorCode::UnknownMemberId);
    assert_eq!(harness.commit("somebody", 3, 5), ErrorCode::UnknownMemberId);
    assert_eq!(harness.commit(MEMBER, 2, 5), ErrorCode::StaleMemberEpoch);
    assert_eq!(harness.committed(), [("topic".to_owned(), 0, 4)]);
    assert_eq!(harness.commit(MEMBER, 3, 5), ErrorCode::None);
    assert_eq!(harness.committed(), [("topic".to_owned(), 0, 5)]);
    let commit = commit_request(MEMBER, 3, "topic", 6);
    let Response::OffsetCommit(old) = harness.call(8, Body::OffsetCommit(commit)) else {
        panic!("expected a commit response")
    };
    assert_eq!(code(old.topics[0].partitions[0].error_code), ErrorCode::UnsupportedVersion);
    let anonymous = TxnOffsetCommitRequest {
        group_id: GROUP.to_owned(),
        generation_id_or_member_epoch: -1,
        ..TxnOffsetCommitRequest::default()
    };
    let Response::TxnOffsetCommit(committed) = harness.call(5, Body::TxnOffsetCommit(anonymous))
    else {
        panic!("expected a commit response")
    };
    assert!(committed.topics.is_empty());
    assert_eq!(delete_offset(&mut harness), ErrorCode::GroupSubscribedToTopic);
    assert_eq!(delete_group(&mut harness), ErrorCode::NonEmptyGroup);
}

#[test]
fn a_streams_group_without_its_records_is_a_simple_one() {
    let mut harness = after_failover([]);
    assert_eq!(harness.commit("", -1, 5), ErrorCode::None);
    // The offset precedes the group in the log.
    harness.rewrite(|log| {
        log.push(streams_group(3));
        log.extend(streams_member());
    });
    assert_eq!(listed(&mut harness).len(), 1);
    harness.rewrite(|log| {
        let gone = streams_member().into_iter().chain([streams_group(3)]);
        log.extend(gone.map(|record| {
            let (key, _) = record.encode().expect("a record");
            Record::decode(key, None).expect("a tombstone")
        }));
    });
    let simple = ("classic".to_owned(), String::new(), "Empty".to_owned());
    assert_eq!(listed(&mut harness), [simple]);
    harness.advance(TWO_WEEKS_MS);
    assert_eq!((harness.committed(), listed(&mut harness)), (vec![], vec![]));
}

#[test]
fn state_of_a_streams_group_is_that_of_its_records() {
    let [member, topology, target, current] = streams_member();
    let mut harness = after_failover([streams_group(3)]);
    for (record, expected) in [
        (member, "NotReady"),
        (topology, "Assigning"),
        (target, "Reconciling"),
        (current, "Stable"),
        (streams_group(4), "Assigning"),
    ] {
        harness.rewrite(|log| log.push(record));
        assert_eq!(listed(&mut harness)[0].2, expected);
    }
}

/// An earlier version could leave this state, because it did not know that the group ID was in use.
#[test]
fn consumer_group_beside_a_share_group_keeps_working() {
    let (mut consumers, members) = Harness::stable(1);
    let log = std::mem::take(&mut consumers.log);
    let mut harness = after_failover([share_group()].into_iter().chain(log));
    assert_eq!(harness.heartbeat(&members[0], 1), ErrorCode::None);
    assert_eq!(listed(&mut harness).len(), 1);
    harness.advance(10_000);
    assert_eq!(delete_group(&mut harness), ErrorCode::None);
    assert_eq!(listed(&mut harness)[0].0, "share");
    harness.reload();
    assert_eq!(listed(&mut harness)[0].0, "share");
}

/// A shadowed streams group's members are gone and must not reappear.
#[test]
fn shadowed_streams_group_is_deleted_with_the_consumer_group() {
    let (mut consumers, _) = Harness::stable(1);
    let log = std::mem::take(&mut consumers.log);
    let streams = streams_member().into_iter().chain([streams_group(3)]);
    let mut harness = after_failover(streams.chain(log));
    harness.advance(10_000);
    assert_eq!(delete_group(&mut harness), ErrorCode::None);
    assert_eq!(streams_keys_left(&harness), 0);
    assert!(listed(&mut harness).is_empty());
}
