//! Timeouts, retry intervals and log rate limiting shared by the node's bucket tasks.

use std::time::Duration;

use ottla_ids::NodeId;
use ottla_object_store::{ObjectStore, StoreError};
use tokio::time::Instant;

use crate::quorum::QuorumHandle;

/// Interval at which the metadata is polled for changes.
pub(super) const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Backoff after a failed request.
pub(super) const RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// Timeout for one request or listing.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5 * 60);

/// Interval at which a persistent failure is logged again.
const REMINDER_INTERVAL: Duration = Duration::from_secs(5 * 60);

/// Awaits a request for `key`, with a timeout.
pub(super) async fn with_request_timeout<T>(
    store: &dyn ObjectStore,
    key: &str,
    request: impl Future<Output = Result<T, StoreError>>,
) -> Result<T, StoreError> {
    tokio::time::timeout(REQUEST_TIMEOUT, request).await.unwrap_or_else(|_| {
        let detail = format!("no response within {} s", REQUEST_TIMEOUT.as_secs());
        Err(StoreError::Failed { url: store.url(key), detail })
    })
}

/// Returns true while the node is the active controller.
pub(super) fn is_active(quorum: &QuorumHandle, node_id: NodeId) -> bool {
    quorum.state().borrow().controller.as_ref().is_some_and(|active| active.id == node_id)
}

/// Rate-limits log messages about a persistent failure.
#[derive(Default)]
pub(super) struct LogThrottle(Option<Instant>);

impl LogThrottle {
    pub(super) fn is_due(&mut self) -> bool {
        let is_due = self.0.is_none_or(|last| last.elapsed() >= REMINDER_INTERVAL);
        if is_due {
            self.0 = Some(Instant::now());
        }
        is_due
    }
}
