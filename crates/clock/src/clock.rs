//! The clock abstraction: wall-clock time for Kafka timestamps and monotonic time for timeouts.
use std::time::Duration;

use ottla_time::MonotonicTime;

/// Source of time.
pub trait Clock: Send + Sync {
    /// Returns the wall-clock time in milliseconds since the Unix epoch, as used in Kafka
    /// timestamps. It can jump in either direction.
    fn now_ms(&self) -> i64;

    /// Returns the time elapsed since a fixed point in this process. It never decreases.
    fn monotonic(&self) -> Duration;

    /// Returns [`Clock::monotonic`] as a point in time, which cannot be mistaken for a duration.
    fn monotonic_time(&self) -> MonotonicTime {
        MonotonicTime(self.monotonic())
    }
}
