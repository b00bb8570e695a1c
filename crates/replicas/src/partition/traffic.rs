//! A partition's recent traffic, measured as the growth of its counters since the second-to-last
//! sample.
//!
//! A timer takes the samples, so this adds no work to appends or reads.

use std::ops::AddAssign;
use std::time::Duration;

use ottla_time::MonotonicTime;
use ottla_wire::additions::Rates;

use super::Partition;
use super::counters::Counts;

/// Minimum averaging window, so that a new partition's first batch does not look like a spike.
const WINDOW_MIN: Duration = Duration::from_secs(1);

/// The records and bytes produced and consumed during an interval.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    records_in: u64,
    bytes_in: u64,
    bytes_out: u64,
}

/// A sample of the counters. The 32-bit fields wrap around, which does not affect their
/// differences.
#[derive(Clone, Copy, Debug)]
pub(super) struct TrafficSample {
    at_ms: u32,
    records_in: u32,
    bytes_in: u64,
    bytes_out: u64,
}

impl Partition {
    /// Returns the rates since the second-to-last sample.
    #[must_use]
    pub fn rates(&self) -> Rates {
        let (traffic, window) = self.since_older_sample();
        traffic.rates_over(window)
    }

    /// Returns the traffic since the second-to-last sample.
    #[must_use]
    pub fn traffic(&self) -> Traffic {
        self.since_older_sample().0
    }

    /// Takes a sample and discards the oldest.
    pub fn sample_traffic(&self) {
        let mut samples = self.samples.lock();
        *samples = [samples[1], TrafficSample::new(self.cluster.now(), &self.counters.counts())];
    }

    fn since_older_sample(&self) -> (Traffic, Duration) {
        let older = self.samples.lock()[0];
        TrafficSample::new(self.cluster.now(), &self.counters.counts()).since(older)
    }
}

impl Traffic {
    /// Returns the per-second rates over `window`.
    #[must_use]
    pub fn rates_over(self, window: Duration) -> Rates {
        let rate = |count: u64| count as f64 / window.max(WINDOW_MIN).as_secs_f64();
        Rates {
            records_in: rate(self.records_in),
            bytes_in: rate(self.bytes_in),
            bytes_out: rate(self.bytes_out),
        }
    }
}

impl AddAssign for Traffic {
    fn add_assign(&mut self, other: Self) {
        self.records_in += other.records_in;
        self.bytes_in += other.bytes_in;
        self.bytes_out += other.bytes_out;
    }
}

impl TrafficSample {
    pub(super) fn new(now: MonotonicTime, counts: &Counts) -> Self {
        Self {
            at_ms: now.0.as_millis() as u32,
            records_in: counts.messages_in as u32,
            bytes_in: counts.bytes_in,
            bytes_out: counts.bytes_out,
        }
    }

    fn since(self, older: Self) -> (Traffic, Duration) {
        let traffic = Traffic {
            records_in: self.records_in.wrapping_sub(older.records_in).into(),
            bytes_in: self.bytes_in.saturating_sub(older.bytes_in),
            bytes_out: self.bytes_out.saturating_sub(older.bytes_out),
        };
        (traffic, Duration::from_millis(self.at_ms.wrapping_sub(older.at_ms).into()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rates_are_right_where_time_and_records_wrap_around() {
        let mark = |more_ms: u64, more: u64| {
            let edge = u64::from(u32::MAX);
            let counts =
                Counts { messages_in: edge + more, bytes_in: 10 * more, ..Counts::default() };
            TrafficSample::new(MonotonicTime(Duration::from_millis(edge + more_ms)), &counts)
        };
        let (traffic, window) = mark(30_000, 60).since(mark(0, 0));
        assert_eq!(
            traffic.rates_over(window),
            Rates { records_in: 2.0, bytes_in: 20.0, bytes_out: 0.0 }
        );
        assert_eq!(traffic.rates_over(Duration::ZERO), traffic.rates_over(WINDOW_MIN));
    }
}
