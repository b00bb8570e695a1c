//! The parts that all snapshots and journals of a node share, and requests with their deadlines.
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures_util::{StreamExt, TryStreamExt, stream};
use ottla_log::Log;
use ottla_object_store::{Object, ObjectStore, StoreError};
use ottla_remote_log::{Catalogue, LockedLog};
use ottla_world::{Clock, Random};
use parking_lot::Mutex;
use tokio::sync::{Semaphore, SemaphorePermit};

use crate::error::{Error, Result};
use crate::format::Flaw;
use crate::journal::Takers;

/// Longest wait for a request without records.
const REQUEST_TIME_MAX: Duration = Duration::from_secs(30);
/// Lowest speed at which a request may move its records.
const BYTES_PER_SECOND_MIN: u64 = 32 << 10;
/// Size of a piece and of a journal's object. One batch may exceed it.
const OBJECT_BYTES: usize = 8 << 20;
/// Bytes of pieces and downloads that a node holds at once.
const MEMORY_BYTES_MAX: usize = 64 << 20;
/// Objects of its journal that a partition pins before it is asked for a snapshot. A take-over reads their indexes.
const PINNED_OBJECTS_MAX: u64 = 4096;
/// Requests of one call that are under way at once.
pub(crate) const REQUESTS_MAX: usize = 32;
/// Objects to delete for each request that is under way.
const BACKLOG_PER_DELETION: usize = 2048;
/// Tries of one call while other brokers write.
pub(crate) const TRIES_MAX: usize = 5;

/// The surroundings of snapshots and journals on one node.
pub struct Parts {
    pub store: Arc<dyn ObjectStore>,
    pub clock: Arc<dyn Clock>,
    pub random: Arc<dyn Random>,
    pub cluster_id: String,
    /// The remote segments, which the snapshots of tiered logs list. Only leaders need it.
    pub catalogue: Option<Arc<Catalogue>>,
}

/// Snapshots and journals of one node. Its methods are in `rebuild` and `sweep`; a [`crate::Journal`] holds it.
pub struct LogStore {
    pub(crate) parts: Parts,
    pub(crate) takers: Mutex<Takers>,
    pub(crate) object_bytes: usize,
    pub(crate) pinned_objects_max: u64,
    memory: Semaphore,
    tickets: AtomicU64,
    has_threads: bool,
}

impl std::fmt::Debug for LogStore {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("LogStore").field("store", &self.parts.store).finish_non_exhaustive()
    }
}

impl LogStore {
    /// A store that reads logs on tokio's threads for blocking work.
    #[must_use]
    pub fn new(parts: Parts) -> Self {
        Self {
            parts,
            takers: Mutex::default(),
            object_bytes: OBJECT_BYTES,
            pinned_objects_max: PINNED_OBJECTS_MAX,
            memory: Semaphore::new(MEMORY_BYTES_MAX),
            tickets: AtomicU64::new(0),
            has_threads: true,
        }
    }

    /// A store for simulations: it uses no other thread, writes objects of this size, and keeps journals short.
    #[must_use]
    pub fn simulated(parts: Parts, object_bytes: usize) -> Self {
        let object_bytes = object_bytes.max(1);
        Self { object_bytes, pinned_objects_max: 8, has_threads: false, ..Self::new(parts) }
    }

    /// A number that tells one [`crate::Leader`] of this node from all others.
    pub(crate) fn ticket(&self) -> u64 {
        self.tickets.fetch_add(1, Ordering::Relaxed)
    }

    /// Waits until so many bytes may be held in memory.
    pub(crate) async fn reserve(&self, bytes: usize) -> Result<SemaphorePermit<'_>> {
        self.memory.acquire_many(bytes.min(MEMORY_BYTES_MAX) as u32).await.map_err(|_| Error::Over)
    }

    pub(crate) async fn put(&self, key: &str, bytes: Bytes) -> Result<()> {
        self.request(key, bytes.len() as u64, self.parts.store.put(key, bytes)).await
    }

    /// False when the key is taken, be it by a repetition of this request.
    pub(crate) async fn put_if_absent(&self, key: &str, bytes: Bytes) -> Result<bool> {
        let length = bytes.len() as u64;
        match self.request(key, length, self.parts.store.put_if_absent(key, bytes)).await {
            Err(Error::Store(StoreError::AlreadyExists { .. })) => Ok(false),
            outcome => outcome.map(|()| true),
        }
    }

    /// `None` when there is no such object.
    pub(crate) async fn get(&self, key: &str) -> Result<Option<Bytes>> {
        found(self.request(key, self.object_bytes as u64, self.parts.store.get(key)).await)
    }

    pub(crate) async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Option<Bytes>> {
        let length = range.end - range.start;
        found(self.request(key, length, self.parts.store.get_range(key, range)).await)
    }

    /// All objects with this prefix.
    pub(crate) async fn list(&self, prefix: &str) -> Result<Vec<Object>> {
        self.list_after(prefix, None).await
    }

    /// The objects with this prefix whose keys follow `after`. Each page has its own deadline.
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

    /// Deletes objects in any order, and returns their number. Few requests are under way unless there is a backlog: a
    /// burst of them delays the uploads for which producers wait.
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
        let time = REQUEST_TIME_MAX + Duration::from_secs(bytes / BYTES_PER_SECOND_MIN);
        let outcome = tokio::time::timeout(time, request).await.unwrap_or_else(|_| {
            let detail = format!("no answer within {} s", time.as_secs());
            Err(StoreError::Failed { url: self.parts.store.url(key), detail })
        });
        Ok(outcome?)
    }

    /// Runs work that waits for a disk.
    pub(crate) async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        if !self.has_threads {
            return work();
        }
        tokio::task::spawn_blocking(work).await.map_err(|error| match error.try_into_panic() {
            Ok(panic) => std::panic::resume_unwind(panic),
            // The runtime shuts down.
            Err(_) => Error::Over,
        })?
    }

    pub(crate) fn now_ms(&self) -> i64 {
        self.parts.clock.now_ms()
    }

    pub(crate) fn unreadable(&self, key: &str, detail: impl ToString) -> Error {
        Error::Unreadable { url: self.parts.store.url(key), detail: detail.to_string() }
    }

    pub(crate) fn flawed(&self, key: &str, flaw: Flaw) -> Error {
        match flaw {
            Flaw::Damaged(detail) => self.unreadable(key, detail),
            Flaw::Version(version) => Error::Version { url: self.parts.store.url(key), version },
        }
    }
}

/// Runs `work` under the lock of a log.
pub(crate) fn locked<T>(
    log: &impl LockedLog,
    work: impl FnOnce(&mut Log) -> Result<T>,
) -> Result<T> {
    log.with_log(work).unwrap_or(Err(Error::Over))
}

fn found(outcome: Result<Bytes>) -> Result<Option<Bytes>> {
    match outcome {
        Err(Error::Store(StoreError::NotFound { .. })) => Ok(None),
        outcome => outcome.map(Some),
    }
}
