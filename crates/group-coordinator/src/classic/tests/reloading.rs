use ottla_wire::ErrorCode;

use crate::Config;
use crate::harness::{Harness, SESSION_MS, code, hard_state};

#[test]
fn reload_restores_groups_and_offsets() {
    let (mut harness, members) = Harness::stable(3);
    harness.commit(&members[0], 1, 5);
    harness.commit(&members[1], 1, 6);
    let (living, loaded) = harness.running_and_replayed();
    assert_eq!(hard_state(loaded), hard_state(living), "stable");

    harness.pass(SESSION_MS);
    let (living, loaded) = harness.running_and_replayed();
    assert_eq!(hard_state(loaded), hard_state(living), "empty");
}

#[test]
fn reload_gives_every_member_a_fresh_session() {
    let (mut harness, members) = Harness::stable(2);
    harness.pass(SESSION_MS - 1);
    harness.reload();
    harness.pass(SESSION_MS - 1);
    assert_eq!(harness.state(), "Stable");
    assert_eq!(harness.heartbeat(&members[0], 1), ErrorCode::None);
    harness.pass(1);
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
fn unloading_answers_waiting_joins_and_syncs() {
    let (mut harness, members) = Harness::stable(2);
    let join = harness.rejoin(&members[0]);
    let refused = harness.runner.machine().unload();
    assert_eq!(refused.iter().map(|answer| answer.token).collect::<Vec<_>>(), [join]);
    let crate::Response::JoinGroup(response) = &refused[0].response else {
        panic!("not a join answer")
    };
    assert_eq!(code(response.error_code), ErrorCode::NotCoordinator);
    assert_eq!(response.member_id, members[0]);

    let mut harness = Harness::new(Config::default());
    let (_, first) = harness.join_new();
    let (_, second) = harness.join_new();
    harness.await_answer(first);
    let leader = harness.joined(first).leader;
    let follower = harness.joined(second).member_id;
    assert_ne!(leader, follower);
    let sync = harness.sync(&follower, 1, &[]);
    let refused = harness.runner.machine().unload();
    assert_eq!(refused.iter().map(|answer| answer.token).collect::<Vec<_>>(), [sync]);
}
