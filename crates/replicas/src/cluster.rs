//! Broker-wide state that partitions share: the cluster metadata and the queue of pending ISR
//! changes.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::{ArcSwap, ArcSwapOption, Guard};
use ottla_ids::{BrokerEpoch, NodeId};
use ottla_metadata::MetadataImage;
use ottla_time::MonotonicTime;
use ottla_wire::TopicIdPartition;
use ottla_world::Clock;
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use crate::handovers::Handovers;
use crate::lease::Lease;
use crate::object_storage::{Failovers, LogStoreManager};
use crate::remote::RemoteLogManager;
use crate::throttles::Throttles;

/// The context shared by all partitions on a broker.
pub(crate) struct Cluster {
    pub broker_id: NodeId,
    /// The epoch of this process's registration.
    pub broker_epoch: OnceLock<BrokerEpoch>,
    /// `replica.lag.time.max.ms`.
    pub lag_max: Duration,
    pub throttles: Throttles,
    pub handovers: Handovers,
    pub failovers: Failovers,
    pub lease: Lease,
    /// True if metadata updates skip a partition instead of waiting for it.
    pub defers_updates: AtomicBool,
    /// True while replicas may be out of service because a directory or the metadata is stalled.
    pub has_stalls: AtomicBool,
    /// True once the controller is to be told of the current stalls.
    pub reports_stalls: AtomicBool,
    /// Signals that a stall has taken replicas out of service.
    pub replicas_stalled: watch::Sender<()>,
    /// The tiered storage manager, if it is running.
    pub remote: ArcSwapOption<RemoteLogManager>,
    /// The manager for snapshots and the journal in object storage, if it is running.
    pub log_store: ArcSwapOption<LogStoreManager>,
    /// Counts of replicas that have joined and left the ISRs of this broker's partitions.
    joined: AtomicU64,
    left: AtomicU64,
    clock: Arc<dyn Clock>,
    image: ArcSwap<MetadataImage>,
    /// Partitions with an ISR change awaiting the controller's decision. Bounded by the number of
    /// partitions.
    pending_isr_changes: Mutex<BTreeSet<TopicIdPartition>>,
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
    /// Creates a context with empty metadata.
    pub fn new(broker_id: NodeId, lag_max: Duration, clock: Arc<dyn Clock>) -> Self {
        Self {
            broker_id,
            broker_epoch: OnceLock::new(),
            lag_max,
            throttles: Throttles::default(),
            handovers: Handovers::default(),
            failovers: Failovers::default(),
            lease: Lease::default(),
            defers_updates: AtomicBool::new(false),
            has_stalls: AtomicBool::new(false),
            reports_stalls: AtomicBool::new(false),
            replicas_stalled: watch::Sender::default(),
            remote: ArcSwapOption::empty(),
            log_store: ArcSwapOption::empty(),
            joined: AtomicU64::new(0),
            left: AtomicU64::new(0),
            clock,
            image: ArcSwap::from_pointee(MetadataImage::empty()),
            pending_isr_changes: Mutex::default(),
            proposed: Notify::new(),
            log_start_raised: Notify::new(),
        }
    }

    /// Installs a new metadata image.
    pub fn publish(&self, image: &Arc<MetadataImage>) {
        let before = self.image.swap(Arc::clone(image));
        if self.has_store() {
            self.failovers.update(self.broker_id, &before, image);
        }
    }

    /// Returns the latest metadata image.
    pub fn image(&self) -> Guard<Arc<MetadataImage>> {
        self.image.load()
    }

    /// Returns true if the broker uses object storage.
    pub fn has_store(&self) -> bool {
        self.log_store.load().is_some()
    }

    /// Asks the object storage managers to reconcile their tasks with the partitions' roles and
    /// settings.
    pub fn reconcile_storage_tasks(&self) {
        if let Some(remote) = &*self.remote.load() {
            remote.request_reconcile();
        }
        if let Some(log_store) = &*self.log_store.load() {
            log_store.request_reconcile();
        }
    }

    /// Returns the wall-clock time in milliseconds.
    pub fn now_ms(&self) -> i64 {
        self.clock.now_ms()
    }

    /// Returns the monotonic time, for measuring replica lag.
    pub fn now(&self) -> MonotonicTime {
        self.clock.monotonic_time()
    }

    /// Returns the time one session timeout ago, if no controller has accepted a heartbeat since.
    pub fn expired_lease(&self) -> Option<MonotonicTime> {
        let timeout = self.lease.timeout()?;
        let silent_since = self.now().saturating_sub(timeout);
        (self.lease.renewed_at() < silent_since).then_some(silent_since)
    }

    /// Returns this broker's epoch, or -1 if it is unknown. This process's registration takes
    /// precedence over the metadata, in which the ID may be unregistered or belong to a replacement.
    pub fn own_broker_epoch(&self) -> BrokerEpoch {
        let listed = || Some(self.image().broker(self.broker_id)?.epoch);
        self.broker_epoch.get().copied().or_else(listed).unwrap_or(BrokerEpoch::NONE)
    }

    /// Returns true if a broker that fetched with broker epoch `epoch` may join the ISR. It must be
    /// unfenced, not shutting down, and registered with that epoch, because a restarted broker may
    /// have lost unflushed records (KIP-903).
    pub fn is_isr_eligible(&self, broker: NodeId, epoch: BrokerEpoch) -> bool {
        let image = self.image();
        image.broker(broker).is_some_and(|broker| {
            broker.is_active() && (epoch == BrokerEpoch::NONE || epoch == broker.epoch)
        })
    }

    /// Returns true if `epoch` is older than the broker's epoch in the metadata.
    pub fn is_stale_epoch(&self, broker: NodeId, epoch: BrokerEpoch) -> bool {
        epoch != BrokerEpoch::NONE
            && self.image().broker(broker).is_some_and(|broker| broker.epoch > epoch)
    }

    /// Queues a partition that has an ISR change for the controller.
    pub fn propose(&self, partition: TopicIdPartition) {
        self.pending_isr_changes.lock().insert(partition);
        self.proposed.notify_one();
    }

    /// Dequeues all partitions with a pending ISR change.
    pub fn take_pending_isr_changes(&self) -> BTreeSet<TopicIdPartition> {
        std::mem::take(&mut self.pending_isr_changes.lock())
    }

    /// Updates the metrics for a committed ISR change.
    pub fn record_isr_change(&self, before: usize, after: usize) {
        let count = |counter: &AtomicU64, replicas: usize| {
            counter.fetch_add(replicas as u64, Ordering::Relaxed);
        };
        count(&self.joined, after.saturating_sub(before));
        count(&self.left, before.saturating_sub(after));
    }

    /// Returns how many replicas have joined and left ISRs.
    pub fn isr_changes(&self) -> (u64, u64) {
        (self.joined.load(Ordering::Relaxed), self.left.load(Ordering::Relaxed))
    }

    /// Waits until a partition proposes an ISR change.
    pub async fn proposed(&self) {
        self.proposed.notified().await;
    }

    /// Signals that a follower has advanced its log start offset to match its leader, and that the
    /// offset needs to be checkpointed.
    pub fn notify_log_start_raised(&self) {
        self.log_start_raised.notify_one();
    }

    /// Waits until a follower advances its log start offset.
    pub async fn log_start_raised(&self) {
        self.log_start_raised.notified().await;
    }
}
