//! Tests when the offsets of a consumer group expire.

use super::{Consumer, harness_with};
use crate::harness::{Harness, commit_request, join_request};
use crate::record::ConsumerRecord;
use crate::{Body, Config, Record};

const MINUTE_MS: i32 = 60_000;

/// Returns a group whose member committed an offset for `a` two retention periods ago.
fn quiet_group(member: &mut Consumer) -> Harness {
    let mut harness = harness_with(Config { offsets_retention_minutes: 60, ..Config::default() });
    harness.settle(&mut [&mut *member]);
    harness.call(9, Body::OffsetCommit(commit_request(&member.id, member.epoch, "a", 7)));
    for _ in 0..240 {
        harness.advance(MINUTE_MS / 2);
        harness.join(member);
    }
    harness
}

fn leave(harness: &mut Harness, member: &mut Consumer) {
    member.epoch = -1;
    harness.consumer_heartbeat(member.short());
    member.epoch = 0;
}

fn has_offset_after(harness: &mut Harness, minutes: i32) -> bool {
    for _ in 0..minutes {
        harness.advance(MINUTE_MS);
    }
    !harness.committed().is_empty()
}

#[test]
fn retention_counts_from_when_the_group_became_empty_across_reloads() {
    let mut member = Consumer::new("m", &["a"]);
    let mut harness = quiet_group(&mut member);
    leave(&mut harness, &mut member);
    assert!(has_offset_after(&mut harness, 30));
    harness.check_reload();
    harness.reload();
    assert!(has_offset_after(&mut harness, 29));
    assert!(!has_offset_after(&mut harness, 12), "a reload does not restart the period");
}

#[test]
fn commit_to_an_empty_group_restarts_the_retention() {
    let mut harness = quiet_group(&mut Consumer::new("m", &["a"]));
    assert!(has_offset_after(&mut harness, 50), "the session has expired");
    harness.call(9, Body::OffsetCommit(commit_request("", -1, "a", 3)));
    assert!(has_offset_after(&mut harness, 59));
    assert!(!has_offset_after(&mut harness, 12));
}

#[test]
fn group_that_became_empty_under_kafka_gets_a_whole_retention_period() {
    let mut member = Consumer::new("m", &["a"]);
    let mut harness = quiet_group(&mut member);
    leave(&mut harness, &mut member);
    harness.rewrite(|log| {
        for record in log {
            if let Record::Consumer(ConsumerRecord::TargetMetadata(entry)) = record
                && let Some(value) = &mut entry.value
            {
                value.unknown_tagged_fields.clear();
            }
        }
    });
    assert!(has_offset_after(&mut harness, 40));
    harness.reload();
    assert!(has_offset_after(&mut harness, 25));
    assert!(!has_offset_after(&mut harness, 20));
}

#[test]
fn offsets_stay_until_a_regular_expression_is_resolved() {
    let mut member = Consumer { regex: Some("a.*".to_owned()), ..Consumer::new("m", &[]) };
    let mut harness = quiet_group(&mut member);
    leave(&mut harness, &mut member);
    harness.join(&mut member);
    harness.call(0, Body::ExpireOffsets);
    assert!(has_offset_after(&mut harness, 0));
}

#[test]
fn offsets_stay_while_a_classic_member_replaces_the_empty_group() {
    let mut member = Consumer::new("m", &["a"]);
    let mut harness = quiet_group(&mut member);
    leave(&mut harness, &mut member);
    // The response only gives the member its ID.
    harness.call(9, Body::JoinGroup(join_request("")));
    assert!(has_offset_after(&mut harness, 20));
    harness.reload();
    assert!(has_offset_after(&mut harness, 20));
}
