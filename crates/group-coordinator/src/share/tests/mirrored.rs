//! Tests the start offsets that a cluster mirror copies.

use ottla_mirror::state::Status;
use ottla_wire::ErrorCode;
use ottla_wire::messages::InitializeShareGroupStateRequest;

use super::{SESSION_MS, alter, assigned, heartbeat, join, offsets, report, send};
use crate::CopyOutcome::{self, Differs, Equal, HasMembers, Moved, NotMirrored};
use crate::harness::{Harness, START_MS, copy_request};
use crate::{Body, Config, CopyOffsets, Response};

const TOPICS: &[(&str, i32)] = &[("a", 2), ("b", 1)];

fn harness() -> Harness {
    let mut harness = Harness::new(Config::default());
    harness.mirror_topics(TOPICS, Status::Active, START_MS);
    harness
}

fn begin(
    harness: &mut Harness,
    topic: &str,
    offset: i64,
) -> (CopyOutcome, Option<InitializeShareGroupStateRequest>) {
    let request = CopyOffsets { is_share_group: true, ..copy_request(topic, offset) };
    match harness.call(0, Body::CopyOffsets(request)) {
        Response::CopyOffsets(outcomes, initialize) => (outcomes[0], initialize),
        other => panic!("unexpected response: {other:?}"),
    }
}

/// Copies an offset for partition 0 with this result, and returns the state epoch.
#[track_caller]
fn copy(harness: &mut Harness, topic: &str, offset: i64, result: ErrorCode) -> i32 {
    let request = begin(harness, topic, offset).1.expect("the offset is copied");
    assert_eq!(offsets(Some(&request)), [(topic, 0, offset)]);
    report(harness, &request, result);
    epoch(&request)
}

fn epoch(request: &InitializeShareGroupStateRequest) -> i32 {
    request.topics[0].partitions[0].state_epoch
}

#[test]
fn copies_are_repeated_only_until_they_succeed() {
    let mut harness = harness();
    let first = copy(&mut harness, "b", 7, ErrorCode::None);
    assert!(copy(&mut harness, "b", 3, ErrorCode::NotCoordinator) > first);
    copy(&mut harness, "b", 3, ErrorCode::None);
    harness.reload();
    let written = harness.log.len();
    assert_eq!(begin(&mut harness, "b", 3), (Equal, None));
    assert_eq!(begin(&mut harness, "b", -1), (Differs(Some(3)), None));
    assert_eq!(harness.log.len(), written);
}

#[test]
fn members_complete_and_fence_an_interrupted_copy() {
    let mut harness = harness();
    copy(&mut harness, "b", 3, ErrorCode::None);
    let delayed = begin(&mut harness, "b", 7).1.expect("the offset is copied");
    harness.mirror_topics(TOPICS, Status::Stopped, START_MS);
    harness.reload();
    harness.advance(SESSION_MS);
    assert_eq!(begin(&mut harness, "b", 9), (NotMirrored, None));
    let retry = send(&mut harness, heartbeat("one", 0, &["b"])).1.expect("a retry");
    assert_eq!(offsets(Some(&retry)), [("b", 0, 7)]);
    assert!(epoch(&retry) > epoch(&delayed));
    assert!(assigned(&mut harness)["one"].is_empty());
}

#[test]
fn members_claim_their_topics_until_the_way_back() {
    let mut harness = harness();
    copy(&mut harness, "b", 3, ErrorCode::None);
    join(&mut harness, "one", &["b"]);
    assert_eq!(begin(&mut harness, "a", 7), (HasMembers, None));
    send(&mut harness, heartbeat("one", -1, &[]));
    harness.reload();
    assert_eq!(begin(&mut harness, "b", 7), (Moved, None));
    copy(&mut harness, "a", 7, ErrorCode::None);

    harness.mirror_topics(TOPICS, Status::Active, START_MS + 1);
    copy(&mut harness, "b", 3, ErrorCode::None);
    copy(&mut harness, "b", 4, ErrorCode::None);
}

#[test]
fn operators_claim_single_partitions_and_fence_earlier_copies() {
    let mut harness = harness();
    alter(&mut harness, "a", 1, 5);
    let copied = copy(&mut harness, "a", 3, ErrorCode::None);
    let reset = alter(&mut harness, "a", 0, 5).1.expect("the offset is set");
    assert!(epoch(&reset) > copied);
    assert_eq!(begin(&mut harness, "a", 7), (Moved, None));
}
