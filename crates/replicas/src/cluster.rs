//! The brokers of the cluster as partitions see them, and the partitions whose in-sync set is to change.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption, Guard};
use ottla_metadata::MetadataImage;
use ottla_wire::Uuid;
use ottla_world::Clock;
use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::handovers::Handovers;
use crate::log_store::{Failovers, LogStoreManager};
use crate::remote::RemoteLogManager;
use crate::throttles::Throttles;

/// A partition by topic id and index.
pub(crate) type PartitionId = (Uuid, i32);

/// The surroundings that all partitions of a broker share.
pub(crate) struct Cluster {
    pub broker_id: i32,
    /// `replica.lag.time.max.ms`.
    pub lag_max: Duration,
    pub throttles: Throttles,
    pub handovers: Handovers,
    pub failovers: Failovers,
    /// Tiered storage, while it runs.
    pub remote: ArcSwapOption<RemoteLogManager>,
    /// Snapshots and the journal in the store, while they run.
    pub log_store: ArcSwapOption<LogStoreManager>,
    /// Replicas that have joined in-sync sets of this broker's partitions, and that have left them.
    joined: AtomicU64,
    left: AtomicU64,
    clock: Arc<dyn Clock>,
    image: ArcSwap<MetadataImage>,
    /// Partitions with a proposal that the controller has not decided. Bounded by the number of partitions.
    proposing: Mutex<BTreeSet<PartitionId>>,
    proposed: Notify,
    log_start_raised: Notify,
}

impl fmt::Debug for Cluster {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Cluster")
            .field("broker_id", &self.broker_id)
            .finish_non_exhaustive()
    }
}

impl Cluster {
    /// A cluster without known brokers.
    pub fn new(broker_id: i32, lag_max: Duration, clock: Arc<dyn Clock>) -> Self {
        Self {
            broker_id,
            lag_max,
            throttles: Throttles::default(),
            handovers: Handovers::default(),
            failovers: Failovers::default(),
            remote: ArcSwapOption::empty(),
            log_store: ArcSwapOption::empty(),
            joined: AtomicU64::new(0),
            left: AtomicU64::new(0),
            clock,
            image: ArcSwap::from_pointee(MetadataImage::empty()),
            proposing: Mutex::default(),
            proposed: Notify::new(),
            log_start_raised: Notify::new(),
        }
    }

    /// Takes the latest metadata over.
    pub fn publish(&self, image: &Arc<MetadataImage>) {
        let before = self.image.swap(Arc::clone(image));
        if self.has_store() {
            self.failovers.update(self.broker_id, &before, image);
        }
    }

    /// The latest metadata.
    pub fn image(&self) -> Guard<Arc<MetadataImage>> {
        self.image.load()
    }

    /// True while the broker works with an object store.
    pub fn has_store(&self) -> bool {
        self.log_store.load().is_some()
    }

    /// Has the tasks that work with the store compared with the roles and settings of the partitions.
    pub fn review_duties(&self) {
        if let Some(remote) = &*self.remote.load() {
            remote.request_review();
        }
        if let Some(log_store) = &*self.log_store.load() {
            log_store.request_review();
        }
    }

    /// Time for lags, which never steps.
    pub fn now(&self) -> Duration {
        self.clock.monotonic()
    }

    /// Epoch of this broker's registration; −1 before the metadata has it.
    pub fn own_epoch(&self) -> i64 {
        self.image().broker(self.broker_id).map_or(-1, |broker| broker.epoch)
    }

    /// True when a broker that fetched with `epoch` may be in sync: it is alive, stays, and is the process that the
    /// controller knows. One that restarted may have lost records that it had not flushed (KIP-903).
    pub fn may_join(&self, broker: i32, epoch: i64) -> bool {
        let image = self.image();
        image
            .broker(broker)
            .is_some_and(|broker| broker.is_active() && (epoch == -1 || epoch == broker.epoch))
    }

    /// True when a fetch comes from an earlier process of a broker than the metadata has.
    pub fn is_former(&self, broker: i32, epoch: i64) -> bool {
        epoch != -1 && self.image().broker(broker).is_some_and(|broker| broker.epoch > epoch)
    }

    /// Notes that a partition has a proposal for the controller.
    pub fn propose(&self, partition: PartitionId) {
        self.proposing.lock().insert(partition);
        self.proposed.notify_one();
    }

    /// The partitions with a proposal, once.
    pub fn take_proposing(&self) -> BTreeSet<PartitionId> {
        std::mem::take(&mut self.proposing.lock())
    }

    /// Counts a decided change of an in-sync set.
    pub fn note_in_sync_change(&self, before: usize, after: usize) {
        let count = |counter: &AtomicU64, replicas: usize| {
            counter.fetch_add(replicas as u64, Ordering::Relaxed);
        };
        count(&self.joined, after.saturating_sub(before));
        count(&self.left, before.saturating_sub(after));
    }

    /// Replicas that have joined in-sync sets, and that have left them.
    pub fn in_sync_changes(&self) -> (u64, u64) {
        (self.joined.load(Ordering::Relaxed), self.left.load(Ordering::Relaxed))
    }

    /// Waits until a partition has a proposal.
    pub async fn proposed(&self) {
        self.proposed.notified().await;
    }

    /// Notes that a follower has raised the start of its log as its leader did, and that no checkpoint has it yet.
    pub fn note_raised_log_start(&self) {
        self.log_start_raised.notify_one();
    }

    /// Waits until a follower has raised the start of its log.
    pub async fn log_start_raised(&self) {
        self.log_start_raised.notified().await;
    }
}
