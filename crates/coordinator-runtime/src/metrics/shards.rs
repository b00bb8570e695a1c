//! Shard metrics: queue time, processing time, commit wait and load time. The names follow Kafka's
//! `group-coordinator-metrics`.

use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ottla_time::MonotonicTime;
use ottla_world::Clock;

use super::{Histogram, MetricsWriter};

/// A time span that a shard measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Span {
    /// From a request's arrival until the shard dequeues it.
    Queue,
    /// Processing a request.
    Processing,
    /// From the decision to the response, which covers the append, the commit and any wait for
    /// other members.
    Purgatory,
    /// Appending the accumulated records.
    Flush,
    /// Loading a partition.
    Load,
}

impl Span {
    const ALL: [Self; 5] =
        [Self::Queue, Self::Processing, Self::Purgatory, Self::Flush, Self::Load];

    const fn name(self) -> &'static str {
        match self {
            Self::Queue => "event_queue_time_seconds",
            Self::Processing => "event_processing_time_seconds",
            Self::Purgatory => "event_purgatory_time_seconds",
            Self::Flush => "batch_flush_time_seconds",
            Self::Load => "partition_load_time_seconds",
        }
    }

    const fn help(self) -> &'static str {
        match self {
            Self::Queue => "Time that requests wait in the queue",
            Self::Processing => "Time to process a request",
            Self::Purgatory => "Time from processing a request to its response",
            Self::Flush => "Time to append accumulated records",
            Self::Load => "Time to load a partition",
        }
    }
}

/// Shard state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ShardState {
    Loading,
    Active,
    Failed,
}

impl ShardState {
    const ALL: [(Self, &'static str); 3] =
        [(Self::Loading, "loading"), (Self::Active, "active"), (Self::Failed, "failed")];
}

/// Metrics for one coordinator type.
pub(crate) struct ShardMetrics {
    clock: Arc<dyn Clock>,
    spans: [Histogram; Span::ALL.len()],
    states: [AtomicU64; ShardState::ALL.len()],
}

/// A guard that counts a shard as being in a state until the guard is dropped.
pub(crate) struct StateGuard<'a>(&'a AtomicU64);

impl Drop for StateGuard<'_> {
    fn drop(&mut self) {
        self.0.fetch_sub(1, Ordering::Relaxed);
    }
}

impl ShardMetrics {
    pub(crate) fn new(clock: Arc<dyn Clock>) -> Self {
        Self { clock, spans: Default::default(), states: Default::default() }
    }

    /// Returns the current monotonic time.
    pub(crate) fn now(&self) -> MonotonicTime {
        self.clock.monotonic_time()
    }

    /// Records the time since `started_at` for a span and returns the current time.
    pub(crate) fn record(&self, span: Span, started_at: MonotonicTime) -> MonotonicTime {
        let now = self.now();
        self.spans[span as usize].observe(now.duration_since(started_at));
        now
    }

    pub(crate) fn enter(&self, state: ShardState) -> StateGuard<'_> {
        let count = &self.states[state as usize];
        count.fetch_add(1, Ordering::Relaxed);
        StateGuard(count)
    }

    /// Writes all metrics under names that begin with `prefix`. `queued` is the number of queued requests.
    pub(crate) fn write(
        &self,
        metrics: &mut MetricsWriter<'_>,
        prefix: &str,
        queued: usize,
    ) -> fmt::Result {
        let count = |(state, label)| {
            ([("state", label)], self.states[state as usize].load(Ordering::Relaxed))
        };
        let help = "Partitions of the coordinator's topic";
        metrics.gauges(&format!("{prefix}num_partitions"), help, ShardState::ALL.map(count))?;
        metrics.gauge(&format!("{prefix}event_queue_size"), "Requests in the queues", queued)?;
        for span in Span::ALL {
            let name = format!("{prefix}{}", span.name());
            metrics.histogram(&name, span.help(), &self.spans[span as usize])?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use ottla_world::memory::ManualClock;
    use std::time::Duration;

    use super::*;
    use crate::metrics::render_page;

    #[test]
    fn spans_and_states_are_written() {
        let clock = Arc::new(ManualClock::new(0));
        let metrics = Arc::new(ShardMetrics::new(clock.clone()));
        let started_at = metrics.now();
        clock.advance(Duration::from_millis(3));
        let decided = metrics.record(Span::Queue, started_at);
        clock.advance(Duration::from_millis(20));
        metrics.record(Span::Purgatory, decided);
        let _active = metrics.enter(ShardState::Active);
        drop(metrics.enter(ShardState::Failed));
        let written = Arc::clone(&metrics);
        let text = render_page(move |families| written.write(families, "x_", 7));
        for line in [
            "x_num_partitions{state=\"loading\"} 0",
            "x_num_partitions{state=\"active\"} 1",
            "x_num_partitions{state=\"failed\"} 0",
            "x_event_queue_size 7",
            "x_event_queue_time_seconds_bucket{le=\"0.0025\"} 0",
            "x_event_queue_time_seconds_bucket{le=\"0.005\"} 1",
            "x_event_queue_time_seconds_sum 0.003",
            "x_event_purgatory_time_seconds_sum 0.02",
            "x_partition_load_time_seconds_count 0",
            "x_partition_load_time_seconds_sum 0",
        ] {
            assert!(text.lines().any(|found| found == line), "{line} is not in\n{text}");
        }
    }
}
