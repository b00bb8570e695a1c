//! Snapshot and diskless topic metrics, for brokers that have object storage.

use std::fmt;

use ottla_coordinator_runtime::metrics::MetricsWriter;
use ottla_replicas::{LogStoreCounts, ReplicaManager, StoredTopicReport};

use super::partitions::by_topic_and_total;
use super::remote::Family;

const COUNTERS: [Family<LogStoreCounts>; 7] = [
    ("ottla_remote_snapshots", "Partition snapshots written", |all| all.snapshots),
    ("ottla_remote_snapshot_bytes", "Bytes uploaded for snapshots", |all| all.snapshot_bytes),
    ("ottla_remote_snapshot_errors", "Snapshots that failed", |all| all.snapshot_errors),
    ("ottla_diskless_uploads", "Journal objects written", |all| all.uploads),
    ("ottla_diskless_upload_bytes", "Bytes uploaded for the journal", |all| all.upload_bytes),
    ("ottla_diskless_upload_errors", "Journal uploads that failed", |all| all.upload_errors),
    ("ottla_diskless_claim_errors", "Failovers and claims that failed", |all| all.claim_errors),
];

/// Sums over the partitions that this broker leads.
const TOPIC_GAUGES: [Family<StoredTopicReport>; 4] = [
    ("partitions_taking_over", "Partitions waiting for failover to complete", |one| one.recovering),
    ("partitions_unclaimed", "Diskless partitions that are not in object storage yet", |one| {
        one.unclaimed
    }),
    ("partitions_claimed", "Diskless partitions that are in object storage", |one| one.claimed),
    ("unjournaled_bytes", "Bytes waiting to be uploaded to the journal", |one| {
        one.unjournaled_bytes
    }),
];

/// Writes the object storage counters and the per-topic backlog gauges.
pub(crate) fn write(metrics: &mut MetricsWriter<'_>, replicas: &ReplicaManager) -> fmt::Result {
    let Some(report) = replicas.log_store_report() else { return Ok(()) };
    for (name, help, count) in COUNTERS {
        metrics.counter(name, help, count(&report.counts))?;
    }
    let help = "Time spent on journal uploads";
    let time = report.counts.upload_time;
    metrics.counter("ottla_diskless_upload_seconds", help, time.as_secs_f64())?;
    let values = |value: fn(&StoredTopicReport) -> u64| {
        report.by_topic.iter().map(move |(topic, entry)| (&**topic, value(entry)))
    };
    for (name, help, value) in TOPIC_GAUGES {
        let series = by_topic_and_total(values(value), values(value).map(|(_, sum)| sum).sum());
        metrics.gauges(&format!("ottla_diskless_{name}"), help, series)?;
    }
    let lags = || values(|entry| entry.snapshot_lag.as_secs());
    let series = by_topic_and_total(lags(), lags().map(|(_, lag)| lag).max().unwrap_or(0));
    let help = "Upper bound on the age of any change that is not in a snapshot yet";
    metrics.gauges("ottla_remote_snapshot_lag_seconds", help, series)
}
