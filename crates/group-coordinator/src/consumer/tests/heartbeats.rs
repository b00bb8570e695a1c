use ottla_wire::ErrorCode;
use ottla_wire::messages::ConsumerGroupHeartbeatRequest;

use super::{Consumer, harness, harness_with};
use crate::config::ConsumerConfig;
use crate::harness::{GROUP, code};
use crate::{Body, Config, Record, Response};

fn join(member_id: &str) -> ConsumerGroupHeartbeatRequest {
    Consumer::new(member_id, &["a"]).full()
}

/// The error codes and messages match Apache Kafka 4.3.1.
#[test]
fn invalid_heartbeats_are_rejected() {
    let request = join("m");
    let without_id = ConsumerGroupHeartbeatRequest { member_id: " ".to_owned(), ..request.clone() };
    let cases = [
        (1, without_id.clone(), ErrorCode::InvalidRequest, "MemberId can't be empty."),
        (
            0,
            ConsumerGroupHeartbeatRequest { member_epoch: 1, ..without_id.clone() },
            ErrorCode::InvalidRequest,
            "MemberId can't be empty.",
        ),
        (
            1,
            ConsumerGroupHeartbeatRequest { group_id: String::new(), ..request.clone() },
            ErrorCode::InvalidRequest,
            "GroupId can't be empty.",
        ),
        (
            1,
            ConsumerGroupHeartbeatRequest { instance_id: Some(String::new()), ..request.clone() },
            ErrorCode::InvalidRequest,
            "InstanceId can't be empty.",
        ),
        (
            1,
            ConsumerGroupHeartbeatRequest { rack_id: Some(" ".to_owned()), ..request.clone() },
            ErrorCode::InvalidRequest,
            "RackId can't be empty.",
        ),
        (
            1,
            ConsumerGroupHeartbeatRequest { rebalance_timeout_ms: -1, ..request.clone() },
            ErrorCode::InvalidRequest,
            "RebalanceTimeoutMs must be provided in first request.",
        ),
        (
            1,
            ConsumerGroupHeartbeatRequest { topic_partitions: None, ..request.clone() },
            ErrorCode::InvalidRequest,
            "TopicPartitions must be empty when (re-)joining.",
        ),
        (
            1,
            ConsumerGroupHeartbeatRequest { subscribed_topic_names: None, ..request.clone() },
            ErrorCode::InvalidRequest,
            "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.",
        ),
        (
            1,
            ConsumerGroupHeartbeatRequest { member_epoch: -2, ..request.clone() },
            ErrorCode::InvalidRequest,
            "InstanceId can't be null.",
        ),
        (
            1,
            ConsumerGroupHeartbeatRequest { member_epoch: -3, ..request.clone() },
            ErrorCode::InvalidRequest,
            "MemberEpoch is invalid.",
        ),
        (
            1,
            ConsumerGroupHeartbeatRequest {
                server_assignor: Some("mine".to_owned()),
                ..request.clone()
            },
            ErrorCode::UnsupportedAssignor,
            "ServerAssignor mine is not supported. Supported assignors: uniform, range.",
        ),
        (
            1,
            ConsumerGroupHeartbeatRequest { member_epoch: 1, ..request.clone() },
            ErrorCode::GroupIdNotFound,
            "Consumer group group not found.",
        ),
        (
            1,
            ConsumerGroupHeartbeatRequest { member_epoch: -1, ..request.clone() },
            ErrorCode::GroupIdNotFound,
            "Group group not found.",
        ),
    ];
    for (version, request, expected, message) in cases {
        let mut harness = harness();
        let reply = harness.call(version, Body::ConsumerGroupHeartbeat(request));
        let Response::ConsumerGroupHeartbeat(response) = reply else { panic!("{reply:?}") };
        assert_eq!(code(response.error_code), expected, "{message}");
        assert_eq!(response.error_message.as_deref(), Some(message));
        assert!(harness.log.is_empty(), "{message}");
    }
}

#[test]
fn member_joins_stays_and_leaves() {
    let mut harness = harness();
    let mut member = Consumer::new("m", &["a"]);
    let response = harness.consumer_heartbeat(member.full());
    assert_eq!((response.member_epoch, response.heartbeat_interval_ms), (2, 5_000));
    assert!(member.take(&response));
    assert_eq!(member.owns("a"), [0, 1, 2, 3, 4, 5]);
    let records = harness.log.len();
    let response = harness.consumer_heartbeat(member.short());
    assert!(!member.take(&response), "nothing has changed, so there is no assignment");
    assert_eq!(harness.log.len(), records, "nothing is written");
    assert!(
        member.take(&harness.consumer_heartbeat(member.full())),
        "a full request gets the assignment"
    );
    harness.check_reload();
    let leaving = ConsumerGroupHeartbeatRequest { member_epoch: -1, ..member.short() };
    let response = harness.consumer_heartbeat(leaving);
    assert_eq!((code(response.error_code), response.member_epoch), (ErrorCode::None, -1));
    assert_eq!(harness.describe().group_state, "Empty");
    harness.check_reload();
}

#[test]
fn partitions_are_assigned_only_after_revocation() {
    let mut harness = harness();
    let mut one = Consumer::new("one", &["a"]);
    let mut two = Consumer::new("two", &["a"]);
    harness.join(&mut one);
    harness.advance(1_000);
    harness.join(&mut two);
    assert_eq!(two.owns("a"), [0; 0], "the first member still owns the partitions");
    assert_eq!(harness.describe().group_state, "Reconciling");
    let kept = harness.consumer_heartbeat(one.short());
    assert_eq!(kept.member_epoch, 2, "the member must revoke partitions first");
    one.take(&kept);
    assert_eq!(one.owns("a").len(), 3);
    two.take(&harness.consumer_heartbeat(two.short()));
    assert_eq!(two.owns("a"), [0; 0], "the first member has not confirmed the revocation");
    harness.check_reload();
    one.take(&harness.consumer_heartbeat(one.full()));
    assert_eq!(one.epoch, 3);
    two.take(&harness.consumer_heartbeat(two.short()));
    assert_eq!(two.owns("a").len(), 3);
    assert_eq!(harness.describe().group_state, "Stable");
    harness.check_reload();
}

#[test]
fn heartbeat_interval_is_shorter_until_the_group_is_stable() {
    let mut harness = harness();
    let mut one = Consumer::new("one", &["a"]);
    let mut two = Consumer::new("two", &["a"]);
    harness.join(&mut one);
    harness.advance(1_000);
    let waits = harness.consumer_heartbeat(two.full());
    two.take(&waits);
    assert_eq!(waits.heartbeat_interval_ms, 200, "the rebalance has just begun");
    harness.advance(6_000);
    let response = harness.consumer_heartbeat(one.short());
    one.take(&response);
    assert_eq!(response.heartbeat_interval_ms, 3_000, "the rebalance has taken six seconds");
    let done = harness.consumer_heartbeat(one.full());
    one.take(&done);
    assert_eq!(
        done.heartbeat_interval_ms, 3_000,
        "the other member has not received its partitions yet"
    );
    let last = harness.consumer_heartbeat(two.short());
    two.take(&last);
    assert_eq!((two.owns("a").len(), last.heartbeat_interval_ms), (3, 5_000));
    assert_eq!(harness.consumer_heartbeat(one.short()).heartbeat_interval_ms, 5_000);
}

#[test]
fn wrong_member_epochs_are_fenced() {
    let mut harness = harness();
    let mut member = Consumer::new("m", &["a"]);
    harness.join(&mut member);
    let at = |epoch| ConsumerGroupHeartbeatRequest { member_epoch: epoch, ..member.full() };
    let response = harness.consumer_heartbeat(at(3));
    assert_eq!(code(response.error_code), ErrorCode::FencedMemberEpoch);
    assert_eq!(
        response.error_message.as_deref(),
        Some(
            "The consumer group member has a greater member epoch (3) than the one known by the group coordinator \
             (2). The member must abandon all its partitions and rejoin."
        )
    );
    assert_eq!(code(harness.consumer_heartbeat(at(1)).error_code), ErrorCode::FencedMemberEpoch);
    let unknown = ConsumerGroupHeartbeatRequest { member_id: "other".to_owned(), ..at(2) };
    let response = harness.consumer_heartbeat(unknown);
    assert_eq!(code(response.error_code), ErrorCode::UnknownMemberId);
    assert_eq!(
        response.error_message.as_deref(),
        Some("Member other is not a member of group group.")
    );
    // The response with epoch 2 was lost, so the member still has the previous epoch.
    let lost = ConsumerGroupHeartbeatRequest { member_epoch: 0, ..member.full() };
    let lost = ConsumerGroupHeartbeatRequest { topic_partitions: Some(Vec::new()), ..lost };
    assert_eq!(harness.consumer_heartbeat(lost).member_epoch, 2);
}

#[test]
fn member_is_removed_when_its_session_expires() {
    let mut harness = harness();
    let mut one = Consumer::new("one", &["a"]);
    let mut two = Consumer::new("two", &["a"]);
    harness.join(&mut one);
    harness.advance(1_000);
    harness.join(&mut two);
    harness.settle(&mut [&mut one, &mut two]);
    harness.advance(44_000);
    one.take(&harness.consumer_heartbeat(one.short()));
    harness.advance(2_000);
    let members = harness.describe().members;
    assert_eq!(members.len(), 1);
    harness.settle(&mut [&mut one]);
    assert_eq!(one.owns("a").len(), 6);
    harness.check_reload();
    harness.advance(600_000);
    assert!(
        harness.runner.machine().group(GROUP).is_none(),
        "a group with no members or offsets should be deleted"
    );
    let is_tombstone = |record: &&Record| record.is_tombstone();
    assert!(harness.log.iter().filter(is_tombstone).count() > 5);
}

#[test]
fn member_that_does_not_revoke_in_time_is_fenced() {
    let mut harness = harness();
    let mut one = Consumer::new("one", &["a"]);
    let mut two = Consumer::new("two", &["a"]);
    harness.join(&mut one);
    harness.advance(1_000);
    harness.join(&mut two);
    one.take(&harness.consumer_heartbeat(one.short()));
    for _ in 0..5 {
        harness.advance(11_000);
        one.take(&harness.consumer_heartbeat(one.short()));
        two.take(&harness.consumer_heartbeat(two.short()));
    }
    harness.advance(6_000);
    let response = harness.consumer_heartbeat(one.short());
    assert_eq!(code(response.error_code), ErrorCode::UnknownMemberId);
    harness.settle(&mut [&mut two]);
    assert_eq!(two.owns("a").len(), 6);
}

#[test]
fn reload_gives_every_member_a_fresh_session() {
    let mut harness = harness();
    let mut member = Consumer::new("m", &["a"]);
    harness.join(&mut member);
    harness.advance(40_000);
    harness.reload();
    harness.advance(40_000);
    assert!(!member.take(&harness.consumer_heartbeat(member.short())));
    harness.advance(46_000);
    assert_eq!(harness.describe().group_state, "Empty");
}

#[test]
fn created_deleted_and_larger_topics_are_reassigned() {
    let mut harness = harness();
    let mut member = Consumer::new("m", &["a", "later"]);
    harness.join(&mut member);
    assert_eq!(harness.describe().group_epoch, 2);
    harness.set_topics(&[("a", 8), ("b", 2), ("later", 1)]);
    harness.settle(&mut [&mut member]);
    assert_eq!((member.owns("a").len(), member.owns("later")), (8, vec![0]));
    assert_eq!(harness.describe().group_epoch, 3);
    harness.set_topics(&[("b", 2), ("later", 1)]);
    harness.settle(&mut [&mut member]);
    assert_eq!((member.owns("a").len(), member.owns("later")), (0, vec![0]));
    // A topic without subscribers does not bump the epoch.
    let epoch = harness.describe().group_epoch;
    harness.set_topics(&[("b", 20), ("later", 1)]);
    harness.settle(&mut [&mut member]);
    assert_eq!(harness.describe().group_epoch, epoch);
    harness.check_reload();
}

#[test]
fn preferred_assignor_of_the_members_is_used() {
    let mut harness = harness();
    let mut one = Consumer::new("one", &["a", "b"]);
    let mut two = Consumer::new("two", &["a", "b"]);
    for member in [&mut one, &mut two] {
        member.assignor = Some("range".to_owned());
        harness.join(member);
    }
    harness.settle(&mut [&mut one, &mut two]);
    assert_eq!(harness.describe().assignor_name, "range");
    assert_eq!((one.owns("a"), one.owns("b")), (vec![0, 1, 2], vec![0]));
    assert_eq!((two.owns("a"), two.owns("b")), (vec![3, 4, 5], vec![1]));
}

#[test]
fn assignment_interval_delays_the_next_assignment() {
    let mut harness = harness();
    let mut one = Consumer::new("one", &["a"]);
    let mut two = Consumer::new("two", &["a"]);
    harness.join(&mut one);
    harness.join(&mut two);
    assert_eq!(harness.describe().group_state, "Assigning");
    assert_eq!(two.epoch, 2, "the member should have the previous assignment's epoch");
    harness.advance(999);
    two.take(&harness.consumer_heartbeat(two.short()));
    assert_eq!(harness.describe().assignment_epoch, 2);
    harness.advance(1);
    two.take(&harness.consumer_heartbeat(two.short()));
    assert_eq!(harness.describe().assignment_epoch, 3);
}

#[test]
fn full_group_rejects_new_members() {
    let consumer = ConsumerConfig { max_size: 1, ..ConsumerConfig::default() };
    let mut harness = harness_with(Config { consumer, ..Config::default() });
    harness.join(&mut Consumer::new("one", &["a"]));
    let response = harness.consumer_heartbeat(join("two"));
    assert_eq!(code(response.error_code), ErrorCode::GroupMaxSizeReached);
    assert_eq!(
        response.error_message.as_deref(),
        Some("The consumer group has reached its maximum capacity of 1 members.")
    );
    assert_eq!(
        harness.consumer_heartbeat(join("one")).error_code,
        0,
        "existing members may rejoin"
    );
}

/// KAFKA-20434: all static members may rejoin with a different assignor and no other change.
#[test]
fn changed_assignor_preference_causes_a_new_assignment() {
    let mut harness = harness();
    let instance = |id: &str| Some(format!("instance-{id}"));
    let mut members = ["one", "two"].map(|id| Consumer {
        instance: instance(id),
        assignor: Some("uniform".to_owned()),
        ..Consumer::new(id, &["a", "b"])
    });
    members.iter_mut().for_each(|member| harness.join(member));
    let [one, two] = &mut members;
    harness.settle(&mut [one, two]);
    let epoch = harness.describe().group_epoch;
    let mut returned = ["three", "four"].map(|id| Consumer::new(id, &["a", "b"]));
    for (former, member) in members.iter().zip(&mut returned) {
        let leaving = ConsumerGroupHeartbeatRequest {
            instance_id: former.instance.clone(),
            member_epoch: -2,
            ..former.short()
        };
        assert_eq!(harness.consumer_heartbeat(leaving).error_code, 0);
        member.instance.clone_from(&former.instance);
        member.assignor = Some("range".to_owned());
        harness.join(member);
    }
    assert_eq!(harness.describe().group_epoch, epoch + 1, "most members prefer another assignor");
    let [three, four] = &mut returned;
    harness.settle(&mut [three, four]);
    assert_eq!((three.owns("a"), three.owns("b")), (vec![0, 1, 2], vec![0]));
    harness.check_reload();
}

/// KAFKA-20442: an empty group has nothing left to assign.
#[test]
fn assignment_epoch_follows_when_the_last_member_leaves() {
    let mut harness = harness();
    let mut member = Consumer::new("m", &["a"]);
    harness.join(&mut member);
    let leaving = ConsumerGroupHeartbeatRequest { member_epoch: -1, ..member.short() };
    assert_eq!(harness.consumer_heartbeat(leaving).error_code, 0);
    let group = harness.describe();
    assert_eq!((group.group_epoch, group.assignment_epoch), (3, 3));
    harness.check_reload();
    let mut next = Consumer::new("next", &["a"]);
    harness.join(&mut next);
    assert_eq!(
        next.owns("a").len(),
        6,
        "the new member should not wait for the assignment interval"
    );
}
