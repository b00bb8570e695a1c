//! Client counters and timings, with the metric names that the Java client pushes. Performs no I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_wire::ApiKey;

/// The kind of client, which determines the prefix of its metric names.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum ClientKind {
    /// A producer.
    Producer,
    /// A consumer.
    Consumer,
    /// An admin client.
    Admin,
}

/// A client kind and a metric name without its prefix or suffix.
type MetricName = (ClientKind, &'static str);

/// A snapshot of all counters.
pub(crate) type Totals = BTreeMap<MetricName, u64>;

/// Measurements from the clients that share a cluster.
#[derive(Debug, Default)]
pub struct Meters {
    totals: Totals,
    samples: BTreeMap<MetricName, Samples>,
    /// Request latencies by broker address.
    latencies: BTreeMap<String, Samples>,
    gauges: BTreeMap<MetricName, usize>,
}

/// Values since the last reading.
#[derive(Clone, Copy, Debug, Default)]
struct Samples {
    count: f64,
    sum: f64,
    max: f64,
}

/// A single value to push.
#[derive(Debug, PartialEq)]
pub(crate) struct DataPoint {
    pub(crate) name: String,
    pub(crate) node_id: Option<i32>,
    pub(crate) value: f64,
    /// True for a monotonic sum, false for a gauge.
    pub(crate) is_sum: bool,
}

impl Meters {
    /// Adds to `NAME.total` and `NAME.rate`.
    pub fn count(&mut self, client: ClientKind, name: &'static str, count: u64) {
        *self.totals.entry((client, name)).or_default() += count;
    }

    /// Adds a non-negative sample to `NAME.avg` and `NAME.max`.
    pub fn sample(&mut self, client: ClientKind, name: &'static str, value: f64) {
        self.samples.entry((client, name)).or_default().add(value);
    }

    /// Sets `NAME`.
    pub fn set(&mut self, client: ClientKind, name: &'static str, level: usize) {
        self.gauges.insert((client, name), level);
    }

    /// Records a response from the broker at `address`.
    pub(super) fn record_response(
        &mut self,
        client: ClientKind,
        address: &str,
        api: ApiKey,
        elapsed: Duration,
    ) {
        let elapsed_ms = elapsed.as_secs_f64() * 1_000.0;
        self.count(client, "response", 1);
        match self.latencies.get_mut(address) {
            Some(samples) => samples.add(elapsed_ms),
            None => self.latencies.entry(address.to_owned()).or_default().add(elapsed_ms),
        }
        let (count, time) = match api {
            ApiKey::Produce => {
                return self.sample(ClientKind::Producer, "request.latency", elapsed_ms);
            }
            // An admin client commits offsets on behalf of others, so it has no consumer metrics.
            _ if client == ClientKind::Admin => return,
            ApiKey::Fetch => ("fetch.manager.fetch", "fetch.manager.fetch.latency"),
            ApiKey::OffsetCommit => ("coordinator.commit", "coordinator.commit.latency"),
            ApiKey::JoinGroup => ("coordinator.join", "coordinator.join.time"),
            ApiKey::SyncGroup => ("coordinator.sync", "coordinator.sync.time"),
            ApiKey::Heartbeat | ApiKey::ConsumerGroupHeartbeat => {
                ("coordinator.heartbeat", "coordinator.heartbeat.response.time")
            }
            _ => return,
        };
        self.count(ClientKind::Consumer, count, 1);
        self.sample(ClientKind::Consumer, time, elapsed_ms);
    }

    pub(crate) fn totals(&self) -> &Totals {
        &self.totals
    }

    /// Returns the totals and their rates since the snapshot `before`. If `is_delta` is set, totals
    /// are relative to that snapshot.
    pub(crate) fn counts(
        &self,
        before: &Totals,
        elapsed: Duration,
        is_delta: bool,
    ) -> Vec<DataPoint> {
        let seconds = elapsed.as_secs_f64().max(0.001);
        let points = self.totals.iter().flat_map(|(name, total)| {
            let change = total - before.get(name).unwrap_or(&0);
            let sum = if is_delta { change } else { *total };
            let sum = DataPoint { is_sum: true, ..DataPoint::gauge(*name, ".total", sum as f64) };
            [sum, DataPoint::gauge(*name, ".rate", change as f64 / seconds)]
        });
        points.collect()
    }

    /// Returns the current levels and drains the samples. `node_at` maps a broker address to its
    /// node ID.
    pub(crate) fn take_gauges(
        &mut self,
        client: ClientKind,
        node_at: impl Fn(&str) -> Option<i32>,
    ) -> Vec<DataPoint> {
        let gauges =
            self.gauges.iter().map(|(name, level)| DataPoint::gauge(*name, "", *level as f64));
        let mut points: Vec<DataPoint> = gauges.collect();
        for (name, samples) in std::mem::take(&mut self.samples) {
            points.extend(samples.points(name));
        }
        for (address, samples) in std::mem::take(&mut self.latencies) {
            if let node_id @ Some(_) = node_at(&address) {
                let node_points = samples.points((client, "node.request.latency"));
                points.extend(node_points.map(|point| DataPoint { node_id, ..point }));
            }
        }
        points
    }
}

impl Samples {
    fn add(&mut self, value: f64) {
        *self = Self { count: self.count + 1.0, sum: self.sum + value, max: self.max.max(value) };
    }

    fn points(self, name: MetricName) -> [DataPoint; 2] {
        [
            DataPoint::gauge(name, ".avg", self.sum / self.count),
            DataPoint::gauge(name, ".max", self.max),
        ]
    }
}

impl DataPoint {
    fn gauge((client, name): MetricName, suffix: &str, value: f64) -> Self {
        let client = match client {
            ClientKind::Producer => "producer",
            ClientKind::Consumer => "consumer",
            ClientKind::Admin => "admin.client",
        };
        let name = format!("org.apache.kafka.{client}.{name}{suffix}");
        Self { name, node_id: None, value, is_sum: false }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(points: &[DataPoint]) -> Vec<String> {
        let line = |point: &DataPoint| {
            let name = point.name.strip_prefix("org.apache.kafka.").expect("Kafka's prefix");
            format!("{name} {:?} {}", point.node_id, point.value)
        };
        points.iter().map(line).collect()
    }

    #[test]
    fn totals_are_changes_or_sums_and_rates_are_of_the_last_interval() {
        let mut meters = Meters::default();
        meters.count(ClientKind::Producer, "record.send", 10);
        let before = meters.totals().clone();
        meters.count(ClientKind::Producer, "record.send", 6);
        for (is_delta, total) in [(true, 6), (false, 16)] {
            let points = meters.counts(&before, Duration::from_secs(2), is_delta);
            let total = format!("producer.record.send.total None {total}");
            assert_eq!(lines(&points), [total.as_str(), "producer.record.send.rate None 3"]);
        }
    }

    #[test]
    fn times_of_requests_are_read_once_by_api_and_by_broker() {
        let mut meters = Meters::default();
        for (address, seconds) in [("a:1", 1), ("a:1", 3), ("bootstrap:1", 8)] {
            meters.record_response(
                ClientKind::Consumer,
                address,
                ApiKey::Fetch,
                Duration::from_secs(seconds),
            );
        }
        let mut read = || meters.take_gauges(ClientKind::Consumer, |at| (at == "a:1").then_some(7));
        let expected = [
            "consumer.fetch.manager.fetch.latency.avg None 4000",
            "consumer.fetch.manager.fetch.latency.max None 8000",
            "consumer.node.request.latency.avg Some(7) 2000",
            "consumer.node.request.latency.max Some(7) 3000",
        ];
        assert_eq!(lines(&read()), expected);
        assert_eq!(read(), []);
    }
}
