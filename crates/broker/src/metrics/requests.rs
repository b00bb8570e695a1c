//! Request metrics per API: counts, phase latencies and closed connections.
//!
//! The phases are Kafka's: *queue* until processing starts, *local* while the broker processes the
//! request, *remote* while it waits for a long poll or a commit, *throttle* while a quota delays
//! it, and finally *response queue* and *send*. The counters are sharded by thread, so recording a
//! phase costs a few relaxed atomic additions.

use std::fmt;
use std::future::Future;
use std::ops::Deref;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use ottla_coordinator_runtime::metrics::{Histogram, MetricsWriter};
use ottla_time::MonotonicTime;
use ottla_wire::ApiKey;
use ottla_world::Clock;

use super::per_thread::{Gauge, PerThread};
use crate::request::{Completion, RequestOutcome};

/// A request phase.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Phase {
    Total,
    Queue,
    Local,
    Remote,
    Throttle,
    ResponseQueue,
    Send,
}

impl Phase {
    const ALL: [Self; 7] = [
        Self::Total,
        Self::Queue,
        Self::Local,
        Self::Remote,
        Self::Throttle,
        Self::ResponseQueue,
        Self::Send,
    ];

    /// Returns the metric name, modeled on Kafka's `RequestMetrics`.
    const fn name(self) -> &'static str {
        match self {
            Self::Total => "kafka_network_request_total_time_seconds",
            Self::Queue => "kafka_network_request_queue_time_seconds",
            Self::Local => "kafka_network_request_local_time_seconds",
            Self::Remote => "kafka_network_request_remote_time_seconds",
            Self::Throttle => "kafka_network_request_throttle_time_seconds",
            Self::ResponseQueue => "kafka_network_response_queue_time_seconds",
            Self::Send => "kafka_network_response_send_time_seconds",
        }
    }

    const fn help(self) -> &'static str {
        match self {
            Self::Total => "Time from the start of processing to the response, including waits.",
            Self::Queue => "Time from a request's arrival to the start of processing.",
            Self::Local => "Time the broker worked on a request.",
            Self::Remote => "Time a request waited for records, members or replicas.",
            Self::Throttle => "Time a request was throttled by a quota.",
            Self::ResponseQueue => "Time a response was queued before being sent.",
            Self::Send => "Time taken to send a response.",
        }
    }
}

/// The counters for one API.
#[derive(Debug, Default)]
struct Meter {
    count: AtomicU64,
    closed: AtomicU64,
    response_bytes: AtomicU64,
    phases: [Histogram; Phase::ALL.len()],
}

impl Meter {
    fn record(&self, phase: Phase, elapsed: Duration) {
        self.phases[phase as usize].observe(elapsed);
    }

    /// Sums the counters across all threads.
    fn sum<'a>(shards: impl Iterator<Item = &'a Meter>) -> Meter {
        let sum = Meter::default();
        let add = |to: &AtomicU64, from: &AtomicU64| {
            to.fetch_add(from.load(Ordering::Relaxed), Ordering::Relaxed);
        };
        for shard in shards {
            add(&sum.count, &shard.count);
            add(&sum.closed, &shard.closed);
            add(&sum.response_bytes, &shard.response_bytes);
            for (to, from) in sum.phases.iter().zip(&shard.phases) {
                to.merge(from);
            }
        }
        sum
    }
}

/// The counters for every API.
#[derive(Debug)]
pub struct RequestMetrics {
    meters: Vec<PerThread<Meter>>,
    /// The number of requests in progress.
    in_progress: Arc<Gauge>,
}

impl Default for RequestMetrics {
    fn default() -> Self {
        let max = ApiKey::ALL.iter().map(|api| api.number()).max().unwrap_or(0);
        let count = usize::try_from(max).unwrap_or(0) + 1;
        let meters = std::iter::repeat_with(PerThread::default).take(count).collect();
        Self { meters, in_progress: Arc::default() }
    }
}

/// A guard that counts a request as in progress until the guard is dropped.
#[derive(Debug)]
pub(crate) struct InProgress<Counter: Deref<Target = Gauge> = Arc<Gauge>>(Counter);

impl<Counter: Deref<Target = Gauge>> InProgress<Counter> {
    fn new(counter: Counter) -> InProgress<Counter> {
        counter.increment();
        InProgress(counter)
    }
}

impl<Counter: Deref<Target = Gauge>> Drop for InProgress<Counter> {
    fn drop(&mut self) {
        self.0.decrement();
    }
}

/// The timing of a request whose response is not ready yet.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct RequestTiming {
    /// Monotonic time at which processing started.
    started_at: MonotonicTime,
    /// Processing time, excluding waits.
    local: Duration,
}

/// A request's processing time so far, excluding waits. It can be read while the handler is
/// running.
#[derive(Debug, Default)]
pub(crate) struct WorkTime {
    /// Monotonic time, in nanoseconds, at which processing would have started if it had never been
    /// interrupted.
    since: AtomicU64,
}

impl Clone for WorkTime {
    fn clone(&self) -> Self {
        Self { since: AtomicU64::new(self.since.load(Ordering::Relaxed)) }
    }
}

impl WorkTime {
    /// Resumes timing at `now`, with `worked` already accumulated.
    fn resume(&self, now: MonotonicTime, worked: Duration) {
        let since = now.saturating_sub(worked);
        self.since.store(u64::try_from(since.0.as_nanos()).unwrap_or(0), Ordering::Relaxed);
    }

    /// Returns the processing time up to `now`. Valid only while the handler is running.
    pub fn elapsed(&self, now: MonotonicTime) -> Duration {
        let since = Duration::from_nanos(self.since.load(Ordering::Relaxed));
        now.duration_since(MonotonicTime(since))
    }
}

impl RequestMetrics {
    /// Runs a request handler and measures its processing time and wait time.
    pub(crate) async fn timed(
        &self,
        api: ApiKey,
        clock: &dyn Clock,
        work_time: &WorkTime,
        mut response: Pin<&mut impl Future<Output = Completion>>,
    ) -> Completion {
        let _in_progress = InProgress::new(&*self.in_progress);
        let started_at = clock.monotonic_time();
        let mut local = Duration::ZERO;
        let mut polled = started_at;
        work_time.resume(started_at, local);
        let mut response = std::future::poll_fn(|context| {
            let woken = if local.is_zero() {
                started_at
            } else {
                let woken = clock.monotonic_time();
                work_time.resume(woken, local);
                woken
            };
            let state = response.as_mut().poll(context);
            polled = clock.monotonic_time();
            local += polled.duration_since(woken).max(Duration::from_nanos(1));
            state
        })
        .await;
        let timing = RequestTiming { started_at, local };
        match &mut response {
            Completion::Ready(outcome) => self.record_completion(api, timing, polled, outcome),
            Completion::Delayed(delayed) => {
                delayed.continue_timing(timing, InProgress::new(Arc::clone(&self.in_progress)));
            }
        }
        response
    }

    /// Records a request that completed at `now`.
    pub(crate) fn record_completion(
        &self,
        api: ApiKey,
        timing: RequestTiming,
        now: MonotonicTime,
        outcome: &RequestOutcome,
    ) {
        let Some(meter) = self.meter(api.number()) else { return };
        let total = now.duration_since(timing.started_at);
        meter.record(Phase::Total, total);
        meter.record(Phase::Local, timing.local.min(total));
        meter.record(Phase::Remote, total.saturating_sub(timing.local));
        meter.count.fetch_add(1, Ordering::Relaxed);
        match outcome {
            RequestOutcome::Reply { size, .. } => {
                meter.response_bytes.fetch_add(u64::from(*size), Ordering::Relaxed);
            }
            RequestOutcome::Close(_) | RequestOutcome::Disconnect => {
                meter.closed.fetch_add(1, Ordering::Relaxed);
            }
            RequestOutcome::NoResponse => {}
        }
    }

    /// Records the duration of a request phase. Unknown API keys are ignored.
    pub fn add(&self, api: i16, phase: Phase, elapsed: Duration) {
        self.add_repeated(api, phase, elapsed, 1);
    }

    /// Records a phase that `count` requests went through together.
    pub fn add_repeated(&self, api: i16, phase: Phase, elapsed: Duration, count: u64) {
        if let Some(meter) = self.meter(api) {
            meter.phases[phase as usize].observe_repeated(elapsed, count);
        }
    }

    /// Returns a snapshot of an API's total time histogram.
    pub(crate) fn total_times(&self, api: ApiKey) -> Histogram {
        let sum = Histogram::default();
        let copies = usize::try_from(api.number()).ok().and_then(|index| self.meters.get(index));
        for meter in copies.into_iter().flat_map(PerThread::iter) {
            sum.merge(&meter.phases[Phase::Total as usize]);
        }
        sum
    }

    fn meter(&self, api: i16) -> Option<&Meter> {
        let meters = usize::try_from(api).ok().and_then(|index| self.meters.get(index))?;
        Some(meters.local())
    }

    /// Writes the metrics, omitting APIs that have had no requests.
    pub fn write(&self, metrics: &mut MetricsWriter<'_>) -> fmt::Result {
        let sum = |api: &ApiKey| {
            let shards = self.meters.get(usize::try_from(api.number()).ok()?)?;
            Some((*api, Meter::sum(shards.iter())))
        };
        let sums = ApiKey::ALL.iter().filter_map(sum);
        let seen: Vec<(ApiKey, Meter)> =
            sums.filter(|(_, meter)| meter.count.load(Ordering::Relaxed) > 0).collect();
        for (_, meter) in &seen {
            // Unthrottled requests skip this histogram to save time, so add their zero samples
            // here.
            let throttled = &meter.phases[Phase::Throttle as usize];
            let count = meter.count.load(Ordering::Relaxed);
            throttled.observe_repeated(Duration::ZERO, count.saturating_sub(throttled.count()));
        }
        let counters: [(&str, &str, fn(&Meter) -> &AtomicU64); 3] = [
            ("kafka_network_requests", "Requests answered.", |meter| &meter.count),
            (
                "kafka_network_requests_closed",
                "Requests that caused their connection to be closed.",
                |meter| &meter.closed,
            ),
            ("kafka_network_response_bytes", "Bytes of responses.", |meter| &meter.response_bytes),
        ];
        let labels = |api: &ApiKey| [("request", api.to_string())];
        for (name, help, value) in counters {
            let count = |(api, meter): &(ApiKey, Meter)| {
                (labels(api), value(meter).load(Ordering::Relaxed))
            };
            metrics.counters(name, help, seen.iter().map(count))?;
        }
        let name = "kafka_network_requestchannel_requestqueuesize";
        metrics.gauge(name, "Requests in progress.", self.in_progress.value())?;
        for phase in Phase::ALL {
            let times =
                seen.iter().map(|(api, meter)| (labels(api), &meter.phases[phase as usize]));
            metrics.histograms(phase.name(), phase.help(), times)?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use ottla_coordinator_runtime::metrics::render_page;
    use ottla_world::memory::ManualClock;

    use super::*;

    fn value(text: &str, line: &str) -> f64 {
        let found = text
            .lines()
            .find_map(|entry| entry.strip_prefix(line))
            .unwrap_or_else(|| panic!("{line} is not in\n{text}"));
        found.trim().parse().expect("a number")
    }

    #[tokio::test]
    async fn local_and_remote_time_are_separate() {
        let metrics = RequestMetrics::default();
        let clock = ManualClock::new(0);
        let work_time = WorkTime::default();
        let response = pin!(async {
            clock.advance(Duration::from_millis(3));
            tokio::task::yield_now().await;
            clock.advance(Duration::from_millis(4));
            assert_eq!(work_time.elapsed(clock.monotonic_time()), Duration::from_millis(7));
            Completion::Ready(RequestOutcome::NoResponse)
        });
        let advance_clock = async { clock.advance(Duration::from_millis(20)) };
        tokio::join!(metrics.timed(ApiKey::Fetch, &clock, &work_time, response), advance_clock);
        metrics.add(1, Phase::Send, Duration::from_millis(2));
        metrics.add(1, Phase::Throttle, Duration::from_millis(5));
        metrics.add(-1, Phase::Send, Duration::from_millis(2));
        let text = render_page(move |families| metrics.write(families));
        for (phase, seconds) in
            [("total", 0.027), ("local", 0.007), ("remote", 0.02), ("throttle", 0.005)]
        {
            let line =
                format!("kafka_network_request_{phase}_time_seconds_sum{{request=\"Fetch\"}}");
            assert!((value(&text, &line) - seconds).abs() < 0.0001, "{phase}: {text}");
        }
        let sent = "kafka_network_response_send_time_seconds_sum{request=\"Fetch\"}";
        assert!((value(&text, sent) - 0.002).abs() < 0.0001);
        let throttled = "kafka_network_request_throttle_time_seconds_count{request=\"Fetch\"}";
        assert!((value(&text, throttled) - 1.0).abs() < 0.1);
        assert!(value(&text, "kafka_network_requestchannel_requestqueuesize ").abs() < 0.1);
    }
}
