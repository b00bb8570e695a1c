use ottla_ids::LeaderEpoch;
use ottla_mirror::state::Status;
use ottla_wire::messages::TxnOffsetCommitRequest;
use ottla_wire::messages::txn_offset_commit_request::TxnOffsetCommitRequestTopic;
use ottla_wire::{ErrorCode, Uuid};

use super::CopyOffsets;
use super::CopyOutcome::{self, Differs, Equal, HasMembers, Moved, NotMirrored, WrongType};
use crate::harness::{GROUP, Harness, START_MS, copy_request};
use crate::{Body, Config, Response};

const DAY_MS: i32 = 86_400_000;

fn harness() -> Harness {
    let mut harness = Harness::new(Config::default());
    harness.mirror_topics(&[("topic", 1)], Status::Active, START_MS);
    harness
}

fn send(harness: &mut Harness, request: CopyOffsets) -> CopyOutcome {
    match harness.call(0, Body::CopyOffsets(request)) {
        Response::CopyOffsets(outcomes, None) => outcomes[0],
        other => panic!("unexpected response: {other:?}"),
    }
}

fn copy(harness: &mut Harness, offset: i64) -> CopyOutcome {
    send(harness, copy_request("topic", offset))
}

fn stored(harness: &mut Harness) -> Option<i64> {
    harness.committed().first().map(|(_, _, offset)| *offset)
}

#[test]
fn copies_follow_the_source_and_only_changes_are_written() {
    let mut harness = harness();
    assert_eq!(copy(&mut harness, 7), Equal);
    let value = harness.log_bytes().remove(0).1.expect("a value");
    assert!(value.ends_with(&[0x85, 0x9f, 0x01, 0]), "the stored tag has changed: {value:?}");
    harness.reload();
    assert_eq!(copy(&mut harness, 7), Equal);
    let mut request = copy_request("topic", 3);
    let comparison = CopyOffsets { only_compares: true, ..request.clone() };
    assert_eq!(send(&mut harness, comparison), Differs(Some(7)));
    assert_eq!(harness.log.len(), 1);

    assert_eq!(copy(&mut harness, 3), Equal);
    assert_eq!(stored(&mut harness), Some(3));
    request.offsets[0].metadata = "note".to_owned();
    send(&mut harness, request.clone());
    request.offsets[0].leader_epoch = LeaderEpoch(4);
    send(&mut harness, request);
    assert_eq!(harness.log.len(), 4);
}

#[test]
fn local_commits_are_replaced_only_on_the_way_back() {
    let mut harness = harness();
    copy(&mut harness, 7);
    assert_eq!(harness.commit("", -1, 2), ErrorCode::None);
    harness.reload();
    assert_eq!(copy(&mut harness, 9), CopyOutcome::Overtaken(2));
    assert_eq!(stored(&mut harness), Some(2));
    assert_eq!(copy(&mut harness, 1), Moved);

    // The clock stands still.
    for epoch in [0, 20] {
        harness.mirror_back("topic", epoch);
        assert_eq!(copy(&mut harness, 9), Equal);
        assert_eq!(stored(&mut harness), Some(9));
        assert_eq!(harness.commit("", -1, 2), ErrorCode::None);
        harness.reload();
        assert_eq!(copy(&mut harness, 9), CopyOutcome::Overtaken(2));
    }
}

#[test]
fn copies_do_not_supersede_an_open_transaction() {
    let mut harness = harness();
    let mut topic = TxnOffsetCommitRequestTopic { name: "topic".to_owned(), ..Default::default() };
    topic.partitions.resize_with(1, Default::default);
    let request = TxnOffsetCommitRequest {
        group_id: GROUP.to_owned(),
        topics: vec![topic],
        ..Default::default()
    };
    harness.call(5, Body::TxnOffsetCommit(request));
    assert_eq!(copy(&mut harness, 9), Moved);
    assert_eq!(stored(&mut harness), None);
}

#[test]
fn groups_with_members_get_no_copies() {
    let (mut harness, _) = Harness::stable(1);
    harness.mirror_topics(&[("topic", 1), ("other", 1)], Status::Active, START_MS);
    assert_eq!(copy(&mut harness, 7), Moved);
    assert_eq!(send(&mut harness, copy_request("other", 7)), HasMembers);
    let share = CopyOffsets { is_share_group: true, ..copy_request("other", 7) };
    assert_eq!(send(&mut harness, share), WrongType);
    assert_eq!(stored(&mut harness), None);
}

#[test]
fn member_from_before_the_way_back_does_not_count_as_a_move() {
    let (mut harness, _) = Harness::stable(1);
    harness.mirror_back("topic", 0);
    assert_eq!(copy(&mut harness, 7), HasMembers);
}

#[test]
fn late_copies_are_rejected() {
    let mut harness = harness();
    let mut request = copy_request("topic", 7);
    request.offsets[0].topic_id = Uuid::from_halves(1, 2);
    assert_eq!(send(&mut harness, request), NotMirrored);
    harness.mirror_topics(&[("topic", 1)], Status::Stopped, START_MS);
    assert_eq!(copy(&mut harness, 7), NotMirrored);
    assert_eq!(stored(&mut harness), None);
}

#[test]
fn copies_expire_only_after_the_source_drops_them() {
    let mut harness = harness();
    for _ in 0..3 {
        copy(&mut harness, 7);
        harness.advance(4 * DAY_MS);
        assert_eq!(stored(&mut harness), Some(7));
    }
    harness.advance(4 * DAY_MS);
    assert_eq!(stored(&mut harness), None);
}
