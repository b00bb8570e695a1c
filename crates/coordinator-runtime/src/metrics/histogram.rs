//! A duration histogram built from atomic counters, so that an observation costs at most two
//! relaxed additions.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use prometheus_client::encoding::{MetricEncoder, NoLabelSet};

/// Upper bounds of the time buckets, in microseconds.
const BUCKETS_US: [u64; 12] =
    [50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 50_000, 100_000, 500_000, 1_000_000];

/// The sum and per-bucket counts of observed durations.
#[derive(Debug, Default)]
pub struct Histogram {
    total_us: AtomicU64,
    /// The last bucket has no upper bound.
    buckets: [AtomicU64; BUCKETS_US.len() + 1],
}

impl Histogram {
    /// Adds an observation.
    pub fn observe(&self, elapsed: Duration) {
        self.observe_repeated(elapsed, 1);
    }

    /// Adds `count` equal observations.
    pub fn observe_repeated(&self, elapsed: Duration, count: u64) {
        let elapsed_us = u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX);
        if elapsed_us > 0 {
            self.total_us.fetch_add(elapsed_us.saturating_mul(count), Ordering::Relaxed);
        }
        let index = BUCKETS_US.iter().take_while(|bound| elapsed_us > **bound).count();
        self.buckets[index].fetch_add(count, Ordering::Relaxed);
    }

    /// Returns the number of observations.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.buckets.iter().map(|bucket| bucket.load(Ordering::Relaxed)).sum()
    }

    /// Adds another histogram's observations.
    pub fn merge(&self, other: &Histogram) {
        let add = |to: &AtomicU64, from: &AtomicU64| {
            to.fetch_add(from.load(Ordering::Relaxed), Ordering::Relaxed);
        };
        add(&self.total_us, &other.total_us);
        for (to, from) in self.buckets.iter().zip(&other.buckets) {
            add(to, from);
        }
    }

    /// Estimates the quantile `quantile` (0 to 1) of the observations made since `earlier`, a snapshot
    /// of this histogram. It interpolates linearly within a bucket. The result is zero if there are
    /// no observations, and never exceeds the last bucket bound.
    #[must_use]
    pub fn quantile_since(&self, earlier: &Histogram, quantile: f64) -> Duration {
        let since = |now: &AtomicU64, then: &AtomicU64| {
            now.load(Ordering::Relaxed).saturating_sub(then.load(Ordering::Relaxed)) as f64
        };
        let mut rank = quantile * self.count().saturating_sub(earlier.count()) as f64;
        let mut lower_us = 0;
        for (index, upper_us) in BUCKETS_US.into_iter().enumerate() {
            let within = since(&self.buckets[index], &earlier.buckets[index]);
            if rank <= within {
                let part_us = (upper_us - lower_us) as f64 * rank / within.max(1.0);
                return Duration::from_micros(lower_us + part_us as u64);
            }
            rank -= within;
            lower_us = upper_us;
        }
        Duration::from_micros(lower_us)
    }

    pub(super) fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        let bounds = BUCKETS_US.iter().map(|bound| *bound as f64 / 1e6).chain([f64::INFINITY]);
        let counts = self.buckets.iter().map(|bucket| bucket.load(Ordering::Relaxed));
        let buckets: Vec<_> = bounds.zip(counts).collect();
        let count = buckets.iter().map(|(_, count)| count).sum();
        let total = self.total_us.load(Ordering::Relaxed) as f64 / 1e6;
        encoder.encode_histogram::<NoLabelSet>(total, count, &buckets, None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quantiles_count_only_later_observations() {
        let all = Histogram::default();
        let earlier = Histogram::default();
        all.observe(Duration::from_secs(9));
        assert_eq!(all.quantile_since(&earlier, 0.99), Duration::from_secs(1));
        earlier.merge(&all);
        assert_eq!(all.quantile_since(&earlier, 0.99), Duration::ZERO);
        for micros in [10, 10, 600, 900] {
            all.observe(Duration::from_micros(micros));
        }
        assert_eq!(all.quantile_since(&earlier, 0.75), Duration::from_micros(750));
    }
}
