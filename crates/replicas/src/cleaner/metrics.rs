//! Log cleaner metrics, equivalent to those of Kafka's `LogCleaner` and `LogCleanerManager`.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_log::CleanerStats;
use parking_lot::Mutex;

use super::schedule::{ScanSummary, UncleanableStats};
use super::threads::Shared;

/// Each thread's most recent run.
#[derive(Debug, Default)]
pub(super) struct CleanerMetrics {
    last: Mutex<BTreeMap<usize, CleanerRun>>,
}

/// The duration and statistics of a compaction run.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct CleanerRun {
    pub(super) took: Duration,
    pub(super) stats: CleanerStats,
}

/// A snapshot of the cleaner's state, for metrics.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct CleanerReport {
    /// The highest offset map utilization among the threads' last runs.
    pub buffer_utilization_percent: i64,
    /// Bytes written as a percentage of bytes read in the threads' last runs.
    pub recopy_percent: i64,
    /// The longest of the threads' last runs.
    pub clean_time_secs: i64,
    /// The longest time by which any log has exceeded `max.compaction.lag.ms`.
    pub compaction_delay_secs: i64,
    /// The highest dirty ratio of any log.
    pub dirty_percent: i64,
    pub since_last_run_ms: i64,
    /// Number of threads that exited unexpectedly.
    pub dead_threads: usize,
    /// Number of logs that keep expired tombstones or markers for another copy of the log.
    pub holding_deletions: usize,
    /// Logs that can't be cleaned, by directory.
    pub uncleanable: Vec<(String, UncleanableStats)>,
}

impl CleanerMetrics {
    pub(super) fn record_run(&self, number: usize, run: CleanerRun) {
        self.last.lock().insert(number, run);
    }

    pub(super) fn report(&self, shared: &Shared, dead_threads: usize) -> CleanerReport {
        let last: Vec<CleanerRun> = self.last.lock().values().copied().collect();
        let utilization = last.iter().map(|run| run.stats.map_utilization).fold(0.0, f64::max);
        let read: u64 = last.iter().map(|run| run.stats.bytes_read).sum();
        let written: u64 = last.iter().map(|run| run.stats.bytes_written).sum();
        let recopied = if read == 0 { 0.0 } else { written as f64 / read as f64 };
        let longest = last.iter().map(|run| run.took).max().unwrap_or_default();
        let ScanSummary { at_ms, dirty_ratio_max, delay_ms_max, holding_deletions } =
            shared.schedule.scan_summary();
        let now_ms = shared.clock.now_ms();
        let paths = shared.partitions.directory_paths().map(|path| path.display().to_string());
        CleanerReport {
            buffer_utilization_percent: percent(utilization),
            recopy_percent: percent(recopied),
            clean_time_secs: i64::try_from(longest.as_secs()).unwrap_or(i64::MAX),
            compaction_delay_secs: delay_ms_max / 1000,
            dirty_percent: percent(dirty_ratio_max),
            since_last_run_ms: at_ms.map_or(0, |at_ms| now_ms.saturating_sub(at_ms)),
            dead_threads,
            holding_deletions,
            uncleanable: paths.zip(shared.schedule.uncleanable(&shared.partitions)).collect(),
        }
    }
}

fn percent(share: f64) -> i64 {
    (share * 100.0) as i64
}
