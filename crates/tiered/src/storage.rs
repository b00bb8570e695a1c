//! The dependencies and timeouts shared by all rounds and reads on a node.
use std::sync::Arc;
use std::time::Duration;

use ottla_ids::NodeId;
use ottla_log::Log;
use ottla_object_store::{ObjectStore, StoreError};
use ottla_world::{Clock, Random, worker};
use parking_lot::Mutex;
use tokio::time::timeout;

use crate::error::{Error, MetadataError, Result};
use crate::metadata::{Catalog, PartitionId, SegmentChange, SegmentEvent, Writer};
use crate::reader::IndexCache;
use crate::traits::{LockedLog, MetadataLog, Observer};

/// Timeout for each object storage request.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5 * 60);
/// Timeout for `__remote_log_metadata` operations, matching Kafka's
/// `remote.log.metadata.consume.wait.ms`.
const METADATA_TIMEOUT: Duration = Duration::from_secs(120);
/// Part size for multipart uploads. A copy holds about three parts in memory.
const PART_BYTES: usize = 8 << 20;

/// A node's tiered storage dependencies.
pub struct TieredStorageParts {
    pub store: Arc<dyn ObjectStore>,
    pub catalog: Arc<Catalog>,
    pub metadata: Arc<dyn MetadataLog>,
    pub observer: Arc<dyn Observer>,
    pub clock: Arc<dyn Clock>,
    pub random: Arc<dyn Random>,
    pub broker_id: NodeId,
}

/// A node's tiered storage, shared by every [`crate::Leader`] and [`crate::Deleter`]. Most of its
/// methods are in `follower` and `reader`.
pub struct RemoteStorage {
    pub(crate) parts: TieredStorageParts,
    pub(crate) cache: Mutex<IndexCache>,
    pub(crate) part_bytes: usize,
}

impl std::fmt::Debug for RemoteStorage {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter
            .debug_struct("RemoteStorage")
            .field("store", &self.parts.store)
            .finish_non_exhaustive()
    }
}

impl RemoteStorage {
    /// Creates an instance that reads segments and decompresses chunks on tokio's blocking thread
    /// pool.
    #[must_use]
    pub fn new(parts: TieredStorageParts) -> Self {
        Self { parts, cache: Mutex::default(), part_bytes: PART_BYTES }
    }

    /// Creates an instance for simulations. It uploads in parts of `part_bytes`.
    #[must_use]
    pub fn simulated(parts: TieredStorageParts, part_bytes: usize) -> Self {
        Self { part_bytes: part_bytes.max(1), ..Self::new(parts) }
    }

    /// Returns the node's catalog.
    #[must_use]
    pub fn catalog(&self) -> &Arc<Catalog> {
        &self.parts.catalog
    }

    /// Awaits a request for one object, with a timeout.
    pub(crate) async fn request<T>(
        &self,
        key: &str,
        request: impl Future<Output = std::result::Result<T, StoreError>>,
    ) -> Result<T> {
        self::request(self.parts.store.as_ref(), key, request).await
    }

    /// Appends an event and waits until the catalog has applied or ignored it.
    pub(crate) async fn append(
        &self,
        partition: &PartitionId,
        change: SegmentChange,
        writer: Writer,
    ) -> Result<()> {
        let event = SegmentEvent {
            partition: partition.clone(),
            broker_id: self.parts.broker_id,
            timestamp_ms: self.now_ms(),
            change,
            writer: Some(writer),
        };
        with_metadata_timeout(self.parts.metadata.append(&event)).await
    }

    pub(crate) async fn catch_up(&self, partition: &PartitionId) -> Result<()> {
        with_metadata_timeout(self.parts.metadata.catch_up(partition)).await
    }

    /// Waits until a partition's segments have been loaded after startup.
    pub(crate) async fn loaded(&self, partition: &PartitionId) -> Result<()> {
        with_metadata_timeout(async {
            self.catalog().loaded(partition).await;
            Ok(())
        })
        .await
    }

    pub(crate) fn now_ms(&self) -> i64 {
        self.parts.clock.now_ms()
    }

    pub(crate) fn unreadable(&self, key: &str, detail: impl ToString) -> Error {
        Error::Unreadable { url: self.parts.store.url(key), detail: detail.to_string() }
    }
}

/// Awaits a request to `store`, with a timeout.
pub(crate) async fn request<T, E: Into<Error>>(
    store: &dyn ObjectStore,
    key: &str,
    request: impl Future<Output = std::result::Result<T, E>>,
) -> Result<T> {
    match timeout(REQUEST_TIMEOUT, request).await {
        Ok(outcome) => outcome.map_err(Into::into),
        Err(_) => {
            let detail = format!("no response within {} s", REQUEST_TIMEOUT.as_secs());
            Err(StoreError::Failed { url: store.url(key), detail }.into())
        }
    }
}

/// Runs disk-bound or long-running work off the async threads.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T> {
    worker::spawn_blocking(work).await.map_err(|error| match error.try_into_panic() {
        Ok(panic) => std::panic::resume_unwind(panic),
        // The runtime is shutting down.
        Err(_) => Error::Cancelled,
    })
}

/// Runs `work` under the log's lock, provided that the log is still tiered.
pub(crate) fn with_tiered<T>(
    log: &impl LockedLog,
    work: impl FnOnce(&mut Log) -> Result<T>,
) -> Result<T> {
    let outcome = log.with_log(|log| log.tiering().is_some().then(|| work(log)));
    outcome.flatten().unwrap_or(Err(Error::Cancelled))
}

async fn with_metadata_timeout(
    wait: impl Future<Output = std::result::Result<(), MetadataError>>,
) -> Result<()> {
    let late = |_| MetadataError(format!("no response within {} s", METADATA_TIMEOUT.as_secs()));
    Ok(timeout(METADATA_TIMEOUT, wait).await.map_err(late)??)
}
