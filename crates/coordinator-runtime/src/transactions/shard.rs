//! The shard for a `__transaction_state` partition.

use std::error::Error;
use std::ops::Range;
use std::sync::Arc;

use bytes::Bytes;
use ottla_transaction_coordinator::{
    Body, Config, Markers, Record, Request, Response, TransactionCoordinator,
};
use ottla_wire::codec::EncodeError;
use ottla_wire::records::{self, BatchHeader};
use parking_lot::Mutex;

use super::markers::MarkerWriter;
use crate::{CoordinatorShard, ShardContext};

/// The shard type for transaction coordinators.
pub struct TransactionShard {
    pub(super) config: Config,
    /// The current `transaction.version` level. `config` holds the level at startup.
    pub(super) transaction_version: Mutex<i16>,
    pub(super) markers: Arc<MarkerWriter>,
}

impl CoordinatorShard for TransactionShard {
    type Machine = TransactionCoordinator;

    const NAME: &'static str = "transaction";

    fn reject_invalid(&self, request: &Request) -> Option<Response> {
        let level = *self.transaction_version.lock();
        request.body.reject_invalid(&self.config, level)
    }

    fn new_machine(&self) -> TransactionCoordinator {
        let transaction_version = *self.transaction_version.lock();
        TransactionCoordinator::new(Config { transaction_version, ..self.config.clone() })
    }

    fn decode(
        header: &BatchHeader,
        record: records::Record,
    ) -> Result<Option<Record>, Box<dyn Error + Send + Sync>> {
        match record.key {
            Some(key) if !header.attributes.is_control() => {
                Ok(Some(Record::decode(key, record.value)?))
            }
            _ => Ok(None),
        }
    }

    fn encode(record: &Record) -> Result<(Bytes, Option<Bytes>), EncodeError> {
        record.encode()
    }

    /// Each record holds the whole state of a transactional ID.
    fn must_share_batch(_first: &Record, _second: &Record) -> bool {
        false
    }

    /// Spawns a marker task for each transaction whose prepare record was just committed. There is
    /// at most one task per transactional ID.
    fn on_commit(
        context: &ShardContext<Self>,
        machine: &TransactionCoordinator,
        offsets: Range<i64>,
    ) {
        for markers in machine.markers(offsets.start, offsets.end) {
            write_markers(context, markers);
        }
    }
}

fn write_markers(context: &ShardContext<TransactionShard>, markers: Markers) {
    let writer = Arc::clone(&context.shard.markers);
    let queue = context.queue.clone();
    // Use the epoch in which this shard was loaded, so that partitions can fence it. The
    // partition's current epoch may already be higher.
    let coordinator_epoch = context.leader_epoch;
    context.parts.runtime.spawn(async move {
        let is_needed = || queue.upgrade().is_some();
        let written = writer.write_all(&markers, coordinator_epoch, is_needed).await;
        let Some(partitions) = written else { return };
        // If the queue is closed, the next coordinator writes the markers again.
        let Some(queue) = queue.upgrade() else { return };
        let Markers { transactional_id, prepared_at, is_commit, .. } = markers;
        writer.metrics().record_end(is_commit);
        let _guard = writer.metrics().track_report();
        let body = Body::MarkersWritten { transactional_id, prepared_at, partitions };
        queue.send_internal_when_ready(Request::from(body)).await;
    });
}

#[cfg(test)]
mod tests {
    use ottla_ids::ProducerEpoch;

    use std::collections::BTreeSet;

    use ottla_replicas::fixture::Fixture;

    use super::*;
    use crate::failures::ShardFailures;
    use crate::metrics::ShardMetrics;
    use crate::runtime::Queue;
    use crate::transactions::tests::{LOG_CONFIG, markers};
    use crate::{RuntimeParts, TRANSACTIONS_TOPIC};

    /// A partition that has seen a newer coordinator uses this epoch to reject an older
    /// coordinator's markers.
    #[tokio::test]
    async fn markers_carry_the_epoch_in_which_the_coordinator_was_loaded() {
        let mut fixture = Fixture::new();
        let transactions = fixture.create(TRANSACTIONS_TOPIC, 1, &[]);
        fixture.create("data", 1, &[]);
        let partition = fixture.partition(TRANSACTIONS_TOPIC, 0);
        let metrics = Arc::new(ShardMetrics::new(fixture.clock.clone()));
        let (queue, mut commands) = Queue::new(Arc::clone(&metrics));
        let context = ShardContext {
            shard: Arc::new(TransactionShard {
                config: Config::default(),
                transaction_version: Mutex::new(2),
                markers: markers(&fixture),
            }),
            leader_epoch: partition.leader().1,
            partition: Arc::clone(&partition),
            parts: RuntimeParts {
                runtime: tokio::runtime::Handle::current(),
                clock: fixture.clock.clone(),
                log_config: LOG_CONFIG,
            },
            queue: queue.downgrade(),
            metrics,
            failures: ShardFailures::new(fixture.partitions().jobs(), TRANSACTIONS_TOPIC, 0),
        };
        fixture.move_leadership(transactions, 2);
        assert!(partition.leader().1 > context.leader_epoch);
        let ended = Markers {
            transactional_id: "id".to_owned(),
            prepared_at: 0,
            producer_id: 7,
            producer_epoch: ProducerEpoch(1),
            is_commit: true,
            transaction_version: 0,
            partitions: [("data".to_owned(), BTreeSet::from([0]))].into(),
        };
        write_markers(&context, ended);
        commands.recv().await.expect("the end of the transaction");
        let producers = fixture.partition("data", 0).active_producers().expect("a leader");
        assert_eq!(producers[0].coordinator_epoch, context.leader_epoch);
    }
}
