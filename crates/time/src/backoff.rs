//! Delays between retries.
use std::time::Duration;

/// A delay that doubles after each consecutive failure, up to a maximum.
#[derive(Clone, Debug)]
pub struct ExponentialBackoff {
    initial: Duration,
    max: Duration,
    failures: u32,
}

impl ExponentialBackoff {
    /// Creates a backoff that starts at `initial`. No delay exceeds `max`, not even the first.
    #[must_use]
    pub const fn new(initial: Duration, max: Duration) -> Self {
        Self { initial, max, failures: 0 }
    }

    /// Records a failure and returns the delay before the next attempt.
    pub fn next_delay(&mut self) -> Duration {
        self.failures = self.failures.saturating_add(1);
        self.delay_after(self.failures)
    }

    /// Returns the delay after `failures` consecutive failures, for callers that keep their own
    /// count.
    #[must_use]
    pub fn delay_after(&self, failures: u32) -> Duration {
        let factor = 2_u32.saturating_pow(failures.saturating_sub(1));
        self.initial.saturating_mul(factor).min(self.max)
    }

    /// Returns the number of failures since the last reset.
    #[must_use]
    pub const fn failures(&self) -> u32 {
        self.failures
    }

    /// Resets to the initial delay. Call this after a successful attempt.
    pub fn reset(&mut self) {
        self.failures = 0;
    }
}

/// Varies `delay` by up to 20% in either direction, so that peers do not retry in lockstep
/// (KIP-580). `random` is a uniformly distributed number.
#[must_use]
pub fn with_jitter(delay: Duration, random: u64) -> Duration {
    let thousandths = 800 + (random % 401) as u32;
    delay.saturating_mul(thousandths) / 1000
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_delay_doubles_up_to_the_maximum_until_it_is_reset() {
        let mut backoff = ExponentialBackoff::new(Duration::from_secs(1), Duration::from_secs(5));
        let delays = [(); 5].map(|()| backoff.next_delay().as_secs());
        assert_eq!(delays, [1, 2, 4, 5, 5]);
        assert_eq!(backoff.delay_after(u32::MAX), Duration::from_secs(5));
        backoff.reset();
        assert_eq!(backoff.next_delay(), Duration::from_secs(1));
    }

    #[test]
    fn jitter_is_at_most_twenty_percent() {
        let delays = (0..1000).map(|random| with_jitter(Duration::from_secs(1), random));
        assert_eq!(delays.clone().min(), Some(Duration::from_millis(800)));
        assert_eq!(delays.max(), Some(Duration::from_millis(1200)));
    }
}
