//! Monotonic time for sessions, timeouts and all other in-memory deadlines.
//!
//! The wall clock can jump because of NTP at boot, a machine resuming, or an operator. Measure
//! elapsed time with this clock, and take persisted timestamps from [`Clock::now_ms`].

use std::sync::Arc;

use ottla_time::{MonotonicMillis, MonotonicTime};

use crate::Clock;

/// A monotonic clock in milliseconds since the Unix epoch: the wall-clock time at its creation plus
/// the time elapsed since.
#[derive(Clone)]
pub struct SteadyClock {
    clock: Arc<dyn Clock>,
    started_ms: MonotonicMillis,
    started_at: MonotonicTime,
}

impl SteadyClock {
    /// Creates a steady clock that starts at the current wall-clock time of `clock`.
    #[must_use]
    pub fn new(clock: Arc<dyn Clock>) -> Self {
        let started_ms = MonotonicMillis(clock.now_ms());
        let started_at = clock.monotonic_time();
        Self { clock, started_ms, started_at }
    }

    /// Returns milliseconds since the Unix epoch, anchored to the wall clock at creation. The value
    /// never decreases or jumps.
    #[must_use]
    pub fn now(&self) -> MonotonicMillis {
        let elapsed = self.clock.monotonic_time().duration_since(self.started_at);
        self.started_ms.saturating_add(i64::try_from(elapsed.as_millis()).unwrap_or(i64::MAX))
    }
}

impl std::fmt::Debug for SteadyClock {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_struct("SteadyClock").field("now_ms", &self.now().0).finish()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::memory::ManualClock;

    #[test]
    fn steady_time_ignores_steps_of_the_wall_clock() {
        let clock = Arc::new(ManualClock::new(1_000_000));
        clock.advance(Duration::from_secs(1));
        let steady = SteadyClock::new(Arc::clone(&clock) as _);
        assert_eq!(steady.now(), MonotonicMillis(1_001_000));
        for step_ms in [140_000, -300_000] {
            clock.step(step_ms);
            clock.advance(Duration::from_millis(500));
        }
        assert_eq!(steady.now(), MonotonicMillis(1_002_000));
        assert_eq!(clock.now_ms(), 842_000);
    }
}
