//! Counters that are sharded by thread to avoid cache line contention.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

/// Maximum number of copies of a value. Additional threads share the existing copies.
const COPIES_MAX: usize = 8;

static THREADS: AtomicUsize = AtomicUsize::new(0);

thread_local! {
    static OWN_COPY: usize = THREADS.fetch_add(1, Ordering::Relaxed) % COPIES_MAX;
}

/// One copy of a value per writing thread, allocated on first use.
#[derive(Debug)]
pub(super) struct PerThread<Value>([OnceLock<Box<CachePadded<Value>>>; COPIES_MAX]);

/// Pads a value so that it shares neither its cache line nor the adjacent prefetched line.
#[derive(Debug, Default)]
#[repr(align(128))]
struct CachePadded<Value>(Value);

impl<Value> Default for PerThread<Value> {
    fn default() -> Self {
        Self(std::array::from_fn(|_| OnceLock::new()))
    }
}

impl<Value: Default> PerThread<Value> {
    /// Returns the current thread's copy.
    pub(super) fn local(&self) -> &Value {
        &self.0[OWN_COPY.with(|copy| *copy)].get_or_init(Box::default).0
    }

    /// Iterates over all threads' copies.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Value> {
        self.0.iter().filter_map(|copy| Some(&copy.get()?.0))
    }
}

/// A count that can be incremented on one thread and decremented on another.
#[derive(Debug, Default)]
pub(crate) struct Gauge(PerThread<AtomicU64>);

impl Gauge {
    pub(super) fn increment(&self) {
        self.0.local().fetch_add(1, Ordering::Relaxed);
    }

    pub(super) fn decrement(&self) {
        self.0.local().fetch_sub(1, Ordering::Relaxed);
    }

    /// Returns the current count. An individual copy can be negative. The sum is negative only
    /// briefly during concurrent updates, and is then reported as zero.
    pub(super) fn value(&self) -> u64 {
        let sum =
            self.0.iter().fold(0u64, |sum, copy| sum.wrapping_add(copy.load(Ordering::Relaxed)));
        u64::try_from(sum.cast_signed()).unwrap_or(0)
    }
}

#[cfg(test)]
mod tests {
    use std::thread;

    use super::*;

    #[test]
    fn gauge_can_be_decremented_on_another_thread() {
        let gauge = Gauge::default();
        gauge.increment();
        thread::scope(|scope| {
            scope.spawn(|| (0..5).for_each(|_| gauge.increment()));
        });
        assert_eq!(gauge.value(), 6);
        thread::scope(|scope| {
            scope.spawn(|| (0..6).for_each(|_| gauge.decrement()));
        });
        assert_eq!(gauge.value(), 0);
        assert!(gauge.0.iter().count() >= 2, "each thread has its own copy");
    }
}
