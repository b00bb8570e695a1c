//! Wakes requests that wait on a partition, such as long polls waiting for data and `acks=all`
//! requests waiting for the high watermark.
//!
//! A waiter registers with each of its partitions, rechecks its condition, and then sleeps, so it
//! cannot miss a concurrent change. There is no polling. If there are no waiters, an append costs
//! one atomic load.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, AtomicUsize, Ordering};

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::watches::Watchers;

/// A byte count large enough to wake any waiter.
pub const ENOUGH: i64 = 1 << 40;

/// A waiting request, which can register with any number of partitions.
#[derive(Clone, Debug)]
pub struct Waiter(Arc<Sleeper>);

#[derive(Debug)]
struct Sleeper {
    /// Number of bytes that must still become readable.
    bytes_missing: AtomicI64,
    notify: Notify,
}

impl Waiter {
    /// Creates a waiter that sleeps until `bytes_missing` bytes have become readable.
    #[must_use]
    pub fn for_bytes(bytes_missing: i64) -> Self {
        let bytes_missing = AtomicI64::new(bytes_missing);
        Self(Arc::new(Sleeper { bytes_missing, notify: Notify::new() }))
    }

    /// Creates a waiter that sleeps until an offset that it registered for is committed.
    #[must_use]
    pub fn for_commit() -> Self {
        Self::for_bytes(0)
    }

    /// Sleeps until woken. A wakeup that arrives before this call is not lost.
    pub async fn woken(&self) {
        self.0.notify.notified().await;
    }

    /// Wakes the sleeper.
    pub(crate) fn wake(&self) {
        self.0.notify.notify_one();
    }

    /// Counts bytes that have become readable, and wakes the sleeper if they are enough.
    pub fn credit(&self, bytes: i64) {
        let before = self.0.bytes_missing.fetch_sub(bytes, Ordering::AcqRel);
        if before <= bytes {
            crate::woken_fetch::on_woken();
            self.wake();
        }
    }
}

/// The partition event that wakes a waiter.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WakeCondition {
    /// More bytes can be read.
    Bytes,
    /// More bytes have been appended, whether or not they are committed. Used by followers.
    Appended,
    /// The high watermark has reached this offset.
    Committed(i64),
    /// The smallest log start offset among the replicas has reached this offset.
    Deleted(i64),
}

#[derive(Debug)]
struct Entry {
    id: u64,
    until: WakeCondition,
    waiter: Waiter,
}

/// A partition's waiters.
#[derive(Debug, Default)]
pub struct Waiters {
    count: AtomicUsize,
    next_id: AtomicU64,
    entries: Mutex<Vec<Entry>>,
    watchers: Arc<Watchers>,
}

impl Waiters {
    /// Adds a waiter until the registration is dropped.
    #[must_use]
    pub fn register(self: &Arc<Self>, waiter: &Waiter, until: WakeCondition) -> Registration {
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let mut entries = self.entries.lock();
        entries.push(Entry { id, until, waiter: waiter.clone() });
        self.count.store(entries.len(), Ordering::SeqCst);
        Registration { waiters: Arc::clone(self), id }
    }

    /// Signals that `bytes` more bytes are readable.
    pub(crate) fn readable(&self, bytes: i64) {
        self.for_each(|entry| {
            if entry.until == WakeCondition::Bytes {
                entry.waiter.credit(bytes);
            }
        });
    }

    /// Signals that `bytes` more bytes have been appended.
    pub(crate) fn appended(&self, bytes: i64) {
        self.for_each(|entry| {
            if entry.until == WakeCondition::Appended {
                entry.waiter.credit(bytes);
            }
        });
    }

    /// Signals a new high watermark.
    pub fn committed(&self, high_watermark: i64) {
        self.for_each(|entry| {
            if matches!(entry.until, WakeCondition::Committed(offset) if offset <= high_watermark) {
                entry.waiter.wake();
            }
        });
    }

    /// Signals a new low watermark.
    pub fn deleted(&self, low_watermark: i64) {
        self.for_each(|entry| {
            if matches!(entry.until, WakeCondition::Deleted(offset) if offset <= low_watermark) {
                entry.waiter.wake();
            }
        });
    }

    /// Wakes all waiters and triggers all watches, for example after a leader change, deletion or
    /// disk failure.
    pub fn changed(&self) {
        self.watchers.changed();
        self.for_each(|entry| entry.waiter.wake());
    }

    /// Returns the watches, which outlast a request.
    pub(crate) fn watchers(&self) -> &Arc<Watchers> {
        &self.watchers
    }

    /// Returns the number of waiters.
    #[must_use]
    pub fn len(&self) -> usize {
        self.count.load(Ordering::SeqCst)
    }

    /// Returns true if there are no waiters.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    fn for_each(&self, visit: impl Fn(&Entry)) {
        if !self.is_empty() {
            self.entries.lock().iter().for_each(visit);
        }
    }
}

/// Keeps a waiter registered with a partition until dropped.
#[derive(Debug)]
pub struct Registration {
    waiters: Arc<Waiters>,
    id: u64,
}

impl Drop for Registration {
    fn drop(&mut self) {
        let mut entries = self.waiters.entries.lock();
        entries.retain(|entry| entry.id != self.id);
        self.waiters.count.store(entries.len(), Ordering::SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::future::Future;
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    fn is_awake(waiter: &Waiter) -> bool {
        let mut context = Context::from_waker(Waker::noop());
        pin!(waiter.woken()).as_mut().poll(&mut context) == Poll::Ready(())
    }

    #[test]
    fn bytes_of_several_partitions_add_up() {
        let first = Arc::new(Waiters::default());
        let second = Arc::new(Waiters::default());
        let waiter = Waiter::for_bytes(100);
        let _registration = (
            first.register(&waiter, WakeCondition::Bytes),
            second.register(&waiter, WakeCondition::Bytes),
        );
        first.readable(60);
        assert!(!is_awake(&waiter));
        second.readable(40);
        assert!(is_awake(&waiter));
    }

    #[test]
    fn offsets_wake_their_waiters() {
        type Event = fn(&Waiters);
        let cases: [(WakeCondition, Event, bool); 9] = [
            (WakeCondition::Committed(5), |waiters| waiters.committed(4), false),
            (WakeCondition::Committed(5), |waiters| waiters.committed(5), true),
            (WakeCondition::Committed(5), |waiters| waiters.deleted(9), false),
            (WakeCondition::Deleted(5), |waiters| waiters.deleted(6), true),
            (WakeCondition::Deleted(5), |waiters| waiters.readable(9), false),
            (WakeCondition::Bytes, |waiters| waiters.committed(9), false),
            (WakeCondition::Appended, |waiters| waiters.readable(9), false),
            (WakeCondition::Appended, |waiters| waiters.appended(9), true),
            (WakeCondition::Committed(5), Waiters::changed, true),
        ];
        for (number, (until, happens, expected)) in cases.into_iter().enumerate() {
            let waiters = Arc::new(Waiters::default());
            let waiter = Waiter::for_bytes(1);
            let _registration = waiters.register(&waiter, until);
            happens(&waiters);
            assert_eq!(is_awake(&waiter), expected, "case {number}");
        }
    }

    #[test]
    fn dropped_registrations_are_not_woken() {
        let waiters = Arc::new(Waiters::default());
        let waiter = Waiter::for_bytes(1);
        let joined = waiters.register(&waiter, WakeCondition::Bytes);
        assert_eq!(waiters.len(), 1);
        drop(joined);
        assert!(waiters.is_empty());
        waiters.changed();
        assert!(!is_awake(&waiter));
    }
}
