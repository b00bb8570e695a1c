//! Start, configuration and stop of snapshots and the journal.

use std::fmt;
use std::sync::{Arc, Once};
use std::time::Duration;

use ottla_log_store::{Journal, JournalId, LogStore, Parts};
use ottla_metadata::config::BrokerValues;
use ottla_metadata::config::tiering::{SNAPSHOT_INTERVAL, UPLOAD_INTERVAL};
use ottla_object_store::ObjectStore;
use parking_lot::Mutex;
use tokio::sync::watch;
use tokio::time::timeout;

use super::LogStoreCounts;
use super::duties::Duties;
use crate::partition::LedLog;
use crate::remote::{Pool, RemoteLogManager};
use crate::{Partition, ReplicaManager};

/// Snapshots that are written at one time, of partitions that have claimed the journal and of the others.
const SNAPSHOTS_MAX: usize = 16;
/// Take-overs and claims at one time. Clients wait for them, so they do not queue behind snapshots.
const CLAIMS_MAX: usize = 64;
/// Interval of the snapshots of diskless partitions while there are none for a restore.
const DISKLESS_SNAPSHOT_INTERVAL: Duration = Duration::from_secs(60);
/// Time for which snapshots may delay the handover of leaderships.
const HANDOVER_SNAPSHOTS_TIMEOUT: Duration = Duration::from_secs(3);
/// Time that an orderly stop gives the last snapshots.
const LAST_SNAPSHOTS_TIMEOUT: Duration = Duration::from_secs(10);

/// The store of a broker's snapshots and journal, and the names that they have there.
pub struct LogStoreParts {
    pub store: Arc<dyn ObjectStore>,
    pub cluster_id: String,
    /// The epoch of this process's registration. The metadata may have that of a later one.
    pub broker_epoch: i64,
}

/// Snapshots and journal of one broker.
pub(crate) struct LogStoreManager {
    /// Tiered storage, whose runtime and quota are shared.
    pub(super) remote: Arc<RemoteLogManager>,
    pub(super) store: Arc<LogStore>,
    pub(super) journal: Arc<Journal<LedLog>>,
    pub(super) journal_started: Once,
    pub(super) intervals: watch::Sender<Intervals>,
    pub(super) snapshots: Pool,
    /// Apart from the others, which may be whole logs: acknowledgements can wait for these.
    pub(super) diskless_snapshots: Pool,
    pub(super) claims: Pool,
    pub(super) counts: Mutex<LogStoreCounts>,
    pub(super) duties: Duties,
    /// True once the last snapshots are due. The task of every partition holds a receiver.
    pub(super) is_ending: watch::Sender<bool>,
}

/// The intervals in force.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Intervals {
    pub snapshot: Duration,
    pub upload: Duration,
}

impl ReplicaManager {
    /// Writes snapshots and serves diskless topics from now on. Call it once, after [`ReplicaManager::start_remote_storage`],
    /// without which it does nothing, and before the first metadata. Later values arrive by [`ReplicaManager::configure`].
    pub fn start_log_store(self: &Arc<Self>, parts: LogStoreParts, values: &BrokerValues) {
        let Some(remote) = self.cluster.remote.load_full() else { return };
        let store = Arc::new(LogStore::new(Parts {
            store: parts.store,
            clock: Arc::clone(&self.environment.clock),
            random: Arc::clone(&self.environment.random),
            cluster_id: parts.cluster_id,
            catalogue: Some(Arc::clone(remote.storage.catalogue())),
        }));
        let id = JournalId { node_id: self.broker_id(), broker_epoch: parts.broker_epoch };
        let manager = Arc::new(LogStoreManager {
            remote,
            journal: Arc::new(Journal::new(Arc::clone(&store), id)),
            store,
            journal_started: Once::new(),
            intervals: watch::Sender::new(Intervals::of(values)),
            snapshots: Pool::new(SNAPSHOTS_MAX),
            diskless_snapshots: Pool::new(SNAPSHOTS_MAX),
            claims: Pool::new(CLAIMS_MAX),
            counts: Mutex::default(),
            duties: Duties::default(),
            is_ending: watch::Sender::new(false),
        });
        self.cluster.log_store.store(Some(Arc::clone(&manager)));
        manager.remote.spawn(Arc::clone(&manager).supervise(Arc::downgrade(self)));
    }

    /// Writes the snapshots that are behind, for three seconds at most. Call it before leaderships are handed over: when a whole
    /// cluster stops, the next leader may end before it knows which records are committed. Snapshots that replace remote
    /// segments get ten more seconds.
    pub async fn catch_up_snapshots(&self) {
        let Some(manager) = self.cluster.log_store.load_full() else { return };
        manager.review(self);
        let _ = timeout(HANDOVER_SNAPSHOTS_TIMEOUT, manager.duties.catch_up()).await;
        let replaced = manager.duties.replace_remote_segments();
        if timeout(LAST_SNAPSHOTS_TIMEOUT, replaced).await.is_err() {
            tracing::warn!(
                "shutting down before the local records of a topic whose tiering has ended are in a snapshot: another \
                 leader keeps only the records after the last remote segment"
            );
        }
    }

    /// Writes the last snapshots of the partitions that no other broker has led after this one, for ten seconds at most. Call it
    /// when no more records are appended, and before [`ReplicaManager::stop_remote_storage`].
    pub async fn write_last_snapshots(&self) {
        let Some(manager) = self.cluster.log_store.load_full() else { return };
        manager.review(self);
        manager.is_ending.send_replace(true);
        let _ = timeout(LAST_SNAPSHOTS_TIMEOUT, manager.is_ending.closed()).await;
        let partitions = manager.duties.count_behind();
        if partitions > 0 {
            tracing::warn!(
                partitions,
                "stopping while snapshots lack the last changes of some partitions: a restore would not have them; \
                 hint: check the store, and keep this node's disk until it has run again"
            );
        }
    }
}

impl LogStoreManager {
    /// Applies the values in force.
    pub fn configure(&self, values: &BrokerValues) {
        let intervals = Intervals::of(values);
        self.intervals.send_if_modified(|known| std::mem::replace(known, intervals) != intervals);
    }

    /// Makes the leader of a partition write a snapshot without waiting for the interval.
    pub fn request_snapshot(&self, partition: &Partition) {
        self.duties.request_snapshot(partition);
    }

    /// Has the tasks compared with the roles and settings of the partitions.
    pub fn request_review(&self) {
        self.duties.changed.notify_one();
    }
}

impl Intervals {
    fn of(values: &BrokerValues) -> Self {
        Self {
            snapshot: values.duration(SNAPSHOT_INTERVAL).unwrap_or(DISKLESS_SNAPSHOT_INTERVAL),
            upload: values.duration(UPLOAD_INTERVAL).unwrap_or_default(),
        }
    }
}

impl fmt::Debug for LogStoreManager {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("LogStoreManager").finish_non_exhaustive()
    }
}
