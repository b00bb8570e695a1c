//! Waits until the other brokers have the same inter-broker listener as this one, and can reach it.
//!
//! After a cluster-wide outage, the metadata still lists every broker as unfenced, with the
//! listeners from its last run. Those registrations lapse only after an active controller has gone
//! a whole session without their heartbeats. If a combined node exited before then, its controller
//! would go down with it, and the sessions would never expire.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_metadata::MetadataImage;
use ottla_node_network::connections::Endpoint;
use ottla_node_network::connections::loopback::is_remote;
use tokio::time::Instant;

use super::admission::{check_listeners, check_reachable};
use crate::error::StartError;
use crate::node::NodeContext;
use crate::quorum::QuorumHandle;

/// How often to recheck the registrations.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Returns the first image in which no unfenced broker conflicts with `own`.
///
/// # Errors
/// A conflicting broker stayed unfenced under the same active controller for `session_expiry`, so
/// it must be running.
pub(crate) async fn wait_for_matching_listeners(
    node: NodeContext<'_>,
    quorum: &QuorumHandle,
    own: &Endpoint,
    session_expiry: Duration,
) -> Result<Arc<MetadataImage>, StartError> {
    let NodeContext { environment, node_id, membership, .. } = node;
    // A lookup can be slow, so each name is looked up only once.
    let mut remote_hosts = BTreeMap::new();
    let mut check = |image: &MetadataImage| {
        if !membership.is_standalone {
            check_listeners(image, node_id, own)?;
        }
        check_reachable(image, node_id, own, |host| {
            let known = remote_hosts.entry(host.to_owned());
            *known.or_insert_with(|| is_remote(host, environment.network.as_ref()))
        })
    };
    let mut has_warned = false;
    let mut controller_epoch = None;
    let mut active_since = Instant::now();
    loop {
        let image = quorum.image();
        let Err(mismatch) = check(&image) else { return Ok(image) };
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
