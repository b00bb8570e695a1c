use ottla_wire::ErrorCode;
use ottla_wire::messages::{DeleteGroupsRequest, DescribeGroupsRequest, ListGroupsRequest};

use crate::harness::{GROUP, Harness, code, commit_request, join_request, subscription};
use crate::{Body, Config, Response};

fn list(harness: &mut Harness, states: &[&str], types: &[&str]) -> Vec<(String, String, String)> {
    let owned = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
    let request = ListGroupsRequest {
        states_filter: owned(states),
        types_filter: owned(types),
        ..ListGroupsRequest::default()
    };
    let Response::ListGroups(response) = harness.call(5, Body::ListGroups(request.into())) else {
        panic!("expected a list response")
    };
    let groups = response.groups.into_iter();
    groups
        .map(|group| {
            assert_eq!(group.group_type, "classic");
            (group.group_id, group.protocol_type, group.group_state)
        })
        .collect()
}

#[test]
fn groups_are_listed_by_state_and_type() {
    let (mut harness, _) = Harness::stable(1);
    let mut request = commit_request("", -1, "topic", 5);
    request.group_id = "simple".to_owned();
    harness.call(9, Body::OffsetCommit(request));
    let stable = (GROUP.to_owned(), "consumer".to_owned(), "Stable".to_owned());
    let simple = ("simple".to_owned(), String::new(), "Empty".to_owned());
    for (states, types, expected) in [
        (&[][..], &[][..], vec![stable.clone(), simple.clone()]),
        (&["Stable"], &[], vec![stable.clone()]),
        (&[" sTABLE "], &[], vec![stable.clone()]),
        (&["Stable", "Empty"], &[], vec![stable.clone(), simple.clone()]),
        (&["Dead"], &[], vec![]),
        (&["nonsense"], &[], vec![]),
        (&[], &["Classic"], vec![stable.clone(), simple]),
        (&[], &["consumer"], vec![]),
        (&[], &["nonsense"], vec![]),
        (&["Stable"], &["share", "classic"], vec![stable]),
    ] {
        assert_eq!(list(&mut harness, states, types), expected, "{states:?} {types:?}");
    }
}

#[test]
fn stable_group_is_described_with_protocol_and_assignments() {
    let (mut harness, members) = Harness::stable(1);
    let request = DescribeGroupsRequest { groups: vec![GROUP.into()], ..Default::default() };
    let Response::DescribeGroups(response) = harness.call(6, Body::DescribeGroups(request.clone()))
    else {
        panic!("expected a describe response")
    };
    let group = &response.groups[0];
    assert_eq!(code(group.error_code), ErrorCode::None);
    assert_eq!((group.protocol_type.as_str(), group.protocol_data.as_str()), ("consumer", "range"));
    let member = &group.members[0];
    assert_eq!(member.member_id, members[0]);
    assert_eq!((member.client_id.as_str(), member.client_host.as_str()), ("client", "/127.0.0.1"));
    assert_eq!(member.member_metadata, subscription(&["topic"]));
    assert_eq!(member.member_assignment, members[0].as_bytes());

    harness.rejoin(&members[0]);
    let Response::DescribeGroups(response) = harness.call(6, Body::DescribeGroups(request)) else {
        panic!("expected a describe response")
    };
    let group = &response.groups[0];
    assert_eq!(
        (group.group_state.as_str(), group.protocol_data.as_str()),
        ("CompletingRebalance", "")
    );
    assert_eq!(group.members[0].member_metadata, "");
}

#[test]
fn missing_group_is_described_as_dead() {
    let mut harness = Harness::new(Config::default());
    for (version, error, message) in [
        (5, ErrorCode::None, None),
        (6, ErrorCode::GroupIdNotFound, Some("Group other not found.".to_owned())),
    ] {
        let request = DescribeGroupsRequest { groups: vec!["other".into()], ..Default::default() };
        let Response::DescribeGroups(response) =
            harness.call(version, Body::DescribeGroups(request))
        else {
            panic!("expected a describe response")
        };
        let group = &response.groups[0];
        assert_eq!((code(group.error_code), group.group_state.as_str()), (error, "Dead"));
        assert_eq!(group.error_message, message);
    }
}

#[test]
fn non_empty_groups_are_not_deleted() {
    let (mut harness, members) = Harness::stable(1);
    harness.commit(&members[0], 1, 5);
    let delete = |harness: &mut Harness| {
        let groups_names = vec![GROUP.to_owned(), "other".to_owned(), GROUP.to_owned()];
        let request = DeleteGroupsRequest { groups_names, ..DeleteGroupsRequest::default() };
        let Response::DeleteGroups(response) = harness.call(2, Body::DeleteGroups(request)) else {
            panic!("expected a delete response")
        };
        response.results.iter().map(|result| code(result.error_code)).collect::<Vec<_>>()
    };
    assert_eq!(delete(&mut harness), [ErrorCode::NonEmptyGroup, ErrorCode::GroupIdNotFound]);
    harness.advance(10_000);
    assert_eq!(harness.state(), "Empty");
    assert_eq!(harness.committed().len(), 1);
    assert_eq!(delete(&mut harness), [ErrorCode::None, ErrorCode::GroupIdNotFound]);
    assert_eq!(harness.state(), "Dead");
    assert_eq!(harness.committed(), []);
    harness.reload();
    assert_eq!(harness.state(), "Dead");
    assert_eq!(harness.committed(), []);
}

#[test]
fn rejected_first_join_creates_an_empty_group() {
    let mut harness = Harness::new(Config::default());
    let mut request = join_request("");
    request.protocols.clear();
    harness.send_request(9, Body::JoinGroup(request));
    assert_eq!(harness.state(), "Empty");
    harness.reload();
    assert_eq!(harness.state(), "Empty", "the group should be restored from its record");
}
