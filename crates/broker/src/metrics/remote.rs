//! Tiered storage metrics, for brokers that have it enabled.

use std::collections::BTreeMap;
use std::fmt;

use ottla_coordinator_runtime::metrics::MetricsWriter;
use ottla_replicas::{RemoteCounts, RemotePartitionReport, RemoteReport, ReplicaManager};

use super::partitions::by_topic_and_total;

const TOPICS: &str = "kafka_server_brokertopicmetrics_";
const MANAGER: &str = "kafka_log_remote_remotelogmanager_";

/// A metric family: name, help text and value accessor.
pub(super) type Family<Source> = (&'static str, &'static str, fn(&Source) -> u64);

const TOPIC_COUNTERS: [Family<RemoteCounts>; 10] = [
    ("remotefetchrequests", "Reads from remote storage", |counts| counts.fetch_requests),
    ("remotefetchbytes", "Bytes read from remote storage", |counts| counts.fetch_bytes),
    ("remotefetcherrors", "Reads from remote storage that failed", |counts| counts.fetch_errors),
    ("remotecopyrequests", "Attempts to copy a segment", |counts| counts.copy_requests),
    ("remotecopybytes", "Bytes copied to remote storage", |counts| counts.copy_bytes),
    ("remotecopyerrors", "Copies that failed", |counts| counts.copy_errors),
    ("remotedeleterequests", "Attempts to delete a remote segment", |counts| {
        counts.delete_requests
    }),
    ("remotedeleteerrors", "Deletions that failed", |counts| counts.delete_errors),
    (
        "buildremotelogauxstaterequests",
        "Attempts by followers to bootstrap from remote storage",
        |counts| counts.bootstrap_requests,
    ),
    (
        "buildremotelogauxstateerrors",
        "Failed attempts to bootstrap from remote storage",
        |counts| counts.bootstrap_errors,
    ),
];

/// Sums over the partitions that this broker leads.
const TOPIC_GAUGES: [Family<RemotePartitionReport>; 7] = [
    ("remotecopylagbytes", "Bytes of closed segments not yet copied to remote storage", |one| {
        one.status.copy_lag_bytes
    }),
    ("remotecopylagsegments", "Closed segments not yet copied to remote storage", |one| {
        one.status.copy_lag_segments
    }),
    ("remotedeletelagbytes", "Bytes of remote segments awaiting deletion", |one| {
        one.status.delete_lag_bytes
    }),
    ("remotedeletelagsegments", "Remote segments awaiting deletion", |one| {
        one.status.delete_lag_segments
    }),
    ("remotelogmetadatacount", "Remote segments", |one| one.status.segments),
    ("remotelogsizebytes", "Bytes of remote segments", |one| one.status.remote_bytes),
    (
        "remotelogsizecomputationtime",
        "Time taken to compute the remote log size, in nanoseconds",
        |one| one.status_time.as_nanos() as u64,
    ),
];

const PARTITION_GAUGES: [Family<RemotePartitionReport>; 3] = [
    (
        "kafka_log_remote_remotelogmanager_retentionsizeinpercent",
        "Size of a tiered log as a percentage of retention.bytes",
        |one| one.retention_percent,
    ),
    (
        "kafka_log_remote_remotelogmanager_localretentionsizeinpercent",
        "Local size of a tiered log as a percentage of local.retention.bytes",
        |one| one.local_retention_percent,
    ),
    (
        "ottla_remote_log_seconds_since_progress",
        "Time since a tiered partition last copied a segment, or had nothing to copy",
        |one| one.since_progress.as_secs(),
    ),
];

/// Writes the tiered storage metrics for topics, partitions and background tasks.
pub(crate) fn write(metrics: &mut MetricsWriter<'_>, replicas: &ReplicaManager) -> fmt::Result {
    let Some(report) = replicas.remote_report() else { return Ok(()) };
    for (name, help, count) in TOPIC_COUNTERS {
        let topics = report.by_topic.iter().map(|(topic, counts)| (topic.as_str(), count(counts)));
        let series = by_topic_and_total(topics, count(&report.total));
        metrics.counters(&format!("{TOPICS}{name}"), help, series)?;
    }
    for (name, help, value) in TOPIC_GAUGES {
        let mut topics: BTreeMap<&str, u64> = BTreeMap::new();
        for partition in &report.partitions {
            *topics.entry(&partition.topic).or_default() += value(partition);
        }
        let total = topics.values().sum();
        metrics.gauges(&format!("{TOPICS}{name}"), help, by_topic_and_total(topics, total))?;
    }
    for (name, help, value) in PARTITION_GAUGES {
        let series = report.partitions.iter().map(|entry| {
            (
                [("topic", entry.topic.to_string()), ("partition", entry.index.to_string())],
                value(entry),
            )
        });
        metrics.gauges(name, help, series)?;
    }
    write_operations(metrics, &report)
}

fn write_operations(metrics: &mut MetricsWriter<'_>, report: &RemoteReport) -> fmt::Result {
    const READERS: &str = "kafka_log_remote_remotestoragethreadpool_remotelogreader";
    let help = "Fraction of copy and expiration task slots that are idle, from 0 to 1";
    let name = format!("{MANAGER}remotelogmanagertasksavgidlepercent");
    metrics.gauge(&name, help, report.tasks_idle)?;
    let help = "Fraction of remote read slots that are idle, from 0 to 1";
    metrics.gauge(&format!("{READERS}avgidlepercent"), help, report.readers_idle)?;
    let help = "Queued remote reads";
    metrics.gauge(&format!("{READERS}taskqueuesize"), help, report.waiting_reads)?;
    for (name, help, time) in [
        ("remotelogreaderfetch", "Time spent on remote reads", report.read_time),
        ("remote_fetch_throttle", "Time that reads waited for their quota", report.fetch_throttled),
        ("remote_copy_throttle", "Time that copies waited for their quota", report.copy_throttled),
    ] {
        metrics.counter(&format!("{MANAGER}{name}_seconds"), help, time.as_secs_f64())?;
    }
    Ok(())
}
