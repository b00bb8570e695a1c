//! This broker's share coordinators.

use std::fmt;
use std::sync::Arc;

use futures_util::future::join_all;
use ottla_log::Verification;
use ottla_metadata::MetadataImage;
use ottla_replicas::Partition;
use ottla_share_coordinator::state_requests::is_write;
use ottla_share_coordinator::{Config, PartitionKey, Request, Response, StateRequest};
use ottla_wire::ErrorCode;
use ottla_world::Clock;
use parking_lot::Mutex;
use tokio::runtime::Handle;

use super::shard::ShareShard;
use crate::metrics::{MetricsWriter, ShareMetrics};
use crate::runtime::Queue;
use crate::{CoordinatorLogConfig, CoordinatorRuntime, RuntimeParts};

/// This broker's share coordinators.
pub type ShareCoordinators = CoordinatorRuntime<ShareShard>;

impl ShareCoordinators {
    /// Creates the coordinators with no shards. Shards will be spawned on `runtime`.
    #[must_use]
    pub fn new(
        runtime: Handle,
        clock: Arc<dyn Clock>,
        config: Config,
        log_config: CoordinatorLogConfig,
    ) -> Self {
        let metadata = Mutex::new(Arc::new(MetadataImage::empty()));
        let shard = ShareShard { config, metadata, metrics: ShareMetrics::default() };
        Self::with_shard(shard, RuntimeParts { runtime, clock, log_config })
    }

    /// Handles a share state request by sending each partition to its shard concurrently.
    pub async fn handle<R: StateRequest>(&self, request: R) -> R::Response {
        let started_at = self.parts().clock.monotonic_time();
        let (group_id, parts) = request.into_parts();
        if group_id.is_empty() {
            // As in Kafka.
            return R::response(Vec::new());
        }
        let count = parts.len();
        let outcomes = parts.into_iter().map(|(topic_id, part)| {
            let key = R::key(&group_id, topic_id, &part);
            async move { (topic_id, self.handle_partition::<R>(key, part).await) }
        });
        let outcomes = join_all(outcomes).await;
        if is_write::<R>() {
            let elapsed = self.parts().clock.monotonic_time().duration_since(started_at);
            self.shard().metrics.record_write(count, elapsed);
        }
        R::response(outcomes)
    }

    /// Handles a single partition in a request.
    pub async fn handle_partition<R: StateRequest>(
        &self,
        key: PartitionKey,
        part: R::Part,
    ) -> R::Outcome {
        let name = key.to_string();
        let partition = key.partition;
        let response = self.call(&name, R::coordinator_request(key, part)).await;
        let response = response
            .and_then(|response| R::extract_outcome(response).ok_or(ErrorCode::UnknownServerError));
        response.unwrap_or_else(|code| {
            R::error_outcome(partition, code, format!("{}: {}", R::ERROR_PREFIX, code.message()))
        })
    }

    /// Sends new topic metadata to every shard without waiting. `has_deleted` indicates whether any
    /// topics were deleted. Must be called in metadata log order.
    pub fn metadata_changed(&self, image: &Arc<MetadataImage>, has_deleted: bool) {
        *self.shard().metadata.lock() = Arc::clone(image);
        let request = || {
            if has_deleted {
                Request::TopicsDeleted(Arc::clone(image))
            } else {
                Request::Metadata(Arc::clone(image))
            }
        };
        for queue in self.queues() {
            if !queue.send_internal(request()) {
                // If newer metadata arrives first, the shard ignores this update.
                let request = request();
                let send = async move { queue.send_internal_when_ready(request).await };
                self.parts().runtime.spawn(send);
            }
        }
    }

    /// Deletes redundant records from each of the topic's partitions led by this broker.
    pub fn prune(&self) {
        for (partition, queue) in self.partitions() {
            let shard = Arc::clone(self.shard());
            self.parts().runtime.spawn(async move {
                if let Some(offset) = prune_partition(&partition, queue).await {
                    shard.metrics.record_prune(partition.index(), offset);
                }
            });
        }
    }

    /// Writes the metrics specific to share coordinators.
    ///
    /// # Errors
    /// Fails if the output cannot be written.
    pub fn write_share_metrics(&self, metrics: &mut MetricsWriter<'_>) -> fmt::Result {
        self.shard().metrics.write(metrics)
    }
}

/// Deletes redundant records. Returns the new log start offset, or `None` if nothing was deleted.
async fn prune_partition(partition: &Partition, queue: Queue<ShareShard>) -> Option<i64> {
    // The response arrives only after the snapshots that it depends on are committed.
    let response = queue.call(Request::RedundantOffset, Verification::NotRequired).await;
    let Ok(Response::RedundantOffset(offset)) = response else { return None };
    if partition.log_offsets().ok()?.log_start >= offset {
        return None;
    }
    match partition.delete_records(offset) {
        Ok(_) => Some(offset),
        Err(code) => {
            let partition = partition.index();
            tracing::debug!(partition, offset, ?code, "cannot prune redundant share state records");
            None
        }
    }
}
