//! Startup, configuration and shutdown of snapshots and the journal.

use std::fmt;
use std::sync::{Arc, Once};
use std::time::Duration;

use ottla_diskless::{Journal, JournalId, LogStore, LogStoreDependencies};
use ottla_ids::BrokerEpoch;
use ottla_metadata::config::BrokerValues;
use ottla_metadata::config::broker::{
    OTTLA_DISKLESS_UPLOAD_INTERVAL_MS, OTTLA_REMOTE_SNAPSHOT_INTERVAL_MS,
};
use ottla_object_store::ObjectStore;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::timeout;

use super::LogStoreCounts;
use super::tasks::PartitionTasks;
use crate::partition::LeaderLogHandle;
use crate::remote::{Pool, RemoteLogManager};
use crate::{Partition, ReplicaManager};

/// Maximum number of concurrent snapshots. The limit applies separately to diskless and other
/// partitions.
const SNAPSHOTS_MAX: usize = 16;
/// Maximum number of concurrent failovers and claims. Clients wait for these, so they do not share
/// a queue with snapshots.
const CLAIMS_MAX: usize = 64;
/// Snapshot interval for diskless partitions when restore snapshots are disabled.
const DISKLESS_SNAPSHOT_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum time that snapshots may delay leadership handover.
const HANDOVER_SNAPSHOTS_TIMEOUT: Duration = Duration::from_secs(3);
/// Time allowed for the final snapshots during a clean shutdown.
const LAST_SNAPSHOTS_TIMEOUT: Duration = Duration::from_secs(10);

/// The object store for a broker's snapshots and journal, and the broker's identity in it.
pub struct LogStoreParts {
    pub store: Arc<dyn ObjectStore>,
    pub cluster_id: String,
    /// The broker epoch of this process. The metadata may already show the epoch of a newer
    /// process.
    pub broker_epoch: BrokerEpoch,
}

/// Manages a broker's snapshots and journal.
pub(crate) struct LogStoreManager {
    /// Tiered storage, whose runtime and quota are shared.
    pub(super) remote: Arc<RemoteLogManager>,
    pub(super) store: Arc<LogStore>,
    pub(super) journal: Arc<Journal<LeaderLogHandle>>,
    pub(super) journal_started: Once,
    pub(super) intervals: watch::Sender<Intervals>,
    pub(super) snapshots: Pool,
    /// A separate pool, because acknowledgments can wait for diskless snapshots, and other
    /// snapshots may upload entire logs.
    pub(super) diskless_snapshots: Pool,
    pub(super) claims: Pool,
    pub(super) counts: Mutex<LogStoreCounts>,
    pub(super) partition_tasks: PartitionTasks,
    /// True once the final snapshots are due. Every partition's task holds a receiver.
    pub(super) is_shutting_down: watch::Sender<bool>,
}

/// The currently configured intervals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Intervals {
    pub snapshot: Duration,
    pub upload: Duration,
}

impl ReplicaManager {
    /// Enables snapshots and diskless topics. Call this once, before publishing any metadata. It
    /// does nothing unless [`ReplicaManager::start_remote_storage`] has been called. Later setting
    /// changes go through [`ReplicaManager::configure`].
    pub fn start_log_store(self: &Arc<Self>, parts: LogStoreParts, values: &BrokerValues) {
        let Some(remote) = self.cluster.remote.load_full() else { return };
        let store = Arc::new(LogStore::new(LogStoreDependencies {
            store: parts.store,
            clock: Arc::clone(&self.environment.clock),
            random: Arc::clone(&self.environment.random),
            cluster_id: parts.cluster_id,
            catalog: Some(Arc::clone(remote.storage.catalog())),
        }));
        let id = JournalId { node_id: self.broker_id(), broker_epoch: parts.broker_epoch };
        let manager = Arc::new(LogStoreManager {
            remote,
            journal: Arc::new(Journal::new(Arc::clone(&store), id)),
            store,
            journal_started: Once::new(),
            intervals: watch::Sender::new(Intervals::from_config(values)),
            snapshots: Pool::new(SNAPSHOTS_MAX),
            diskless_snapshots: Pool::new(SNAPSHOTS_MAX),
            claims: Pool::new(CLAIMS_MAX),
            counts: Mutex::default(),
            partition_tasks: PartitionTasks::default(),
            is_shutting_down: watch::Sender::new(false),
        });
        self.cluster.log_store.store(Some(Arc::clone(&manager)));
        manager.remote.spawn(Arc::clone(&manager).supervise(Arc::downgrade(self)));
    }

    /// Spends up to three seconds refreshing outdated snapshots. Snapshots that replace remote
    /// segments get ten more seconds. Call this before handing over leadership: when a whole
    /// cluster shuts down, the next leader may exit before it learns which records are committed.
    pub async fn catch_up_snapshots(&self) {
        let Some(manager) = self.cluster.log_store.load_full() else { return };
        manager.reconcile(self);
        let _ = timeout(HANDOVER_SNAPSHOTS_TIMEOUT, manager.partition_tasks.catch_up()).await;
        let replaced = manager.partition_tasks.replace_remote_segments();
        if timeout(LAST_SNAPSHOTS_TIMEOUT, replaced).await.is_err() {
            tracing::warn!(
                "shutting down before the local records of a topic whose tiering was disabled \
                 are in a snapshot: the next leader will have to download them from remote \
                 segments"
            );
        }
    }

    /// Spends up to ten seconds writing final snapshots for the partitions last led by this broker.
    /// Call this after appends have stopped and before [`ReplicaManager::stop_remote_storage`].
    pub async fn write_last_snapshots(&self) {
        let Some(manager) = self.cluster.log_store.load_full() else { return };
        manager.reconcile(self);
        manager.is_shutting_down.send_replace(true);
        let _ = timeout(LAST_SNAPSHOTS_TIMEOUT, manager.is_shutting_down.closed()).await;
        let partitions = manager.partition_tasks.count_outdated_snapshots();
        if partitions > 0 {
            tracing::warn!(
                partitions,
                "shutting down while the snapshots of some partitions lack their latest \
                 changes: a restore would not include them; hint: check object storage, and \
                 keep this node's disk until the node has been restarted"
            );
        }
    }
}

impl LogStoreManager {
    /// Applies the current settings.
    pub fn configure(&self, values: &BrokerValues) {
        let intervals = Intervals::from_config(values);
        self.intervals.send_if_modified(|known| std::mem::replace(known, intervals) != intervals);
    }

    /// Makes a partition's leader write a snapshot without waiting for the interval.
    pub fn request_snapshot(&self, partition: &Partition) {
        self.partition_tasks.request_snapshot(partition);
    }

    /// Requests that the tasks be reconciled with the partitions' roles and settings.
    pub fn request_reconcile(&self) {
        self.partition_tasks.changed.notify_one();
    }
}

impl Intervals {
    fn from_config(values: &BrokerValues) -> Self {
        Self {
            snapshot: values
                .duration(OTTLA_REMOTE_SNAPSHOT_INTERVAL_MS)
                .unwrap_or(DISKLESS_SNAPSHOT_INTERVAL),
            upload: values.duration(OTTLA_DISKLESS_UPLOAD_INTERVAL_MS).unwrap_or_default(),
        }
    }
}

impl fmt::Debug for LogStoreManager {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("LogStoreManager").finish_non_exhaustive()
    }
}
