use ottla_wire::ErrorCode;

use crate::harness::{Harness, REBALANCE_MS, SESSION_MS, code, join_request};
use crate::{Body, Config};

#[test]
fn expired_member_is_removed_and_the_others_rebalance() {
    let (mut harness, members) = Harness::stable(2);
    harness.advance(SESSION_MS - 1);
    assert_eq!(harness.heartbeat(&members[0], 1), ErrorCode::None);
    assert_eq!(harness.state(), "Stable");
    harness.advance(1);
    assert_eq!(harness.state(), "PreparingRebalance");
    assert_eq!(harness.heartbeat(&members[1], 1), ErrorCode::UnknownMemberId);
    let join = harness.rejoin(&members[0]);
    let response = harness.joined(join);
    assert_eq!((response.generation_id, response.members.len()), (2, 1));
}

#[test]
fn heartbeats_keep_a_group_stable() {
    let (mut harness, members) = Harness::stable(3);
    for _ in 0..100 {
        harness.advance(3_000);
        for member_id in &members {
            assert_eq!(harness.heartbeat(member_id, 1), ErrorCode::None);
        }
    }
    assert_eq!(harness.state(), "Stable");
}

#[test]
fn group_is_empty_when_all_sessions_expire() {
    let (mut harness, _) = Harness::stable(3);
    harness.advance(SESSION_MS);
    assert_eq!(harness.state(), "Empty");
}

#[test]
fn commits_renew_the_session() {
    let (mut harness, members) = Harness::stable(1);
    for offset in 0..5 {
        harness.advance(SESSION_MS - 1);
        assert_eq!(harness.commit(&members[0], 1, offset), ErrorCode::None);
    }
    assert_eq!(harness.state(), "Stable");
}

#[test]
fn member_that_misses_the_join_phase_is_removed() {
    let (mut harness, members) = Harness::stable(3);
    let leader = harness.rejoin(&members[0]);
    let follower = harness.rejoin(&members[1]);
    for _ in 0..(REBALANCE_MS / 5_000) {
        assert_eq!(harness.heartbeat(&members[2], 1), ErrorCode::RebalanceInProgress);
        assert!(harness.take_response(leader).is_none());
        harness.advance(5_000);
    }
    assert_eq!(harness.joined(leader).members.len(), 2);
    assert_eq!(harness.joined(follower).generation_id, 2);
    assert_eq!(harness.heartbeat(&members[2], 1), ErrorCode::UnknownMemberId);
}

#[test]
fn leader_that_misses_the_join_phase_is_replaced() {
    let (mut harness, members) = Harness::stable(2);
    let (_, new_member) = harness.join_new();
    let follower = harness.rejoin(&members[1]);
    harness.advance(REBALANCE_MS);
    let response = harness.joined(follower);
    assert_ne!(response.leader, members[0]);
    let sizes = response.members.len() + harness.joined(new_member).members.len();
    assert_eq!(sizes, 2, "one of the members should be the leader");
}

#[test]
fn waiting_join_keeps_the_member_alive() {
    let (mut harness, members) = Harness::stable(2);
    let join = harness.rejoin(&members[0]);
    for _ in 0..5 {
        harness.advance(SESSION_MS - 1);
        harness.heartbeat(&members[1], 1);
    }
    assert!(harness.take_response(join).is_none());
    harness.rejoin(&members[1]);
    assert_eq!(harness.joined(join).members.len(), 2);
    // The session restarts with the response.
    harness.advance(SESSION_MS - 1);
    assert_eq!(harness.heartbeat(&members[0], 2), ErrorCode::None);
}

#[test]
fn new_member_waits_for_five_minutes() {
    let config = Config { group_initial_rebalance_delay_ms: 400_000, ..Config::default() };
    let mut harness = Harness::new(config);
    let mut request = join_request("");
    request.rebalance_timeout_ms = 1_000_000;
    let join = harness.send_request(3, Body::JoinGroup(request));
    harness.advance(299_999);
    assert!(harness.take_response(join).is_none());
    harness.advance(1);
    assert_eq!(code(harness.joined(join).error_code), ErrorCode::UnknownMemberId);
}

#[test]
fn member_that_misses_the_sync_phase_is_removed() {
    let (mut harness, members) = Harness::stable(2);
    for member_id in &members {
        harness.rejoin(member_id);
    }
    let leader = harness.sync(&members[0], 2, &[]);
    assert_eq!(code(harness.synced(leader).error_code), ErrorCode::None);
    assert_eq!(harness.state(), "Stable");
    for _ in 0..(REBALANCE_MS / 5_000) {
        for member_id in &members {
            assert_eq!(harness.heartbeat(member_id, 2), ErrorCode::None);
        }
        harness.advance(5_000);
    }
    assert_eq!(harness.state(), "PreparingRebalance");
    assert_eq!(harness.heartbeat(&members[0], 2), ErrorCode::RebalanceInProgress);
    assert_eq!(harness.heartbeat(&members[1], 2), ErrorCode::UnknownMemberId);
}

#[test]
fn leader_that_never_syncs_is_removed() {
    let (mut harness, members) = Harness::stable(2);
    for member_id in &members {
        harness.rejoin(member_id);
    }
    let follower = harness.sync(&members[1], 2, &[]);
    harness.advance(SESSION_MS);
    assert_eq!(code(harness.synced(follower).error_code), ErrorCode::RebalanceInProgress);
    let join = harness.rejoin(&members[1]);
    let response = harness.joined(join);
    assert_eq!((response.leader.as_str(), response.members.len()), (members[1].as_str(), 1));
}

#[test]
fn unused_member_id_expires() {
    let (mut harness, members) = Harness::stable(1);
    let token = harness.send_request(9, Body::JoinGroup(join_request("")));
    let pending = harness.joined(token).member_id;
    let waiting = harness.rejoin(&members[0]);
    harness.advance(SESSION_MS - 1);
    assert!(harness.take_response(waiting).is_none());
    harness.advance(1);
    assert_eq!(harness.joined(waiting).members.len(), 1);
    let late = harness.rejoin(&pending);
    assert_eq!(code(harness.joined(late).error_code), ErrorCode::UnknownMemberId);
}
