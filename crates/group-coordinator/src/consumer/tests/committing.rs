use ottla_wire::ErrorCode;
use ottla_wire::messages::offset_fetch_request::OffsetFetchRequestGroup;
use ottla_wire::messages::{
    DeleteGroupsRequest, DescribeGroupsRequest, ListGroupsRequest, OffsetCommitRequest,
    OffsetFetchRequest,
};

use super::{Consumer, harness};
use crate::harness::{GROUP, Harness, code, commit_request};
use crate::{Body, Response};

fn commit(harness: &mut Harness, version: i16, member: &str, epoch: i32, topic: &str) -> ErrorCode {
    send(harness, version, commit_request(member, epoch, topic, 7))
}

fn send(harness: &mut Harness, version: i16, request: OffsetCommitRequest) -> ErrorCode {
    match harness.call(version, Body::OffsetCommit(request)) {
        Response::OffsetCommit(response) => code(response.topics[0].partitions[0].error_code),
        other => panic!("expected a commit response, got {other:?}"),
    }
}

fn fetch(harness: &mut Harness, member: Option<&str>, epoch: i32) -> ErrorCode {
    let group = OffsetFetchRequestGroup {
        group_id: GROUP.to_owned(),
        member_id: member.map(str::to_owned),
        member_epoch: epoch,
        topics: None,
        ..OffsetFetchRequestGroup::default()
    };
    let request = OffsetFetchRequest { groups: vec![group], ..OffsetFetchRequest::default() };
    match harness.call(9, Body::OffsetFetch(request)) {
        Response::OffsetFetch(response) => code(response.groups[0].error_code),
        other => panic!("expected a fetch response, got {other:?}"),
    }
}

#[test]
fn commits_and_fetches_are_checked_by_member_epoch() {
    let mut harness = harness();
    let mut member = Consumer::new("m", &["a"]);
    harness.join(&mut member);
    for (version, id, epoch, expected) in [
        (9, "m", 2, ErrorCode::None),
        (9, "m", 3, ErrorCode::StaleMemberEpoch),
        (9, "m", 1, ErrorCode::StaleMemberEpoch),
        (8, "m", 2, ErrorCode::UnsupportedVersion),
        (9, "other", 2, ErrorCode::UnknownMemberId),
        (9, "", -1, ErrorCode::UnknownMemberId),
    ] {
        assert_eq!(
            commit(&mut harness, version, id, epoch, "a"),
            expected,
            "{version} {id} {epoch}"
        );
    }
    for (id, epoch, expected) in [
        (Some("m"), 2, ErrorCode::None),
        (Some("m"), 1, ErrorCode::StaleMemberEpoch),
        (Some("other"), 2, ErrorCode::UnknownMemberId),
        (None, -1, ErrorCode::None),
    ] {
        assert_eq!(fetch(&mut harness, id, epoch), expected, "{id:?} {epoch}");
    }
}

/// KIP-1251: a member can use an older epoch to commit offsets for partitions that it still owns.
#[test]
fn older_epoch_is_valid_for_partitions_of_that_epoch() {
    let mut harness = harness();
    let mut one = Consumer::new("one", &["a"]);
    let mut two = Consumer::new("two", &["a"]);
    harness.join(&mut one);
    harness.advance(1_000);
    harness.join(&mut two);
    harness.settle(&mut [&mut one, &mut two]);
    assert_eq!((one.epoch, one.owns("a")[0]), (3, 0));
    assert_eq!(commit(&mut harness, 9, "one", 2, "a"), ErrorCode::None);
    assert_eq!(commit(&mut harness, 9, "one", 1, "a"), ErrorCode::StaleMemberEpoch);
    assert_eq!(
        commit(&mut harness, 9, "two", 2, "a"),
        ErrorCode::StaleMemberEpoch,
        "the member does not own the partition"
    );
    let mut request = commit_request("two", 2, "a", 7);
    request.topics[0].partitions[0].committed_metadata = Some("m".repeat(5_000));
    assert_eq!(
        send(&mut harness, 9, request),
        ErrorCode::OffsetMetadataTooLarge,
        "this error takes precedence"
    );
}

#[test]
fn consumer_groups_are_listed_and_deleted_when_empty() {
    let mut harness = harness();
    let mut member = Consumer::new("m", &["a"]);
    harness.join(&mut member);
    assert_eq!(commit(&mut harness, 9, "m", 2, "a"), ErrorCode::None);
    for (states, types, expected) in [
        (&[][..], &[][..], 1),
        (&["stable"], &["Consumer"], 1),
        (&["empty"], &[], 0),
        (&[], &["classic"], 0),
        (&[], &["unheard-of"], 0),
    ] {
        let owned = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        let request = ListGroupsRequest {
            states_filter: owned(states),
            types_filter: owned(types),
            ..ListGroupsRequest::default()
        };
        let Response::ListGroups(response) = harness.call(5, Body::ListGroups(request.into()))
        else {
            panic!("expected a list response")
        };
        assert_eq!(response.groups.len(), expected, "{states:?} {types:?}");
    }
    let request = DescribeGroupsRequest { groups: vec![GROUP.to_owned()], ..Default::default() };
    let Response::DescribeGroups(response) = harness.call(6, Body::DescribeGroups(request)) else {
        panic!("expected a describe response")
    };
    let group = &response.groups[0];
    assert_eq!(
        (code(group.error_code), group.group_state.as_str()),
        (ErrorCode::GroupIdNotFound, "Dead")
    );
    assert_eq!(group.error_message.as_deref(), Some("Group group is not a classic group."));
    assert_eq!(delete(&mut harness), ErrorCode::NonEmptyGroup);
    harness.advance(46_000);
    assert_eq!(delete(&mut harness), ErrorCode::None);
    assert!(harness.runner.machine().group(GROUP).is_none());
    harness.check_reload();
    assert_eq!(harness.describe().error_message.as_deref(), Some("Group group not found."));
}

fn delete(harness: &mut Harness) -> ErrorCode {
    let request =
        DeleteGroupsRequest { groups_names: vec![GROUP.to_owned()], ..Default::default() };
    match harness.call(2, Body::DeleteGroups(request)) {
        Response::DeleteGroups(response) => code(response.results[0].error_code),
        other => panic!("expected a delete response, got {other:?}"),
    }
}
