//! A memory limit shared by all writers on a node.
//!
//! Half of a pool is divided equally among its users, so that every table makes progress. The other
//! half is first come, first served, so that one busy table among many idle tables can still write
//! large files.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

/// A memory budget shared by several writers. Clones refer to the same pool.
#[derive(Clone, Debug)]
pub struct MemoryPool(Arc<Usage>);

#[derive(Debug)]
struct Usage {
    limit: usize,
    used: AtomicUsize,
    users: AtomicUsize,
}

impl MemoryPool {
    #[must_use]
    pub fn new(limit_bytes: usize) -> Self {
        let usage =
            Usage { limit: limit_bytes, used: AtomicUsize::new(0), users: AtomicUsize::new(0) };
        Self(Arc::new(usage))
    }

    /// Returns the total number of bytes in use.
    #[must_use]
    pub fn used_bytes(&self) -> usize {
        self.0.used.load(Ordering::Relaxed)
    }

    pub(crate) fn reserve(&self) -> Reservation {
        self.0.users.fetch_add(1, Ordering::Relaxed);
        Reservation { usage: Arc::clone(&self.0), bytes: 0 }
    }
}

/// The bytes held by a pool user. They are returned to the pool on drop.
#[derive(Debug)]
pub(crate) struct Reservation {
    usage: Arc<Usage>,
    bytes: usize,
}

impl Reservation {
    /// Records how many bytes the user currently holds.
    pub fn resize(&mut self, bytes: usize) {
        if bytes >= self.bytes {
            self.usage.used.fetch_add(bytes - self.bytes, Ordering::Relaxed);
        } else {
            self.usage.used.fetch_sub(self.bytes - bytes, Ordering::Relaxed);
        }
        self.bytes = bytes;
    }

    /// Returns true if the user must release memory.
    pub fn is_exceeded(&self) -> bool {
        let half = self.usage.limit / 2;
        let share = half / self.usage.users.load(Ordering::Relaxed).max(1);
        self.bytes > share && self.usage.used.load(Ordering::Relaxed) > half
    }

    /// Reserves more bytes for a cache, unless the pool is full.
    pub fn try_grow(&mut self, bytes: usize) -> bool {
        let grow = |used: usize| used.checked_add(bytes).filter(|sum| *sum <= self.usage.limit);
        let has_capacity =
            self.usage.used.try_update(Ordering::Relaxed, Ordering::Relaxed, grow).is_ok();
        if has_capacity {
            self.bytes += bytes;
        }
        has_capacity
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.resize(0);
        self.usage.users.fetch_sub(1, Ordering::Relaxed);
    }
}
