//! Transaction metrics: outcomes, pending markers and partition verification. The names follow
//! Kafka's `TransactionMarkerChannelManager` and `AddPartitionsToTxnManager`.

use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use super::{Histogram, MetricsWriter};

/// A broker's transaction metrics.
#[derive(Debug, Default)]
pub struct TransactionMetrics {
    committed: AtomicU64,
    aborted: AtomicU64,
    /// Markers waiting to be retried.
    retried: AtomicU64,
    /// Transactions whose markers are all written but whose report is waiting for room in the
    /// coordinator's queue.
    unreported: AtomicU64,
    verification: Histogram,
    verification_failures: AtomicU64,
}

/// A guard that adds to a gauge until the guard is dropped.
pub(crate) struct GaugeGuard<'a> {
    gauge: &'a AtomicU64,
    count: u64,
}

impl Drop for GaugeGuard<'_> {
    fn drop(&mut self) {
        self.gauge.fetch_sub(self.count, Ordering::Relaxed);
    }
}

impl TransactionMetrics {
    /// Counts a transaction whose markers are all written.
    pub(crate) fn record_end(&self, is_commit: bool) {
        let count = if is_commit { &self.committed } else { &self.aborted };
        count.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts markers as waiting for a retry until the guard is dropped.
    pub(crate) fn track_retry(&self, markers: usize) -> GaugeGuard<'_> {
        track(&self.retried, markers as u64)
    }

    /// Counts a transaction as unreported until the guard is dropped.
    pub(crate) fn track_report(&self) -> GaugeGuard<'_> {
        track(&self.unreported, 1)
    }

    /// Records a verification's duration and the number of partitions that the coordinator
    /// rejected.
    pub fn record_verification(&self, elapsed: Duration, rejected: usize) {
        self.verification.observe(elapsed);
        self.verification_failures.fetch_add(rejected as u64, Ordering::Relaxed);
    }

    /// Writes the metrics.
    ///
    /// # Errors
    /// Fails if the output cannot be written.
    pub fn write(&self, metrics: &mut MetricsWriter<'_>) -> fmt::Result {
        const MARKERS: &str = "kafka_coordinator_transaction_transactionmarkerchannelmanager_";
        const VERIFICATION: &str = "kafka_server_addpartitionstotxnmanager_";
        let count = |count: &AtomicU64| count.load(Ordering::Relaxed);
        let help = "Transactions that have ended and whose markers are all written";
        let ended = [("committed", &self.committed), ("aborted", &self.aborted)];
        let ended = ended.map(|(outcome, number)| ([("outcome", outcome)], count(number)));
        metrics.counters("ottla_transactions", help, ended)?;
        metrics.gauge(
            &format!("{MARKERS}unknowndestinationqueuesize"),
            "Markers waiting to be retried",
            count(&self.retried),
        )?;
        metrics.gauge(
            &format!("{MARKERS}logappendretryqueuesize"),
            "Transactions whose markers are written but not yet reported to the coordinator",
            count(&self.unreported),
        )?;
        metrics.histogram(
            &format!("{VERIFICATION}verificationtime_seconds"),
            "Time to verify partitions with a transaction's coordinator",
            &self.verification,
        )?;
        metrics.counter(
            &format!("{VERIFICATION}verificationfailure"),
            "Partitions that a transaction's coordinator rejected",
            count(&self.verification_failures),
        )
    }
}

fn track(gauge: &AtomicU64, count: u64) -> GaugeGuard<'_> {
    gauge.fetch_add(count, Ordering::Relaxed);
    GaugeGuard { gauge, count }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::metrics::render_page;

    #[test]
    fn waiting_markers_are_counted_until_written() {
        let metrics = Arc::new(TransactionMetrics::default());
        let line = |name: &str| {
            let written = Arc::clone(&metrics);
            let text = render_page(move |families| written.write(families));
            let found = text.lines().find(|line| line.starts_with(name)).map(str::to_owned);
            found.unwrap_or_else(|| panic!("no {name} in\n{text}"))
        };
        let retried = "kafka_coordinator_transaction_transactionmarkerchannelmanager_unknown";
        let unreported = "kafka_coordinator_transaction_transactionmarkerchannelmanager_logappend";
        let guards = (metrics.track_retry(3), metrics.track_report());
        assert!(line(retried).ends_with(" 3"), "{}", line(retried));
        assert!(line(unreported).ends_with(" 1"), "{}", line(unreported));
        drop(guards);
        assert!(line(retried).ends_with(" 0") && line(unreported).ends_with(" 0"));
    }
}
