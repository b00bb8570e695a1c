//! Object storage runs as a separate host, so that a request can outlive the node that sent it.

use std::fmt;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use ottla_object_store::{Faults, MemoryStore, Object, ObjectStore, StoreError};
use ottla_sim_support::SimRng;
use parking_lot::Mutex;
use tokio::runtime::Handle;
use tokio::time::sleep;

use super::{Host, HostId, Interface, START_MS};
use crate::scenario::BucketFault;
use crate::trace;

const LATENCY_MAX_MS: u64 = 15;
const SLOW_LATENCY_MAX_MS: u64 = 1500;
/// A healthy bucket also delays a few requests and responses, so that uploads are hedged.
const OUTLIER_ONE_IN: u64 = 40;
const OUTLIER_LATENCY_MAX_MS: u64 = 300;

const UNRELIABLE: Faults = Faults {
    delay_max: Duration::from_millis(50),
    lost_request: 8,
    lost_response: 8,
    late: 8,
    repeated: 16,
    late_max: Duration::from_secs(4),
};

pub(crate) struct Bucket {
    host: Host,
    server: Arc<Server>,
}

struct Server {
    store: Arc<MemoryStore>,
    rng: SimRng,
    /// The latest fault and the time at which it ends.
    fault: Mutex<Option<(BucketFault, Duration)>>,
}

impl Bucket {
    pub fn new(seed: u64) -> Self {
        let host = Host::new(HostId::Bucket);
        let rng = SimRng::new(seed);
        let store = {
            let _entered = host.handle().enter();
            MemoryStore::new(rng.below(u64::MAX), START_MS)
        };
        Self { host, server: Arc::new(Server { store, rng, fault: Mutex::default() }) }
    }

    /// Returns the store as the process with this network interface sees it.
    pub fn client(&self, interface: Interface) -> Arc<dyn ObjectStore> {
        let runtime = self.host.handle().clone();
        Arc::new(Client { server: Arc::clone(&self.server), runtime, interface })
    }

    pub fn inject(&self, fault: BucketFault, duration: Duration) {
        *self.server.fault.lock() = Some((fault, trace::now() + duration));
    }

    pub fn tick(&mut self) {
        if self.host.handle().metrics().num_alive_tasks() > 0 {
            self.host.tick();
        }
    }
}

impl Server {
    fn current_fault(&self) -> Option<BucketFault> {
        self.fault.lock().filter(|(_, until)| trace::now() < *until).map(|(fault, _)| fault)
    }

    fn latency(&self) -> Duration {
        Duration::from_millis(self.rng.below(match self.current_fault() {
            Some(BucketFault::Slow) => SLOW_LATENCY_MAX_MS,
            _ if self.rng.one_in(OUTLIER_ONE_IN) => OUTLIER_LATENCY_MAX_MS,
            _ => LATENCY_MAX_MS,
        }))
    }

    fn store_faults(&self) -> Faults {
        match self.current_fault() {
            Some(BucketFault::Unreliable) => UNRELIABLE,
            Some(BucketFault::Outage) => Faults { lost_request: 1, ..Faults::default() },
            Some(BucketFault::Slow) | None => Faults::default(),
        }
    }
}

struct Client {
    server: Arc<Server>,
    runtime: Handle,
    interface: Interface,
}

impl fmt::Debug for Client {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Client").finish_non_exhaustive()
    }
}

impl Client {
    async fn send<F>(
        &self,
        key: &str,
        request: impl FnOnce(Arc<MemoryStore>, String) -> F,
    ) -> F::Output
    where
        F: Future<Output: Send> + Send + 'static,
    {
        if self.interface.is_halted() {
            return std::future::pending().await;
        }
        trace::hash(key.as_bytes());
        let server = Arc::clone(&self.server);
        let request = request(Arc::clone(&server.store), key.to_owned());
        let latency = server.latency() + self.interface.time_until_reachable(HostId::Bucket);
        let response = self.runtime.spawn(async move {
            sleep(latency).await;
            server.store.set_faults(server.store_faults());
            let response = request.await;
            sleep(server.latency()).await;
            response
        });
        response.await.expect("the bucket outlives the nodes")
    }
}

#[async_trait]
impl ObjectStore for Client {
    fn url(&self, key: &str) -> String {
        self.server.store.url(key)
    }

    async fn put(&self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        trace::hash(&bytes);
        self.send(key, |store, key| async move { store.put(&key, bytes).await }).await
    }

    async fn put_if_absent(&self, key: &str, bytes: Bytes) -> Result<(), StoreError> {
        trace::hash(&bytes);
        self.send(key, |store, key| async move { store.put_if_absent(&key, bytes).await }).await
    }

    async fn get(&self, key: &str) -> Result<Bytes, StoreError> {
        self.send(key, |store, key| async move { store.get(&key).await }).await
    }

    async fn get_range(&self, key: &str, range: Range<u64>) -> Result<Bytes, StoreError> {
        self.send(key, |store, key| async move { store.get_range(&key, range).await }).await
    }

    async fn size(&self, key: &str) -> Result<u64, StoreError> {
        self.send(key, |store, key| async move { store.size(&key).await }).await
    }

    async fn list(&self, prefix: &str, after: Option<&str>) -> Result<Vec<Object>, StoreError> {
        let after = after.map(str::to_owned);
        self.send(prefix, |store, key| async move { store.list(&key, after.as_deref()).await })
            .await
    }

    async fn delete(&self, key: &str) -> Result<(), StoreError> {
        self.send(key, |store, key| async move { store.delete(&key).await }).await
    }

    async fn begin_upload(&self, key: &str) -> Result<String, StoreError> {
        self.send(key, |store, key| async move { store.begin_upload(&key).await }).await
    }

    async fn put_part(
        &self,
        key: &str,
        upload: &str,
        index: usize,
        bytes: Bytes,
    ) -> Result<String, StoreError> {
        let upload = upload.to_owned();
        self.send(
            key,
            |store, key| async move { store.put_part(&key, &upload, index, bytes).await },
        )
        .await
    }

    async fn complete_upload(
        &self,
        key: &str,
        upload: &str,
        tags: &[String],
    ) -> Result<(), StoreError> {
        let upload = upload.to_owned();
        let tags = tags.to_vec();
        self.send(
            key,
            |store, key| async move { store.complete_upload(&key, &upload, &tags).await },
        )
        .await
    }

    async fn abort_uploads(&self, key: &str) -> Result<(), StoreError> {
        self.send(key, |store, key| async move { store.abort_uploads(&key).await }).await
    }
}
