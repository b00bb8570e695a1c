//! Keeps this controller registered with the active controller, so that other nodes know its
//! endpoints and supported versions (KIP-919).

use std::sync::Arc;
use std::time::Duration;

use ottla_broker::{ControllerChannel, Requester};
use ottla_ids::NodeId;
use ottla_metadata::MetadataImage;
use ottla_supervision::{JobKind, JobMonitor};
use ottla_time::ExponentialBackoff;
use ottla_wire::messages::{ControllerRegistrationRequest, RequestBody, ResponseBody};
use ottla_wire::{ErrorCode, Uuid};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

use super::{Departure, IdGuard};
use crate::quorum::QuorumHandle;

/// Initial and maximum retry backoff.
const BACKOFF_MIN: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(120);

/// How long a controller leaves its ID to another process that has registered with it. Without a
/// pause, the two would fill the metadata log with registrations.
const DISPLACED_PAUSE: Duration = Duration::from_secs(10);

const JOB: JobKind = JobKind {
    name: "controller-registration",
    summary: "Another controller is using this node's ID",
    hint: "Stop one of the two nodes, and start it with an unused node.id and empty directories.",
    grace: Duration::ZERO,
};

/// Registers the controller whenever the metadata does not list this incarnation, unless the node
/// has been decommissioned.
pub(crate) fn keep_registered(
    request: ControllerRegistrationRequest,
    quorum: Arc<QuorumHandle>,
    controller: Arc<dyn ControllerChannel>,
    departure: Departure,
    id_guard: Arc<IdGuard>,
    jobs: &JobMonitor,
) -> JoinHandle<()> {
    let job = jobs.job(&JOB);
    let node_id = NodeId(request.controller_id);
    let incarnation_id = request.incarnation_id;
    let request = RequestBody::from(request);
    tokio::spawn(async move {
        let mut backoff = ExponentialBackoff::new(BACKOFF_MIN, BACKOFF_MAX);
        let mut state = quorum.state();
        // Stale metadata would not show a decommission.
        if state.wait_for(|state| state.first_image.is_some()).await.is_err() {
            return;
        }
        id_guard.admit().await;
        let mut was_settled = false;
        loop {
            state.mark_unchanged();
            let image = quorum.image();
            let is_settled =
                is_registered(&image, node_id, incarnation_id) || departure.is_retired(&image);
            let is_displaced =
                was_settled && !is_settled && image.controllers.contains_key(&node_id);
            was_settled = is_settled;
            drop(image);
            if is_settled {
                backoff.reset();
                // The quorum thread signals changes to the registered controllers.
                if job.has_failed("") {
                    if timeout(2 * DISPLACED_PAUSE, state.changed())
                        .await
                        .is_ok_and(|changed| changed.is_ok())
                    {
                        continue;
                    }
                    job.succeeded("");
                }
                if state.changed().await.is_err() {
                    return;
                }
                continue;
            }
            if is_displaced {
                let reason = format!("another process has registered as controller {node_id}");
                tracing::error!("{reason}; hint: give each node its own node.id");
                job.failed("", reason);
                sleep(DISPLACED_PAUSE).await;
                continue;
            }
            let result = controller.send(request.clone(), 0, Requester::BROKER).await;
            let code = match result {
                Ok(ResponseBody::ControllerRegistration(response)) => {
                    ErrorCode::from_code(response.error_code)
                }
                Ok(_) => ErrorCode::UnknownServerError,
                Err(code) => code,
            };
            if code != ErrorCode::None {
                tracing::debug!(code = code.name(), "controller not registered yet, will retry");
            }
            // Wait for the registration record to appear in the metadata.
            if let Ok(Err(_)) = timeout(backoff.next_delay(), state.changed()).await {
                return;
            }
        }
    })
}

/// Returns true if the metadata lists this incarnation or does not support controller registration.
fn is_registered(image: &MetadataImage, node_id: NodeId, incarnation_id: Uuid) -> bool {
    let level = image.metadata_version();
    let known = image.controllers.get(&node_id);
    level.is_none_or(|level| !level.registers_controllers())
        || known.is_some_and(|known| known.incarnation_id == incarnation_id)
}
