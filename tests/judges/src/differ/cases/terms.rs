//! Request-building helpers shared by many cases.

use crate::differ::case::Case;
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
