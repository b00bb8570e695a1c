use ottla_wire::ErrorCode;

use crate::Config;
use crate::harness::{Harness, SESSION_MS, code, hard_state};

#[test]
fn reload_restores_groups_and_offsets() {
    let (mut harness, members) = Harness::stable(3);
    harness.commit(&members[0], 1, 5);
    harness.commit(&members[1], 1, 6);
    let (running, loaded) = harness.running_and_replayed();
    assert_eq!(hard_state(loaded), hard_state(running), "stable");

    harness.advance(SESSION_MS);
    let (running, loaded) = harness.running_and_replayed();
    assert_eq!(hard_state(loaded), hard_state(running), "empty");
}

#[test]
fn reload_gives_every_member_a_fresh_session() {
    let (mut harness, members) = Harness::stable(2);
    harness.advance(SESSION_MS - 1);
    harness.reload();
    harness.advance(SESSION_MS - 1);
    assert_eq!(harness.state(), "Stable");
    assert_eq!(harness.heartbeat(&members[0], 1), ErrorCode::None);
    harness.advance(1);
    assert_eq!(harness.heartbeat(&members[1], 1), ErrorCode::UnknownMemberId);
}

#[test]
fn reload_drops_a_generation_without_assignment() {
    let (mut harness, members) = Harness::stable(2);
    for member_id in &members {
        harness.rejoin(member_id);
    }
    harness.reload();
    assert_eq!(harness.heartbeat(&members[0], 2), ErrorCode::IllegalGeneration);
    assert_eq!(harness.heartbeat(&members[0], 1), ErrorCode::None);
}

#[test]
fn unloading_fails_pending_joins_and_syncs() {
    let (mut harness, members) = Harness::stable(2);
    let join = harness.rejoin(&members[0]);
    let rejected = harness.runner.machine().unload();
    assert_eq!(rejected.iter().map(|answer| answer.token).collect::<Vec<_>>(), [join]);
    let crate::Response::JoinGroup(response) = &rejected[0].response else {
        panic!("expected a join response")
    };
    assert_eq!(code(response.error_code), ErrorCode::NotCoordinator);
    assert_eq!(response.member_id, members[0]);

    let mut harness = Harness::new(Config::default());
    let (_, first) = harness.join_new();
    let (_, second) = harness.join_new();
    harness.await_response(first);
    let leader = harness.joined(first).leader;
    let follower = harness.joined(second).member_id;
    assert_ne!(leader, follower);
    let sync = harness.sync(&follower, 1, &[]);
    let rejected = harness.runner.machine().unload();
    assert_eq!(rejected.iter().map(|answer| answer.token).collect::<Vec<_>>(), [sync]);
}
