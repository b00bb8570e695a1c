//! The metrics of mirrors. Each partition is reported by its leader. Performs no I/O.

use std::fmt;

use ottla_coordinator_runtime::metrics::MetricsWriter;
use ottla_mirror::protocol::{PartitionStatus, State};
use ottla_mirror::state::Notice;

/// Writes the metrics of the led or rejected `partitions`, and the bytes that each mirror has fetched.
pub(crate) fn write(
    metrics: &mut MetricsWriter<'_>,
    partitions: &[PartitionStatus],
    fetched_bytes: &[(String, u64)],
) -> fmt::Result {
    if partitions.is_empty() && fetched_bytes.is_empty() {
        return Ok(());
    }
    metrics.counters(
        "ottla_mirror_fetched_bytes",
        "Bytes that this broker has fetched from the source",
        fetched_bytes.iter().map(|(mirror, bytes)| ([("mirror", mirror.as_str())], *bytes)),
    )?;
    let states = partitions.iter().map(|row| {
        let [mirror, topic, partition] = labels(row);
        ([mirror, topic, partition, ("state", row.state.name().to_owned())], 1_i64)
    });
    metrics.gauges(
        "ottla_mirror_partition_state",
        "1 for the partition's current state",
        states,
    )?;

    let mut gauges = |name, help, value: fn(&PartitionStatus) -> Option<i64>| {
        let active = partitions.iter().filter(|row| row.state != State::Stopped);
        metrics.gauges(name, help, active.filter_map(|row| Some((labels(row), value(row)?))))
    };
    gauges(
        "ottla_mirror_partition_lag",
        "Offsets between the destination's end and the source's last known end",
        PartitionStatus::lag,
    )?;
    gauges(
        "ottla_mirror_partition_error",
        "1 if the partition has failed or cannot reach the source",
        |row| Some(row.error.is_some().into()),
    )?;
    gauges(
        "ottla_mirror_partition_incomplete",
        "1 if the source removed records before they were copied",
        |row| Some(row.notices.iter().any(Notice::is_loss).into()),
    )
}

fn labels(row: &PartitionStatus) -> [(&'static str, String); 3] {
    // The writer does not escape values, and a rejected topic's name can be invalid.
    let topic = row.topic.replace(['"', '\\', '\n'], "?");
    [("mirror", row.mirror.clone()), ("topic", topic), ("partition", row.partition.to_string())]
}
