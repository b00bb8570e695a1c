//! Startup, configuration and shutdown of tiered storage.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use ottla_metadata::config::{BrokerValues, broker};
use ottla_object_store::ObjectStore;
use ottla_supervision::{Job, JobMonitor};
use ottla_tiered::{Catalog, MetadataLog, RemoteStorage, TieredStorageParts};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::task::AbortHandle;

use super::counts::RemoteAccounting;
use super::pool::Pool;
use super::quota::QuotaSettings;
use super::reads::{READ, Reads};
use super::tasks::PartitionTasks;
use crate::ReplicaManager;

/// Maximum number of followers to initialize from remote storage concurrently.
const BOOTSTRAPS_MAX: usize = 10;

/// A broker's object store and its catalog of remote segments.
pub struct RemoteStorageParts {
    pub store: Arc<dyn ObjectStore>,
    /// Populated by the caller from `__remote_log_metadata`. Reads and background tasks wait until
    /// it is loaded.
    pub catalog: Arc<Catalog>,
    pub metadata: Arc<dyn MetadataLog>,
}

/// Manages a broker's tiered storage.
pub(crate) struct RemoteLogManager {
    pub storage: Arc<RemoteStorage>,
    pub config: ArcSwap<RemoteConfig>,
    pub accounting: Arc<RemoteAccounting>,
    pub jobs: JobMonitor,
    pub bootstraps: Pool,
    pub(super) copiers: Pool,
    pub(super) expirers: Pool,
    pub(super) readers: Pool,
    pub(super) partition_tasks: PartitionTasks,
    pub(super) reads: Reads,
    pub(super) read_job: Job,
    runtime: Handle,
    /// Every task holds a receiver.
    is_stopped: watch::Sender<bool>,
}

/// The settings that are not stored in a pool or quota.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RemoteConfig {
    /// `remote.log.manager.task.interval.ms`.
    pub interval: Duration,
    /// `remote.fetch.max.wait.ms`.
    pub fetch_wait_max: Duration,
    /// `remote.list.offsets.request.timeout.ms`.
    pub list_offsets_timeout: Duration,
    /// `remote.log.reader.max.pending.tasks`.
    pub waiting_reads_max: usize,
    /// `follower.fetch.last.tiered.offset.enable`.
    pub starts_at_last_tiered: bool,
}

impl ReplicaManager {
    /// Starts copying, expiring and reading the segments of tiered partitions on the current
    /// runtime. Call this once, before serving requests. Later setting changes go through
    /// [`ReplicaManager::configure`].
    ///
    /// The caller is responsible for the segments of deleted topics, and can pass the returned
    /// storage to a [`ottla_tiered::Deleter`].
    pub fn start_remote_storage(
        self: &Arc<Self>,
        parts: RemoteStorageParts,
        values: &BrokerValues,
    ) -> Arc<RemoteStorage> {
        let accounting = Arc::<RemoteAccounting>::default();
        let storage = Arc::new(RemoteStorage::new(TieredStorageParts {
            store: parts.store,
            catalog: parts.catalog,
            metadata: parts.metadata,
            observer: accounting.clone(),
            clock: Arc::clone(&self.environment.clock),
            random: Arc::clone(&self.environment.random),
            broker_id: self.broker_id(),
        }));
        let remote = Arc::new(RemoteLogManager {
            storage: Arc::clone(&storage),
            config: ArcSwap::default(),
            accounting,
            jobs: self.jobs().clone(),
            bootstraps: Pool::new(BOOTSTRAPS_MAX),
            copiers: Pool::new(0),
            expirers: Pool::new(0),
            readers: Pool::new(0),
            partition_tasks: PartitionTasks::default(),
            reads: Reads::default(),
            read_job: self.jobs().job(&READ),
            runtime: Handle::current(),
            is_stopped: watch::Sender::new(false),
        });
        remote.configure(values);
        self.cluster.remote.store(Some(Arc::clone(&remote)));
        remote.spawn(Arc::clone(&remote).supervise(Arc::downgrade(self)));
        storage
    }

    /// Stops all copies, reads, snapshots and uploads, and releases their resources. Call this
    /// before closing the logs.
    pub async fn stop_remote_storage(&self) {
        self.cluster.log_store.store(None);
        let Some(remote) = self.cluster.remote.swap(None) else { return };
        remote.is_stopped.send_replace(true);
        remote.is_stopped.closed().await;
    }

    /// Returns how long a fetch waits for remote records.
    #[must_use]
    pub fn remote_fetch_wait_max(&self) -> Duration {
        let remote = self.cluster.remote.load_full();
        remote.map_or(Duration::ZERO, |remote| remote.config.load().fetch_wait_max)
    }

    /// Requests that the tasks be reconciled with the partitions' roles and settings.
    pub(crate) fn reconcile_remote_tasks(&self) {
        self.cluster.reconcile_storage_tasks();
    }
}

impl RemoteLogManager {
    /// Applies the current settings.
    pub fn configure(&self, values: &BrokerValues) {
        let time = |setting| values.duration(setting).unwrap_or_default();
        self.config.store(Arc::new(RemoteConfig {
            interval: time(broker::REMOTE_LOG_MANAGER_TASK_INTERVAL_MS),
            fetch_wait_max: time(broker::REMOTE_FETCH_MAX_WAIT_MS),
            list_offsets_timeout: time(broker::REMOTE_LIST_OFFSETS_REQUEST_TIMEOUT_MS),
            waiting_reads_max: values.size(broker::REMOTE_LOG_READER_MAX_PENDING_TASKS),
            starts_at_last_tiered: values.flag(broker::FOLLOWER_FETCH_LAST_TIERED_OFFSET_ENABLE),
        }));
        self.copiers.resize(values.size(broker::REMOTE_LOG_MANAGER_COPIER_THREAD_POOL_SIZE));
        self.expirers.resize(values.size(broker::REMOTE_LOG_MANAGER_EXPIRATION_THREAD_POOL_SIZE));
        self.readers.resize(values.size(broker::REMOTE_LOG_READER_THREADS));
        self.accounting.copy_quota.configure(values, &QuotaSettings::COPY);
        self.accounting.fetch_quota.configure(values, &QuotaSettings::FETCH);
        let index_bytes = values.size(broker::REMOTE_LOG_INDEX_FILE_CACHE_TOTAL_SIZE_BYTES);
        self.storage.set_index_cache_bytes(index_bytes as u64);
    }

    /// Requests that the tasks be reconciled with the partitions' roles and settings.
    pub fn request_reconcile(&self) {
        self.partition_tasks.changed.notify_one();
    }

    /// Runs a task until it ends or tiered storage stops.
    pub fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> AbortHandle {
        let mut is_stopped = self.is_stopped.subscribe();
        let task = Box::pin(task);
        let until_stopped = async move {
            tokio::select! {
                biased;
                _ = is_stopped.wait_for(|is_stopped| *is_stopped) => {}
                () = task => {}
            }
        };
        self.runtime.spawn(until_stopped).abort_handle()
    }
}

impl fmt::Debug for RemoteLogManager {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("RemoteLogManager").finish_non_exhaustive()
    }
}
