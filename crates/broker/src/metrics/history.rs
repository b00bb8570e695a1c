//! The broker's self-report: one data point per minute from its own counters, plus notices for
//! operators.

use std::cmp::Reverse;
use std::collections::VecDeque;
use std::time::Duration;

use ottla_coordinator_runtime::metrics::Histogram;
use ottla_metadata::config::server::ignored_keys;
use ottla_replicas::Traffic;
use ottla_security::quota::QuotaKey;
use ottla_time::MonotonicTime;
use ottla_wire::ApiKey;
use ottla_wire::additions::{Certificate, NodeReport, Point, ThrottledClient};

use crate::broker::Broker;
use crate::request::truncate_name;

/// Interval between calls to [`Broker::sample_traffic`]. Every other call adds a data point.
pub const SAMPLE_INTERVAL: Duration = Duration::from_secs(30);

/// 26 hours, so that the last two hours can be compared with the same period yesterday.
const POINTS_MAX: usize = 26 * 60;
/// Maximum number of notices of each kind in a report.
const NOTICES_MAX: usize = 50;
/// The reported quantile of produce latency.
const LATENCY_QUANTILE: f64 = 0.99;

/// Returns the certificates that the node's listeners currently present.
pub type CertificateSource = Box<dyn Fn() -> Vec<Certificate> + Send + Sync>;

/// A broker's data points, and the baselines from which the next point is computed.
#[derive(Debug)]
pub(crate) struct History {
    /// Oldest first.
    baselines: [Baseline; 2],
    is_point_due: bool,
    points: VecDeque<Point>,
}

#[derive(Debug)]
struct Baseline {
    /// Monotonic time.
    at: MonotonicTime,
    produce_latencies: Histogram,
}

impl History {
    pub(crate) fn new(now: MonotonicTime) -> Self {
        let baseline = || Baseline { at: now, produce_latencies: Histogram::default() };
        Self { baselines: [baseline(), baseline()], is_point_due: false, points: VecDeque::new() }
    }

    fn record(&mut self, baseline: Baseline, point: Option<Point>) {
        self.baselines.swap(0, 1);
        self.baselines[1] = baseline;
        self.is_point_due = point.is_none();
        if point.is_some() && self.points.len() == POINTS_MAX {
            self.points.pop_front();
        }
        self.points.extend(point);
    }
}

impl Broker {
    /// Records the baselines for computing rates, and adds a data point to the history on every
    /// other call. May block on disk I/O.
    pub fn sample_traffic(&self, now_ms: i64) {
        let is_point_due = self.history.lock().is_point_due;
        let point = is_point_due.then(|| {
            let stored_bytes = self.stored_bytes();
            let free_bytes = self.free_bytes();
            Point { stored_bytes, free_bytes, ..self.point(now_ms) }
        });
        for partition in self.replicas.all() {
            partition.sample_traffic();
        }
        let produce_latencies = self.requests.total_times(ApiKey::Produce);
        self.history
            .lock()
            .record(Baseline { at: self.monotonic_time(), produce_latencies }, point);
    }

    /// Returns the history and the current notices.
    pub(crate) fn node_report(&self) -> NodeReport {
        let history: Vec<Point> = self.history.lock().points.iter().copied().collect();
        let (stored_bytes, free_bytes) =
            history.last().map_or((0, -1), |last| (last.stored_bytes, last.free_bytes));
        let settings = self.settings();
        let idle_keys =
            ignored_keys(settings.values.file()).take(NOTICES_MAX).map(truncate_name).collect();
        NodeReport {
            now: Point { stored_bytes, free_bytes, ..self.point(self.clock.now_ms()) },
            history,
            certificates: self.certificates.get().map(|source| source()).unwrap_or_default(),
            throttled: self.throttled_clients(),
            idle_keys,
        }
    }

    /// Computes a data point from the traffic since the older baseline. The storage sizes are left
    /// unset.
    fn point(&self, at_ms: i64) -> Point {
        let mut traffic = Traffic::default();
        for partition in self.replicas.all() {
            traffic += partition.traffic();
        }
        let produce_latencies = self.requests.total_times(ApiKey::Produce);
        let history = self.history.lock();
        let older = &history.baselines[0];
        let latency = produce_latencies.quantile_since(&older.produce_latencies, LATENCY_QUANTILE);
        Point {
            at_ms,
            rates: traffic.rates_over(self.monotonic_time().duration_since(older.at)),
            slow_write_ms: 1000.0 * latency.as_secs_f64(),
            ..Point::default()
        }
    }

    fn stored_bytes(&self) -> i64 {
        let usages = self.replicas.all().into_iter().filter_map(|partition| partition.usage());
        i64::try_from(usages.map(|usage| usage.bytes).sum::<u64>()).unwrap_or(i64::MAX)
    }

    fn free_bytes(&self) -> i64 {
        let all = 0..self.replicas.directory_paths().count();
        let online = all.filter(|directory| !self.replicas.is_offline(*directory));
        let spaces = online.filter_map(|directory| self.replicas.space(directory).ok());
        let least = spaces.map(|space| space.free_bytes).min();
        least.map_or(-1, |bytes| i64::try_from(bytes).unwrap_or(i64::MAX))
    }

    fn throttled_clients(&self) -> Vec<ThrottledClient> {
        let mut throttled = Vec::new();
        for (key, quota) in [
            (QuotaKey::ProducerByteRate, &self.quotas.produced_bytes),
            (QuotaKey::ConsumerByteRate, &self.quotas.fetched_bytes),
            (QuotaKey::RequestPercentage, &self.quotas.request_time),
        ] {
            let clients = quota.report(self.monotonic_time()).into_iter();
            throttled.extend(clients.filter(|client| client.delay_ms > 0).map(|client| {
                ThrottledClient {
                    user: truncate_name(&client.user),
                    client_id: truncate_name(&client.client_id),
                    quota: key.name().to_owned(),
                    delay_ms: client.delay_ms,
                }
            }));
        }
        throttled.sort_by_key(|client| Reverse(client.delay_ms));
        throttled.truncate(NOTICES_MAX);
        throttled
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_other_sample_adds_a_point_and_evicts_the_oldest() {
        let mut history = History::new(MonotonicTime::ZERO);
        let baselines = 2 * (POINTS_MAX as u32 + 5);
        for number in 1..=baselines {
            let point = Point { at_ms: number.into(), ..Point::default() };
            let point = history.is_point_due.then_some(point);
            history.record(
                Baseline {
                    at: MonotonicTime(SAMPLE_INTERVAL * number),
                    produce_latencies: Histogram::default(),
                },
                point,
            );
        }
        assert_eq!(history.points.len(), POINTS_MAX);
        assert_eq!((history.points[0].at_ms, history.points[1].at_ms), (12, 14));
        assert_eq!(history.baselines[0].at, MonotonicTime(SAMPLE_INTERVAL * (baselines - 1)));
    }
}
