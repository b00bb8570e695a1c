//! Request-building helpers shared by many cases.

use crate::differ::case::Case;
use crate::differ::cases::configs::terms::{SET, TOPIC, alter, ask, resource};
use ottla_wire::messages::FindCoordinatorRequest;

/// Returns an owned string.
pub fn text(text: &str) -> String {
    text.to_owned()
}

/// Returns a non-null value for a nullable string.
pub fn some(text: &str) -> Option<String> {
    Some(text.to_owned())
}

/// Coordinator types.
#[derive(Clone, Copy, Debug)]
pub enum CoordinatorType {
    Group = 0,
    Transaction = 1,
}

/// Triggers creation of the coordinator's internal topic on fresh servers, and waits for the
/// coordinator.
pub fn wait_for_coordinator(case: &mut Case, kind: CoordinatorType, key: &'static str) {
    case.request(6, &format!("{key} has a coordinator"), move |_| FindCoordinatorRequest {
        coordinator_keys: vec![text(key)],
        key_type: kind as i8,
        ..Default::default()
    })
    .retry_while_busy();
}

/// Creates a topic, and waits until the group coordinator can assign its partitions.
///
/// Kafka's broker serves a partition before it passes the new metadata to its coordinator, and no
/// request shows the coordinator's metadata. However, the broker publishes one change at a time, so
/// it has passed on the topic once it shows a later change.
pub fn assignable_topic(case: &mut Case, name: &'static str, partitions: i32) {
    const KEY: &str = "flush.messages";
    const VALUE: &str = "1000000000";
    case.topic(name, partitions, &[]);
    let change = move |_: &_| alter(TOPIC, name, &[(KEY, SET, Some(VALUE))], false);
    case.request(1, "change the topic", change).is_setup = true;
    case.request(4, "the change is published", move |_| {
        ask(vec![resource(TOPIC, name, Some(&[KEY]))])
    })
    .until("results[0].configs[0].value", VALUE)
    .is_setup = true;
}
