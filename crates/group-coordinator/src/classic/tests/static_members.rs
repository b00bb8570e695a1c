use bytes::Bytes;
use ottla_state_machine::Token;
use ottla_wire::ErrorCode;
use ottla_wire::messages::leave_group_request::MemberIdentity;
use ottla_wire::messages::{HeartbeatRequest, JoinGroupResponse, LeaveGroupRequest};

use crate::harness::{GROUP, Harness, SESSION_MS, code, join_request, protocol};
use crate::{Body, Config, Response};

fn join_as(harness: &mut Harness, version: i16, instance: &str, member_id: &str) -> Token {
    let mut request = join_request(member_id);
    request.group_instance_id = Some(instance.to_owned());
    harness.send_request(version, Body::JoinGroup(request))
}

/// Creates a stable group of static members. Returns their join responses, with the leader's first.
fn stable(instances: &[&str]) -> (Harness, Vec<JoinGroupResponse>) {
    let mut harness = Harness::new(Config::default());
    let joins: Vec<_> =
        instances.iter().map(|instance| join_as(&mut harness, 9, instance, "")).collect();
    harness.await_response(joins[0]);
    let mut members: Vec<_> = joins.into_iter().map(|join| harness.joined(join)).collect();
    members.sort_by_key(|member| member.member_id != member.leader);
    let ids: Vec<String> = members.iter().map(|member| member.member_id.clone()).collect();
    harness.sync_all(&ids, 1);
    (harness, members)
}

/// Returns the instance ID, which is the prefix of the member ID.
fn instance_of(member: &JoinGroupResponse) -> String {
    member.member_id[..1].to_owned()
}

#[test]
fn restarted_static_follower_causes_no_rebalance() {
    let (mut harness, members) = stable(&["a", "b"]);
    let records = harness.log.len();
    let join = join_as(&mut harness, 9, &instance_of(&members[1]), "");
    let response = harness.joined(join);
    assert_eq!(code(response.error_code), ErrorCode::None);
    assert_eq!(response.generation_id, 1);
    assert_ne!(response.member_id, members[1].member_id);
    assert_eq!(response.leader, members[0].member_id);
    assert!(!response.skip_assignment);
    assert_eq!(harness.state(), "Stable");
    assert_eq!(harness.log.len(), records + 1, "the new member ID should be recorded");
    let sync = harness.sync(&response.member_id, 1, &[]);
    assert_eq!(harness.synced(sync).assignment, members[1].member_id.as_bytes());
    assert_eq!(harness.heartbeat(&members[1].member_id, 1), ErrorCode::UnknownMemberId);
}

#[test]
fn restarted_static_leader_need_not_assign() {
    let (mut harness, members) = stable(&["a", "b"]);
    let instance = instance_of(&members[0]);
    let join = join_as(&mut harness, 9, &instance, "");
    let response = harness.joined(join);
    assert_eq!(response.leader, response.member_id);
    assert!(response.skip_assignment);
    assert_eq!(response.members.len(), 2);

    // An older client gets the previous leader's ID so that it does not compute an assignment.
    let former = response.member_id;
    let join = join_as(&mut harness, 8, &instance, "");
    let response = harness.joined(join);
    assert_eq!(response.leader, former);
    assert!(!response.skip_assignment);
    assert_eq!(response.members.len(), 0);
}

#[test]
fn changed_protocol_choice_causes_a_rebalance() {
    let (mut harness, members) = stable(&["a"]);
    let mut request = join_request("");
    request.group_instance_id = Some(instance_of(&members[0]));
    request.protocols.insert(0, protocol("sticky", Bytes::new()));
    let join = harness.send_request(9, Body::JoinGroup(request));
    let response = harness.joined(join);
    assert_eq!((response.generation_id, response.protocol_name.as_deref()), (2, Some("sticky")));
}

#[test]
fn replaced_static_member_is_fenced() {
    let (mut harness, members) = stable(&["a", "b"]);
    let instance = instance_of(&members[1]);
    let join = join_as(&mut harness, 9, &instance, "");
    harness.joined(join);
    let rejoin = join_as(&mut harness, 9, &instance, &members[1].member_id);
    assert_eq!(code(harness.joined(rejoin).error_code), ErrorCode::FencedInstanceId);
    let request = HeartbeatRequest {
        group_id: GROUP.to_owned(),
        generation_id: 1,
        member_id: members[1].member_id.clone(),
        group_instance_id: Some(instance),
        ..HeartbeatRequest::default()
    };
    let Response::Heartbeat(response) = harness.call(4, Body::Heartbeat(request)) else {
        panic!("expected a heartbeat response")
    };
    assert_eq!(code(response.error_code), ErrorCode::FencedInstanceId);
}

#[test]
fn waiting_join_of_a_replaced_static_member_is_fenced() {
    let mut harness = Harness::new(Config::default());
    let first = join_as(&mut harness, 9, "a", "");
    let second = join_as(&mut harness, 9, "a", "");
    let fenced = harness.joined(first);
    assert_eq!(code(fenced.error_code), ErrorCode::FencedInstanceId);
    assert!(fenced.member_id.starts_with("a-"));
    harness.advance(3_000);
    assert_eq!(harness.joined(second).members.len(), 1);
}

#[test]
fn replacement_between_join_and_sync_causes_a_rebalance() {
    let (mut harness, members) = stable(&["a", "b"]);
    for member in &members {
        join_as(&mut harness, 9, &instance_of(member), &member.member_id);
    }
    assert_eq!(harness.state(), "CompletingRebalance");
    let waiting = harness.sync(&members[1].member_id, 2, &[]);
    join_as(&mut harness, 9, &instance_of(&members[1]), "");
    assert_eq!(code(harness.synced(waiting).error_code), ErrorCode::FencedInstanceId);
    assert_eq!(harness.state(), "PreparingRebalance");
}

#[test]
fn wait_for_static_members_is_not_a_busy_loop() {
    let mut harness = Harness::new(Config::default());
    let mut requests: Vec<_> = ["a", "b"].map(|_| join_request("")).into();
    for (request, instance) in requests.iter_mut().zip(["a", "b"]) {
        request.rebalance_timeout_ms = 0;
        request.group_instance_id = Some(instance.to_owned());
    }
    let joins: Vec<_> =
        requests.into_iter().map(|join| harness.send_request(9, Body::JoinGroup(join))).collect();
    harness.await_response(joins[0]);
    let leader = harness.joined(joins[0]).leader;
    harness.sync(&leader, 1, &[]);
    // A third member leaves, and the others send nothing.
    let (dynamic, _) = harness.join_new();
    assert_eq!(harness.state(), "PreparingRebalance");
    harness.leave(LeaveGroupRequest {
        group_id: GROUP.to_owned(),
        members: vec![MemberIdentity { member_id: dynamic, ..MemberIdentity::default() }],
        ..LeaveGroupRequest::default()
    });
    let mut wakeups = 0;
    while harness.state() != "Empty" {
        let deadline = harness.runner.next_deadline().expect("a session deadline");
        assert!(wakeups < 200, "too many deadline checks");
        let left = deadline.millis_since(harness.now).max(0) as i32;
        harness.advance(left);
        wakeups += 1;
    }
}

#[test]
fn static_members_stay_until_their_session_expires() {
    let (mut harness, members) = stable(&["a", "b"]);
    let mut request = join_request(&members[0].member_id);
    request.group_instance_id = Some(instance_of(&members[0]));
    request.rebalance_timeout_ms = 5_000;
    let join = harness.send_request(9, Body::JoinGroup(request));
    harness.advance(SESSION_MS - 1);
    assert!(harness.take_response(join).is_none(), "the other member has 60 s to join");
    harness.advance(1);
    assert_eq!(harness.joined(join).members.len(), 1, "the other member's session has expired");
}
