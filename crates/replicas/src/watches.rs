//! Tells a fetch session or a replica fetcher which of its quiet partitions have changed.
//!
//! To miss no change, the owner either starts a watch before it examines the partition, or checks
//! after starting it that the partition still has the [`Version`] that it examined.
//!
//! The first change ends the watch, and adds the partition to the owner's [`ChangeList`]. A quiet
//! partition therefore costs its owner nothing, and a busy partition has no watches to notify.

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use ottla_time::MonotonicTime;
use ottla_wire::TopicIdPartition;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// The number of times that a partition has changed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Version(u64);

/// The partitions whose watches have ended. Bounded by the number of the owner's partitions.
#[derive(Debug, Default)]
pub(crate) struct ChangeList {
    changed: Mutex<BTreeSet<TopicIdPartition>>,
    notify: Notify,
    renewed_at: Mutex<MonotonicTime>,
}

impl ChangeList {
    /// Removes and returns the changed partitions.
    pub fn take(&self) -> BTreeSet<TopicIdPartition> {
        std::mem::take(&mut self.changed.lock())
    }

    /// Waits until the list is not empty.
    pub async fn changed(&self) {
        loop {
            let notified = self.notify.notified();
            if !self.changed.lock().is_empty() {
                return;
            }
            notified.await;
        }
    }

    /// Records that the owner is alive, for all of its watches that have not ended.
    pub fn renew(&self, now: MonotonicTime) {
        *self.renewed_at.lock() = now;
    }
}

/// One owner's interest in the next change of one partition.
#[derive(Debug)]
pub(crate) struct Watch {
    pub partition: TopicIdPartition,
    list: Arc<ChangeList>,
    /// Set when the watch ends.
    last_renewal: OnceLock<MonotonicTime>,
}

impl Watch {
    /// Returns the last time at which the owner was alive while it watched the unchanged partition.
    pub fn renewed_at(&self) -> MonotonicTime {
        let latest = *self.list.renewed_at.lock();
        self.last_renewal.get().copied().unwrap_or(latest)
    }

    /// Ends the watch, and makes the owner examine the partition again.
    pub fn trigger(&self) {
        if self.end() {
            self.list.changed.lock().insert(self.partition);
            self.list.notify.notify_waiters();
            crate::woken_fetch::on_woken();
        }
    }

    /// Returns false if the watch had already ended.
    fn end(&self) -> bool {
        self.last_renewal.set(self.renewed_at()).is_ok()
    }
}

/// A partition's watches.
#[derive(Debug, Default)]
pub(crate) struct Watchers {
    /// Changes only while `watches` is locked.
    version: AtomicU64,
    watches: Mutex<Vec<Arc<Watch>>>,
}

impl Watchers {
    pub fn version(&self) -> Version {
        Version(self.version.load(Ordering::Acquire))
    }

    /// Starts a watch. Afterward, [`Watchers::version`] counts every change that it has missed.
    pub fn watch(
        self: &Arc<Self>,
        partition: TopicIdPartition,
        list: &Arc<ChangeList>,
    ) -> WatchGuard {
        let list = Arc::clone(list);
        let watch = Arc::new(Watch { partition, list, last_renewal: OnceLock::new() });
        self.watches.lock().push(Arc::clone(&watch));
        WatchGuard { watchers: Arc::clone(self), watch }
    }

    /// Triggers all watches.
    pub fn changed(&self) {
        let mut watches = self.watches.lock();
        self.version.fetch_add(1, Ordering::Release);
        for watch in watches.drain(..) {
            watch.trigger();
        }
    }
}

/// Ends a watch when dropped, without notifying its owner.
#[derive(Debug)]
pub(crate) struct WatchGuard {
    watchers: Arc<Watchers>,
    pub watch: Arc<Watch>,
}

impl Drop for WatchGuard {
    fn drop(&mut self) {
        self.watch.end();
        self.watchers.watches.lock().retain(|watch| !Arc::ptr_eq(watch, &self.watch));
    }
}
