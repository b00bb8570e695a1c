//! Metrics collected at scrape time for the log cleaner, the write-ahead logs and log loading.

use std::fmt;
use std::time::Duration;

use ottla_coordinator_runtime::metrics::MetricsWriter;
use ottla_log::WalStats;
use ottla_replicas::{CleanerReport, ReplicaManager};

/// Writes the log cleaner metrics.
pub(crate) fn cleaner(metrics: &mut MetricsWriter<'_>, report: &CleanerReport) -> fmt::Result {
    const CLEANER: &str = "kafka_log_logcleaner_";
    const MANAGER: &str = "kafka_log_logcleanermanager_";
    let mut one = |name: &str, help: &str, value: i64| metrics.gauge(name, help, value);
    one(
        &format!("{CLEANER}max_buffer_utilization_percent"),
        "Highest offset map utilization in the cleaner threads' last runs",
        report.buffer_utilization_percent,
    )?;
    one(
        &format!("{CLEANER}cleaner_recopy_percent"),
        "Bytes written as a percentage of bytes read in the cleaner threads' last runs",
        report.recopy_percent,
    )?;
    one(
        &format!("{CLEANER}max_clean_time_secs"),
        "The longest of the cleaner threads' last runs",
        report.clean_time_secs,
    )?;
    one(
        &format!("{CLEANER}max_compaction_delay_secs"),
        "Longest compaction delay beyond max.compaction.lag.ms",
        report.compaction_delay_secs,
    )?;
    let dead = i64::try_from(report.dead_threads).unwrap_or(i64::MAX);
    one(&format!("{CLEANER}deadthreadcount"), "Cleaner threads that have died", dead)?;
    one(
        &format!("{MANAGER}max_dirty_percent"),
        "Highest dirty percentage of any log",
        report.dirty_percent,
    )?;
    one(
        &format!("{MANAGER}time_since_last_run_ms"),
        "Time since the cleaner last ran",
        report.since_last_run_ms,
    )?;
    one(
        "ottla_log_cleaner_held_partitions",
        "Logs that keep expired tombstones or transaction markers for another copy of the log",
        i64::try_from(report.holding_deletions).unwrap_or(i64::MAX),
    )?;
    let all = || report.uncleanable.iter().map(|(path, one)| ([("logDirectory", &**path)], one));
    let counts = all().map(|(labels, one)| (labels, one.partitions));
    let name = format!("{MANAGER}uncleanable_partitions_count");
    metrics.gauges(&name, "Logs that can't be cleaned", counts)?;
    let bytes = all().map(|(labels, one)| (labels, one.bytes));
    let name = format!("{MANAGER}uncleanable_bytes");
    metrics.gauges(&name, "Bytes of logs that can't be cleaned", bytes)
}

/// Writes metrics for the write-ahead logs.
pub(crate) fn wals(metrics: &mut MetricsWriter<'_>, partitions: &ReplicaManager) -> fmt::Result {
    let all = || {
        partitions.wal_stats().map(|(directory, stats, elapsed)| {
            let path = partitions.path(directory).display().to_string();
            ([("logDirectory", path)], stats, elapsed)
        })
    };
    let mut counter = |name: &str, help: &str, value: &dyn Fn(&WalStats, Duration) -> f64| {
        let series = all().map(|(labels, stats, elapsed)| (labels, value(&stats, elapsed)));
        metrics.counters(&format!("ottla_log_journal_{name}"), help, series)
    };
    let help = "Write-ahead log commits, each with one disk sync";
    counter("commits", help, &|stats, _| stats.commits as f64)?;
    let help = "Appends and other log changes committed to the write-ahead log";
    counter("entries", help, &|stats, _| stats.entries as f64)?;
    counter("bytes", "Bytes written to the write-ahead log", &|stats, _| stats.bytes as f64)?;
    let help = "Time spent on write-ahead log commits, mostly waiting for the disk";
    counter("commit_seconds", help, &|_, elapsed| elapsed.as_secs_f64())?;
    let help = "Times that the write-ahead log was full and commits waited for segment flushes";
    counter("full_waits", help, &|stats, _| stats.waits as f64)?;
    let help = "Write-ahead log files with records that may not be flushed to their segments yet";
    let needed = all().map(|(labels, stats, _)| (labels, stats.files_in_use as f64));
    metrics.gauges("ottla_log_journal_files_needed", help, needed)
}

/// Writes the number of logs and segments that remain to be loaded after startup.
pub(crate) fn loading(metrics: &mut MetricsWriter<'_>, partitions: &ReplicaManager) -> fmt::Result {
    const PREFIX: &str = "kafka_log_logmanager_";
    let all = || {
        let progress = partitions.loading_progress();
        progress.map(|progress| (("dir", progress.directory.display().to_string()), progress))
    };
    let name = format!("{PREFIX}remaininglogstorecover");
    let logs = all().map(|(dir, progress)| ([dir], progress.remaining_logs));
    metrics.gauges(&name, "Logs that are not open yet", logs)?;
    let name = format!("{PREFIX}remainingsegmentstorecover");
    let help = "Segments that a thread has left to scan in the log that it is opening";
    let segments = all().flat_map(|(dir, progress)| {
        let threads = progress.remaining_segments.into_iter().enumerate();
        threads.map(move |(thread, left)| ([dir.clone(), ("threadnum", thread.to_string())], left))
    });
    metrics.gauges(&name, help, segments)
}
