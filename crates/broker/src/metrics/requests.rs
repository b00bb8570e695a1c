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

use ottla_coordinator_runtime::metrics::{Families, Histogram};
use ottla_time::MonotonicTime;
use ottla_wire::ApiKey;
use ottla_world::Clock;

use super::per_thread::{Gauge, PerThread};
use crate::request::{Answer, Outcome};

/// A phase of a request.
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

/// The counters of one API.
#[derive(Debug, Default)]
struct Meter {
    count: AtomicU64,
    closed: AtomicU64,
    response_bytes: AtomicU64,
    phases: [Histogram; Phase::ALL.len()],
}

impl Meter {
    fn note(&self, phase: Phase, took: Duration) {
        self.phases[phase as usize].add(took);
    }

    /// Adds up the counters of all threads.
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
                to.add_all(from);
            }
        }
        sum
    }
}

/// The counters of every API.
#[derive(Debug)]
pub struct RequestMetrics {
    meters: Vec<PerThread<Meter>>,
    /// The number of requests in progress.
    in_progress: Arc<Gauge>,
}

impl Default for RequestMetrics {
    fn default() -> Self {
        let most = ApiKey::ALL.iter().map(|api| api.number()).max().unwrap_or(0);
        let count = usize::try_from(most).unwrap_or(0) + 1;
        let meters = std::iter::repeat_with(PerThread::default).take(count).collect();
        Self { meters, in_progress: Arc::default() }
    }
}

/// A guard that counts a request as in progress until the guard is dropped.
#[derive(Debug)]
pub(crate) struct InProgress<Counter: Deref<Target = Gauge> = Arc<Gauge>>(Counter);

impl<Counter: Deref<Target = Gauge>> InProgress<Counter> {
    fn among(counter: Counter) -> InProgress<Counter> {
        counter.up();
        InProgress(counter)
    }
}

impl<Counter: Deref<Target = Gauge>> Drop for InProgress<Counter> {
    fn drop(&mut self) {
        self.0.down();
    }
}

/// The timing of a request whose response is not ready yet.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Spent {
    /// Monotonic time at which processing started.
    begun: MonotonicTime,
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
    pub fn until(&self, now: MonotonicTime) -> Duration {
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
        mut answer: Pin<&mut impl Future<Output = Answer>>,
    ) -> Answer {
        let _in_progress = InProgress::among(&*self.in_progress);
        let begun = clock.monotonic_time();
        let mut local = Duration::ZERO;
        let mut polled = begun;
        work_time.resume(begun, local);
        let mut answer = std::future::poll_fn(|context| {
            let woken = if local.is_zero() {
                begun
            } else {
                let woken = clock.monotonic_time();
                work_time.resume(woken, local);
                woken
            };
            let state = answer.as_mut().poll(context);
            polled = clock.monotonic_time();
            local += polled.duration_since(woken).max(Duration::from_nanos(1));
            state
        })
        .await;
        let spent = Spent { begun, local };
        match &mut answer {
            Answer::Now(outcome) => self.answered(api, spent, polled, outcome),
            Answer::Later(delayed) => {
                delayed.continue_timing(spent, InProgress::among(Arc::clone(&self.in_progress)));
            }
        }
        answer
    }

    /// Records a request that completed at `now`.
    pub(crate) fn answered(
        &self,
        api: ApiKey,
        spent: Spent,
        now: MonotonicTime,
        outcome: &Outcome,
    ) {
        let Some(meter) = self.meter(api.number()) else { return };
        let total = now.duration_since(spent.begun);
        meter.note(Phase::Total, total);
        meter.note(Phase::Local, spent.local.min(total));
        meter.note(Phase::Remote, total.saturating_sub(spent.local));
        meter.count.fetch_add(1, Ordering::Relaxed);
        match outcome {
            Outcome::Reply { size, .. } => {
                meter.response_bytes.fetch_add(u64::from(*size), Ordering::Relaxed);
            }
            Outcome::Close(_) => {
                meter.closed.fetch_add(1, Ordering::Relaxed);
            }
            Outcome::Silent => {}
        }
    }

    /// Records the duration of a request phase. Unknown API keys are ignored.
    pub fn add(&self, api: i16, phase: Phase, took: Duration) {
        if let Some(meter) = self.meter(api) {
            meter.note(phase, took);
        }
    }

    /// Returns a snapshot of an API's total time histogram.
    pub(crate) fn total_times(&self, api: ApiKey) -> Histogram {
        let sum = Histogram::default();
        let copies = usize::try_from(api.number()).ok().and_then(|at| self.meters.get(at));
        for meter in copies.into_iter().flat_map(PerThread::each) {
            sum.add_all(&meter.phases[Phase::Total as usize]);
        }
        sum
    }

    fn meter(&self, api: i16) -> Option<&Meter> {
        let meters = usize::try_from(api).ok().and_then(|at| self.meters.get(at))?;
        Some(meters.own())
    }

    /// Writes the metrics, omitting APIs that have had no requests.
    pub fn write(&self, metrics: &mut Families<'_>) -> fmt::Result {
        let sum = |api: &ApiKey| {
            let shards = self.meters.get(usize::try_from(api.number()).ok()?)?;
            Some((*api, Meter::sum(shards.each())))
        };
        let sums = ApiKey::ALL.iter().filter_map(sum);
        let seen: Vec<(ApiKey, Meter)> =
            sums.filter(|(_, meter)| meter.count.load(Ordering::Relaxed) > 0).collect();
        for (_, meter) in &seen {
            // Unthrottled requests skip this histogram to save time, so add their zero samples
            // here.
            let throttled = &meter.phases[Phase::Throttle as usize];
            let count = meter.count.load(Ordering::Relaxed);
            throttled.add_zeros(count.saturating_sub(throttled.count()));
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

    use ottla_coordinator_runtime::metrics::page;
    use ottla_world::memory::ManualClock;

    use super::*;

    fn value(text: &str, line: &str) -> f64 {
        let found = text
            .lines()
            .find_map(|each| each.strip_prefix(line))
            .unwrap_or_else(|| panic!("{line} is not in\n{text}"));
        found.trim().parse().expect("a number")
    }

    #[tokio::test]
    async fn local_and_remote_time_are_separate() {
        let metrics = RequestMetrics::default();
        let clock = ManualClock::new(0);
        let work_time = WorkTime::default();
        let answer = pin!(async {
            clock.advance(Duration::from_millis(3));
            tokio::task::yield_now().await;
            clock.advance(Duration::from_millis(4));
            assert_eq!(work_time.until(clock.monotonic_time()), Duration::from_millis(7));
            Answer::Now(Outcome::Silent)
        });
        let passing = async { clock.advance(Duration::from_millis(20)) };
        tokio::join!(metrics.timed(ApiKey::Fetch, &clock, &work_time, answer), passing);
        metrics.add(1, Phase::Send, Duration::from_millis(2));
        metrics.add(1, Phase::Throttle, Duration::from_millis(5));
        metrics.add(-1, Phase::Send, Duration::from_millis(2));
        let text = page(move |families| metrics.write(families));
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
