//! The clock of a simulated process.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use ottla_world::Clock;
use tokio::time::Instant;

use super::Host;
use crate::trace;

/// The wall-clock time at which every run starts.
pub(crate) const START_MS: i64 = 1_800_000_000_000;

/// Returns the correct wall-clock time.
pub(crate) fn now_ms() -> i64 {
    START_MS + trace::now().as_millis() as i64
}

/// A clock that agrees with the timers of its host's runtime.
pub(crate) struct HostClock {
    started: Instant,
    started_at: Duration,
    /// The error of the machine's wall clock.
    offset_ms: Arc<AtomicI64>,
}

impl HostClock {
    pub fn new(host: &Host, offset_ms: Arc<AtomicI64>) -> Self {
        Self { started: host.now(), started_at: trace::now(), offset_ms }
    }
}

impl Clock for HostClock {
    fn now_ms(&self) -> i64 {
        let elapsed = self.started_at + self.monotonic();
        START_MS + elapsed.as_millis() as i64 + self.offset_ms.load(Ordering::Relaxed)
    }

    fn monotonic(&self) -> Duration {
        match trace::current_host() {
            Some(_) => self.started.elapsed(),
            // Checks run outside any runtime, where tokio would read the system clock.
            None => trace::now() - self.started_at,
        }
    }
}
