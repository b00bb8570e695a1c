//! State shared by a node's snapshots and journals, and object storage requests with timeouts.
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use ottla_log::Log;
use ottla_object_store::{Object, ObjectStore, StoreError};
use ottla_tiered::{Catalog, LockedLog};
use ottla_world::{Clock, Random, worker};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::error::{Error, Result};
use crate::format::FormatError;
use crate::journal::FailoverState;

/// Timeout for a request without a payload.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);
/// Minimum transfer rate, used to extend the timeout of a request with a payload.
const BYTES_PER_SECOND_MIN: u64 = 32 << 10;
/// Target size of a piece or journal object. A single batch may exceed it, and journal objects
/// grow during a backlog.
const OBJECT_BYTES: usize = 8 << 20;
/// A node's memory limit for pieces being uploaded or downloaded.
const MEMORY_BYTES_MAX: usize = 64 << 20;
/// Number of journal objects that a partition may pin before it is asked for a snapshot. A failover
/// must read all their indexes.
const PINNED_OBJECTS_MAX: u64 = 4096;
/// Maximum number of concurrent requests per operation.
pub(crate) const REQUESTS_MAX: usize = 32;
/// Number of pending deletions per concurrent delete request.
const BACKLOG_PER_DELETION: usize = 2048;
/// Maximum number of attempts when an operation conflicts with other brokers.
pub(crate) const ATTEMPTS_MAX: usize = 5;

/// The dependencies of a `LogStore`.
pub struct LogStoreDependencies {
    pub store: Arc<dyn ObjectStore>,
    pub clock: Arc<dyn Clock>,
    pub random: Arc<dyn Random>,
    pub cluster_id: String,
    /// The catalog of remote segments, for snapshots of tiered logs. Only leaders need it.
    pub catalog: Option<Arc<Catalog>>,
}

/// A node's access to snapshots and journals, shared through a [`crate::Journal`]. Its main methods
/// are in `rebuild` and `sweep`.
pub struct LogStore {
    pub(crate) parts: LogStoreDependencies,
    pub(crate) failover_state: Mutex<FailoverState>,
    pub(crate) object_bytes: usize,
    pub(crate) pinned_objects_max: u64,
    memory: Semaphore,
    next_leadership_id: AtomicU64,
}

impl std::fmt::Debug for LogStore {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("LogStore").field("store", &self.parts.store).finish_non_exhaustive()
    }
}

impl LogStore {
    /// Creates a store that reads logs on Tokio's blocking thread pool.
    #[must_use]
    pub fn new(parts: LogStoreDependencies) -> Self {
        Self {
            parts,
            failover_state: Mutex::default(),
            object_bytes: OBJECT_BYTES,
            pinned_objects_max: PINNED_OBJECTS_MAX,
            memory: Semaphore::new(MEMORY_BYTES_MAX),
            next_leadership_id: AtomicU64::new(0),
        }
    }

    /// Creates a store for simulations, which writes objects of `object_bytes` bytes and keeps
    /// journals short.
    #[must_use]
    pub fn simulated(parts: LogStoreDependencies, object_bytes: usize) -> Self {
        let object_bytes = object_bytes.max(1);
        Self { object_bytes, pinned_objects_max: 8, ..Self::new(parts) }
    }

    /// Returns an increasing number that uniquely identifies a [`crate::Leader`] on this node.
    pub(crate) fn next_leadership_id(&self) -> u64 {
        self.next_leadership_id.fetch_add(1, Ordering::Relaxed)
    }

    /// Reserves `bytes` of the memory limit, waiting if necessary.
    pub(crate) async fn reserve(&self, bytes: usize) -> Result<SemaphorePermit<'_>> {
        self.memory
            .acquire_many(bytes.min(MEMORY_BYTES_MAX) as u32)
            .await
            .map_err(|_| Error::Cancelled)
    }

    pub(crate) async fn put(&self, key: &str, bytes: Bytes) -> Result<()> {
        self.request(key, bytes.len() as u64, self.parts.store.put(key, bytes)).await
    }

    /// Writes an object conditionally. Returns false if the key exists, even if an earlier attempt
    /// of this request created it.
    pub(crate) async fn put_if_absent(&self, key: &str, bytes: Bytes) -> Result<bool> {
        let length = bytes.len() as u64;
        match self.request(key, length, self.parts.store.put_if_absent(key, bytes)).await {
            Err(Error::Store(StoreError::AlreadyExists { .. })) => Ok(false),
            outcome => outcome.map(|()| true),
        }
    }

    /// Reads an object. Returns `None` if it does not exist.
    pub(crate) async fn get(&self, key: &str) -> Result<Option<Bytes>> {
        none_if_not_found(
            self.request(key, self.object_bytes as u64, self.parts.store.get(key)).await,
        )
    }

    pub(crate) async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Option<Bytes>> {
        let length = range.end - range.start;
        none_if_not_found(self.request(key, length, self.parts.store.get_range(key, range)).await)
    }

    /// Lists all objects under `prefix`.
    pub(crate) async fn list(&self, prefix: &str) -> Result<Vec<Object>> {
        self.list_after(prefix, None).await
    }

    /// Lists the objects under `prefix` whose keys sort after `after`. Each page has its own
    /// timeout.
    pub(crate) async fn list_after(
        &self,
        prefix: &str,
        after: Option<&str>,
    ) -> Result<Vec<Object>> {
        let mut all: Vec<Object> = Vec::new();
        loop {
            let after = all.last().map(|last| last.key.as_str()).or(after);
            let page = self.request(prefix, 0, self.parts.store.list_page(prefix, after)).await?;
            all.extend(page.objects);
            if page.is_last {
                return Ok(all);
            }
        }
    }

    /// Deletes objects in any order and returns how many were deleted. Concurrency is low unless
    /// there is a backlog, because a burst of deletions delays the uploads that producers wait for.
    pub(crate) async fn delete(&self, keys: Vec<String>) -> Result<u64> {
        let count = keys.len() as u64;
        let delete =
            |key: String| async move { self.request(&key, 0, self.parts.store.delete(&key)).await };
        let requests = (keys.len() / BACKLOG_PER_DELETION).clamp(2, REQUESTS_MAX);
        stream::iter(keys).map(delete).buffer_unordered(requests).try_collect::<()>().await?;
        Ok(count)
    }

    async fn request<T>(
        &self,
        key: &str,
        bytes: u64,
        request: impl Future<Output = std::result::Result<T, StoreError>>,
    ) -> Result<T> {
        let timeout = REQUEST_TIMEOUT + Duration::from_secs(bytes / BYTES_PER_SECOND_MIN);
        let outcome = tokio::time::timeout(timeout, request).await.unwrap_or_else(|_| {
            let detail = format!("no response within {} s", timeout.as_secs());
            Err(StoreError::Failed { url: self.parts.store.url(key), detail })
        });
        Ok(outcome?)
    }

    /// Runs work that blocks on disk I/O.
    pub(crate) async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        worker::spawn_blocking(work).await.map_err(|error| match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            // The runtime is shutting down.
            Err(_) => Error::Cancelled,
        })?
    }

    pub(crate) fn now_ms(&self) -> i64 {
        self.parts.clock.now_ms()
    }

    pub(crate) fn unreadable(&self, key: &str, detail: impl ToString) -> Error {
        Error::Unreadable { url: self.parts.store.url(key), detail: detail.to_string() }
    }

    pub(crate) fn format_error(&self, key: &str, cause: FormatError) -> Error {
        match cause {
            FormatError::Corrupt(detail) => self.unreadable(key, detail),
            FormatError::UnsupportedVersion(version) => {
                Error::UnsupportedVersion { url: self.parts.store.url(key), version }
            }
        }
    }
}

/// Runs `work` while holding a log's lock.
pub(crate) fn with_locked_log<T>(
    log: &impl LockedLog,
    work: impl FnOnce(&mut Log) -> Result<T>,
) -> Result<T> {
    log.with_log(work).unwrap_or(Err(Error::Cancelled))
}

fn none_if_not_found(outcome: Result<Bytes>) -> Result<Option<Bytes>> {
    match outcome {
        Err(Error::Store(StoreError::NotFound { .. })) => Ok(None),
        outcome => outcome.map(Some),
    }
}
