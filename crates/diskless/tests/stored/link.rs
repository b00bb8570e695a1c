//! A process's connection to the object store. A paused process neither sends nor receives.
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use ottla_object_store::{MemoryStore, Object, ObjectStore, StoreError};
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::sleep;

type StoreResult<T> = Result<T, StoreError>;

/// Returns the delays of a request and of its response.
type Delays = Box<dyn FnMut() -> (Duration, Duration) + Send>;

pub struct Link {
    store: Arc<MemoryStore>,
    pub is_paused: watch::Sender<bool>,
    /// Pauses the process before its next conditional write to a journal.
    pub pauses_at_journal: AtomicBool,
    /// Simulates a server that does not support conditional writes.
    pub ignores_conditions: AtomicBool,
    journal_delays: Mutex<Option<Delays>>,
}

impl std::fmt::Debug for Link {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("Link").finish_non_exhaustive()
    }
}

impl Link {
    pub fn new(store: &Arc<MemoryStore>) -> Arc<Self> {
        Arc::new(Self {
            store: Arc::clone(store),
            is_paused: watch::Sender::default(),
            pauses_at_journal: AtomicBool::default(),
            ignores_conditions: AtomicBool::default(),
            journal_delays: Mutex::default(),
        })
    }

    /// Delays each conditional write to a journal, and its response.
    pub fn delay_journal_writes(
        &self,
        delays: impl FnMut() -> (Duration, Duration) + Send + 'static,
    ) {
        *self.journal_delays.lock() = Some(Box::new(delays));
    }

    async fn wait_until_resumed(&self) {
        self.is_paused.subscribe().wait_for(|is_paused| !is_paused).await.unwrap();
    }

    async fn forward<T>(&self, request: impl Future<Output = T>) -> T {
        self.wait_until_resumed().await;
        let response = request.await;
        self.wait_until_resumed().await;
        response
    }
}

#[async_trait]
impl ObjectStore for Link {
    fn url(&self, key: &str) -> String {
        self.store.url(key)
    }

    async fn put(&self, key: &str, bytes: Bytes) -> StoreResult<()> {
        self.forward(self.store.put(key, bytes)).await
    }

    async fn put_if_absent(&self, key: &str, bytes: Bytes) -> StoreResult<()> {
        if self.ignores_conditions.load(Ordering::Relaxed) {
            return self.put(key, bytes).await;
        }
        let is_journal = key.starts_with("wal/") && !bytes.is_empty();
        if is_journal && self.pauses_at_journal.swap(false, Ordering::Relaxed) {
            self.is_paused.send_replace(true);
        }
        let delays = self.journal_delays.lock().as_mut().filter(|_| is_journal).map(|next| next());
        let Some((request_delay, response_delay)) = delays else {
            return self.forward(self.store.put_if_absent(key, bytes)).await;
        };
        sleep(request_delay).await;
        let response = self.forward(self.store.put_if_absent(key, bytes)).await;
        sleep(response_delay).await;
        response
    }

    async fn get(&self, key: &str) -> StoreResult<Bytes> {
        self.forward(self.store.get(key)).await
    }

    async fn get_range(&self, key: &str, range: Range<u64>) -> StoreResult<Bytes> {
        self.forward(self.store.get_range(key, range)).await
    }

    async fn size(&self, key: &str) -> StoreResult<u64> {
        self.forward(self.store.size(key)).await
    }

    async fn list(&self, prefix: &str, after: Option<&str>) -> StoreResult<Vec<Object>> {
        self.forward(self.store.list(prefix, after)).await
    }

    async fn delete(&self, key: &str) -> StoreResult<()> {
        self.forward(self.store.delete(key)).await
    }

    async fn begin_upload(&self, key: &str) -> StoreResult<String> {
        self.store.begin_upload(key).await
    }

    async fn put_part(
        &self,
        key: &str,
        upload: &str,
        index: usize,
        bytes: Bytes,
    ) -> StoreResult<String> {
        self.store.put_part(key, upload, index, bytes).await
    }

    async fn complete_upload(&self, key: &str, upload: &str, tags: &[String]) -> StoreResult<()> {
        self.store.complete_upload(key, upload, tags).await
    }

    async fn abort_uploads(&self, key: &str) -> StoreResult<()> {
        self.store.abort_uploads(key).await
    }
}
