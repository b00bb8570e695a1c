//! This broker's group coordinators.

use std::sync::Arc;

use ottla_group_coordinator::{Body, Caller, Config, DeletedTopic, Request, TopicChanges};
use ottla_log::Verification;
use ottla_metadata::MetadataImage;
use ottla_wire::ErrorCode;
use ottla_wire::records::EndedTransaction;
use ottla_world::Clock;
use tokio::runtime::Handle;

use super::shard::GroupShard;
use super::snapshot::GroupsSnapshot;
use crate::runtime::PendingResponse;
use crate::{CoordinatorLogConfig, CoordinatorRuntime, RuntimeParts};

/// This broker's group coordinators.
pub type GroupCoordinators = CoordinatorRuntime<GroupShard>;

impl GroupCoordinators {
    /// Creates the coordinators with no shards. Shards will be spawned on `runtime`.
    #[must_use]
    pub fn new(
        runtime: Handle,
        clock: Arc<dyn Clock>,
        config: Config,
        log_config: CoordinatorLogConfig,
    ) -> Self {
        Self::with_shard(GroupShard::new(config), RuntimeParts { runtime, clock, log_config })
    }

    /// Writes a transaction marker through the coordinator for partition `index`.
    ///
    /// # Errors
    /// See [`CoordinatorRuntime::call_in_transaction`].
    pub async fn end_transaction(
        &self,
        index: i32,
        ended: EndedTransaction,
    ) -> Result<(), ErrorCode> {
        let response = self.submit_end_transaction(index, ended)?.await;
        response.unwrap_or(Err(ErrorCode::NotCoordinator)).map(|_| ())
    }

    /// Like [`GroupCoordinators::end_transaction`], but does not wait for the marker to be
    /// committed.
    ///
    /// # Errors
    /// Returns `NOT_COORDINATOR` or `COORDINATOR_LOAD_IN_PROGRESS`.
    pub(crate) fn submit_end_transaction(
        &self,
        index: i32,
        ended: EndedTransaction,
    ) -> Result<PendingResponse<GroupShard>, ErrorCode> {
        let request = internal(Body::EndTransaction(ended));
        self.queue_at(index)?.send(request, Verification::NotRequired)
    }

    /// Returns the groups and offsets of all loaded shards.
    pub async fn snapshots(&self) -> Vec<GroupsSnapshot> {
        let mut snapshots = vec![self.shard().retired()];
        let now_ms = self.parts().clock.now_ms();
        for queue in self.responsive_queues() {
            snapshots.extend(
                queue.inspect(move |machine| GroupsSnapshot::capture(machine, now_ms)).await,
            );
        }
        snapshots
    }

    /// Sends changed cluster metadata to every shard without waiting. Calls must be made in
    /// metadata log order.
    pub fn metadata_changed(&self, image: &Arc<MetadataImage>, topics: TopicChanges) {
        let metadata = self.shard().advance(image, topics);
        for queue in self.queues() {
            let request = || internal(Body::MetadataChanged(metadata.clone()));
            if !queue.send_internal(request()) {
                // If newer metadata arrives first, the shard ignores this update.
                let request = request();
                self.parts()
                    .runtime
                    .spawn(async move { queue.send_internal_when_ready(request).await });
            }
        }
    }

    /// Sends deleted topics to every shard without waiting.
    pub fn topics_deleted(&self, topics: &[DeletedTopic]) {
        for queue in self.queues() {
            let request = internal(Body::TopicsDeleted(topics.to_vec()));
            self.parts()
                .runtime
                .spawn(async move { queue.send_internal_when_ready(request).await });
        }
    }
}

/// Builds a request that originates from the broker itself.
fn internal(body: Body) -> Request {
    Request { caller: Caller::default(), body }
}
