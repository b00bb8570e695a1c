//! Keeps this controller registered with the active controller, so that other nodes know its
//! endpoints and supported versions (KIP-919).

use std::sync::Arc;
use std::time::Duration;

use ottla_broker::{ControllerChannel, Requester};
use ottla_ids::NodeId;
use ottla_time::ExponentialBackoff;
use ottla_wire::messages::{ControllerRegistrationRequest, RequestBody, ResponseBody};
use ottla_wire::{ErrorCode, Uuid};
use tokio::task::JoinHandle;

use crate::quorum::QuorumHandle;

/// Initial and maximum retry backoff.
const BACKOFF_MIN: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(120);

/// Registers the controller whenever the metadata does not list this incarnation.
pub(crate) fn keep_registered(
    request: ControllerRegistrationRequest,
    quorum: Arc<QuorumHandle>,
    controller: Arc<dyn ControllerChannel>,
) -> JoinHandle<()> {
    let node_id = NodeId(request.controller_id);
    let incarnation_id = request.incarnation_id;
    let request = RequestBody::from(request);
    tokio::spawn(async move {
        let mut backoff = ExponentialBackoff::new(BACKOFF_MIN, BACKOFF_MAX);
        let mut state = quorum.state();
        loop {
            state.mark_unchanged();
            if is_registered(&quorum, node_id, incarnation_id) {
                backoff.reset();
                // The quorum thread signals changes to the registered controllers.
                if state.changed().await.is_err() {
                    return;
                }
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
            if let Ok(Err(_)) = tokio::time::timeout(backoff.next_delay(), state.changed()).await {
                return;
            }
        }
    })
}

/// Returns true if the metadata lists this incarnation or does not support controller registration.
fn is_registered(quorum: &QuorumHandle, node_id: NodeId, incarnation_id: Uuid) -> bool {
    let image = quorum.image();
    let level = image.metadata_version();
    let known = image.controllers.get(&node_id);
    level.is_none_or(|level| !level.registers_controllers())
        || known.is_some_and(|known| known.incarnation_id == incarnation_id)
}
