//! Enforces `queued.max.request.bytes`, the limit on the total size of requests in memory.
//!
//! Before reading a request that exceeds its read buffer, a connection reserves the request's size
//! from the budget. A request larger than the limit reserves the entire budget.
//!
//! No request may hold a reservation while it waits for something that needs the same budget. A
//! produce request releases its reservation once its records are appended, and any other request
//! as soon as it has to wait. Before the append, a produce request may still wait for other
//! requests, such as the followers' fetches that a transaction coordinator needs. Produce requests
//! therefore have a separate budget.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// Bytes per permit, so that large limits fit in a semaphore.
const BYTES_PER_PERMIT: u64 = 1024;

/// The memory budget for requests, shared by all connections.
#[derive(Clone, Debug)]
pub struct MemoryBudget {
    permits: Option<(Arc<Semaphore>, u32)>,
    waiting: Arc<AtomicUsize>,
}

/// Counts a connection as waiting for memory until dropped.
struct WaiterGuard<'a>(&'a AtomicUsize);

impl<'a> WaiterGuard<'a> {
    fn new(waiting: &'a AtomicUsize) -> Self {
        waiting.fetch_add(1, Ordering::Relaxed);
        Self(waiting)
    }
}

impl Drop for WaiterGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

/// Memory reserved for a request, released on drop.
#[derive(Debug)]
pub struct Reservation {
    _permit: Option<OwnedSemaphorePermit>,
}

impl MemoryBudget {
    /// Creates a budget of `bytes`. Zero or a negative value means unlimited.
    #[must_use]
    pub fn new(bytes: i64) -> Self {
        let Some(bytes) = u64::try_from(bytes).ok().filter(|bytes| *bytes > 0) else {
            return Self { permits: None, waiting: Arc::default() };
        };
        let max = (Semaphore::MAX_PERMITS as u64).min(u64::from(u32::MAX));
        let total = u32::try_from(bytes.div_ceil(BYTES_PER_PERMIT).min(max)).unwrap_or(u32::MAX);
        let semaphore = Arc::new(Semaphore::new(total as usize));
        Self { permits: Some((semaphore, total)), waiting: Arc::default() }
    }

    /// Returns true if reservations never have to wait.
    pub fn is_unlimited(&self) -> bool {
        self.permits.is_none()
    }

    /// Returns true while any connection is waiting for memory.
    pub fn has_waiters(&self) -> bool {
        self.waiting.load(Ordering::Relaxed) > 0
    }

    /// Waits until `bytes` are available and reserves them.
    pub async fn reserve(&self, bytes: usize) -> Reservation {
        let Some((semaphore, total)) = &self.permits else { return Reservation { _permit: None } };
        let units = (bytes as u64).div_ceil(BYTES_PER_PERMIT).min(u64::from(*total));
        let units = u32::try_from(units).unwrap_or(*total);
        let _waiting = WaiterGuard::new(&self.waiting);
        let permit = Arc::clone(semaphore).acquire_many_owned(units).await;
        Reservation { _permit: permit.ok() }
    }
}

#[cfg(test)]
mod tests {
    use std::future::Future;
    use std::pin::pin;
    use std::task::{Context, Poll, Waker};

    use super::*;

    fn poll<T>(future: std::pin::Pin<&mut impl Future<Output = T>>) -> Poll<T> {
        future.poll(&mut Context::from_waker(Waker::noop()))
    }

    #[test]
    fn request_waits_until_others_complete() {
        let budget = MemoryBudget::new(10 * 1024);
        let Poll::Ready(first) = poll(pin!(budget.reserve(8 * 1024))) else {
            panic!("should fit within the limit")
        };
        let mut second = pin!(budget.reserve(4 * 1024));
        assert!(!budget.has_waiters());
        assert!(poll(second.as_mut()).is_pending());
        assert!(budget.has_waiters());
        drop(first);
        assert!(poll(second.as_mut()).is_ready());
        assert!(!budget.has_waiters());
    }

    #[test]
    fn request_larger_than_the_budget_takes_all_of_it() {
        let budget = MemoryBudget::new(1024);
        let Poll::Ready(all) = poll(pin!(budget.reserve(1 << 20))) else {
            panic!("an oversized request should fit when it is the only one")
        };
        assert!(poll(pin!(budget.reserve(1))).is_pending());
        drop(all);
    }

    #[test]
    fn unlimited_budget_never_waits() {
        assert!(poll(pin!(MemoryBudget::new(-1).reserve(usize::MAX))).is_ready());
    }
}
