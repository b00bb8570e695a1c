use bytes::Bytes;
use ottla_wire::ErrorCode;
use ottla_wire::codec::{decode_numbered, encode_numbered};
use ottla_wire::messages::consumer_protocol_assignment::TopicPartition;
use ottla_wire::messages::leave_group_request::MemberIdentity;
use ottla_wire::messages::{
    ConsumerGroupHeartbeatRequest, ConsumerProtocolAssignment, ConsumerProtocolSubscription,
    JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest,
};

use super::{Consumer, harness, harness_with};
use crate::config::{ConsumerConfig, MigrationPolicy};
use crate::harness::{GROUP, Harness, code, join_request, protocol, sync_request};
use crate::{Body, Config, Response};

fn classic_join(member_id: &str, topics: &[&str]) -> JoinGroupRequest {
    JoinGroupRequest {
        protocols: vec![protocol("range", subscribed(topics))],
        ..join_request(member_id)
    }
}

fn subscribed(topics: &[&str]) -> Bytes {
    let subscription = ConsumerProtocolSubscription {
        topics: topics.iter().map(|topic| (*topic).to_owned()).collect(),
        ..ConsumerProtocolSubscription::default()
    };
    encode_numbered(1, 1, &subscription).expect("the value should encode")
}

fn assigned(partitions: &[i32]) -> Bytes {
    let topic = TopicPartition { topic: "a".to_owned(), partitions: partitions.to_vec() };
    let assignment =
        ConsumerProtocolAssignment { assigned_partitions: vec![topic], user_data: None };
    encode_numbered(1, 1, &assignment).expect("the value should encode")
}

fn owned(bytes: &Bytes) -> Vec<i32> {
    let assignment: ConsumerProtocolAssignment =
        decode_numbered(bytes).expect("the value should decode");
    assignment.assigned_partitions.into_iter().flat_map(|topic| topic.partitions).collect()
}

impl Harness {
    /// Creates a stable classic group with one member, which owns all partitions of topic `a`.
    fn classic_group(&mut self) -> String {
        let token = self.send_request(9, Body::JoinGroup(classic_join("", &["a"])));
        let member_id = self.joined(token).member_id;
        let token = self.send_request(9, Body::JoinGroup(classic_join(&member_id, &["a"])));
        self.await_response(token);
        assert_eq!(self.joined(token).generation_id, 1);
        let mut request = sync_request(&member_id, 1, &[(&member_id, "")]);
        request.assignments[0].assignment = assigned(&[0, 1, 2, 3, 4, 5]);
        let token = self.send_request(5, Body::SyncGroup(request));
        assert_eq!(owned(&self.synced(token).assignment).len(), 6);
        member_id
    }

    fn join_as_classic(&mut self, member_id: &str, topics: &[&str]) -> JoinGroupResponse {
        let token = self.send_request(9, Body::JoinGroup(classic_join(member_id, topics)));
        self.joined(token)
    }

    fn sync_as_classic(&mut self, member_id: &str, generation: i32) -> (ErrorCode, Vec<i32>) {
        let token = self.sync(member_id, generation, &[]);
        let response = self.synced(token);
        let error = code(response.error_code);
        let partitions =
            if error == ErrorCode::None { owned(&response.assignment) } else { Vec::new() };
        (error, partitions)
    }
}

#[test]
fn classic_group_is_upgraded_and_downgraded_online() {
    let mut harness = harness();
    let classic = harness.classic_group();
    let mut consumer = Consumer::new("new", &["a"]);
    let response = harness.consumer_heartbeat(consumer.full());
    consumer.take(&response);
    assert_eq!(response.heartbeat_interval_ms, 5_000, "the classic member keeps its own interval");
    let group = harness.describe();
    let types: Vec<i8> = group.members.iter().map(|member| member.member_type).collect();
    assert_eq!((types.len(), types.iter().sum::<i8>()), (2, 1), "expected one member per protocol");
    assert_eq!(consumer.owns("a"), [0; 0]);
    harness.check_reload();
    // The classic member is told to rejoin, revokes half of its partitions, and rejoins again.
    assert_eq!(harness.heartbeat(&classic, 1), ErrorCode::RebalanceInProgress);
    let joined = harness.join_as_classic(&classic, &["a"]);
    assert_eq!(code(joined.error_code), ErrorCode::None);
    assert_eq!((joined.protocol_name.as_deref(), joined.members.len()), (Some("range"), 0));
    let (error, kept) = harness.sync_as_classic(&classic, joined.generation_id);
    assert_eq!((error, kept.len()), (ErrorCode::None, 3));
    let joined = harness.join_as_classic(&classic, &["a"]);
    assert_eq!(
        harness.sync_as_classic(&classic, joined.generation_id),
        (ErrorCode::None, kept.clone())
    );
    assert_eq!(harness.heartbeat(&classic, joined.generation_id), ErrorCode::None);
    consumer.take(&harness.consumer_heartbeat(consumer.short()));
    let mut all = [kept, consumer.owns("a")].concat();
    all.sort_unstable();
    assert_eq!(all, [0, 1, 2, 3, 4, 5]);
    assert_eq!(harness.describe().group_state, "Stable");
    harness.check_reload();
    // The consumer leaves: the group is downgraded and rebalances.
    let leaving = ConsumerGroupHeartbeatRequest { member_epoch: -1, ..consumer.short() };
    assert_eq!(harness.consumer_heartbeat(leaving).error_code, 0);
    assert_eq!(harness.state(), "PreparingRebalance");
    // The consumer's partitions have no owner: another coordinator must not consider the group stable.
    harness.reload();
    assert_eq!(harness.state(), "PreparingRebalance");
    let token = harness.send_request(9, Body::JoinGroup(classic_join(&classic, &["a"])));
    let joined = harness.joined(token);
    assert_eq!((joined.leader.as_str(), joined.members.len()), (classic.as_str(), 1));
    let mut request = sync_request(&classic, joined.generation_id, &[(&classic, "")]);
    request.assignments[0].assignment = assigned(&[0, 1, 2, 3, 4, 5]);
    let token = harness.send_request(5, Body::SyncGroup(request));
    assert_eq!(owned(&harness.synced(token).assignment).len(), 6);
    assert_eq!(harness.state(), "Stable");
    harness.check_reload();
}

#[test]
fn empty_group_takes_the_protocol_of_the_next_member() {
    let mut harness = harness();
    let classic = harness.classic_group();
    let identity = MemberIdentity { member_id: classic, ..MemberIdentity::default() };
    let leave = LeaveGroupRequest {
        group_id: GROUP.to_owned(),
        members: vec![identity],
        ..LeaveGroupRequest::default()
    };
    harness.leave(leave);
    let mut consumer = Consumer::new("new", &["a"]);
    harness.join(&mut consumer);
    assert_eq!((consumer.epoch, consumer.owns("a").len()), (2, 6), "expected a new group");
    harness.check_reload();
    let leaving = ConsumerGroupHeartbeatRequest { member_epoch: -1, ..consumer.short() };
    harness.consumer_heartbeat(leaving);
    harness.classic_group();
    assert_eq!(harness.state(), "Stable");
    harness.check_reload();
}

#[test]
fn migration_policy_limits_upgrades_and_downgrades() {
    for (policy, up, down) in [
        (MigrationPolicy::Bidirectional, true, true),
        (MigrationPolicy::Upgrade, true, false),
        (MigrationPolicy::Downgrade, false, true),
        (MigrationPolicy::Disabled, false, false),
    ] {
        let consumer = ConsumerConfig { migration: policy, ..ConsumerConfig::default() };
        let config = Config { consumer, ..Config::default() };
        let mut harness = harness_with(config.clone());
        harness.classic_group();
        let response = harness.consumer_heartbeat(Consumer::new("new", &["a"]).full());
        assert_eq!(response.error_code == 0, up, "{policy:?}");
        if !up {
            assert_eq!(
                response.error_message.as_deref(),
                Some(
                    "Cannot upgrade classic group group to consumer group because online upgrade is disabled."
                )
            );
        }
        let mut harness = harness_with(config);
        let mut member = Consumer::new("new", &["a"]);
        harness.join(&mut member);
        let joined = harness.join_as_classic("classic", &["a"]);
        let may_join = policy != MigrationPolicy::Disabled;
        assert_eq!(joined.error_code == 0, may_join, "{policy:?}");
        let leaving = ConsumerGroupHeartbeatRequest { member_epoch: -1, ..member.short() };
        harness.consumer_heartbeat(leaving);
        let is_classic = harness.state() != "Dead";
        assert_eq!(is_classic, may_join && down, "{policy:?}");
        harness.check_reload_unless_rebalancing();
    }
}

impl Harness {
    fn check_reload_unless_rebalancing(&mut self) {
        if self.state() != "PreparingRebalance" {
            self.check_reload();
        }
    }
}

#[test]
fn invalid_requests_of_classic_members_are_rejected() {
    let mut harness = harness();
    let mut consumer = Consumer::new("new", &["a"]);
    harness.join(&mut consumer);
    let token = harness.send_request(9, Body::JoinGroup(classic_join("", &["a"])));
    assert_eq!(code(harness.joined(token).error_code), ErrorCode::MemberIdRequired);
    let connect =
        JoinGroupRequest { protocol_type: "connect".to_owned(), ..classic_join("c", &["a"]) };
    let token = harness.send_request(9, Body::JoinGroup(connect));
    assert_eq!(code(harness.joined(token).error_code), ErrorCode::InconsistentGroupProtocol);
    let garbled = JoinGroupRequest {
        protocols: vec![protocol("range", Bytes::from_static(b"\0"))],
        ..classic_join("c", &["a"])
    };
    let token = harness.send_request(9, Body::JoinGroup(garbled));
    assert_eq!(code(harness.joined(token).error_code), ErrorCode::InconsistentGroupProtocol);
    assert_eq!(
        harness.heartbeat("new", 2),
        ErrorCode::UnknownMemberId,
        "the member uses the consumer protocol"
    );
    let joined = harness.join_as_classic("c", &["a"]);
    assert_eq!(harness.heartbeat("c", joined.generation_id + 1), ErrorCode::IllegalGeneration);
    let (error, _) = harness.sync_as_classic("c", joined.generation_id + 1);
    assert_eq!(error, ErrorCode::IllegalGeneration);
    let mut request = sync_request("c", joined.generation_id, &[]);
    request.protocol_name = Some("roundrobin".to_owned());
    let token = harness.send_request(5, Body::SyncGroup(request));
    assert_eq!(code(harness.synced(token).error_code), ErrorCode::InconsistentGroupProtocol);
}

#[test]
fn classic_member_that_does_not_sync_is_removed() {
    let mut harness = harness();
    let mut consumer = Consumer::new("new", &["a"]);
    harness.join(&mut consumer);
    let joined = harness.join_as_classic("c", &["a"]);
    for _ in 0..7 {
        assert_ne!(harness.heartbeat("c", joined.generation_id), ErrorCode::UnknownMemberId);
        harness.advance(9_000);
        consumer.take(&harness.consumer_heartbeat(consumer.full()));
    }
    assert_eq!(harness.heartbeat("c", joined.generation_id), ErrorCode::UnknownMemberId);
    assert_eq!(harness.describe().members.len(), 1);
}

#[test]
fn static_member_returns_with_the_classic_protocol() {
    let mut harness = harness();
    let mut consumer =
        Consumer { instance: Some("instance".to_owned()), ..Consumer::new("new", &["a"]) };
    harness.join(&mut consumer);
    let request = JoinGroupRequest {
        group_instance_id: Some("instance".to_owned()),
        ..classic_join("", &["a"])
    };
    let token = harness.send_request(9, Body::JoinGroup(request));
    let joined = harness.joined(token);
    assert_eq!(code(joined.error_code), ErrorCode::None);
    assert_eq!(harness.state(), "Stable", "the group is downgraded without a rebalance");
    let mut request = sync_request(&joined.member_id, joined.generation_id, &[]);
    request.group_instance_id = Some("instance".to_owned());
    let token = harness.send_request(5, Body::SyncGroup(request));
    assert_eq!(owned(&harness.synced(token).assignment).len(), 6);
    assert!(matches!(harness.call(4, Body::Heartbeat(Default::default())), Response::Heartbeat(_)));
    harness.check_reload();
}

/// The other members still have the epoch from before the downgrade. They must be told to rejoin
/// rather than fenced.
#[test]
fn changed_subscription_during_a_downgrade_fences_no_member() {
    let mut harness = harness();
    let mut consumer =
        Consumer { instance: Some("instance".to_owned()), ..Consumer::new("new", &["a"]) };
    harness.join(&mut consumer);
    let epoch = consumer.epoch;
    let request = |member_id: &str| JoinGroupRequest {
        group_instance_id: Some("instance".to_owned()),
        ..classic_join(member_id, &["b"])
    };
    let token = harness.send_request(9, Body::JoinGroup(request("")));
    let member_id = harness.joined(token).member_id;
    assert_eq!(harness.state(), "PreparingRebalance");
    assert_eq!(harness.heartbeat(&member_id, epoch), ErrorCode::RebalanceInProgress);
    let token = harness.send_request(9, Body::JoinGroup(request(&member_id)));
    assert_eq!(harness.joined(token).generation_id, epoch + 1);
}

/// Without a rebalance, a member could receive partitions that another has not yet revoked.
#[test]
fn downgrade_of_an_unreconciled_group_causes_a_rebalance() {
    let mut harness = harness();
    let mut consumer =
        Consumer { instance: Some("instance".to_owned()), ..Consumer::new("new", &["a"]) };
    harness.join(&mut consumer);
    assert_eq!(consumer.owns("a").len(), 6);
    harness.join_as_classic("c", &["a"]);
    harness.advance(1_500);
    harness.consumer_heartbeat(consumer.short());
    assert_eq!(harness.describe().group_state, "Reconciling");
    let request = JoinGroupRequest {
        group_instance_id: Some("instance".to_owned()),
        ..classic_join("", &["a"])
    };
    let token = harness.send_request(9, Body::JoinGroup(request));
    assert_eq!(code(harness.joined(token).error_code), ErrorCode::None);
    assert_eq!(harness.state(), "PreparingRebalance");
    let (error, _) = harness.sync_as_classic("c", 1);
    assert_ne!(error, ErrorCode::None, "nothing should be assigned until all members have joined");
}

/// A classic group's leader learns about new partitions later than the coordinator does.
#[test]
fn upgrade_assigns_partitions_that_the_leader_did_not_know() {
    let mut harness = harness();
    let is_static = |mut request: JoinGroupRequest| {
        request.group_instance_id = Some("instance".to_owned());
        Body::JoinGroup(request)
    };
    let token = harness.send_request(9, is_static(classic_join("", &["a"])));
    harness.await_response(token);
    let joined = harness.joined(token);
    let mut request =
        sync_request(&joined.member_id, joined.generation_id, &[(&joined.member_id, "")]);
    request.group_instance_id = Some("instance".to_owned());
    request.assignments[0].assignment = assigned(&[0, 1, 2, 3]);
    let token = harness.send_request(5, Body::SyncGroup(request));
    assert_eq!(owned(&harness.synced(token).assignment).len(), 4);
    let mut consumer =
        Consumer { instance: Some("instance".to_owned()), ..Consumer::new("new", &["a"]) };
    harness.join(&mut consumer);
    assert_eq!(consumer.owns("a"), [0, 1, 2, 3, 4, 5]);
    harness.check_reload();
}
