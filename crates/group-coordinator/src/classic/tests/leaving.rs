use ottla_wire::ErrorCode;
use ottla_wire::messages::LeaveGroupRequest;
use ottla_wire::messages::leave_group_request::MemberIdentity;

use crate::harness::{GROUP, Harness, code, join_request};
use crate::{Body, Config, Response};

fn leaving(members: &[(&str, Option<&str>)]) -> LeaveGroupRequest {
    LeaveGroupRequest {
        group_id: GROUP.to_owned(),
        members: members
            .iter()
            .map(|(member_id, instance_id)| MemberIdentity {
                member_id: (*member_id).to_owned(),
                group_instance_id: instance_id.map(str::to_owned),
                ..MemberIdentity::default()
            })
            .collect(),
        ..LeaveGroupRequest::default()
    }
}

fn errors(harness: &mut Harness, members: &[(&str, Option<&str>)]) -> Vec<ErrorCode> {
    let response = harness.leave(leaving(members));
    assert_eq!(code(response.error_code), ErrorCode::None);
    response.members.iter().map(|member| code(member.error_code)).collect()
}

fn static_group(instances: &[&str]) -> (Harness, Vec<String>) {
    let mut harness = Harness::new(Config::default());
    let joins: Vec<_> = instances
        .iter()
        .map(|instance| {
            let mut request = join_request("");
            request.group_instance_id = Some((*instance).to_owned());
            harness.send_request(9, Body::JoinGroup(request))
        })
        .collect();
    harness.await_response(joins[0]);
    let responses: Vec<_> = joins.into_iter().map(|join| harness.joined(join)).collect();
    let leader = responses[0].leader.clone();
    harness.sync(&leader, 1, &[]);
    (harness, responses.into_iter().map(|response| response.member_id).collect())
}

#[test]
fn group_is_empty_when_the_last_member_leaves() {
    let (mut harness, members) = Harness::stable(2);
    assert_eq!(errors(&mut harness, &[(&members[1], None)]), [ErrorCode::None]);
    assert_eq!(harness.state(), "PreparingRebalance");
    let records = harness.log.len();
    assert_eq!(errors(&mut harness, &[(&members[0], None)]), [ErrorCode::None]);
    assert_eq!(harness.state(), "Empty");
    assert_eq!(harness.log.len(), records + 1, "the transition to Empty should be recorded");
}

#[test]
fn several_members_leave_with_one_error_each() {
    let (mut harness, members) = Harness::stable(3);
    let left = errors(
        &mut harness,
        &[(&members[0], None), ("absent", None), (&members[0], None), ("", None)],
    );
    let unknown = ErrorCode::UnknownMemberId;
    assert_eq!(left, [ErrorCode::None, unknown, unknown, unknown]);
}

#[test]
fn static_members_leave_by_instance_id() {
    let (mut harness, members) = static_group(&["a", "b", "c"]);
    let left = errors(
        &mut harness,
        &[
            ("", Some("a")),
            ("", Some("absent")),
            (&members[2], Some("b")),
            (&members[1], Some("b")),
        ],
    );
    let fenced = ErrorCode::FencedInstanceId;
    assert_eq!(left, [ErrorCode::None, ErrorCode::UnknownMemberId, fenced, ErrorCode::None]);
}

#[test]
fn leaving_ends_the_waiting_join() {
    let (mut harness, members) = Harness::stable(2);
    let waiting = harness.rejoin(&members[0]);
    errors(&mut harness, &[(&members[0], None)]);
    let response = harness.joined(waiting);
    assert_eq!(code(response.error_code), ErrorCode::UnknownMemberId);
    assert_eq!(response.member_id, "");
}

#[test]
fn leaving_completes_the_rebalance_of_the_others() {
    let (mut harness, members) = Harness::stable(2);
    let waiting = harness.rejoin(&members[0]);
    errors(&mut harness, &[(&members[1], None)]);
    assert_eq!(harness.joined(waiting).members.len(), 1);
}

#[test]
fn pending_member_can_leave() {
    let (mut harness, members) = Harness::stable(1);
    let token = harness.send_request(9, Body::JoinGroup(join_request("")));
    let pending = harness.joined(token).member_id;
    let waiting = harness.rejoin(&members[0]);
    assert!(harness.take_response(waiting).is_none());
    assert_eq!(errors(&mut harness, &[(&pending, None)]), [ErrorCode::None]);
    assert_eq!(harness.joined(waiting).members.len(), 1);
}

#[test]
fn leaving_a_missing_group() {
    let mut harness = Harness::new(Config::default());
    assert_eq!(errors(&mut harness, &[("a", None), ("b", None)]), [ErrorCode::UnknownMemberId; 2]);
    let response = harness.leave(LeaveGroupRequest::default());
    assert_eq!(code(response.error_code), ErrorCode::InvalidGroupId);
}

#[test]
fn up_to_version_2_the_response_has_the_members_error() {
    let (mut harness, members) = Harness::stable(1);
    for (member_id, expected) in
        [("absent", ErrorCode::UnknownMemberId), (members[0].as_str(), ErrorCode::None)]
    {
        let request = LeaveGroupRequest {
            group_id: GROUP.to_owned(),
            member_id: member_id.to_owned(),
            ..LeaveGroupRequest::default()
        };
        let Response::LeaveGroup(response) = harness.call(2, Body::LeaveGroup(request)) else {
            panic!("expected a leave response")
        };
        assert_eq!(code(response.error_code), expected);
        assert_eq!(response.members, []);
    }
    assert_eq!(harness.state(), "Empty");
}
