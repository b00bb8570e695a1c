//! Computes when to refresh a token. Performs no I/O.

use ottla_tls::Settings;

use super::values::number;

/// The `sasl.login.refresh.*` settings.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct RefreshPolicy {
    /// The fraction of a token's lifetime after which it is refreshed.
    window_factor: f64,
    /// The maximum random addition to that fraction, so that clients do not all refresh at once.
    window_jitter: f64,
    /// The minimum time between refreshes.
    min_period_ms: f64,
    /// The minimum lifetime that a token should have left when it is refreshed.
    buffer_ms: f64,
}

impl RefreshPolicy {
    pub(super) fn new(settings: Settings<'_>) -> Self {
        Self {
            window_factor: number(settings, "sasl.login.refresh.window.factor", 0.8),
            window_jitter: number(settings, "sasl.login.refresh.window.jitter", 0.05),
            min_period_ms: 1e3 * number(settings, "sasl.login.refresh.min.period.seconds", 60.0),
            buffer_ms: 1e3 * number(settings, "sasl.login.refresh.buffer.seconds", 300.0),
        }
    }

    /// Returns the milliseconds until a new token with lifetime `lifetime_ms` should be refreshed.
    /// `random` is a random number between 0 and 1.
    pub(super) fn after_ms(&self, lifetime_ms: i64, random: f64) -> i64 {
        let lifetime = lifetime_ms.max(0) as f64;
        let proposed = lifetime * (self.window_factor + self.window_jitter * random);
        // Ignore the minimum period and the buffer if the lifetime is too short for both.
        if self.min_period_ms + self.buffer_ms > lifetime {
            return proposed as i64;
        }
        proposed.min(lifetime - self.buffer_ms).max(self.min_period_ms) as i64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tokens_are_refreshed_shortly_before_expiry() {
        const MINUTE: i64 = 60_000;
        let refresh = RefreshPolicy::new(&|_| None);
        // lifetime, random number, time until the refresh
        let cases = [
            (60 * MINUTE, 0.0, 48 * MINUTE),
            (60 * MINUTE, 1.0, 51 * MINUTE),
            (10 * MINUTE, 0.0, 5 * MINUTE),
            (MINUTE, 0.0, 48_000),
            (-1, 0.0, 0),
        ];
        for (lifetime_ms, random, expected) in cases {
            assert_eq!(refresh.after_ms(lifetime_ms, random), expected, "{lifetime_ms}");
        }
    }
}
