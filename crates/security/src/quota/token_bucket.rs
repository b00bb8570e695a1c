//! A token bucket for controller mutation quotas (KIP-599).

use super::rate::Windows;

/// A token bucket that refills at the quota's rate. The client is throttled while the balance is
/// negative.
#[derive(Clone, Copy, Debug)]
pub struct TokenBucket {
    tokens: f64,
    updated_ms: i64,
}

impl TokenBucket {
    /// Creates a full bucket, whose capacity is the quota for all windows combined.
    #[must_use]
    pub fn full(limit: f64, windows: Windows, now_ms: i64) -> Self {
        Self { tokens: burst(limit, windows), updated_ms: now_ms }
    }

    /// Consumes tokens. The balance may become negative.
    pub fn take(&mut self, count: f64, limit: f64, windows: Windows, now_ms: i64) {
        self.refill(limit, windows, now_ms);
        self.tokens = (self.tokens - count).min(burst(limit, windows));
    }

    /// Returns the milliseconds until the balance is no longer negative.
    pub fn throttle_time_ms(&mut self, limit: f64, windows: Windows, now_ms: i64) -> i64 {
        self.refill(limit, windows, now_ms);
        if self.tokens < 0.0 { (-self.tokens / limit * 1000.0).round() as i64 } else { 0 }
    }

    /// Returns the remaining tokens, or `None` if the bucket is full and can be discarded.
    #[must_use]
    pub fn left(&self, limit: f64, windows: Windows, now_ms: i64) -> Option<f64> {
        let mut later = *self;
        later.refill(limit, windows, now_ms);
        (later.tokens < burst(limit, windows)).then_some(later.tokens)
    }

    fn refill(&mut self, limit: f64, windows: Windows, now_ms: i64) {
        let elapsed_s = (now_ms - self.updated_ms).max(0) as f64 / 1000.0;
        self.tokens = (self.tokens + limit * elapsed_s).min(burst(limit, windows));
        self.updated_ms = now_ms;
    }
}

fn burst(limit: f64, windows: Windows) -> f64 {
    windows.span_ms() as f64 / 1000.0 * limit
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bucket_goes_below_zero_and_fills_at_the_limit() {
        let windows = Windows::default();
        let mut bucket = TokenBucket::full(2.0, windows, 0);
        bucket.take(22.0, 2.0, windows, 0);
        assert_eq!(bucket.throttle_time_ms(2.0, windows, 0), 0);
        bucket.take(10.0, 2.0, windows, 0);
        assert_eq!(bucket.throttle_time_ms(2.0, windows, 0), 5000);
        assert_eq!(bucket.throttle_time_ms(2.0, windows, 4000), 1000);
        assert_eq!(bucket.throttle_time_ms(2.0, windows, 5000), 0);
        assert!(bucket.left(2.0, windows, 15_999).is_some());
        assert_eq!(bucket.left(2.0, windows, 16_000), None);
    }
}
