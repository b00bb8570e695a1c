//! Tests offsets in streams groups.

use super::*;
use crate::harness::commit_request;

/// Commits an offset for partition 0 of `topic`.
fn commit(harness: &mut Harness, member_id: &str, epoch: i32, topic: &str) -> ErrorCode {
    let request = commit_request(member_id, epoch, topic, 5);
    match harness.call(9, Body::OffsetCommit(request)) {
        Response::OffsetCommit(response) => code(response.topics[0].partitions[0].error_code),
        other => panic!("expected a commit response, got {other:?}"),
    }
}

#[test]
fn members_commit_with_the_epoch_in_which_they_got_the_task() {
    let mut harness = harness();
    let mut one = Thread::new("one", "p1");
    harness.settle_threads(&mut [&mut one]);
    let first = one.epoch;
    let mut two = Thread::new("two", "p2");
    harness.settle_threads(&mut [&mut one, &mut two]);
    assert!(one.epoch > first);
    let has = |thread: &Thread| thread.active.contains("0_0");
    let (owner, other) = if has(&one) { (&one, &two) } else { (&two, &one) };
    assert_eq!(commit(&mut harness, &owner.id, owner.epoch, "in"), ErrorCode::None);
    // The first member has had the task since its first epoch.
    let expected = if has(&one) { ErrorCode::None } else { ErrorCode::StaleMemberEpoch };
    assert_eq!(commit(&mut harness, "one", first, "in"), expected);
    for (id, epoch, topic) in [
        (&other.id, other.epoch + 1, "in"),
        (&other.id, first - 1, "in"),
        (&owner.id, first - 1, "in"),
        (&owner.id, first, "unknown"),
    ] {
        let rejected = commit(&mut harness, id, epoch, topic);
        assert_eq!(rejected, ErrorCode::StaleMemberEpoch, "{id} {epoch} {topic}");
    }
    assert_eq!(commit(&mut harness, "three", 1, "in"), ErrorCode::UnknownMemberId);
}

#[test]
fn offsets_of_source_topics_stay_while_there_are_members() {
    const DAY_MS: i32 = 24 * 3_600_000;
    let mut harness =
        harness_with(StreamsConfig { session_timeout_ms: 15 * DAY_MS, ..StreamsConfig::default() });
    let mut thread = Thread::new("m", "p");
    harness.settle_threads(&mut [&mut thread]);
    for topic in ["in", "other"] {
        assert_eq!(commit(&mut harness, "m", thread.epoch, topic), ErrorCode::None);
    }
    harness.advance(8 * DAY_MS);
    assert_eq!(harness.committed(), [("in".to_owned(), 0, 5)]);
    harness.advance(8 * DAY_MS);
    harness.reload();
    harness.advance(DAY_MS);
    assert_eq!(harness.committed().len(), 1, "retention counts from the end of the session");
    harness.advance(8 * DAY_MS);
    assert_eq!(harness.committed(), []);
    let (running, _) = harness.running_and_replayed();
    assert_eq!(
        running.groups().count(),
        0,
        "the group should be deleted along with its last offset"
    );
}
