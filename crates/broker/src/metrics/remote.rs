//! Metrics of tiered storage, on a broker that has it.

use std::collections::BTreeMap;
use std::fmt;

use ottla_coordinator_runtime::metrics::Families;
use ottla_replicas::{RemoteCounts, RemotePartitionReport, RemoteReport, ReplicaManager};

use super::partitions::by_topic_and_total;

const TOPICS: &str = "kafka_server_brokertopicmetrics_";
const MANAGER: &str = "kafka_log_remote_remotelogmanager_";

/// One family: name, help, and the value that it shows.
pub(super) type Family<Source> = (&'static str, &'static str, fn(&Source) -> u64);

const TOPIC_COUNTERS: [Family<RemoteCounts>; 10] = [
    ("remotefetchrequests", "Reads from remote storage", |counts| counts.fetch_requests),
    ("remotefetchbytes", "Bytes read from remote storage", |counts| counts.fetch_bytes),
    ("remotefetcherrors", "Reads from remote storage that failed", |counts| counts.fetch_errors),
    ("remotecopyrequests", "Tries to copy a segment", |counts| counts.copy_requests),
    ("remotecopybytes", "Bytes copied to remote storage", |counts| counts.copy_bytes),
    ("remotecopyerrors", "Copies that failed", |counts| counts.copy_errors),
    ("remotedeleterequests", "Tries to delete a remote segment", |counts| counts.delete_requests),
    ("remotedeleteerrors", "Deletions that failed", |counts| counts.delete_errors),
    ("buildremotelogauxstaterequests", "Tries of followers to begin from the store", |counts| {
        counts.start_requests
    }),
    ("buildremotelogauxstateerrors", "Starts from the store that failed", |counts| {
        counts.start_errors
    }),
];

/// Sums over the partitions that this broker leads.
const TOPIC_GAUGES: [Family<RemotePartitionReport>; 7] = [
    ("remotecopylagbytes", "Bytes of closed segments that are not remote", |one| {
        one.status.copy_lag_bytes
    }),
    ("remotecopylagsegments", "Closed segments that are not remote", |one| {
        one.status.copy_lag_segments
    }),
    ("remotedeletelagbytes", "Bytes of remote segments that are to be deleted", |one| {
        one.status.delete_lag_bytes
    }),
    ("remotedeletelagsegments", "Remote segments that are to be deleted", |one| {
        one.status.delete_lag_segments
    }),
    ("remotelogmetadatacount", "Remote segments", |one| one.status.segments),
    ("remotelogsizebytes", "Bytes of remote segments", |one| one.status.remote_bytes),
    ("remotelogsizecomputationtime", "Nanoseconds that it took to add them up", |one| {
        one.status_time.as_nanos() as u64
    }),
];

const PARTITION_GAUGES: [Family<RemotePartitionReport>; 3] = [
    (
        "kafka_log_remote_remotelogmanager_retentionsizeinpercent",
        "Size of a tiered log in percent of retention.bytes",
        |one| one.retention_percent,
    ),
    (
        "kafka_log_remote_remotelogmanager_localretentionsizeinpercent",
        "Size of a tiered log on the disk in percent of local.retention.bytes",
        |one| one.local_retention_percent,
    ),
    (
        "ottla_remote_log_seconds_since_progress",
        "Time since a tiered partition last copied a segment, or had nothing to copy",
        |one| one.since_progress.as_secs(),
    ),
];

/// Writes the metrics of topics and partitions in remote storage, and of the work on them.
pub(crate) fn write(metrics: &mut Families<'_>, replicas: &ReplicaManager) -> fmt::Result {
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
        let series = report.partitions.iter().map(|one| {
            ([("topic", one.topic.to_string()), ("partition", one.index.to_string())], value(one))
        });
        metrics.gauges(name, help, series)?;
    }
    work(metrics, &report)
}

fn work(metrics: &mut Families<'_>, report: &RemoteReport) -> fmt::Result {
    const READERS: &str = "kafka_log_remote_remotestoragethreadpool_remotelogreader";
    let help = "Share of the places for copying and expiry that are free, from 0 to 1";
    let name = format!("{MANAGER}remotelogmanagertasksavgidlepercent");
    metrics.gauge(&name, help, report.tasks_idle)?;
    let help = "Share of the places for remote reads that are free, from 0 to 1";
    metrics.gauge(&format!("{READERS}avgidlepercent"), help, report.readers_idle)?;
    let help = "Remote reads that wait for their turn";
    metrics.gauge(&format!("{READERS}taskqueuesize"), help, report.waiting_reads)?;
    for (name, help, time) in [
        ("remotelogreaderfetch", "Time that remote reads took", report.read_time),
        ("remote_fetch_throttle", "Time that reads waited for their quota", report.fetch_throttled),
        ("remote_copy_throttle", "Time that copies waited for their quota", report.copy_throttled),
    ] {
        metrics.counter(&format!("{MANAGER}{name}_seconds"), help, time.as_secs_f64())?;
    }
    Ok(())
}
