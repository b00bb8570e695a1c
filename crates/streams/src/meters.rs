//! Instance and thread metrics, using the same names and groups as Kafka Streams.

use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use ottla_streams_core::metrics::{Meter, Metric, MetricValue, number};
use parking_lot::Mutex;
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;

use crate::application::Application;
use crate::thread::{TaskRole, ThreadHandle};

const CLIENT: &str = "stream-metrics";
const THREAD: &str = "stream-thread-metrics";
const UPDATER: &str = "stream-state-updater-metrics";

/// Meters for one phase of a thread's loop, such as polling.
pub(crate) struct Activity(Mutex<[Meter; 3]>);

impl Activity {
    fn new(now: i64) -> Self {
        Self(Mutex::new([Meter::new(now); 3]))
    }

    /// Returns the total number of events.
    pub fn events(&self) -> u64 {
        self.0.lock()[0].events()
    }

    /// Records `events` events with their combined record count and duration.
    pub fn record(&self, events: u64, records: u64, elapsed: Duration, now: i64) {
        let [latency, size, time] = &mut *self.0.lock();
        let milliseconds = elapsed.as_secs_f64() * 1000.0;
        latency.record_many(events, milliseconds / number(events.max(1)), now);
        size.record(number(records), now);
        time.record(milliseconds, now);
    }
}

/// Meters for a stream thread.
pub(crate) struct ThreadMeters {
    pub poll: Activity,
    pub process: Activity,
    pub punctuate: Activity,
    pub commit: Activity,
    pub task_created: Activity,
    pub task_closed: Activity,
    /// Changelog reads that restore active tasks.
    pub restore: Activity,
    /// Changelog reads that update standby tasks.
    pub update: Activity,
    /// Disk writes of restored state.
    pub checkpoint: Activity,
    started: i64,
}

impl ThreadMeters {
    pub fn new(now: i64) -> Self {
        let activity = || Activity::new(now);
        Self {
            poll: activity(),
            process: activity(),
            punctuate: activity(),
            commit: activity(),
            task_created: activity(),
            task_closed: activity(),
            restore: activity(),
            update: activity(),
            checkpoint: activity(),
            started: now,
        }
    }
}

/// Returns all metrics for an instance.
pub(crate) fn read(application: &Application) -> Vec<Metric> {
    let now = application.admin.cluster().now_ms();
    let threads = application.threads.lock().clone();
    let alive = threads.iter().filter(|thread| thread.is_alive()).count();
    let tags = [("client-id", application.client_id.clone())];
    let text = |name: &str, value: &str| Metric::text(CLIENT, name, &tags, value);
    let count = |name: &str, value: u64| Metric::number(CLIENT, name, &tags, number(value));
    let mut metrics = vec![
        text("version", env!("CARGO_PKG_VERSION")),
        text("application-id", &application.settings.application_id),
        text("topology-description", &application.topology.describe().to_string()),
        text("state", &application.state().to_string()),
        count("alive-stream-threads", alive as u64),
        count("failed-stream-threads", application.failed_threads()),
    ];
    for thread in &threads {
        read_thread(thread, now, &mut metrics);
        read_updater(thread, application.is_paused(), now, &mut metrics);
    }
    metrics
}

/// Adds the state updater metrics. Kafka Streams restores stores on a separate state updater
/// thread, whereas here the stream thread does that work.
fn read_updater(thread: &ThreadHandle, is_paused: bool, now: i64, metrics: &mut Vec<Metric>) {
    let tags = [("thread-id", thread.name().replace("-StreamThread-", "-StateUpdater-"))];
    let mut add = |name: &str, value| metrics.push(Metric::number(UPDATER, name, &tags, value));
    let roles = thread.tasks.lock().roles();
    for (name, role) in
        [("active-restoring", TaskRole::Restoring), ("standby-updating", TaskRole::Standby)]
    {
        let tasks = number(roles.values().filter(|value| **value == role).count() as u64);
        let (working, paused) = if is_paused { (0.0, tasks) } else { (tasks, 0.0) };
        let kind = name.split('-').next().unwrap_or_default();
        add(&format!("{name}-tasks"), working);
        add(&format!("{kind}-paused-tasks"), paused);
    }
    let meters = &thread.meters;
    let mut idle = 1.0;
    let mut calls = 0.0;
    let mut records = 0.0;
    for (name, activity) in [
        ("active-restore", &meters.restore),
        ("standby-update", &meters.update),
        ("checkpoint", &meters.checkpoint),
    ] {
        let [latency, size, time] = &mut *activity.0.lock();
        let ratio = time.sum_rate(now) / 1000.0;
        add(&format!("{name}-ratio"), ratio);
        idle -= ratio;
        records += size.sum_rate(now);
        if name != "checkpoint" {
            calls += latency.rate(now);
        }
    }
    add("idle-ratio", idle.max(0.0));
    add("restore-records-rate", records);
    add("restore-call-rate", calls);
}

fn read_thread(thread: &ThreadHandle, now: i64, metrics: &mut Vec<Metric>) {
    let tags = vec![("thread-id", thread.name().to_owned())];
    let meters = &thread.meters;
    let mut add = |name: String, value| metrics.push(Metric::number(THREAD, name, &tags, value));
    for (name, activity, has_records) in [
        ("poll", &meters.poll, true),
        ("process", &meters.process, true),
        ("punctuate", &meters.punctuate, false),
        ("commit", &meters.commit, false),
    ] {
        let [latency, records, time] = &mut *activity.0.lock();
        add(format!("{name}-total"), latency.total());
        add(format!("{name}-rate"), latency.rate(now));
        let [average, _, max] = latency.sizes(now);
        add(format!("{name}-latency-avg"), average);
        add(format!("{name}-latency-max"), max);
        add(format!("{name}-ratio"), time.sum_rate(now) / 1000.0);
        if has_records {
            let [average, _, max] = records.sizes(now);
            add(format!("{name}-records-avg"), average);
            add(format!("{name}-records-max"), max);
        }
    }
    for (name, activity) in
        [("task-created", &meters.task_created), ("task-closed", &meters.task_closed)]
    {
        let [events, ..] = &mut *activity.0.lock();
        add(format!("{name}-total"), events.total());
        add(format!("{name}-rate"), events.rate(now));
    }
    add("thread-start-time".to_owned(), number(u64::try_from(meters.started).unwrap_or_default()));
    metrics.push(Metric::text(THREAD, "thread-state", &tags, thread.state().to_string()));
    metrics.extend(thread.tasks.lock().metrics(&tags));
}

/// Exports an instance's numeric metrics to a Prometheus registry.
pub(crate) struct StreamsCollector(pub Arc<Application>);

impl fmt::Debug for StreamsCollector {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_tuple("StreamsCollector").field(&self.0.client_id).finish()
    }
}

impl Collector for StreamsCollector {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let mut numbers: Vec<(String, Metric, f64)> = Vec::new();
        for metric in read(&self.0) {
            if let MetricValue::Number(value) = metric.value {
                let name = format!("kafka_streams_{}_{}", metric.group, metric.name);
                numbers.push((name.replace('-', "_"), metric, value));
            }
        }
        // The samples of a metric family must be adjacent.
        numbers.sort_by(|(one, ..), (other, ..)| one.cmp(other));
        for family in numbers.chunk_by(|(one, ..), (other, ..)| one == other) {
            let (name, metric, _) = &family[0];
            let help = format!("{} of {}", metric.name, metric.group);
            let mut encoder = encoder.encode_descriptor(name, &help, None, MetricType::Gauge)?;
            for (_, metric, value) in family {
                let label = |(tag, other): &(&str, String)| (tag.replace('-', "_"), other.clone());
                let labels: Vec<_> = metric.tags.iter().map(label).collect();
                ConstGauge::new(*value).encode(encoder.encode_family(&labels)?)?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn latencies_are_per_record_and_ratios_are_shares_of_time() {
        let activity = Activity::new(0);
        activity.record(10, 10, Duration::from_millis(300), 1_000);
        let [latency, records, time] = &mut *activity.0.lock();
        assert_eq!((latency.total(), latency.sizes(30_000)), (10.0, [30.0; 3]));
        assert_eq!(records.sizes(30_000), [10.0; 3]);
        assert_eq!(time.sum_rate(30_000), 10.0);
    }
}
