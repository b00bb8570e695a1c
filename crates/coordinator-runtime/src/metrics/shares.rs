//! Share coordinator metrics. The names follow Kafka's `share-coordinator-metrics`, whose rates can
//! be derived from these counters.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;

use super::{Histogram, MetricsWriter};

/// Metrics for a broker's share coordinators.
#[derive(Debug, Default)]
pub(crate) struct ShareMetrics {
    writes: AtomicU64,
    latency: Histogram,
    /// The last pruned offset for each of the topic's partitions.
    pruned: Mutex<BTreeMap<i32, i64>>,
}

impl ShareMetrics {
    /// Records a write request that covered `partitions` share partitions.
    pub(crate) fn record_write(&self, partitions: usize, elapsed: Duration) {
        self.writes.fetch_add(partitions as u64, Ordering::Relaxed);
        self.latency.observe(elapsed);
    }

    /// Notes that records before `offset` were deleted.
    pub(crate) fn record_prune(&self, partition: i32, offset: i64) {
        self.pruned.lock().insert(partition, offset);
    }

    /// Writes the metrics.
    pub(crate) fn write(&self, metrics: &mut MetricsWriter<'_>) -> fmt::Result {
        const PREFIX: &str = "kafka_server_share_coordinator_metrics_";
        metrics.counter(
            &format!("{PREFIX}write"),
            "Share partition state writes",
            self.writes.load(Ordering::Relaxed),
        )?;
        metrics.histogram(
            &format!("{PREFIX}write_latency_seconds"),
            "Time to write share partition state, including replication",
            &self.latency,
        )?;
        let pruned = self.pruned.lock();
        metrics.gauges(
            &format!("{PREFIX}last_pruned_offset"),
            "Offset up to which the share state log was pruned",
            pruned.iter().map(|(index, offset)| ([("partition", index.to_string())], *offset)),
        )
    }
}
