use ottla_wire::ErrorCode;
use ottla_wire::messages::ConsumerGroupHeartbeatRequest;

use super::{Consumer, harness, harness_with};
use crate::Config;
use crate::config::ConsumerConfig;
use crate::harness::code;

fn static_consumer(id: &str) -> Consumer {
    Consumer { instance: Some("instance".to_owned()), ..Consumer::new(id, &["a"]) }
}

fn at(consumer: &Consumer, epoch: i32) -> ConsumerGroupHeartbeatRequest {
    ConsumerGroupHeartbeatRequest {
        instance_id: consumer.instance.clone(),
        member_epoch: epoch,
        ..consumer.short()
    }
}

#[test]
fn static_member_returns_under_another_member_id() {
    let mut harness = harness();
    let mut first = static_consumer("first");
    let mut other = Consumer::new("other", &["a"]);
    harness.join(&mut first);
    harness.join(&mut other);
    harness.settle(&mut [&mut first, &mut other]);
    let owned = first.owns("a");
    let epoch = harness.describe().group_epoch;
    assert_eq!(harness.consumer_heartbeat(at(&first, -2)).member_epoch, -2);
    harness.check_reload();
    harness.advance(20_000);
    let mut second = static_consumer("second");
    harness.join(&mut second);
    assert_eq!(
        second.owns("a"),
        owned,
        "the new member should inherit the old member's partitions"
    );
    assert_eq!(harness.describe().group_epoch, epoch, "expected no rebalance");
    harness.check_reload();
    let response = harness.consumer_heartbeat(at(&first, epoch));
    assert_eq!(code(response.error_code), ErrorCode::FencedInstanceId);
    assert_eq!(
        response.error_message.as_deref(),
        Some("Static member first with instance id instance was fenced by member second.")
    );
}

#[test]
fn absent_static_member_is_removed_when_its_session_expires() {
    let mut harness = harness();
    let mut first = static_consumer("first");
    harness.join(&mut first);
    harness.consumer_heartbeat(at(&first, -2));
    harness.advance(46_000);
    assert_eq!(harness.describe().group_state, "Empty");
    harness.check_reload();
}

#[test]
fn instance_id_in_use_is_rejected() {
    let mut harness = harness();
    let mut first = static_consumer("first");
    harness.join(&mut first);
    let response = harness.consumer_heartbeat(static_consumer("second").full());
    assert_eq!(code(response.error_code), ErrorCode::UnreleasedInstanceId);
    assert_eq!(
        response.error_message.as_deref(),
        Some(
            "Static member second with instance id instance cannot join the group because the instance id is owned by \
             first member."
        )
    );
    let unknown = Consumer { instance: Some("absent".to_owned()), ..first.clone() };
    let response = harness.consumer_heartbeat(at(&unknown, 2));
    assert_eq!(code(response.error_code), ErrorCode::UnknownMemberId);
    assert_eq!(response.error_message.as_deref(), Some("Instance id absent is unknown."));
    assert_eq!(
        harness.consumer_heartbeat(at(&first, -1)).error_code,
        0,
        "the member may leave permanently"
    );
    assert_eq!(harness.describe().group_state, "Empty");
}

/// KAFKA-20747
#[test]
fn former_instance_id_of_a_member_is_released() {
    let mut harness = harness();
    let first = static_consumer("m");
    harness.join(&mut first.clone());
    let mut renamed = Consumer { instance: Some("another".to_owned()), ..first.clone() };
    harness.join(&mut renamed);
    let response = harness.consumer_heartbeat(at(&first, renamed.epoch));
    assert_eq!(code(response.error_code), ErrorCode::UnknownMemberId);
    assert_eq!(response.error_message.as_deref(), Some("Instance id instance is unknown."));
    harness.check_reload();
}

/// KAFKA-20601
#[test]
fn static_member_returns_to_a_full_group() {
    let consumer = ConsumerConfig { max_size: 1, ..ConsumerConfig::default() };
    let mut harness = harness_with(Config { consumer, ..Config::default() });
    let mut first = static_consumer("first");
    harness.join(&mut first);
    harness.consumer_heartbeat(at(&first, -2));
    let other = Consumer { instance: Some("another".to_owned()), ..static_consumer("other") };
    let response = harness.consumer_heartbeat(other.full());
    assert_eq!(code(response.error_code), ErrorCode::GroupMaxSizeReached);
    let response = harness.consumer_heartbeat(static_consumer("second").full());
    assert_eq!(code(response.error_code), ErrorCode::None);
    assert_eq!(harness.describe().members.len(), 1);
}
