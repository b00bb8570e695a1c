//! Tests group explanations: rebalances, offset expiration and consumption rates.

use ottla_wire::GroupExplanation;
use ottla_wire::group_explanation::{ExplainedOffset, Rebalance};
use ottla_wire::messages::leave_group_request::MemberIdentity;
use ottla_wire::messages::{
    ConsumerGroupHeartbeatRequest, DeleteGroupsRequest, HeartbeatRequest, LeaveGroupRequest,
};

use crate::harness::{GROUP, Harness, SESSION_MS, START_MS, commit_request, join_request};
use crate::{Body, Config, GroupCounters, Response};

const HOUR_MS: i64 = 3_600_000;

fn explained(harness: &mut Harness) -> GroupExplanation {
    match harness.call(0, Body::ExplainGroup(GROUP.to_owned())) {
        Response::GroupExplained(Some(explanation)) => *explanation,
        other => panic!("expected a group explanation, got {other:?}"),
    }
}

/// Returns the generation, duration, member count and causes of each rebalance.
fn rebalances(harness: &mut Harness) -> Vec<(i32, i64, i32, Vec<String>)> {
    let one = |rebalance: Rebalance| {
        let causes = rebalance.causes.into_iter().map(|cause| cause.kind).collect();
        (rebalance.generation, rebalance.took_ms, rebalance.members, causes)
    };
    explained(harness).rebalances.into_iter().map(one).collect()
}

fn words(words: &[&str]) -> Vec<String> {
    words.iter().map(|word| (*word).to_owned()).collect()
}

fn leave(member_id: &str, reason: &str) -> LeaveGroupRequest {
    let member = MemberIdentity {
        member_id: member_id.to_owned(),
        reason: Some(reason.to_owned()),
        ..MemberIdentity::default()
    };
    LeaveGroupRequest { group_id: GROUP.to_owned(), members: vec![member], ..Default::default() }
}

#[test]
fn classic_rebalances_are_explained_by_their_causes() {
    let (mut harness, members) = Harness::stable(2);
    let joined = words(&["member-joined", "member-joined"]);
    let elapsed = harness.now.0 - START_MS;
    assert!(elapsed >= 3_000, "the first rebalance waits for others: {elapsed}");
    assert_eq!(rebalances(&mut harness), [(1, elapsed, 2, joined)]);
    harness.leave(leave(&members[1], "it is closed"));
    harness.advance(500);
    assert_eq!(rebalances(&mut harness)[1..], [(-1, -1, 0, words(&["member-left"]))]);
    let rejoin = harness.rejoin(&members[0]);
    assert_eq!(harness.joined(rejoin).generation_id, 2);
    harness.sync_all(&members[..1], 2);
    let last = explained(&mut harness).rebalances.pop().expect("two rebalances");
    assert_eq!((last.generation, last.took_ms, last.members), (2, 500, 1));
    let cause = &last.causes[0];
    assert_eq!(cause.member_id, members[1]);
    assert_eq!((&*cause.client_id, &*cause.host), ("client", "/127.0.0.1"));
    assert_eq!(cause.reason, "it is closed");
    // The leader finds that its topic has more partitions.
    let mut request = join_request(&members[0]);
    request.reason = Some("topics have grown".to_owned());
    harness.send_request(9, Body::JoinGroup(request));
    harness.advance(SESSION_MS * 2);
    let after = &rebalances(&mut harness)[2..];
    assert_eq!(after[0].3, words(&["member-rejoined"]), "{after:?}");
    // The member never synced and its session has expired, so the group is empty.
    assert_eq!((&after[1].3, after[1].2), (&words(&["session-expired"]), 0), "{after:?}");
    assert_eq!(harness.runner.machine().counters().classic_rebalances, 2);
}

#[test]
fn history_is_dropped_with_its_group_or_coordinator() {
    let (mut harness, members) = Harness::stable(1);
    assert_eq!(explained(&mut harness).known_since_ms, START_MS);
    harness.reload();
    let now = harness.now.0;
    let explanation = explained(&mut harness);
    assert_eq!((explanation.known_since_ms, explanation.rebalances), (now, Vec::new()));
    harness.leave(leave(&members[0], ""));
    assert_eq!(rebalances(&mut harness).len(), 1);
    let request =
        DeleteGroupsRequest { groups_names: vec![GROUP.to_owned()], ..Default::default() };
    harness.call(2, Body::DeleteGroups(request));
    assert_eq!(
        harness.call(0, Body::ExplainGroup(GROUP.to_owned())),
        Response::GroupExplained(None)
    );
    harness.commit("", -1, 5);
    assert_eq!(rebalances(&mut harness), []);
}

#[test]
fn missing_sync_is_a_cause() {
    let mut harness = Harness::new(Config::default());
    let (member_id, token) = harness.join_new();
    harness.await_response(token);
    // The member sends heartbeats but never syncs.
    for _ in 0..20 {
        harness.advance(SESSION_MS / 2);
        let request = HeartbeatRequest {
            group_id: GROUP.to_owned(),
            generation_id: 1,
            member_id: member_id.clone(),
            ..HeartbeatRequest::default()
        };
        harness.call(4, Body::Heartbeat(request));
    }
    let all = rebalances(&mut harness);
    let causes: Vec<&String> = all.iter().flat_map(|one| &one.3).collect();
    assert_eq!(causes, ["member-joined", "sync-timed-out"], "{all:?}");
    assert!(explained(&mut harness).rebalances[0].is_superseded);
}

fn heartbeat(member_id: &str, epoch: i32, topics: &[&str]) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        group_id: GROUP.to_owned(),
        member_id: member_id.to_owned(),
        member_epoch: epoch,
        rebalance_timeout_ms: 60_000,
        subscribed_topic_names: Some(topics.iter().map(|topic| (*topic).to_owned()).collect()),
        topic_partitions: Some(Vec::new()),
        ..ConsumerGroupHeartbeatRequest::default()
    }
}

fn epoch_after(harness: &mut Harness, request: ConsumerGroupHeartbeatRequest) -> i32 {
    match harness.call(1, Body::ConsumerGroupHeartbeat(request)) {
        Response::ConsumerGroupHeartbeat(response) => {
            assert_eq!(response.error_code, 0, "{:?}", response.error_message);
            response.member_epoch
        }
        other => panic!("expected a heartbeat response, got {other:?}"),
    }
}

#[test]
fn consumer_rebalances_are_explained_by_their_causes() {
    let mut harness = Harness::new(Config::default());
    harness.set_topics(&[("a", 1)]);
    let epoch = epoch_after(&mut harness, heartbeat("one", 0, &["a"]));
    assert_eq!(rebalances(&mut harness), [(epoch, 0, 1, words(&["member-joined"]))]);
    harness.set_topics(&[("a", 2)]);
    harness.advance(2_000);
    let epoch = epoch_after(&mut harness, heartbeat("one", epoch, &["a"]));
    assert_eq!(rebalances(&mut harness)[1..], [(epoch, 0, 1, words(&["topics-changed"]))]);
    harness.advance(2_000);
    let epoch = epoch_after(&mut harness, heartbeat("one", epoch, &["a", "b"]));
    assert_eq!(rebalances(&mut harness)[2..], [(epoch, 0, 1, words(&["subscription-changed"]))]);
    // A heartbeat without changes does not cause a rebalance.
    epoch_after(&mut harness, heartbeat("one", epoch, &["a", "b"]));
    assert_eq!(rebalances(&mut harness).len(), 3);
    harness.advance(60_000);
    assert_eq!(rebalances(&mut harness)[3..], [(epoch + 1, 0, 0, words(&["session-expired"]))]);
    assert_eq!(harness.runner.machine().counters().consumer_rebalances, 4);
}

#[test]
fn history_survives_an_upgrade() {
    let (mut harness, members) = Harness::stable(1);
    harness.set_topics(&[("topic", 2)]);
    // The classic member leaves first, because its assignment can't be upgraded.
    harness.leave(leave(&members[0], ""));
    let epoch = epoch_after(&mut harness, heartbeat("one", 0, &["topic"]));
    let all = rebalances(&mut harness);
    assert_eq!(all.len(), 3, "{all:?}");
    assert_eq!(all[2], (epoch, 0, 1, words(&["member-joined"])), "{all:?}");
}

fn offset(harness: &mut Harness) -> ExplainedOffset {
    explained(harness).topics[0].offsets[0].clone()
}

#[test]
fn explained_expiry_is_when_the_offset_is_removed() {
    let mut harness = Harness::new(Config { offsets_retention_minutes: 60, ..Config::default() });
    harness.commit("", -1, 5);
    let alone = offset(&mut harness);
    assert_eq!((alone.offset, alone.committed_at_ms), (5, harness.now.0));
    assert_eq!(alone.expires_at_ms, harness.now.0 + HOUR_MS);
    let (member_id, join) = harness.join_new();
    harness.await_response(join);
    assert_eq!(harness.joined(join).generation_id, 1);
    assert_eq!(
        offset(&mut harness).expires_at_ms,
        -1,
        "a rebalancing group is assumed to use every topic"
    );
    harness.sync_all(std::slice::from_ref(&member_id), 1);
    assert_eq!(offset(&mut harness).expires_at_ms, -1, "a member subscribes to the topic");
    harness.leave(leave(&member_id, ""));
    let expires_at = offset(&mut harness).expires_at_ms;
    assert_eq!(expires_at, harness.now.0 + HOUR_MS, "the group is empty");
    // The scan for expired offsets runs every ten minutes.
    let until = |at: i64, now: i64| i32::try_from(at - now).expect("an hour fits in an i32");
    let wait = until(expires_at, harness.now.0) - 1;
    harness.advance(wait);
    assert_eq!(harness.committed().len(), 1);
    harness.advance(600_000);
    assert_eq!(harness.committed(), []);
    // Old OffsetCommit versions specify their own retention time.
    let mut request = commit_request("", -1, "topic", 5);
    request.retention_time_ms = 1_000;
    harness.call(4, Body::OffsetCommit(request));
    assert_eq!(offset(&mut harness).expires_at_ms, harness.now.0 + 1_000);
}

#[test]
fn consumption_rate_is_explained() {
    let mut harness = Harness::new(Config::default());
    for step in 0..5 {
        harness.commit("", -1, step * 500);
        harness.advance(5_000);
    }
    assert_eq!(offset(&mut harness).rate_millis, 100_000);
    // The rate is rebuilt from the log.
    harness.reload();
    assert_eq!(offset(&mut harness).rate_millis, 100_000);
    harness.advance(60_000);
    assert_eq!(offset(&mut harness).rate_millis, 0);
    let expected = GroupCounters { offset_commits: 0, ..GroupCounters::default() };
    assert_eq!(
        harness.runner.machine().counters(),
        expected,
        "replayed records should not count as new work"
    );
    harness.commit("", -1, 1);
    assert_eq!(harness.runner.machine().counters().offset_commits, 1);
}
