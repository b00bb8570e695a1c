use ottla_wire::ErrorCode;
use ottla_wire::messages::ConsumerGroupHeartbeatRequest;

use super::{Consumer, harness};
use crate::VisibleTopics;
use crate::harness::code;

fn matching(id: &str, regex: &str) -> Consumer {
    Consumer { regex: Some(regex.to_owned()), ..Consumer::new(id, &[]) }
}

#[test]
fn expression_is_matched_after_the_response() {
    let mut harness = harness();
    let mut member = matching("m", "a|c.*");
    let response = harness.consumer_heartbeat(member.full());
    assert_eq!(response.member_epoch, 1, "the expression has not been resolved yet");
    member.take(&response);
    assert!(member.owned.is_empty());
    harness.settle(&mut [&mut member]);
    assert_eq!((member.epoch, member.owns("a").len(), member.owns("b").len()), (2, 6, 0));
    harness.check_reload();
    // New topics match later.
    harness.set_topics(&[("a", 6), ("b", 2), ("cc", 1)]);
    member.take(&harness.consumer_heartbeat(member.short()));
    assert!(member.owns("cc").is_empty());
    harness.advance(10_000);
    harness.settle(&mut [&mut member]);
    assert_eq!(member.owns("cc"), [0]);
    // Deleted topics are dropped.
    harness.set_topics(&[("b", 2), ("cc", 1)]);
    harness.settle(&mut [&mut member]);
    assert_eq!((member.owns("a").len(), member.owns("cc").len()), (0, 1));
    harness.check_reload();
}

#[test]
fn expression_matches_topics_that_its_member_may_describe() {
    let mut harness = harness();
    harness.visible_topics = VisibleTopics::new(|topic| topic != "b");
    let mut member = matching("m", ".*");
    harness.settle(&mut [&mut member]);
    assert_eq!((member.owns("a").len(), member.owns("b").len()), (6, 0));
}

#[test]
fn invalid_expression_is_rejected() {
    let mut harness = harness();
    let response = harness.consumer_heartbeat(matching("m", "(a").full());
    assert_eq!(code(response.error_code), ErrorCode::InvalidRegularExpression);
    assert_eq!(
        response.error_message.as_deref(),
        Some("SubscribedTopicRegex `(a` is not a valid regular expression: missing closing ).")
    );
    assert!(harness.log.is_empty());
}

#[test]
fn expression_is_dropped_with_its_last_subscriber() {
    let mut harness = harness();
    let mut one = matching("one", "a");
    let mut two = matching("two", "a");
    harness.join(&mut one);
    harness.join(&mut two);
    harness.settle(&mut [&mut one, &mut two]);
    assert_eq!(one.owns("a").len(), 3);
    one.regex = Some("b".to_owned());
    harness.settle(&mut [&mut one, &mut two]);
    harness.advance(10_000);
    harness.settle(&mut [&mut one, &mut two]);
    assert_eq!((one.owns("b").len(), two.owns("a").len()), (2, 6));
    let leaving = ConsumerGroupHeartbeatRequest { member_epoch: -1, ..two.short() };
    assert_eq!(harness.consumer_heartbeat(leaving).error_code, 0);
    one.regex = Some(String::new());
    one.topics = vec!["a".to_owned()];
    harness.settle(&mut [&mut one]);
    assert_eq!((one.owns("a").len(), one.owns("b").len()), (6, 0));
    let group = harness.describe();
    assert_eq!(group.members[0].subscribed_topic_regex.as_deref(), Some(""));
    harness.check_reload();
}
