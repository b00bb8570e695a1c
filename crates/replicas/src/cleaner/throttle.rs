//! Limits the average rate of reads and writes (`log.cleaner.io.max.bytes.per.second`).

use std::time::Duration;

use ottla_time::MonotonicTime;

/// The shortest window over which the rate is measured.
const WINDOW: Duration = Duration::from_millis(300);

/// Counts bytes over a window and computes how long to sleep.
#[derive(Debug)]
pub(crate) struct Throttle {
    window_start: MonotonicTime,
    bytes: u64,
}

impl Throttle {
    pub(crate) fn new(now: MonotonicTime) -> Self {
        Self { window_start: now, bytes: 0 }
    }

    /// Records `bytes` and returns how long to sleep to stay within `bytes_per_second_max`.
    pub(crate) fn record_bytes(
        &mut self,
        bytes: u64,
        bytes_per_second_max: f64,
        now: MonotonicTime,
    ) -> Duration {
        self.bytes = self.bytes.saturating_add(bytes);
        let elapsed = now.duration_since(self.window_start);
        let needed = self.bytes as f64 / bytes_per_second_max.max(f64::MIN_POSITIVE);
        let needed = Duration::try_from_secs_f64(needed).unwrap_or(Duration::MAX);
        let delay = needed.saturating_sub(elapsed);
        if elapsed < WINDOW && delay < WINDOW {
            return Duration::ZERO;
        }
        self.window_start = now.saturating_add(delay);
        self.bytes = 0;
        delay
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_holds_over_many_windows() {
        let mut now = MonotonicTime::ZERO;
        let mut throttle = Throttle::new(now);
        for _ in 0..1000 {
            now += Duration::from_millis(1);
            now += throttle.record_bytes(10_000, 100_000.0, now);
        }
        // 10 MB at 100 kB per second.
        assert!((99.0..101.0).contains(&now.0.as_secs_f64()), "{now:?}");
    }

    #[test]
    fn unlimited_throttle_never_sleeps() {
        let mut throttle = Throttle::new(MonotonicTime::ZERO);
        for millis in 0..1000 {
            let delay = throttle.record_bytes(
                1 << 40,
                f64::MAX,
                MonotonicTime(Duration::from_millis(millis)),
            );
            assert_eq!(delay, Duration::ZERO);
        }
    }

    #[test]
    fn large_batches_are_throttled_for_all_their_bytes() {
        let mut throttle = Throttle::new(MonotonicTime::ZERO);
        assert_eq!(
            throttle.record_bytes(10_000, 1000.0, MonotonicTime::ZERO),
            Duration::from_secs(10)
        );
    }
}
