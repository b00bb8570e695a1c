//! Limits the average rate of reads and writes (`log.cleaner.io.max.bytes.per.second`).

use std::time::Duration;

use ottla_time::MonotonicTime;

/// The shortest window over which the rate is measured.
const SPAN: Duration = Duration::from_millis(300);

/// Counts bytes over a window and computes how long to sleep.
#[derive(Debug)]
pub(crate) struct Throttle {
    begun: MonotonicTime,
    bytes: u64,
}

impl Throttle {
    pub(crate) fn new(now: MonotonicTime) -> Self {
        Self { begun: now, bytes: 0 }
    }

    /// Records `bytes` and returns how long to sleep to stay within `bytes_per_second_max`.
    pub(crate) fn spend(
        &mut self,
        bytes: u64,
        bytes_per_second_max: f64,
        now: MonotonicTime,
    ) -> Duration {
        self.bytes = self.bytes.saturating_add(bytes);
        let passed = now.duration_since(self.begun);
        let needed = self.bytes as f64 / bytes_per_second_max.max(f64::MIN_POSITIVE);
        let needed = Duration::try_from_secs_f64(needed).unwrap_or(Duration::MAX);
        let rest = needed.saturating_sub(passed);
        if passed < SPAN && rest < SPAN {
            return Duration::ZERO;
        }
        self.begun = now.saturating_add(rest);
        self.bytes = 0;
        rest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_is_kept_over_many_spans() {
        let mut now = MonotonicTime::ZERO;
        let mut throttle = Throttle::new(now);
        for _ in 0..1000 {
            now += Duration::from_millis(1);
            now += throttle.spend(10_000, 100_000.0, now);
        }
        // 10 MB at 100 kB per second.
        assert!((99.0..101.0).contains(&now.0.as_secs_f64()), "{now:?}");
    }

    #[test]
    fn throttles_without_a_limit_never_rest() {
        let mut throttle = Throttle::new(MonotonicTime::ZERO);
        for millis in 0..1000 {
            let rest =
                throttle.spend(1 << 40, f64::MAX, MonotonicTime(Duration::from_millis(millis)));
            assert_eq!(rest, Duration::ZERO);
        }
    }

    #[test]
    fn large_batches_rest_for_all_their_bytes() {
        let mut throttle = Throttle::new(MonotonicTime::ZERO);
        assert_eq!(throttle.spend(10_000, 1000.0, MonotonicTime::ZERO), Duration::from_secs(10));
    }
}
