//! A duration histogram built from atomic counters, so that an observation costs a few relaxed
//! additions.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use prometheus_client::encoding::{MetricEncoder, NoLabelSet};

/// Upper bounds of the time buckets, in microseconds.
const BUCKETS_US: [u64; 12] =
    [50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 50_000, 100_000, 500_000, 1_000_000];

/// The count, sum and per-bucket counts of observed durations.
#[derive(Debug, Default)]
pub struct Histogram {
    count: AtomicU64,
    total_us: AtomicU64,
    buckets: [AtomicU64; BUCKETS_US.len()],
}

impl Histogram {
    /// Adds an observation.
    pub fn observe(&self, elapsed: Duration) {
        let elapsed_us = u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX);
        self.count.fetch_add(1, Ordering::Relaxed);
        self.total_us.fetch_add(elapsed_us, Ordering::Relaxed);
        if let Some(at) = BUCKETS_US.iter().position(|bound| elapsed_us <= *bound) {
            self.buckets[at].fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Returns the number of observations.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.count.load(Ordering::Relaxed)
    }

    /// Adds `count` observations of zero.
    pub fn add_zeros(&self, count: u64) {
        self.count.fetch_add(count, Ordering::Relaxed);
        self.buckets[0].fetch_add(count, Ordering::Relaxed);
    }

    /// Adds another histogram's observations.
    pub fn merge(&self, other: &Histogram) {
        let add = |to: &AtomicU64, from: &AtomicU64| {
            to.fetch_add(from.load(Ordering::Relaxed), Ordering::Relaxed);
        };
        add(&self.count, &other.count);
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
        let mut rank = quantile * since(&self.count, &earlier.count);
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
        let bound = |(bound, bucket): (&u64, &AtomicU64)| {
            (*bound as f64 / 1e6, bucket.load(Ordering::Relaxed))
        };
        let mut buckets: Vec<_> = BUCKETS_US.iter().zip(&self.buckets).map(bound).collect();
        let below = buckets.iter().map(|(_, count)| count).sum();
        // Observations can be added concurrently, and the `+Inf` bucket must still include them
        // all.
        let count = self.count().max(below);
        buckets.push((f64::INFINITY, count - below));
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
