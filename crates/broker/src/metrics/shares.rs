//! Share group metrics on the partition leader.

use std::fmt;

use ottla_coordinator_runtime::metrics::MetricsWriter;

use crate::shares::{DeadLetterWriter, ShareGroups};

/// Writes the counts of sessions, acknowledgments, in-flight records and dead-letter records.
pub(crate) fn write(
    metrics: &mut MetricsWriter<'_>,
    groups: &ShareGroups,
    dead_letters: &DeadLetterWriter,
) -> fmt::Result {
    const GROUPS: &str = "kafka_server_sharegroupmetrics_";
    const SESSIONS: &str = "kafka_server_sharesessioncache_";
    const PARTITIONS: &str = "kafka_server_sharepartitionmetrics_";
    let acknowledged = groups.acknowledged().map(|(kind, count)| ([("acktype", kind)], count));
    let name = format!("{GROUPS}recordacknowledgements");
    metrics.counters(
        &name,
        "Records that members of share groups have acknowledged",
        acknowledged,
    )?;
    let (written, failed) = dead_letters.counts();
    let name = format!("{GROUPS}deadletterqueuerecordcount");
    metrics.counter(&name, "Dead-letter records that this broker has written", written)?;
    let name = format!("{GROUPS}deadletterqueuefailedrecordcount");
    metrics.counter(
        &name,
        "Records archived without being written to the dead-letter queue",
        failed,
    )?;
    let (sessions, partitions) = groups.session_counts();
    let name = format!("{SESSIONS}sharesessionscount");
    metrics.gauge(&name, "Members of share groups that fetch from this broker", sessions)?;
    let name = format!("{SESSIONS}sharepartitionscount");
    metrics.gauge(&name, "Partitions in share sessions", partitions)?;
    let counts = groups.in_flight().into_iter().map(|(leader, count)| {
        let partition = leader.partition();
        let labels = [
            ("group", leader.group_id().to_string()),
            ("topic", partition.topic().to_string()),
            ("partition", partition.index().to_string()),
        ];
        (labels, count)
    });
    let name = format!("{PARTITIONS}inflightmessagecount");
    metrics.gauges(&name, "Offsets that a share group has in flight", counts)
}
