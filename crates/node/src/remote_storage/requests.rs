//! Timing that the node's own tasks on the bucket share: deadlines, pauses, and limits on repeated log lines.

use std::time::Duration;

use ottla_object_store::{ObjectStore, StoreError};
use tokio::time::Instant;

use crate::quorum::QuorumHandle;

/// Interval at which the metadata is polled for changes.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Pause after a failed request.
pub(super) const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// Longest wait for one request or listing.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(5 * 60);

/// Interval at which the log repeats a lasting failure.
const REMINDER_INTERVAL: Duration = Duration::from_secs(5 * 60);

/// Waits for a request about `key`, within the deadline.
pub(super) async fn in_time<T>(
    store: &dyn ObjectStore,
    key: &str,
    request: impl Future<Output = Result<T, StoreError>>,
) -> Result<T, StoreError> {
    tokio::time::timeout(REQUEST_TIME_MAX, request).await.unwrap_or_else(|_| {
        let detail = format!("no answer within {} s", REQUEST_TIME_MAX.as_secs());
        Err(StoreError::Failed { url: store.url(key), detail })
    })
}

/// True while the node is the active controller.
pub(super) fn is_active(quorum: &QuorumHandle, node_id: i32) -> bool {
    quorum.state().borrow().controller.as_ref().is_some_and(|active| active.id == node_id)
}

/// Limits the lines about one lasting failure.
#[derive(Default)]
pub(super) struct Reminder(Option<Instant>);

impl Reminder {
    pub(super) fn is_due(&mut self) -> bool {
        let is_due = self.0.is_none_or(|last| last.elapsed() >= REMINDER_INTERVAL);
        if is_due {
            self.0 = Some(Instant::now());
        }
        is_due
    }
}
