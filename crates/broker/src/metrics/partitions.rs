//! Partition and fetch session metrics, summed at scrape time.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;

use ottla_coordinator_runtime::metrics::MetricsWriter;
use ottla_replicas::fetch_session::FetchSessions;
use ottla_replicas::{Counts, LogUsage, ReplicaManager};

/// A `BrokerTopicMetrics` family: name, help text and value accessor.
type TopicFamily = (&'static str, &'static str, fn(&Counts) -> u64);

const TOPIC_FAMILIES: [TopicFamily; 11] = [
    ("messagesin", "Records appended by producers", |counts| counts.messages_in),
    ("bytesin", "Bytes appended by producers", |counts| counts.bytes_in),
    ("bytesout", "Bytes sent to consumers", |counts| counts.bytes_out),
    ("replicationbytesout", "Bytes sent to followers", |counts| counts.replication_bytes_out),
    ("bytesrejected", "Bytes of batches that were too large", |counts| counts.bytes_rejected),
    ("totalproducerequests", "Partitions in produce requests", |counts| counts.produce_requests),
    ("totalfetchrequests", "Partitions read by fetch requests", |counts| counts.fetch_requests),
    ("failedproducerequests", "Appends that failed unexpectedly", |counts| {
        counts.failed_produce_requests
    }),
    ("failedfetchrequests", "Reads that failed unexpectedly", |counts| {
        counts.failed_fetch_requests
    }),
    ("invalidmessagecrcrecords", "Batches with a wrong CRC", |counts| counts.invalid_crc),
    ("invalidmagicnumberrecords", "Batches of an unknown format", |counts| counts.invalid_magic),
];

/// A per-partition gauge: name, help text and value accessor.
type LogFamily = (&'static str, &'static str, fn(&LogUsage) -> i64);

const LOG_FAMILIES: [LogFamily; 4] = [
    ("size", "Bytes of records", |usage| i64::try_from(usage.bytes).unwrap_or(i64::MAX)),
    ("logstartoffset", "First offset of the log", |usage| usage.offsets.log_start),
    ("logendoffset", "Offset of the next record", |usage| usage.offsets.log_end),
    ("numlogsegments", "Segments of the log", |usage| {
        i64::try_from(usage.segments).unwrap_or(i64::MAX)
    }),
];

/// A partition and the state of its log at scrape time.
struct PartitionSnapshot {
    topic: Arc<str>,
    index: i32,
    usage: LogUsage,
}

/// Writes the partition and fetch session metrics.
pub(crate) fn write(
    metrics: &mut MetricsWriter<'_>,
    partitions: &ReplicaManager,
    fetch_sessions: &FetchSessions,
) -> fmt::Result {
    let mut by_topic: BTreeMap<Arc<str>, Counts> = BTreeMap::new();
    let mut total = partitions.retired();
    total += partitions.unknown_partitions().counts();
    let mut snapshots = Vec::new();
    for partition in partitions.all() {
        let counts = partition.counters().counts();
        total += counts;
        *by_topic.entry(Arc::clone(partition.topic())).or_default() += counts;
        if let Some(usage) = partition.usage() {
            let topic = Arc::clone(partition.topic());
            let index = partition.index();
            snapshots.push(PartitionSnapshot { topic, index, usage });
        }
    }
    snapshots.sort_by(|left, right| (&left.topic, left.index).cmp(&(&right.topic, right.index)));
    topics(metrics, &by_topic, &total)?;
    logs(metrics, &snapshots)?;
    replicas(metrics, partitions, &snapshots)?;
    sessions(metrics, fetch_sessions)
}

fn topics(
    metrics: &mut MetricsWriter<'_>,
    by_topic: &BTreeMap<Arc<str>, Counts>,
    total: &Counts,
) -> fmt::Result {
    for (name, help, count) in TOPIC_FAMILIES {
        let topics = by_topic.iter().map(|(topic, counts)| (&**topic, count(counts)));
        let name = format!("kafka_server_brokertopicmetrics_{name}");
        metrics.counters(&name, help, by_topic_and_total(topics, count(total)))?;
    }
    Ok(())
}

/// Returns the series of a `BrokerTopicMetrics` family: an unlabeled total and one series per
/// topic.
pub(super) fn by_topic_and_total<'a>(
    topics: impl IntoIterator<Item = (&'a str, u64)>,
    total: u64,
) -> impl Iterator<Item = (Vec<(&'static str, &'a str)>, u64)> {
    let topics = topics.into_iter().map(|(topic, value)| (vec![("topic", topic)], value));
    std::iter::once((Vec::new(), total)).chain(topics)
}

impl PartitionSnapshot {
    fn labels(&self) -> [(&'static str, String); 2] {
        [("topic", self.topic.to_string()), ("partition", self.index.to_string())]
    }
}

fn logs(metrics: &mut MetricsWriter<'_>, snapshots: &[PartitionSnapshot]) -> fmt::Result {
    for (name, help, value) in LOG_FAMILIES {
        let values = snapshots.iter().map(|entry| (entry.labels(), value(&entry.usage)));
        metrics.gauges(&format!("kafka_log_log_{name}"), help, values)?;
    }
    Ok(())
}

fn replicas(
    metrics: &mut MetricsWriter<'_>,
    partitions: &ReplicaManager,
    snapshots: &[PartitionSnapshot],
) -> fmt::Result {
    let count = |predicate: fn(&LogUsage) -> bool| {
        snapshots.iter().filter(|entry| predicate(&entry.usage)).count()
    };
    let gauges = [
        ("partitioncount", "Partitions hosted", snapshots.len()),
        ("leadercount", "Partitions led", count(|usage| usage.is_leader)),
        (
            "underreplicatedpartitions",
            "Leader partitions with out-of-sync replicas",
            count(|usage| usage.is_under_replicated),
        ),
        (
            "underminisrpartitioncount",
            "Leader partitions with fewer in-sync replicas than min.insync.replicas",
            count(|usage| usage.is_under_min_isr),
        ),
        (
            "atminisrpartitioncount",
            "Leader partitions with exactly min.insync.replicas in-sync replicas",
            count(|usage| usage.is_at_min_isr),
        ),
        ("offlinereplicacount", "Partitions whose log failed", partitions.offline_count()),
    ];
    for (name, help, value) in gauges {
        metrics.gauge(&format!("kafka_server_replicamanager_{name}"), help, value)?;
    }
    let (joined, left) = partitions.isr_changes();
    for (name, help, value) in [
        ("isrexpands", "Replicas that joined the ISR of partitions that this broker leads", joined),
        ("isrshrinks", "Replicas that left the ISR of partitions that this broker leads", left),
    ] {
        metrics.counter(&format!("kafka_server_replicamanager_{name}"), help, value)?;
    }
    let lags = || snapshots.iter().filter_map(|entry| Some((entry, entry.usage.lag?)));
    let max = lags().map(|(_, lag)| lag).max().unwrap_or(0).max(0);
    let help = "Maximum lag of any follower replica on this broker, in committed records";
    metrics.gauge("kafka_server_replicafetchermanager_maxlag", help, max)?;
    let help = "Lag of a follower replica on this broker, in committed records";
    let lags = lags().map(|(entry, lag)| (entry.labels(), lag));
    metrics.gauges("kafka_server_fetcherlagmetrics_consumerlag", help, lags)?;
    let offline = partitions.offline_directory_count();
    let help = "Log directories that can't be used";
    metrics.gauge("kafka_log_logmanager_offlinelogdirectorycount", help, offline)?;
    // One gauge per directory, like Kafka's `LogDirectoryOffline`.
    let help = "Whether a log directory can't be used";
    let offline = partitions.directory_conditions().map(|(path, is_offline)| {
        ([("logDirectory", path.display().to_string())], i64::from(is_offline))
    });
    metrics.gauges("kafka_log_logmanager_logdirectoryoffline", help, offline)
}

fn sessions(metrics: &mut MetricsWriter<'_>, fetch_sessions: &FetchSessions) -> fmt::Result {
    const PREFIX: &str = "kafka_server_fetchsessioncache_";
    let counts = fetch_sessions.counts();
    let name = format!("{PREFIX}numincrementalfetchsessions");
    metrics.gauge(&name, "Incremental fetch sessions", counts.sessions)?;
    let name = format!("{PREFIX}numincrementalfetchpartitionscached");
    metrics.gauge(&name, "Partitions of incremental fetch sessions", counts.partitions)?;
    let name = format!("{PREFIX}incrementalfetchsessionevictions");
    metrics.counter(&name, "Incremental fetch sessions evicted", counts.evictions)
}
