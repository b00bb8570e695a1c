//! AllocateProducerIds, which gives a broker an exclusive block of 1,000 producer IDs.

use ottla_ids::{BrokerEpoch, NodeId};
use ottla_time::MonotonicMillis;
use ottla_wire::ErrorCode;
use ottla_wire::messages::{
    AllocateProducerIdsRequest, AllocateProducerIdsResponse, MetadataRecord, ProducerIdsRecord,
};

use crate::controller::{Controller, ControllerResult};

/// The number of IDs in a block.
const BLOCK_SIZE: i32 = 1_000;

impl Controller {
    pub(crate) fn allocate_producer_ids(
        &self,
        request: AllocateProducerIdsRequest,
        now: MonotonicMillis,
    ) -> ControllerResult {
        let reject = |code: ErrorCode| {
            let error_code = code.code();
            ControllerResult::build_result(AllocateProducerIdsResponse {
                error_code,
                ..Default::default()
            })
        };
        if let Err(error) =
            self.check_broker_epoch(NodeId(request.broker_id), BrokerEpoch(request.broker_epoch))
        {
            return reject(error.code);
        }
        let first = self.first_free_producer_id(now);
        let Some(next) = first.checked_add(i64::from(BLOCK_SIZE)) else {
            return reject(ErrorCode::UnknownServerError);
        };
        let record = MetadataRecord::ProducerIds(ProducerIdsRecord {
            broker_id: request.broker_id,
            broker_epoch: request.broker_epoch,
            next_producer_id: next,
            ..Default::default()
        });
        let response = AllocateProducerIdsResponse {
            producer_id_start: first,
            producer_id_len: BLOCK_SIZE,
            ..Default::default()
        };
        ControllerResult::new(vec![record], response)
    }

    /// Returns the first ID of the next block.
    ///
    /// Diskless topics keep their records when the metadata is restored from a backup. If a
    /// producer ID were then reused, the new producer's first batches would be acknowledged as
    /// duplicates and dropped. In a cluster with diskless topics, the IDs therefore also advance
    /// with the wall clock, which a restore does not roll back.
    fn first_free_producer_id(&self, now: MonotonicMillis) -> i64 {
        let next = self.image.next_producer_id;
        if self.image.diskless_topics().next().is_none() {
            return next;
        }
        next.max(self.wall_time(now).saturating_mul(i64::from(BLOCK_SIZE)))
    }
}
