//! This broker's transaction coordinators.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_transaction_coordinator::{Body, Config, Request, TransactionCoordinator, TxnState};
use ottla_world::Clock;
use parking_lot::Mutex;
use tokio::runtime::Handle;

use super::markers::MarkerWriter;
use super::shard::TransactionShard;
use crate::{CoordinatorLogConfig, CoordinatorRuntime, RuntimeParts};

/// The inputs for creating the transaction coordinators.
pub struct TransactionParts {
    /// Runs the shards' tasks.
    pub runtime: Handle,
    pub clock: Arc<dyn Clock>,
    pub config: Config,
    pub log_config: CoordinatorLogConfig,
    pub markers: Arc<MarkerWriter>,
}

/// This broker's transaction coordinators.
pub type TransactionCoordinators = CoordinatorRuntime<TransactionShard>;

impl TransactionCoordinators {
    /// Creates the coordinators with no shards.
    #[must_use]
    pub fn new(parts: TransactionParts) -> Self {
        let TransactionParts { runtime, clock, config, log_config, markers } = parts;
        let transaction_version = Mutex::new(config.transaction_version);
        let shard = TransactionShard { config, transaction_version, markers };
        Self::with_shard(shard, RuntimeParts { runtime, clock, log_config })
    }

    /// Returns the transaction marker writer.
    #[must_use]
    pub fn markers(&self) -> &Arc<MarkerWriter> {
        &self.shard().markers
    }

    /// Sets the `transaction.version` level, which determines the record format and how the
    /// coordinator aborts. Every shard eventually gets the latest level, even if its queue is full.
    pub fn set_transaction_version(&self, level: i16) {
        // Send levels only under this lock, so that the last level a shard receives is the latest.
        let mut current = self.shard().transaction_version.lock();
        if std::mem::replace(&mut *current, level) == level {
            return;
        }
        for queue in self.queues() {
            if queue.send_internal(Request::from(Body::TransactionVersion(level))) {
                continue;
            }
            let shard = Arc::clone(self.shard());
            self.parts().runtime.spawn(async move {
                let Some(permit) = queue.reserve().await else { return };
                let level = shard.transaction_version.lock();
                permit.send_internal(Request::from(Body::TransactionVersion(*level)));
            });
        }
    }

    /// Returns the number of transactional IDs in each state, for each loaded shard.
    pub async fn snapshots(&self) -> Vec<BTreeMap<TxnState, usize>> {
        let mut snapshots = Vec::new();
        for queue in self.responsive_queues() {
            snapshots.extend(queue.inspect(TransactionCoordinator::transactions_by_state).await);
        }
        snapshots
    }
}
