//! A manually controlled clock for tests.
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use crate::Clock;

/// A clock that advances only when a test moves it.
#[derive(Debug)]
pub struct ManualClock {
    /// The wall-clock time at monotonic time zero.
    origin_ms: AtomicI64,
    elapsed_ms: AtomicI64,
}

impl ManualClock {
    /// Creates a clock that starts at `now_ms`, in milliseconds since the Unix epoch.
    pub fn new(now_ms: i64) -> ManualClock {
        ManualClock { origin_ms: AtomicI64::new(now_ms), elapsed_ms: AtomicI64::new(0) }
    }

    /// Moves the clock forward.
    pub fn advance(&self, by: Duration) {
        let by_ms = i64::try_from(by.as_millis()).expect("tests stay within 292 million years");
        self.elapsed_ms.fetch_add(by_ms, Ordering::Relaxed);
    }

    /// Steps the wall clock forward or back without changing monotonic time, as NTP or an operator
    /// might.
    pub fn step(&self, by_ms: i64) {
        self.origin_ms.fetch_add(by_ms, Ordering::Relaxed);
    }
}

impl Clock for ManualClock {
    fn now_ms(&self) -> i64 {
        self.origin_ms.load(Ordering::Relaxed) + self.elapsed_ms.load(Ordering::Relaxed)
    }

    fn monotonic(&self) -> Duration {
        Duration::from_millis(self.elapsed_ms.load(Ordering::Relaxed).unsigned_abs())
    }
}
