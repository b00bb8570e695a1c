use ottla_wire::ErrorCode;
use ottla_wire::messages::SyncGroupRequest;

use crate::Body;
use crate::harness::{Harness, code, sync_request};

#[test]
fn invalid_syncs_are_rejected() {
    let (mut harness, members) = Harness::stable(1);
    let base = sync_request(&members[0], 1, &[]);
    let text = |text: &str| Some(text.to_owned());
    let cases: [(&str, i16, SyncGroupRequest, ErrorCode); 10] = [
        ("fine", 5, base.clone(), ErrorCode::None),
        (
            "no group id",
            5,
            SyncGroupRequest { group_id: String::new(), ..base.clone() },
            ErrorCode::InvalidGroupId,
        ),
        (
            "unknown group",
            5,
            SyncGroupRequest { group_id: "other".into(), ..base.clone() },
            ErrorCode::UnknownMemberId,
        ),
        (
            "unknown member",
            5,
            SyncGroupRequest { member_id: "absent".into(), ..base.clone() },
            ErrorCode::UnknownMemberId,
        ),
        (
            "unknown instance",
            5,
            SyncGroupRequest { group_instance_id: text("instance"), ..base.clone() },
            ErrorCode::UnknownMemberId,
        ),
        (
            "old generation",
            5,
            SyncGroupRequest { generation_id: 0, ..base.clone() },
            ErrorCode::IllegalGeneration,
        ),
        (
            "another protocol",
            5,
            SyncGroupRequest { protocol_name: text("sticky"), ..base.clone() },
            ErrorCode::InconsistentGroupProtocol,
        ),
        (
            "another type",
            5,
            SyncGroupRequest { protocol_type: text("connect"), ..base.clone() },
            ErrorCode::InconsistentGroupProtocol,
        ),
        (
            "no protocol in version 5",
            5,
            SyncGroupRequest { protocol_name: None, ..base.clone() },
            ErrorCode::InconsistentGroupProtocol,
        ),
        (
            "no protocol in version 4",
            4,
            SyncGroupRequest { protocol_type: None, protocol_name: None, ..base },
            ErrorCode::None,
        ),
    ];
    for (name, version, request, expected) in cases {
        let token = harness.send_request(version, Body::SyncGroup(request));
        assert_eq!(code(harness.synced(token).error_code), expected, "{name}");
    }
}

#[test]
fn followers_wait_for_the_assignment() {
    let (mut harness, members) = Harness::stable(3);
    for member_id in &members {
        harness.rejoin(member_id);
    }
    let followers: Vec<_> = members[1..].iter().map(|id| harness.sync(id, 2, &[])).collect();
    assert_eq!(harness.state(), "CompletingRebalance");
    let records = harness.log.len();
    let leader = harness.sync(&members[0], 2, &[(&members[1], "one"), ("unknown", "x")]);
    assert_eq!(harness.log.len(), records + 1, "the assignment is recorded");
    let assignments: Vec<_> =
        [leader, followers[0], followers[1]].map(|token| harness.synced(token).assignment).into();
    assert_eq!(
        assignments,
        [&b""[..], b"one", b""],
        "members without an assignment get an empty one"
    );
    assert_eq!(harness.state(), "Stable");
}

#[test]
fn late_sync_gets_the_assignment() {
    let (mut harness, members) = Harness::stable(2);
    for member_id in &members {
        harness.rejoin(member_id);
    }
    harness.sync(&members[0], 2, &[(&members[1], "late")]);
    let late = harness.sync(&members[1], 2, &[]);
    let response = harness.synced(late);
    assert_eq!(response.assignment, "late");
    assert_eq!(response.protocol_name.as_deref(), Some("range"));
    assert_eq!(response.protocol_type.as_deref(), Some("consumer"));
}

#[test]
fn repeated_sync_replaces_the_waiting_one() {
    let (mut harness, members) = Harness::stable(2);
    for member_id in &members {
        harness.rejoin(member_id);
    }
    let lost = harness.sync(&members[1], 2, &[]);
    let again = harness.sync(&members[1], 2, &[]);
    assert_eq!(code(harness.synced(lost).error_code), ErrorCode::RebalanceInProgress);
    harness.sync(&members[0], 2, &[(&members[1], "mine")]);
    assert_eq!(harness.synced(again).assignment, "mine");
}

#[test]
fn sync_during_the_join_phase_is_rejected() {
    let (mut harness, members) = Harness::stable(2);
    harness.rejoin(&members[0]);
    let sync = harness.sync(&members[1], 1, &[]);
    assert_eq!(code(harness.synced(sync).error_code), ErrorCode::RebalanceInProgress);
}

#[test]
fn heartbeat_errors_follow_the_group_state() {
    let (mut harness, members) = Harness::stable(2);
    assert_eq!(harness.heartbeat(&members[0], 1), ErrorCode::None);
    assert_eq!(harness.heartbeat(&members[0], 0), ErrorCode::IllegalGeneration);
    assert_eq!(harness.heartbeat("absent", 1), ErrorCode::UnknownMemberId);
    harness.rejoin(&members[0]);
    assert_eq!(harness.heartbeat(&members[1], 1), ErrorCode::RebalanceInProgress);
    harness.rejoin(&members[1]);
    assert_eq!(harness.heartbeat(&members[1], 2), ErrorCode::None, "between join and sync");
}
