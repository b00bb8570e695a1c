//! Waits until the other brokers have the same inter-broker listener as this one.
//!
//! After an outage of the whole cluster, the metadata still lists every broker as unfenced, with the listeners of its last run.
//! Those registrations end only when an active controller has missed their heartbeats for a whole session. A combined node
//! that exited earlier would take its controller away, and the sessions would never expire.

use std::sync::Arc;
use std::time::{Duration, Instant};

use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;

use super::admission::check_listeners;
use crate::error::StartError;
use crate::network::Endpoint;
use crate::quorum::QuorumHandle;

/// Interval at which the registrations are checked again.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Returns the first image in which no unfenced broker conflicts with `own`.
///
/// # Errors
/// A conflicting broker stayed unfenced under the same active controller for `session_expiry`, so
/// it must be running.
pub(crate) async fn wait_for_matching_listeners(
    quorum: &QuorumHandle,
    node_id: NodeId,
    own: &Endpoint,
    session_expiry: Duration,
) -> Result<Arc<MetadataImage>, StartError> {
    let mut has_warned = false;
    let mut controller_epoch = None;
    let mut active_since = Instant::now();
    loop {
        let image = quorum.image();
        let Err(mismatch) = check_listeners(&image, node_id, own) else { return Ok(image) };
        if !std::mem::replace(&mut has_warned, true) {
            tracing::warn!(
                "{}: waiting for its session to expire, in case it is no longer running",
                mismatch.detail
            );
        }
        // Each new controller gives every broker a fresh session.
        let epoch = quorum.state().borrow().controller.as_ref().map(|controller| controller.epoch);
        if epoch.is_none() || epoch != controller_epoch {
            controller_epoch = epoch;
            active_since = Instant::now();
        } else if active_since.elapsed() > session_expiry {
            return Err(mismatch);
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
