//! Hands out producer IDs from blocks that the controller allocates to this broker (KIP-730).

use std::ops::Range;

use ottla_wire::ErrorCode;
use ottla_wire::messages::{AllocateProducerIdsRequest, RequestBody, ResponseBody};
use tokio::sync::Mutex;

use crate::broker::Broker;
use crate::forward::Requester;

/// The version of AllocateProducerIds that the broker sends.
const VERSION: i16 = 0;

/// The unused IDs in the current block.
#[derive(Debug, Default)]
pub(crate) struct ProducerIds {
    /// Locked while a new block is requested, so that concurrent producers trigger only one
    /// request.
    block: Mutex<Range<i64>>,
}

impl ProducerIds {
    /// Returns the next producer ID.
    ///
    /// # Errors
    /// Returns the retriable `COORDINATOR_LOAD_IN_PROGRESS` if the controller does not allocate a
    /// block.
    pub(crate) async fn next(&self, broker: &Broker) -> Result<i64, ErrorCode> {
        let mut block = self.block.lock().await;
        if block.is_empty() {
            *block = allocate_producer_ids(broker).await.map_err(|code| {
                tracing::warn!(
                    code = code.name(),
                    "cannot get producer ids from the controller; producers will retry"
                );
                ErrorCode::CoordinatorLoadInProgress
            })?;
        }
        block.next().ok_or(ErrorCode::CoordinatorLoadInProgress)
    }
}

/// Asks the active controller to allocate and commit a block of producer IDs for this broker.
pub(crate) async fn allocate_producer_ids(broker: &Broker) -> Result<Range<i64>, ErrorCode> {
    let broker_epoch = broker.image().broker(broker.node_id).map_or(-1, |broker| broker.epoch.0);
    let request = AllocateProducerIdsRequest {
        broker_id: broker.node_id.0,
        broker_epoch,
        ..AllocateProducerIdsRequest::default()
    };
    let request = RequestBody::AllocateProducerIds(Box::new(request));
    let response = broker.controller.send(request, VERSION, Requester::BROKER).await?;
    let ResponseBody::AllocateProducerIds(response) = response else {
        return Err(ErrorCode::UnknownServerError);
    };
    match ErrorCode::try_from_code(response.error_code) {
        Some(ErrorCode::None) => {
            let start = response.producer_id_start;
            Ok(start..start.saturating_add(i64::from(response.producer_id_len)))
        }
        Some(code) => Err(code),
        None => Err(ErrorCode::UnknownServerError),
    }
}
